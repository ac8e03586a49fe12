import Logging

/// A node of a cluster, as its own program uses it: it opens keyspaces, takes locks, and manages
/// groups and nodes.
///
/// `KraftMultiRaft` is such a node, and so is each node of a `SimulatedCluster`. Both run the same
/// code, so a function that takes this protocol can be tested under simulated faults.
public protocol KraftClusterNode: LockProvider {
    /// The calls that inspect the whole cluster, or change its nodes, replicas and groups.
    var cluster: KraftCluster { get }
}

extension KraftClusterNode {
    var host: any ClusterHost { cluster.kraft }
    var configuration: ControlConfiguration { host.control.configuration }
    var node: NodeID { configuration.node }
    var logger: Logger { configuration.logger }
    var ownPlans: OwnPlans { host.control.ownPlans }
    var lockKeyspace: LockKeyspace { host.control.lockKeyspace }
    package var keyspaces: Keyspaces { host.control.keyspaces }
    package var agent: DirectoryAgent { host.control.agent }

    /// The adapter that a group is on. Waits until the node has started.
    func adapter(of group: GroupName) async throws(KraftError) -> AdapterControl {
        try await host.startedAdapters(for: group).adapter(of: group)
    }

    /// The adapter with this name; nil is the shared one. Waits until the node has started.
    func adapter(named name: String?) async throws(KraftError) -> AdapterControl {
        try await host.startedAdapters(for: nil).adapter(named: name)
    }

    /// Throws what `start` throws, and `unavailable` if nobody starts the node.
    package func waitUntilStarted() async throws(KraftError) {
        _ = try await host.startedAdapters(for: nil)
    }

    /// Reads the shared adapter's engine. Nil if the node isn't running.
    func inspect<Value: Sendable>(_ body: @escaping @Sendable (borrowing Engine) -> Value) async
        -> Value?
    {
        await host.adapters?.shared.inspect(body)
    }
}

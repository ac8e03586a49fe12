import KraftDirectory
import Synchronization

/// A keyspace whose Raft groups are created at its first use, so a cluster that never uses the
/// keyspace runs no groups for it. Made by `KraftMultiRaft.keyspace(onDemand:_:_:)`.
///
/// If the cluster has a directory (the group that places replicas), the directory creates the
/// groups. Otherwise the founders, which are the cluster's initial nodes, open them. Once a founder has
/// left, the present members do, and all of them must be running.
public final class OnDemandKeyspace<Schema: KeyspaceSchema>: Sendable {
    private let kraft: any ClusterHost
    private let keyspace: Keyspace<Schema>
    private let dormancy: Dormancy

    init(_ kraft: any ClusterHost, _ keyspace: Keyspace<Schema>, _ dormancy: Dormancy) {
        (self.kraft, self.keyspace, self.dormancy) = (kraft, keyspace, dormancy)
    }

    /// The keyspace, if this node knows that its groups were created. Nil doesn't prove that they
    /// weren't.
    public var current: Keyspace<Schema>? { dormancy.isInUse ? keyspace : nil }

    /// Like `current`, but asks the other nodes if this node wouldn't learn of the groups by
    /// itself. That is the case for a node that has joined a cluster without a directory.
    public func find() async -> Keyspace<Schema>? {
        guard current == nil, await !kraft.cluster.hasDirectory(), await kraft.founders().isEmpty,
            let group = kraft.keyspaces.table(named: keyspace.name)?.firstGroups.first
        else { return current }
        let request = KeyspaceRequest(group, .hasBegun, timeout: kraft.extended(.seconds(1)))
        for case .done([1]) in await kraft.livingPeers().mapAtOnce({ [kraft] in
            await kraft.ask($0, request)
        }) { dormancy.noteReplica() }
        return current
    }

    /// Returns the keyspace. The first call in a cluster creates its groups, which takes about a
    /// second.
    ///
    /// - Throws: `unavailable` if the groups weren't created in time.
    public func get(timeout: Duration? = nil) async throws(KraftError) -> Keyspace<Schema> {
        if !dormancy.isOver {
            try await kraft.begin(keyspace.name, until: kraft.cluster.deadline(timeout))
        }
        return keyspace
    }
}

/// Tracks whether the groups of an on-demand keyspace exist yet, and holds what is needed to create
/// them.
package final class Dormancy: Sendable {
    /// Opens the first groups, if this node is a first voter in a cluster without a directory. Returns
    /// the number of first voters, or 0 if the node opens nothing.
    typealias Bootstrap = @Sendable (any ClusterHost) async throws(KraftError) -> Int

    private let bootstrap: Bootstrap
    private let hasEnded = Atomic(false)
    private let hasReplica = Atomic(false)

    init(bootstrap: @escaping Bootstrap) { self.bootstrap = bootstrap }

    /// Whether enough nodes have the keyspace's groups. It stays true once the keyspace is open.
    var isOver: Bool { hasEnded.load(ordering: .acquiring) }
    /// Whether the keyspace may have data. `isOver` implies `isInUse`.
    var isInUse: Bool { isOver || hasReplica.load(ordering: .acquiring) }

    func end() { hasEnded.store(true, ordering: .releasing) }
    func noteReplica() { hasReplica.store(true, ordering: .releasing) }

    func reset() {
        hasEnded.store(false, ordering: .releasing)
        hasReplica.store(false, ordering: .releasing)
    }

    /// Executes a `begin` request. The answer is empty if the keyspace's groups are running.
    /// Otherwise it is one byte, with the result of `bootstrap`.
    func answer(on kraft: any ClusterHost, _ table: KeyspaceTable) async throws(KraftError)
        -> [UInt8]
    {
        if await kraft.groups(near: table).contains(where: {
            table.contains($0.name) && !$0.leader.isNone
        }) {
            end()
        }
        return isOver ? [] : [UInt8(clamping: try await bootstrap(kraft))]
    }
}

extension KraftClusterNode {
    /// Creates the groups of an on-demand keyspace that waits for its first use. Does nothing for
    /// any other keyspace.
    package func begin(_ name: String, until deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        guard let host = keyspaces.host(named: name), let dormancy = host.dormancy, !dormancy.isOver
        else { return }
        let wanted = NewKeyspace(
            try GroupName(checking: name), first: host.table.first, settings: KeyspaceSettings()
        ).declaring(host.table.partitionKey)
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            if dormancy.isOver { return .done(()) }
            guard self.host.adapters != nil else { throw .notRunning() }
            let reason: String?
            if await cluster.hasDirectory() {
                guard !agent.table.isReady(keyspace: wanted.name) else {
                    try host.table.learn(agent.table.claims(of: wanted.name))
                    return .done(())
                }
                agent.state.withLock { $0.placed.register(.keyspace(wanted), as: wanted.name) }
                agent.hurry()
                reason = host.table.foundingDelay ?? "the groups of \(name) haven't begun yet"
            } else {
                reason = await askToFound(host.table, until: deadline)
            }
            guard let reason else { return .done(()) }
            return .retry(after: KraftError(.unavailable, await foundingDelay ?? reason))
        }
        dormancy.end()
    }

    /// Asks all live nodes to open the keyspace's first groups. Returns nil if the groups are
    /// running or a majority of the first voters has opened them; otherwise the reason why not.
    /// Nodes that are down get their replicas from the leaders later.
    private func askToFound(_ table: KeyspaceTable, until deadline: ContinuousClock.Instant) async
        -> String?
    {
        let request = KeyspaceRequest(
            table.firstGroups[0], .begin, timeout: min(deadline.timeLeft, extended(.seconds(1))))
        let nodes = await [node] + livingPeers()
        let answers = await nodes.mapAtOnce { await self.ask($0, request) }
        guard !answers.contains(where: { if case .done([]) = $0 { true } else { false } }) else {
            return nil
        }
        var voters: [UInt8] = []
        for (node, answer) in zip(nodes, answers) {
            if case .failed(_, let message, _) = answer { return "node \(node): \(message)" }
            if case .done(let count) = answer { voters += count.filter { $0 > 0 } }
        }
        guard 2 * voters.count <= voters.max() ?? 0 else { return nil }
        let members: [NodeID]? = await firstUseProposal().members
        return "without automatic placement, \(table.name) needs a majority of the cluster's "
            + (members == nil ? "founders to begin" : "members to begin")
    }
}

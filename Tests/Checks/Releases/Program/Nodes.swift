import Kraft
import KraftServer

/// Starts some nodes of a cluster of `count` in this process. Their addresses need no ports, but
/// clusters that run at the same time need different values of `ports`.
func startNodes(
    _ count: UInt32, only: [NodeID]? = nil, in folder: String, ports: UInt32 = 7000,
    _ change: @escaping @Sendable (inout KraftConfiguration) -> Void = { _ in }
) async throws -> [KraftMultiRaft] {
    let peers = (1...count).map { (NodeID($0), "127.0.0.1:\(ports + $0)") }
    return try await peers.filter { only?.contains($0.0) ?? true }.each { node, address in
        var configuration = KraftConfiguration(
            node: node, dataDirectory: "\(folder)/\(node.rawValue)", listen: address,
            peers: Dictionary(uniqueKeysWithValues: peers))
        configuration.makeTransport = { Pipes() }
        configuration.placement = .automatic
        configuration.logger.logLevel = .critical
        // On a busy machine, no leader should be lost by accident.
        configuration.timing.beatInterval = .milliseconds(100)
        configuration.timing.electionTimeout = .seconds(3)
        configuration.requestTimeout = timeout
        configuration.log.segmentSizeBytes = 1 << 20
        configuration.log.batchSizeBytes = 128 << 10
        configuration.limits.commandSizeBytes = 32 << 10
        configuration.limits.appendSizeBytes = 32 << 10
        configuration.changeHistoryBytes = 1 << 20
        change(&configuration)
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        return kraft
    }
}

/// A node's server, on a free port of loopback.
struct RunningServer: Sendable {
    let http: String
    private let kraft: KraftMultiRaft
    private let task: Task<Void, any Error>

    init(_ kraft: KraftMultiRaft, _ services: [any KraftService]) async throws {
        let server = KraftServer(kraft, http: "127.0.0.1:0", services: services)
        let (addresses, listening) = AsyncThrowingStream<String, any Error>.makeStream()
        self.kraft = kraft
        task = Task {
            do { try await server.run { listening.yield($0) } } catch {
                listening.finish(throwing: error)
            }
        }
        http = try await addresses.first { _ in true } ?? ""
    }

    /// Shuts the node down too.
    func stop() async {
        task.cancel()
        _ = await task.result
        await kraft.shutdown()
    }
}

extension KraftMultiRaft {
    /// Otherwise placement would merge the idle groups, or move them, sooner or later.
    func keepGroupsInPlace() async throws {
        var policy = try await cluster.policy()
        policy.isDividing = false
        policy.isBalancing = false
        try await cluster.setPolicy(policy)
    }

    func takeSnapshots(of groups: [String]) async throws {
        try await groups.each { group in
            try await eventually { try await self.snapshot(of: group).byteCount > 0 }
        }
    }
}

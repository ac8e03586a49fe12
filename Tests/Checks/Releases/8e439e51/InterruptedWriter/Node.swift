import KraftMultiRaft
import KraftControl
import KraftKeyspaces
import KraftMachines
import KraftEngine
import KraftDirectory

/// Starts some nodes of a cluster of `count` in this process. Their addresses need no ports, but
/// clusters that run at the same time need different values of `ports`.
func startNodes(_ count: UInt32, only: NodeID? = nil, in folder: String, ports: UInt32)
    async throws -> [KraftMultiRaft]
{
    let peers = (1...count).map { (NodeID($0), "127.0.0.1:\(ports + $0)") }
    return try await peers.filter { only == nil || $0.0 == only }.each { node, address in
        var configuration = KraftConfiguration(
            node: node, dataDirectory: "\(folder)/\(node.rawValue)", listen: address,
            peers: Dictionary(uniqueKeysWithValues: peers))
        configuration.makeTransport = { Pipes() }
        configuration.clientListen = "127.0.0.1:0"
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
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        return kraft
    }
}

extension KraftMultiRaft {
    /// Opens a keyspace with one group.
    func smallShop(_ name: String) async throws -> Keyspace<Shop> {
        try await keyspace(name, KeyDivision.range(borders: [])) { Shop() }
    }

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

extension Keyspace<Shop> {
    /// Compares some counters with what they should be.
    func has(
        _ counts: [String: Int], _ consistency: ReadConsistency = .linearizable,
        file: String = #fileID, line: Int = #line
    ) async throws {
        let keys = Array(counts.keys)
        let found = try await read(keys.map { .count($0) }, consistency).map { try $0.get() }
        let wrong = zip(keys, found).filter { counts[$0] != $1 }.map { "\($0) is \($1)" }
        try expect(wrong, is: [], file: file, line: line)
    }
}

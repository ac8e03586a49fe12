import KraftMultiRaft
import Testing

private protocol Total: Codable, BinaryCodable {
    static var machineName: String { get }
    init()
    var sum: Int64 { get set }
}
extension Total { static var machineName: String { "Till" } }
private struct Plain: Total { var sum: Int64 = 0, note = "a" }
private struct Renamed: Total {
    static let machineName = "Register"
    var sum: Int64 = 0, note = "a"
}

/// Adds up its commands, except those above `limit`.
private struct Till<Record: Total>: RecordStateMachine {
    static var typeName: String { Record.machineName }
    var records = Records<Record>()
    var limit: Int64 = .max

    static func key(of amount: Int64) -> String { "sum" }
    mutating func apply(_ amount: Int64, at context: ApplyContext) -> Bool {
        if amount <= limit { records["sum", default: Record()].sum += amount }
        return true
    }
    func answer(_ key: String) -> Int64? { records[key]?.sum }
}

@Suite("The next program on real nodes", .hangLimit)
struct ReplayTests {
    private func restart<Record: Total>(
        _ node: NodeID, of cluster: TestCluster, with till: Till<Record>
    ) async throws -> (kraft: KraftMultiRaft, till: Keyspace<Till<Record>>) {
        await cluster.stop(node)
        let kraft = try await cluster.start(node) { $0.timing.comparisonPause = .milliseconds(20) }
        return (kraft, try await kraft.keyspace("till", .range(borders: [])) { till })
    }

    @Test func `a replay that differs serves nothing until it is accepted, and that lasts`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            var (kraft, till) = try await restart(1, of: cluster, with: Till<Plain>())
            _ = (try await till.propose(3), try await till.propose(10))
            // A group with a reader keeps its log at a stop.
            for try await _ in till.changes(prefix: "", after: nil) { break }

            (kraft, till) = try await restart(1, of: cluster, with: Till<Plain>(limit: 5))
            try await eventually("a halt") { try await kraft.status(of: "till.1").halt != nil }
            let halt = try #require(await kraft.status(of: "till.1").halt)
            let health = await kraft.cluster.health()
            #expect(halt.isReplayDifferent && !health.isReady)
            #expect(health.reasons.contains("group till.1: \(halt)"))
            try await kraft.startGroup("till.1")
            await #expect(throws: KraftError.self) {
                try await till.read("sum", .local, timeout: .milliseconds(100))
            }
            await #expect(throws: KraftError.self) {
                try await kraft.group("till.1", of: Till<Plain>.self).read("sum", .local)
            }
            let error = await #expect(throws: KraftError.self) {
                try await kraft.acceptReplay(of: "till.1", at: halt.index.next)
            }
            #expect(error?.code == .conflict)
            try await kraft.acceptReplay(of: "till.1", at: halt.index)
            #expect(try await till.read("sum") == 3)
            for try await _ in till.changes(prefix: "", after: nil) { break }

            (kraft, till) = try await restart(1, of: cluster, with: Till<Plain>(limit: 5))
            #expect(try await till.read("sum") == 3)
            // Without a reader, nothing is left to replay. A scan has no cursor, and doesn't count.
            #expect(try await till.scan().records.count == 1)
            (kraft, till) = try await restart(1, of: cluster, with: Till<Plain>(limit: 0))
            #expect(try await till.read("sum") == 3)
        }
    }

    @Test func `a renamed machine serves once all nodes have its name`() async throws {
        try await TestCluster.with(nodes: 2) { cluster in
            let (first, old) = try await restart(1, of: cluster, with: Till<Plain>())
            let (second, renamed) = try await restart(2, of: cluster, with: Till<Renamed>())
            try await eventually("node 2 has a conflict") {
                try? await first.transferLeadership(of: "till.1", to: 1)
                _ = try? await old.propose(0, timeout: .seconds(1))
                return try await second.status(of: "till.1").state == .divided
            }
            _ = try await restart(1, of: cluster, with: Till<Renamed>())
            try await eventually("the conflict ends") {
                try await second.status(of: "till.1").state == .running
            }
            #expect(try await renamed.propose(1))
        }
    }
}

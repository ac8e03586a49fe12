import Kraft
import Testing

private struct Count: StateMachine, Codable, BinaryCodable {
    var sum = 0

    mutating func apply(_ step: Int, at context: ApplyContext) -> Int {
        sum += step
        return sum
    }
    func answer(_ query: Bool) -> Int { sum }
}

private struct DoubledCount: StateMachine, Codable, BinaryCodable {
    static let typeName = "Count"
    static let migrations = [Migration("doubled")]
    var sum = 0

    mutating func apply(_ step: Int, at context: ApplyContext) -> Int {
        sum += context.hasMigrated(to: "doubled") ? 2 * step : step
        return sum
    }
    func answer(_ query: Bool) -> Int { sum }
}

@Suite("Migrations of a machine without keys", .hangLimit)
struct GroupMigrationTests {
    @Test func `a rule changes when all nodes know it, and stays changed after a restart`()
        async throws
    {
        try await TestCluster.with(nodes: 2) { cluster in
            let nodes = try await cluster.startAll()
            _ = try await nodes[1].createGroup("count") { Count() }
            let count = try await nodes[0].createGroup("count") { DoubledCount() }
            let plan = try nodes[0].cluster.schemaPlan(of: "count")
            try await eventually("the plan waits for the older node") {
                try await plan.status().waitsFor?.contains("node 2 to run") == true
            }
            #expect(try await count.propose(1) == 1)
            for sum in [3, 5] {
                await cluster.stop(2)
                let upgraded = try await cluster.start(2).createGroup("count") { DoubledCount() }
                try await plan.wait(timeout: .seconds(120))
                #expect(try await upgraded.propose(1) == sum)
                #expect(try await [count.read(true), upgraded.read(true)] == [sum, sum])
            }
        }
    }

    @Test func `a test chooses the rule by its context`() {
        var (count, context) = (DoubledCount(), ApplyContext(index: LogIndex(1)))
        let sums = [context, context.migrated(DoubledCount.self)].map { count.apply(1, at: $0) }
        #expect(sums == [1, 3])
    }
}

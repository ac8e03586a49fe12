import KraftControl
import KraftTestKit
import Testing

private final class Captured: Sendable {}

private struct Watched { weak var value: Captured? }

@Suite struct ReleasedClosureScenarios {
    /// Opens and uses a keyspace whose closure holds the only reference to an object.
    private static func use(_ node: any KraftClusterNode) async throws -> Watched {
        let captured = Captured()
        let keyspace: Keyspace<Tallies> = try await node.keyspace("t", .hash(groups: 1)) {
            withExtendedLifetime(captured) { Tallies() }
        }
        #expect(try await keyspace.propose("a") == 1)
        return Watched(value: captured)
    }

    @Test(arguments: [true, false])
    func `a deleted keyspace's closure is freed`(isPlaced: Bool) throws {
        try SimulatedCluster.runPlainly(nodes: 1, isPlaced: isPlaced) { cluster in
            let watched: Watched = try await Self.use(cluster.node(1))
            #expect(watched.value != nil)
            try await cluster.node(1).discardKeyspace("t")
            try await cluster.eventually("the closure is freed") { watched.value == nil }
        }
    }

    @Test func `a keyspace that is opened again after its deletion can split`() throws {
        try SimulatedCluster.runPlainly(nodes: 1) { cluster in
            _ = try await Self.use(cluster.node(1))
            try await cluster.node(1).discardKeyspace("t")
            let again = try await cluster.node(1).keyspace("t", .range(borders: [])) { Tallies() }
            #expect(try await again.propose("z") == 1)
            let group = try #require(again.onLoop.table.claims.first).group.string
            try await cluster.node(1).cluster.split(group, at: "m").wait()
            #expect(try await again.propose("z") == 2)
        }
    }
}

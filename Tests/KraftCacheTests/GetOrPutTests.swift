import KraftCache
import KraftMultiRaft
import KraftTestKit
import Testing

@Suite struct GetOrPutTests {
    /// Runs `body` with the handles that two nodes have of one cache.
    private func simulate(
        _ body: @escaping @Sendable (SimulatedCluster, Cache, Cache) async throws -> Void
    ) throws {
        try SimulatedCluster.run(seed: 1, nodes: 3) { cluster in
            let caches = try await cluster.nodes.map(cluster.node).mapAtOnce {
                try? await $0.cache("rows", .hash(groups: 1))
            }.map { try #require($0) }
            try await body(cluster, caches[0], caches[1])
        }
    }

    @Test func `a computation from before a deletion is neither stored nor shared`() throws {
        try simulate { _, near, far in
            let first: String = try await near.getOrPut("row") {
                try await far.delete("row")
                return "old"
            }
            let stored: String? = try await far.get("row")
            #expect(first == "old" && stored == nil)

            let second: String = try await near.getOrPut("row") {
                try await far.delete("row")
                // This call would wait for ever if it joined the computation around it.
                let later: String = try await near.getOrPut("row") { "new" }
                #expect(later == "new")
                return "old"
            }
            #expect(second == "new")
        }
    }

    @Test func `across a split, only the deleted keys go without their computed values`() throws {
        try simulate { cluster, near, far in
            let keys = (0..<12).map { "row \($0)" }
            @Sendable func compute(from index: Int) async throws {
                guard index < keys.count else {
                    try await far.delete(Array(keys[..<4]))
                    try await cluster.node(1).cluster.split("rows.1", at: "row 9").wait(
                        timeout: .seconds(120))
                    return try await far.transaction { for key in keys[4..<8] { $0.delete(key) } }
                }
                let _: Int = try await near.getOrPut(keys[index]) {
                    try await compute(from: index + 1)
                    return index
                }
            }
            try await compute(from: 0)
            let stored = try await far.get(keys, as: Int.self)
            #expect(stored.values.sorted() == [8, 9, 10, 11])
        }
    }

    @Test func `a value of another type is replaced, and one that is too large is returned`() throws
    {
        try simulate { _, near, far in
            try await far.put("row", "text")
            let number: Int = try await near.getOrPut("row") { 7 }
            let stored: Int? = try await far.get("row")
            #expect(number == 7 && stored == 7)

            let large = try await near.getOrPut("large") { [UInt8](repeating: 0, count: 2 << 20) }
            let isStored = try await far.delete("large")
            #expect(large.count == 2 << 20 && !isStored)
        }
    }
}

import KraftTestKit
import Testing

@Suite struct FootprintScenarios {
    private func run(
        _ routing: KeyspaceRouting,
        _ test:
            @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Seats>) async throws -> Void
    ) throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            try await test(cluster, cluster.keyspace("seats", routing) { Seats() })
        }
    }

    @Test func `readAll is never refused, even if its query has a key`() throws {
        try run(.range(borders: [])) { cluster, seats in
            for key in ["s/1", "s/7"] {
                _ = try await seats.on(1).propose(.init(key, .set(key, 1)))
            }
            for border in ["s/5", "s/3"] {
                for caller in [seats.on(2), seats.onClient] {
                    let sums = try await caller.readAll(.init("s/", .sum(prefix: "s/")))
                    #expect(sums.reduce(0, +) == 2)
                }
                try await cluster.split("seats.1", at: border)
            }
        }
    }

    @Test func `reports, scanning commands and transfers don't starve each other`() throws {
        try run(.hash(groups: 3)) { cluster, seats in
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for number in 0..<16 {
                    tasks.addTask {
                        while !Task.isCancelled {
                            let keys = ["a", "k", "{z}"].map {
                                "\($0)\(cluster.number(in: 0...999))"
                            }
                            do throws(KraftError) {
                                try await seats.onAnyNode.transaction(
                                    keys.map { .init($0, .set($0, number)) })
                            } catch { #expect(Task.isCancelled, "\(error)") }
                        }
                    }
                }
                defer { tasks.cancelAll() }
                for node in cluster.nodes {
                    await cluster.sleep(for: .milliseconds(30))
                    _ = try await seats.on(node).readAll(.init(nil, .sum(prefix: "")))
                    await cluster.sleep(for: .milliseconds(30))
                    _ = try await seats.on(node).propose(.init("{z}", .sum(prefix: "{z}")))
                }
            }
        }
    }
}

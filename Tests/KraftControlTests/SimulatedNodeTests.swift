import KraftCache
import KraftMultiRaft
import KraftTestKit
import Testing

@Suite struct SimulatedNodeTests {
    @Test func `a simulated node has a cache, locks and the calls to its cluster`() throws {
        try SimulatedCluster.run(seed: 3, nodes: 4) { cluster in
            let nodes = cluster.nodes.map(cluster.node)
            let caches = try await nodes.mapAtOnce {
                try? await $0.cache("pages", .hash(groups: 2))
            }.map { try #require($0) }
            let page = try await caches[0].getOrPut("/about") { "About" }
            #expect(page == "About")

            try await nodes[1].withLock("billing", ttl: .seconds(10), wait: .seconds(30)) { lock in
                let holder = try await nodes[2].locks.holder(of: "billing")
                #expect(holder?.token == lock.token)
            }

            try await nodes[0].cluster.leave(4, timeout: .seconds(120))
            #expect(await nodes[0].peers().filter(\.hasLeft).map(\.node) == [4])
            #expect(try await caches[2].get("/about") == "About")

            cluster.crash(3)
            await cluster.sleep(for: .seconds(10))
            #expect(
                await nodes[0].cluster.health().reasons.contains("nothing is heard from node 3"))
            #expect(try await nodes[0].cluster.explain(node: 3).status != .healthy)
            await #expect(throws: KraftError.self) { try await caches[2].get("/about") as String? }
        }
    }
}

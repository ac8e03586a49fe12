import KraftControl
import KraftTestKit
import Testing

@Suite struct LockWaitScenarios {
    private static func failure(toTake name: String, on locks: Locks) async -> KraftError.Code? {
        let request = Locks.Request(
            name, LockClaimant(owner: "host", nonce: 0), ttl: .seconds(600), wait: .seconds(20),
            timeout: .seconds(1))
        do throws(KraftError) {
            _ = try await locks.acquire(request, renews: false)
            return nil
        } catch {
            return error.code
        }
    }

    @Test(arguments: [false, true])
    func `a wait that ends without a quorum says whether it may have got the lock`(
        isCancelled: Bool
    ) throws {
        try SimulatedCluster.run(seed: 1) { cluster in
            _ = try await cluster.node(1).locks.holder(of: "first", timeout: .seconds(30))
            let leader = try #require(cluster.simulation.leader(of: "kraft-locks.1"))
            let locks = cluster.node(leader).locks
            #expect(await Self.failure(toTake: "first", on: locks) == nil)

            // The followers get the first attempt, but nobody hears them.
            for from in cluster.nodes where from != leader {
                for to in cluster.nodes where to != from {
                    cluster.simulation.cut(from: from, to: to)
                }
            }
            let waiter = Environment.spawn { await Self.failure(toTake: "sent", on: locks) }
            await cluster.sleep(for: .seconds(10))
            if isCancelled { waiter.cancel() }
            #expect(await waiter.value == .outcomeUnknown)
            #expect(await Self.failure(toTake: "unsent", on: locks) == .unavailable)

            cluster.heal()
            #expect(try await locks.holder(of: "sent", timeout: .seconds(30))?.owner == "host")
            #expect(try await locks.holder(of: "unsent") == nil)
        }
    }
}

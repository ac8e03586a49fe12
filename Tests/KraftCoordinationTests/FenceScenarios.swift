import KraftControl
import KraftTestKit
import Testing

@testable import KraftKeyspaces

@Suite struct FenceScenarios {
    @Test func `a transaction that only requires locks of several groups ends`() throws {
        try SimulatedCluster.run(seed: 2) { cluster in
            let locks = cluster.node(1).locks
            _ = try await locks.holder(of: "first", timeout: .seconds(30))
            _ = try await cluster.split("kraft-locks.1", at: "web/3")
            let keyspace = try await locks.keyspace(nil)
            var transaction = SpanningTransaction()
            for name in (0..<16).map({ "web/\($0)" }) {
                let claimant = LockClaimant(owner: "host", nonce: 0)
                let grant = try await locks.acquire(
                    .init(name, claimant, ttl: .seconds(60), wait: nil), renews: false)
                transaction.require(lock: name, token: grant.token, in: keyspace)
            }
            try await transaction.commit()
            await cluster.sleep(for: .seconds(2))
            let caller = keyspace.onLoop.caller
            let running = await caller.onLoop(or: -1) { $0(caller.transactions.count) }
            #expect(running == 0)
        }
    }
}

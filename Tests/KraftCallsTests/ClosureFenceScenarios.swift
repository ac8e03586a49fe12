import KraftControl
import KraftCoordination
import KraftTestKit
import Testing

@Suite struct ClosureFenceScenarios {
    private typealias Grant = (lock: HeldLock, release: @Sendable () async throws -> Void)

    /// Runs a scenario with a lock that lasts until the scenario releases it.
    private func run(
        _ scenario: @escaping @Sendable (Keyspace<CallAccounts>, Grant) async throws -> Void
    ) throws {
        try SimulatedCluster.run(plan: "1 nodes=3 faults=none") {
            $0.checks.endsWithRestart = false
        } _: { cluster in
            let accounts = try await cluster.keyspace("accounts", CallStage.division) {
                CallAccounts()
            }
            let locks: Locks = cluster.node(1).locks
            let request = Locks.Request(
                "billing", LockClaimant(owner: "test", nonce: 1), ttl: .seconds(60), wait: nil)
            let grant: LockGrant = try await locks.acquire(request, renews: false)
            let lock = HeldLock(
                "billing", grant, ttl: request.ttl, in: try await locks.keyspace(nil))
            try await scenario(
                accounts.on(1),
                (lock, { try await locks.release("billing", token: grant.token, timeout: nil) }))
        }
    }

    @Test(arguments: [[], ["ada"], ["ada", "sam"]], [true, false])
    func `a closure commits only while its grant has the lock`(reads: [String], writes: Bool) throws
    {
        try run { accounts, grant in
            func bill() async throws {
                try await accounts.transaction { transaction in
                    try transaction.require(grant.lock)
                    for key in reads { _ = try await transaction.read(.balance(key), in: accounts) }
                    if writes { try transaction.add(.init(account: "ada"), to: accounts) }
                }
            }
            try await bill()
            try await grant.release()
            let error = await #expect(throws: KraftError.self) { try await bill() }
            #expect(error?.code == .conflict)
            #expect(try await accounts.read(.balance("ada")) == (writes ? 1 : 0))
        }
    }

    @Test(arguments: [true, false])
    func `a repeated run checks the lock again`(isReleased: Bool) throws {
        try run { accounts, grant in
            var runs: Int = 0
            var code: KraftError.Code?
            do {
                try await accounts.transaction { transaction in
                    runs += 1
                    try transaction.require(grant.lock)
                    let balance: Int = try await transaction.read(.balance("ada"), in: accounts)
                    if runs == 1 {
                        try await asRival {
                            _ = try await accounts.propose(.init(account: "ada", amount: 7))
                        }
                    }
                    if runs == 2, isReleased { try await asRival(grant.release) }
                    try transaction.add(.init(account: "sam", amount: balance), to: accounts)
                }
            } catch let error as KraftError { code = error.code }
            #expect(runs == 2 && code == (isReleased ? .conflict : nil))
            #expect(try await accounts.read(.balance("sam")) == (isReleased ? 0 : 7))
        }
    }
}

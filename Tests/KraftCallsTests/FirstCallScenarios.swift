import KraftControl
import KraftTestKit
import Testing

/// Each call is the first one of a lone node: on an empty folder, and after a restart.
@Suite struct FirstCallScenarios {
    enum Call: CaseIterable {
        case propose, read, localRead, readAll, transaction, session, changes, split, merge
        case lock, lockHolder, health, explain, statistics, plans, policy

        func make(on node: any KraftClusterNode, isRepeat: Bool) async throws {
            let deposit = CallAccounts.Deposit(account: "ada")
            func accounts() async throws -> Keyspace<CallAccounts> {
                try await node.keyspace("accounts", .range(borders: ["h", "p"])) { CallAccounts() }
            }
            switch self {
            case .propose: #expect(try await accounts().propose(deposit) == (isRepeat ? 2 : 1))
            case .read: #expect(try await accounts().read(.balance("ada")) == 0)
            case .localRead: #expect(try await accounts().read(.balance("ada"), .local) == 0)
            case .readAll: #expect(try await accounts().readAll(.total) == [0, 0, 0])
            case .transaction:
                let replies = try await accounts().transaction([deposit, .init(account: "zoe")])
                #expect(replies == (isRepeat ? [2, 2] : [1, 1]))
            case .session:
                let session = try await accounts().openSession()
                #expect(try await session.transaction([deposit], number: 1) == [isRepeat ? 2 : 1])
            case .changes:
                var feed = try await accounts().changes().makeAsyncIterator()
                #expect(try await feed.next() != nil)
            case .split:
                _ = try await accounts()
                try await node.cluster.split("accounts.1", at: isRepeat ? "b" : "d").wait()
            case .merge:
                _ = try await accounts()
                try await node.cluster.merge(
                    isRepeat ? "accounts.3" : "accounts.2", into: "accounts.1"
                )
                .wait()
            case .lock: try await node.withLock("billing", wait: .seconds(5)) { _ in }
            case .lockHolder: #expect(try await node.locks.holder(of: "billing") == nil)
            case .health: #expect(await node.cluster.health().verdict == .healthy)
            case .explain: #expect(try await node.cluster.explain().status == .healthy)
            case .statistics: #expect(try await node.cluster.statistics().nodes == [1])
            case .plans: #expect(await node.cluster.plans().isEmpty)
            case .policy:
                guard await node.cluster.hasDirectory() else { return }
                #expect(try await node.cluster.policy() == PlacementPolicy())
            }
        }
    }

    @Test(arguments: Call.allCases, [false, true])
    func `a lone node serves its first call`(call: Call, isPlaced: Bool) throws {
        var plan = KraftTestKit.Plan(seed: 1)
        plan.nodes = 1
        let cluster = SimulatedCluster(plan, isPlaced: isPlaced)
        let result = cluster.run {
            try await call.make(on: cluster.node(1), isRepeat: false)
            cluster.crash(1)
            cluster.restart(1)
            try await call.make(on: cluster.node(1), isRepeat: true)
        }
        try #require(result != nil, "\(cluster.simulation.violations)")
        try result?.get()
    }
}

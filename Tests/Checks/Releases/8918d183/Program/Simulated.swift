import KraftTestKit

/// Rolls out two versions in each of the ways, while clients write.
func useRollOuts(seed: UInt64) throws {
    let deployments: [SimulatedDeployment] = [.oneByOne, .allAtOnce, .afterCrash]
    try expect(Set(deployments).count, is: 3)
    try SimulatedCluster.run(seed: seed, configure: { $0.checks.endsWithRestart = true }) {
        cluster in
        let first = try await cluster.keyspace("bank", .range(borders: ["m"])) { Bank<First>() }
        try expect(try await first.onClient.propose(deposit(-5, to: "bob")), is: -5)
        try expect(try await first.onClient.propose(deposit(5, to: "ada")), is: 5)
        var written = 0
        let second = try await cluster.rollOut(first) {
            Bank<Second>()
        } meanwhile: {
            _ = try await first.onClient.propose(deposit(1, to: "ada"), timeout: timeout)
            written += 1
        }
        try await cluster.node(1).cluster.schemaPlan(of: "bank").wait(timeout: timeout)
        try expect(written > 0)
        try await expect(.badRequest) {
            try await second.onClient.propose(deposit(-1, to: "zoe"), timeout: timeout)
        }
        let third = try await cluster.rollOut(second, .allAtOnce) { Bank<Third>() }
        let records = try await third.on(2).scan(timeout: timeout).records
        try expect(
            records.map(\.value),
            is: [5 + written, -5].map { Purse(cents: $0, currencies: ["EUR"]) })
        while try await cluster.node(1).cluster.checkStop(of: 2).doubt != nil {
            await cluster.sleep(for: .seconds(1))
        }
    }
}

/// A changed rule without a migration.
private struct Doubling: RecordStateMachine {
    static let typeName = "Bank"
    var records = Records<Int>()

    static func key(of deposit: Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
        records[deposit.account, default: 0] += 2 * deposit.amount
        return records[deposit.account, default: 0]
    }
    func answer(_ account: String) -> Int? { records[account] }
}

func useCheckedReplay(seed: UInt64) throws {
    try SimulatedCluster.run(seed: seed, nodes: 1) { cluster in
        let bank = try await cluster.keyspace("bank", .hash(groups: 1)) { Bank<First>() }
        try expect(try await bank.on(1).propose(deposit(5, to: "ada")), is: 5)
        await cluster.sleep(for: .seconds(2))
        try expect((try? await cluster.rollOut(bank, .afterCrash) { Doubling() }) == nil)
        let node: any KraftClusterNode = cluster.node(1)
        guard let halt = try await node.status(of: "bank.1").halt else { return try expect(false) }
        try expect(halt.isReplayDifferent)
        try await expect(.conflict) { try await node.acceptReplay(of: "bank.1", at: .zero) }
        try await node.acceptReplay(of: "bank.1", at: halt.index)
        try expect(try await node.status(of: "bank.1").halt == nil)
    }
}

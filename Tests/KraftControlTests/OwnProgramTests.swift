import KraftTestKit
import Testing

struct Balances: RecordStateMachine {
    struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
    var records = Records<Int>()

    static func key(of deposit: Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
        records[deposit.account, default: 0] += deposit.amount
        return records[deposit.account, default: 0]
    }
    func answer(_ account: String) -> Int? { records[account] }
}

@Test("The total holds through crashes, a split and a merge", arguments: UInt64(1)...10)
func totalHolds(seed: UInt64) throws {
    try SimulatedCluster.run(seed: seed) { cluster in
        let bank = try await cluster.keyspace("bank", .range(borders: ["h", "p"])) { Balances() }
        let names = ["ada", "eve", "kim", "sam"]
        try await cluster.withFaults {
            for round in 0..<40 {
                if round == 10 { try await cluster.split("bank.1", at: "c") }
                if round == 20 { try await cluster.merge("bank.3", into: "bank.2") }
                if round % 8 == 4 { cluster.crash(cluster.anyNode) }
                _ = try? await bank.onAnyNode.transaction([
                    .init(account: names[round % 4], amount: -5),
                    .init(account: names[cluster.number(in: 0...3)], amount: 5),
                ])
            }
        }
        var total = 0
        for name in names { total += try await bank.onClient.read(name) ?? 0 }
        if total != 0 { throw SimulationFailure("the total is \(total)") }
    }
}

import Kraft

/// Balances by account. Splits, merges, snapshots and transactions come with `RecordStateMachine`.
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

let kraft = try KraftMultiRaft(.init(node: 1, dataDirectory: "balances", listen: "127.0.0.1:0"))
try await kraft.start()
let accounts = try await kraft.keyspace("accounts", .range(borders: ["h", "p"])) { Balances() }

_ = try await accounts.propose(.init(account: "ada", amount: 8))  // durable when it returns
try await accounts.transaction([  // in two groups: both or neither
    .init(account: "ada", amount: -5), .init(account: "sam", amount: 5),
])
print("ada has", try await accounts.read("ada") ?? 0)  // 3, and 6 after a second run
await kraft.shutdown()

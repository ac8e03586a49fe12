import KraftMultiRaft

// The README's state machine, to the letter. A test compares the two.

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

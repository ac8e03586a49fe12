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

/// One node. The first ones name each other in `peers`; later ones `join` them, and get their share.
func runNode(
    _ id: NodeID, folder: String, listen: String, peers: [NodeID: String] = [:], join: [String] = []
) async throws -> Int? {
    let kraft = try KraftMultiRaft(
        .init(
            node: id, dataDirectory: folder, listen: listen, peers: peers, join: join,
            placement: .automatic))
    try await kraft.start()
    let accounts = try await kraft.keyspace("accounts", .range(borders: ["h", "p"]), copies: 3) {
        Balances()
    }

    _ = try await accounts.propose(.init(account: "ada", amount: 8))  // durable on a majority
    try await accounts.transaction([  // in two groups: both or neither
        .init(account: "ada", amount: -5), .init(account: "sam", amount: 5),
    ])
    let balance = try await accounts.read("ada")  // linearizable

    await kraft.shutdown()  // hands leaders over, flushes, closes
    return balance
}

import KraftMultiRaft

/// The README's keyspace with numbered accounts, which its three groups share evenly.
struct Accounts: Sendable {
    static let name: String = "accounts"
    static let groups: [String] = (1...3).map { "\(name).\($0)" }

    let keyspace: Keyspace<Balances>
    /// The accounts' names by number. Consecutive accounts are in different groups.
    let names: [String]

    init(_ kraft: KraftMultiRaft, count: Int) async throws {
        keyspace = try await kraft.keyspace("accounts", .range(borders: ["h", "p"])) { Balances() }
        names = (0..<count).map { ["ada", "kim", "sam"][$0 % 3] + "-\(10_000_000 + $0)" }
    }

    func deposit(_ amount: Int, into number: Int) -> Balances.Deposit {
        Balances.Deposit(account: names[number], amount: amount)
    }
}

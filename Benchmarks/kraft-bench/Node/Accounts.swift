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

    /// Reads both accounts in a transaction's closure, and moves one unit. Returns the receiver's
    /// balance before that.
    func readAndTransfer(from sender: Int, to receiver: Int) async throws(KraftError) -> Int {
        do {
            return try await keyspace.transaction { (transaction: InteractiveTransaction) in
                _ = try await transaction.read(names[sender], in: keyspace)
                let balance: Int? = try await transaction.read(names[receiver], in: keyspace)
                try transaction.add(deposit(-1, into: sender), to: keyspace)
                try transaction.add(deposit(1, into: receiver), to: keyspace)
                return balance ?? 0
            }
        } catch let error as KraftError {
            throw error
        } catch {
            preconditionFailure("the closure throws only Kraft's errors, but got \(error)")
        }
    }
}

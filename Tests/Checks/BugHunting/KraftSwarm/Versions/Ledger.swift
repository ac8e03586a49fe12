import KraftControl
import KraftTestKit

protocol LedgerCommand: BinaryCodable {
    /// - Parameter isEverywhere: Whether all nodes run this version, so that what it adds may be used.
    init(_ account: String, _ amount: Int, isEverywhere: Bool)
    var account: String { get }
    var amount: Int { get }
}

/// A record or a reply of a `Ledger`.
protocol LedgerAmount: BinaryCodable {
    init(cents: Int)
    var cents: Int { get }
    func adding(_ amount: Int) -> Self
}

extension LedgerAmount {
    func adding(_ amount: Int) -> Self { Self(cents: cents + amount) }
}

/// The parts of a `Ledger` that a programmer may edit. The defaults are the first version.
protocol LedgerSource: Sendable {
    associatedtype Command: LedgerCommand = FirstLedger.Deposit
    associatedtype Record: LedgerAmount = FirstLedger.Account
    associatedtype Reply: LedgerAmount = FirstLedger.Receipt
    static var typeName: String { get }
    static var migrations: [Migration] { get }
    /// Whether large deposits are turned down.
    static func hasLimit(at context: ApplyContext) -> Bool
    static func credit(_ amount: Int, to account: Record, at context: ApplyContext) -> Record
}

extension LedgerSource {
    static var typeName: String { "Ledger" }
    static var migrations: [Migration] { [] }
    static func hasLimit(at context: ApplyContext) -> Bool { false }
    static func credit(_ amount: Int, to account: Record, at context: ApplyContext) -> Record {
        account.adding(amount)
    }
}

enum FirstLedger: LedgerSource {
    struct Deposit: Codable, LedgerCommand {
        var account: String, amount: Int

        init(_ account: String, _ amount: Int, isEverywhere: Bool) {
            (self.account, self.amount) = (account, amount)
        }
    }
    struct Account: Codable, LedgerAmount {
        var cents: Int
        var isOpen: Bool = true

        init(cents: Int) { self.cents = cents }
    }
    struct Receipt: Codable, LedgerAmount { var cents: Int }

    static let largeAmount: Int = 1_000
}

/// Accounts that only grow. The reply to a deposit says how much was credited.
struct Ledger<Source: LedgerSource>: RecordStateMachine {
    static var typeName: String { Source.typeName }
    static var migrations: [Migration] { Source.migrations }
    var records = Records<Source.Record>()

    static func key(of deposit: Source.Command) -> String { deposit.account }

    mutating func apply(_ deposit: Source.Command, at context: ApplyContext) -> Source.Reply {
        if deposit.amount >= FirstLedger.largeAmount, Source.hasLimit(at: context) {
            return Source.Reply(cents: 0)
        }
        let account = records[deposit.account] ?? Source.Record(cents: 0)
        records[deposit.account] = Source.credit(deposit.amount, to: account, at: context)
        return Source.Reply(cents: deposit.amount)
    }

    func answer(_ account: String) -> Int { records[account]?.cents ?? 0 }
}

/// What the program of one version does with its keyspace.
extension LedgerSource {
    static var machine: Any.Type { Ledger<Self>.self }

    static func definition(_ name: String) throws(KraftError) -> KeyspaceDefinition {
        try KeyspaceDefinition(name, .range(borders: ["m"])) { Ledger<Self>() }
    }

    /// Several accounts make a transaction. Returns what was credited to each.
    static func deposit(
        _ amount: Int, to accounts: [String], in keyspace: LoopKeyspace, isEverywhere: Bool,
        timeout: Duration
    ) async throws(KraftError) -> [Int] {
        let ledger = Keyspace<Ledger<Self>>(keyspace.table, keyspace.caller)
        let deposits: [Command] = accounts.map { Command($0, amount, isEverywhere: isEverywhere) }
        guard deposits.count > 1 else {
            return [try await ledger.propose(deposits[0], timeout: timeout).cents]
        }
        return try await ledger.transaction(deposits, timeout: timeout).map(\.cents)
    }

    static func balance(of account: String, in keyspace: LoopKeyspace, timeout: Duration)
        async throws(KraftError) -> Int
    {
        try await Keyspace<Ledger<Self>>(keyspace.table, keyspace.caller).read(
            account, timeout: timeout)
    }

    static func restore(_ backup: MemoryBackup, into nodes: SimulatedBackupNodes)
        async throws(KraftError)
    {
        let contents = try backup.contents { TransactionalMachine(Ledger<Self>()) }
        try await ClusterRestore(contents, into: nodes, timeout: .seconds(5)).run()
    }
}

import Kraft
import KraftSQLite

/// A line of an account. `times` counts how often it was written.
struct Entry: Codable, BinaryCodable {
    var id: String
    var amount: Int
    var times: Int = 1
    var due: GroupTime?
    var expired: GroupTime?
}

struct Statement: Codable, BinaryCodable {
    var balance: Int
    var entries: [Entry] = []
}

enum AccountCommand: Codable, BinaryCodable {
    /// A stale read changes the total, because this command doesn't add.
    case setBalance(String, Int)
    case enter(String, id: String, amount: Int)
    /// Takes 1 from the balance, until the hold expires.
    case hold(String, id: String, milliseconds: Int)
}

enum AccountQuery: Codable, BinaryCodable {
    case balance(String)
    case statement(String)
}

/// The owner of a keyspace that all accounts share.
enum Everyone {}
/// The owner of a keyspace with one group.
enum Tenant {}

/// Accounts as records. An expiry writes the balance, and so meets the locks of transactions.
/// Holds and statements use several keys, but only `Declarations.swift` has a partition key.
struct Wallets<Owner: SendableMetatype>: ExpiringStateMachine {
    static var typeName: String { "Wallets" }
    var records = Records<Entry>()

    static func key(of command: AccountCommand) -> String {
        switch command {
        case .setBalance(let account, _): "\(account)/balance"
        case .enter(let account, let id, _), .hold(let account, let id, _): "\(account)/entry/\(id)"
        }
    }

    static func key(of query: AccountQuery) -> String? {
        switch query {
        case .balance(let account), .statement(let account): "\(account)/balance"
        }
    }

    mutating func apply(_ command: AccountCommand, at context: ApplyContext) -> Bool {
        let key: String = Self.key(of: command)
        let times: Int = (records[key]?.times ?? 0) + 1
        switch command {
        case .setBalance(_, let balance): records[key] = Entry(id: "", amount: balance)
        case .enter(_, let id, let amount):
            records[key] = Entry(id: id, amount: amount, times: times)
        case .hold(let account, let id, let milliseconds):
            let due: GroupTime = context.time + .milliseconds(milliseconds)
            records[key] = Entry(id: id, amount: -1, times: times, due: due)
            add(-1, to: account)
        }
        return true
    }

    func answer(_ query: AccountQuery) -> Statement {
        let balance: Int = Self.key(of: query).flatMap { records[$0] }?.amount ?? 0
        guard case .statement(let account) = query else { return Statement(balance: balance) }
        return Statement(
            balance: balance, entries: records[prefix: "\(account)/entry/"].map(\.value))
    }

    static func deadline(of entry: Entry) -> GroupTime? { entry.expired == nil ? entry.due : nil }

    /// The amount of a hold is 0 after exactly one expiry.
    mutating func expire(_ key: String, at context: ApplyContext) {
        records[key]?.amount += 1
        records[key]?.expired = context.time
        add(1, to: String(key.prefix { $0 != "/" }))
    }

    private mutating func add(_ amount: Int, to account: String) {
        records["\(account)/balance", default: Entry(id: "", amount: 0)].amount += amount
    }
}

/// Accounts as rows, with a migration, a generated column and an index on an expression.
struct Ledger: SQLiteModel {
    struct NoDeadlines: Error {}

    static let schema: String = """
        CREATE TABLE accounts (name TEXT PRIMARY KEY, balance INTEGER NOT NULL) STRICT;
        CREATE TABLE entries (
            account TEXT, id TEXT, amount INTEGER NOT NULL, times INTEGER NOT NULL, padding TEXT,
            size INTEGER AS (abs(amount)) STORED, PRIMARY KEY (account, id)
        ) WITHOUT ROWID;
        """
    static let keyColumns: [String: String] = ["accounts": "name", "entries": "account"]
    static let migrations: [SchemaMigration] = [
        SchemaMigration("by-id", sql: "CREATE INDEX by_id ON entries (account, upper(id))")
    ]

    static func key(of command: AccountCommand) -> String {
        switch command {
        case .setBalance(let account, _), .enter(let account, _, _), .hold(let account, _, _):
            account
        }
    }

    static func key(of query: AccountQuery) -> String? {
        switch query {
        case .balance(let account), .statement(let account): account
        }
    }

    func apply(_ command: AccountCommand, at context: ApplyContext, in db: Database) throws -> Bool
    {
        switch command {
        case .setBalance(let account, let balance):
            try db.execute("INSERT OR REPLACE INTO accounts VALUES (?, ?)", account, balance)
        case .enter(let account, let id, let amount):
            try db.execute(
                """
                INSERT INTO entries VALUES (?, ?, ?, 1, ?) ON CONFLICT DO UPDATE SET times = times + 1
                """, account, id, amount, String(repeating: id, count: 50))
        case .hold: throw NoDeadlines()
        }
        return true
    }

    func answer(_ query: AccountQuery, in db: Database) throws -> Statement {
        let name: String = Self.key(of: query) ?? ""
        let balance: Int =
            try db.row("SELECT balance FROM accounts WHERE name = ?", name, as: Int.self) ?? 0
        guard case .statement = query else { return Statement(balance: balance) }
        let rows: [(String, Int, Int)] = try db.rows(
            "SELECT id, amount, times FROM entries WHERE account = ? ORDER BY id", name,
            as: (String, Int, Int).self)
        return Statement(
            balance: balance, entries: rows.map { Entry(id: $0, amount: $1, times: $2) })
    }
}

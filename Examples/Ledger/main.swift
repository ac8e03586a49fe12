import Foundation
import Kraft
import KraftSQLite
import KraftServer

/// Accounts and their entries. Durability, snapshots, splits and merges come with `SQLiteMachine`.
struct Ledger: SQLiteModel {
    static let schema = """
        CREATE TABLE accounts (name TEXT PRIMARY KEY, balance INTEGER NOT NULL) WITHOUT ROWID;
        CREATE TABLE entries (
            account TEXT, id TEXT, amount INTEGER NOT NULL, receipt TEXT NOT NULL,
            PRIMARY KEY (account, id)
        ) WITHOUT ROWID;
        """
    static let keyColumns = ["accounts": "name", "entries": "account"]
    /// A call uses the rows of one account. A transfer is a transaction.
    static let partitionKey = PartitionKey.wholeKey

    /// A real program has one list, which grows from release to release. This one plays two releases.
    static let migrations: [SchemaMigration] =
        ProcessInfo.processInfo.environment["LEDGER_RELEASE"] == "1"
        ? []
        : [
            SchemaMigration("booking-time", sql: "ALTER TABLE entries ADD COLUMN booked INTEGER"),
            SchemaMigration("by-time", sql: "CREATE INDEX by_time ON entries (account, booked)"),
        ]

    struct Entry: Codable, BinaryCodable {
        var account: String, id: String, amount: Int, receipt: String
        /// Whether the entry is refused if the balance doesn't cover it.
        var needsCover: Bool?
    }
    struct Overdraft: Error, CustomStringConvertible {
        var description: String { "the balance doesn't cover it" }
    }
    struct Totals: Codable, BinaryCodable { var rows = 0, balance = 0 }
    enum Query: Codable, BinaryCodable {
        case account(String)
        case all
    }

    static func key(of entry: Entry) -> String { entry.account }
    static func key(of query: Query) -> String? {
        if case .account(let name) = query { name } else { nil }
    }

    /// Replies with the balance. An id counts once, so clients may repeat a request.
    func apply(_ entry: Entry, at context: ApplyContext, in db: Database) throws -> Int {
        let added = try db.execute(
            """
            INSERT INTO entries (account, id, amount, receipt) VALUES (?, ?, ?, ?)
            ON CONFLICT DO NOTHING
            """, entry.account, entry.id, entry.amount, entry.receipt)
        if added > 0, db.migrationCount > 0 {
            try db.execute(
                "UPDATE entries SET booked = ? WHERE account = ? AND id = ?",
                Int64(context.time.milliseconds), entry.account, entry.id)
        }
        let balance: Int =
            try db.row(
                """
                INSERT INTO accounts VALUES (?1, ?2)
                ON CONFLICT DO UPDATE SET balance = balance + ?2 RETURNING balance
                """, entry.account, added * entry.amount, as: Int.self) ?? 0
        if entry.needsCover == true, added > 0, balance < 0 { throw Overdraft() }
        return balance
    }

    func answer(_ query: Query, in db: Database) throws -> Totals {
        guard case .account(let name) = query else {
            return Totals(
                rows: try db.row("SELECT count(*) FROM entries", as: Int.self) ?? 0,
                balance: try db.row("SELECT ifnull(sum(balance), 0) FROM accounts", as: Int.self)
                    ?? 0)
        }
        return Totals(
            rows: try db.row("SELECT count(*) FROM entries WHERE account = ?", name, as: Int.self)
                ?? 0,
            balance: try db.row("SELECT balance FROM accounts WHERE name = ?", name, as: Int.self)
                ?? 0)
    }
}

struct LedgerService: KraftService {
    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft = server.kraft
        let ledger = try await kraft.keyspace(
            "ledger", .range(borders: ["m"]), copies: 3, splitSizeBytes: 1 << 30
        ) { SQLiteMachine(Ledger()) }
        return [
            HTTPRoute("PUT", "/accounts/{name}/{id}/{amount}", needs: .write) { request in
                guard let amount = Int32(try request.text(at: 2)) else {
                    throw KraftError(.badRequest, "amount: must be a number of 32 bits")
                }
                let entry = Ledger.Entry(
                    account: try request.text(at: 0), id: try request.text(at: 1),
                    amount: Int(amount), receipt: String(decoding: request.body, as: UTF8.self))
                return .json(.integer(Int64(try await ledger.propose(entry))))
            },
            HTTPRoute("PUT", "/transfers/{id}/{from}/{to}/{amount}", needs: .write) { request in
                let (payer, payee) = (try request.text(at: 1), try request.text(at: 2))
                guard let amount = UInt32(try request.text(at: 3)).map(Int.init), amount > 0 else {
                    throw KraftError(.badRequest, "amount: must be a positive number of 32 bits")
                }
                // Each account checks ids by itself. So both must be new, or both repeated.
                let id: String = "\([try request.text(at: 0), payer, payee]) \(amount)"
                let balances: [Int] = try await ledger.transaction([
                    .init(account: payee, id: "in \(id)", amount: amount, receipt: ""),
                    .init(
                        account: payer, id: "out \(id)", amount: -amount, receipt: "",
                        needsCover: true),
                ])
                return .json(.integer(Int64(balances[1])))
            },
            // The body is a folder on this node's machine.
            HTTPRoute("POST", "/backup", needs: .admin) { request in
                try await kraft.backup(
                    of: ledger, to: String(decoding: request.body, as: UTF8.self))
                return .json(true)
            },
            HTTPRoute("POST", "/restore", needs: .admin) { request in
                _ = try await kraft.restore(
                    ledger, from: String(decoding: request.body, as: UTF8.self))
                return .json(true)
            },
            HTTPRoute("GET", "/accounts/{name}", needs: .read) { request in
                json([try await ledger.read(.account(request.text(at: 0))).get()])
            },
            HTTPRoute("GET", "/totals", needs: .read) { _ in
                json(try await ledger.readAll(.all).map { try $0.get() })
            },
            // What this node's replica of a group holds.
            HTTPRoute("GET", "/replicas/{group}", needs: .read) { request in
                let name = try request.text(at: 0)
                let group = try kraft.group(name, of: SQLiteMachine<Ledger>.self)
                let rows = try await group.read(.all, .local).get().rows
                let digest = try await kraft.digest(of: name).digest
                return .json(["rows": .integer(Int64(rows)), "digest": .string("\(digest)")])
            },
        ]
    }

    private func json(_ parts: [Ledger.Totals]) -> HTTPAnswer {
        .json([
            "rows": .integer(Int64(parts.map(\.rows).reduce(0, +))),
            "balance": .integer(Int64(parts.map(\.balance).reduce(0, +))),
        ])
    }
}

// ledger NODE FOLDER [PORT]: node N has the peer port PORT + N, and the HTTP port PORT + 100 + N.
let arguments = CommandLine.arguments
guard arguments.count >= 3, let id = UInt8(arguments[1]), (1..<100).contains(id),
    let port = arguments.count > 3 ? UInt16(arguments[3]).map(Int.init) : 7100
else {
    print("usage: ledger NODE FOLDER [PORT], with a NODE of 1 to 99")
    exit(64)
}
let first: [NodeID: String] = [
    1: "127.0.0.1:\(port + 1)", 2: "127.0.0.1:\(port + 2)", 3: "127.0.0.1:\(port + 3)",
]

do {
    // Nodes 1 to 3 found the cluster, and the others join it.
    var configuration = KraftConfiguration(
        node: NodeID(UInt32(id)), dataDirectory: arguments[2],
        listen: "127.0.0.1:\(port + Int(id))",
        peers: id <= 3 ? first : [:], join: id <= 3 ? [] : Array(first.values),
        placement: .automatic)
    configuration.maxMemoryBytes = 96 << 20
    // A checkpoint after this much keeps the log short, and restarts quick.
    configuration.snapshots.sizeLimitBytes = 4 << 20
    let kraft = try KraftMultiRaft(configuration)
    try await kraft.start()
    let http = "127.0.0.1:\(port + 100 + Int(id))"
    try await KraftServer(kraft, http: http, services: [LedgerService()]).run()
} catch {
    print("ledger: \(error)")
    exit(1)
}

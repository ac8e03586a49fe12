import KraftSQLite
import KraftTestKit

/// Accounts and their entries, with migrations that add, fill, rename and rebuild. The third fails
/// while an account is marked, and the fourth replaces it.
struct SQLBank: SQLiteModel {
    static let schema = """
        CREATE TABLE accounts (
            name TEXT PRIMARY KEY, balance INTEGER CHECK (balance > -40), is_marked INTEGER DEFAULT 0
        ) WITHOUT ROWID;
        CREATE TABLE entries (
            account TEXT REFERENCES accounts, id INTEGER, amount INTEGER, PRIMARY KEY (account, id)
        ) WITHOUT ROWID;
        """
    static let keyColumns = ["accounts": "name", "entries": "account"]
    static let migrations = [
        SchemaMigration(
            "cents",
            sql: """
                ALTER TABLE entries ADD COLUMN cents INTEGER;
                UPDATE entries SET cents = 100 * amount;
                ALTER TABLE entries DROP COLUMN amount
                """),
        SchemaMigration("bookings") { db in
            try db.execute("ALTER TABLE entries RENAME TO bookings")
            try db.execute("CREATE INDEX by_cents ON bookings (cents)")
        },
        rebuilding("unmarked", markLimit: 0),
        rebuilding("marked", markLimit: 1).replacing("unmarked"),
    ]

    private static func rebuilding(_ name: String, markLimit: Int) -> SchemaMigration {
        SchemaMigration(
            name,
            sql: """
                CREATE TABLE next (
                    name TEXT NOT NULL PRIMARY KEY, balance INTEGER CHECK (balance > -40),
                    is_marked INTEGER DEFAULT 0 CHECK (is_marked <= \(markLimit)));
                INSERT INTO next SELECT * FROM accounts;
                DROP TABLE accounts;
                ALTER TABLE next RENAME TO accounts
                """)
    }

    enum Command: Codable, BinaryCodable {
        case book(String, id: Int, amount: Int)
        case mark(String, Bool)
    }

    struct Account: Codable, BinaryCodable, Equatable {
        var balance = 0
        /// The amounts by id.
        var entries: [Int: Int] = [:]
    }

    static func key(of command: Command) -> String {
        switch command {
        case .book(let name, _, _), .mark(let name, _): name
        }
    }

    /// Replies with the step of the account's rows.
    func apply(_ command: Command, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute(
            "INSERT OR IGNORE INTO accounts (name, balance) VALUES (?, 0)", Self.key(of: command))
        switch command {
        case .mark(let name, let isMarked):
            try db.execute("UPDATE accounts SET is_marked = ? WHERE name = ?", isMarked, name)
        case .book(let name, let id, let amount):
            try db.execute("UPDATE accounts SET balance = balance + ? WHERE name = ?", amount, name)
            // The entry's id tells the step at which the command has run.
            let stored = db.migrationCount == 0 ? amount : 100 * amount
            try db.execute(
                "INSERT INTO \(try table(in: db)) VALUES (?, ?, ?)", name,
                id * 8 + db.migrationCount, stored)
        }
        return db.migrationCount
    }

    func answer(_ name: String, in db: Database) throws -> Account {
        var account = Account()
        account.balance =
            try db.row("SELECT balance FROM accounts WHERE name = ?", name, as: Int.self) ?? 0
        let amount = db.migrationCount == 0 ? "amount" : "cents / 100"
        try db.forEachRow(
            "SELECT id, \(amount) FROM \(try table(in: db)) WHERE account = ?", name,
            as: (Int, Int).self
        ) {
            account.entries[$0] = $1
        }
        return account
    }

    private func table(in db: Database) throws -> String {
        try db.hasMigrated(to: "bookings") ? "bookings" : "entries"
    }
}

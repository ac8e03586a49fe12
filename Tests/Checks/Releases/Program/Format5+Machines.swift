import Kraft
import KraftCache
import KraftSQLite

extension Format5 {
    struct Tally: StateMachine, Codable, BinaryCodable {
        var sum = 0

        mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
            sum += amount
            return sum
        }
        func answer(_ query: Void) -> Int { sum }
    }

    struct Balances: RecordStateMachine, KeyPositioning {
        struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
        /// Only a custom router uses it.
        static let keyFunction = KeyFunction.hashed("tenant", samples: ["acme/ada"]) {
            $0.prefix { $0 != "/" }
        }
        var records = Records<Int>()

        static func key(of deposit: Deposit) -> String { deposit.account }
        /// Deletes an account that has become empty.
        mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
            let balance = records[deposit.account, default: 0] + deposit.amount
            records[deposit.account] = balance == 0 ? nil : balance
            return balance
        }
        func answer(_ account: String) -> Int? { records[account] }
    }

    static func deposit(_ amount: Int, to account: String) -> Balances.Deposit {
        Balances.Deposit(account: account, amount: amount)
    }

    struct Profile: Codable, BinaryCodable, CacheValue, Equatable { var name: String, visits: Int }

    struct Orders: SQLiteModel {
        static let schema = """
            CREATE TABLE orders (
                customer TEXT, cents INTEGER CHECK (cents > 0), PRIMARY KEY (customer, cents)
            ) WITHOUT ROWID
            """
        static let keyColumns = ["orders": "customer"]
        /// The writer didn't know the last step, so the check takes it on the stored rows.
        static let migrations = [
            SchemaMigration("currency", sql: "ALTER TABLE orders ADD currency TEXT DEFAULT 'eur'"),
            SchemaMigration("index") { try $0.execute("CREATE INDEX prices ON orders (cents)") },
            SchemaMigration("capitals", sql: "UPDATE orders SET currency = upper(currency)"),
        ]

        struct Order: Codable, BinaryCodable {
            var customer: String, cents: Int
            /// Gets the row instead of the customer.
            var other: String?
        }
        static func key(of order: Order) -> String { order.customer }
        static func isRefusal(_ reply: Int) -> Bool { reply < 0 }

        /// Replies with the number of migrations.
        func apply(_ order: Order, at context: ApplyContext, in db: Database) throws -> Int {
            guard order.cents < 1_000 else { return -1 }
            try db.execute(
                "INSERT INTO orders (customer, cents) VALUES (?, ?)", order.other ?? order.customer,
                order.cents)
            return db.migrationCount
        }

        func answer(_ customer: String, in db: Database) throws -> [String] {
            let currency = try db.hasMigrated(to: "currency") ? "currency" : "'?'"
            return try db.rows(
                "SELECT cents, \(currency) FROM orders WHERE customer = ? ORDER BY cents", customer,
                as: (Int, String).self
            ).map { cents, currency in "\(cents) \(currency)" }
        }
    }
}

import Kraft
import KraftSQLite

extension Format6 {
    // MARK: The second and third version of one program

    protocol Amount: BinaryCodable, Sendable {
        var cents: Int { get set }
        static var nothing: Self { get }
    }

    struct Money: Amount, Codable, Equatable {
        var cents: Int, currency: String
        static let nothing = Money(cents: 0, currency: "new")
    }

    struct Purse: Amount, Codable, Equatable {
        var cents: Int, currencies: [String]
        static let nothing = Purse(cents: 0, currencies: ["new"])
    }

    protocol Version: Sendable {
        associatedtype Balance: Amount
        static var number: Int { get }
    }

    enum Second: Version {
        typealias Balance = Money
        static let number = 2
    }

    enum Third: Version {
        typealias Balance = Purse
        static let number = 3
    }

    /// No keyspace is created with a collated key. So the backups need a version that removes the collation.
    enum Fourth: Version {
        typealias Balance = Purse
        static let number = 4
    }

    // MARK: Machines

    /// Counts each amount twice from the second version on.
    struct Tally<V: Version>: StateMachine, Codable, BinaryCodable {
        static var typeName: String { "Tally" }
        static var migrations: [Migration] { [Migration("twice")] }
        var sum = 0

        mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
            sum += context.hasMigrated(to: "twice") ? 2 * amount : amount
            return sum
        }
        func answer(_ query: Void) -> Int { sum }
    }

    struct Deposit: Codable, BinaryCodable {
        var account: String, amount: Int
        /// Gets the amount too.
        var other: String?
    }

    static func deposit(_ amount: Int, to account: String) -> Deposit {
        Deposit(account: account, amount: amount)
    }

    struct Overdrawn: Error {}

    struct Bank<V: Version>: RecordStateMachine {
        static var typeName: String { "Bank" }
        /// The writer declared none.
        static var partitionKey: PartitionKey { .components(1, separator: "/") }
        static var migrations: [Migration] {
            let all = [
                Migration("no-overdrafts"),
                Migration(
                    "currency", convert: { (cents: Int) in Money(cents: cents, currency: "EUR") },
                    revert: { $0.currency == "EUR" ? $0.cents : nil }),
                Migration(
                    "purses",
                    convert: { (old: Money) in Purse(cents: old.cents, currencies: [old.currency])
                    },
                    revert: { Money(cents: $0.cents, currency: $0.currencies[0]) }),
            ]
            return Array(all.prefix(V.number))
        }
        var records = Records<V.Balance>()

        static func key(of deposit: Deposit) -> String { deposit.account }
        /// It throws after it has written, so the write must be undone.
        mutating func apply(_ deposit: Deposit, at context: ApplyContext) throws -> Int {
            for account in [deposit.account, deposit.other].compactMap({ $0 }) {
                records[account, default: .nothing].cents += deposit.amount
            }
            let balance = records[deposit.account, default: .nothing].cents
            if balance < 0, context.hasMigrated(to: "no-overdrafts") { throw Overdrawn() }
            return balance
        }
        func answer(_ account: String) -> Int? { records[account]?.cents }
    }

    struct Order: Codable, BinaryCodable { var customer: String, cents: Int }

    struct Orders<V: Version>: SQLiteModel {
        static var typeName: String { "Orders" }
        /// The writer declared none. Under the collation, a query for one customer may read any row.
        static var partitionKey: PartitionKey { .wholeKeyspace }
        static var schema: String {
            """
            CREATE TABLE orders (
                customer TEXT COLLATE NOCASE NOT NULL, cents INTEGER NOT NULL,
                PRIMARY KEY (customer COLLATE BINARY, cents)
            )
            """
        }
        static var keyColumns: [String: String] { ["orders": "customer"] }
        /// A group with rows can't take the first step.
        static var migrations: [SchemaMigration] {
            let all = [
                SchemaMigration("plan", sql: "ALTER TABLE orders ADD plan TEXT NOT NULL"),
                SchemaMigration(
                    "free", sql: "ALTER TABLE orders ADD plan TEXT NOT NULL DEFAULT 'free'"
                )
                .replacing("plan"),
                SchemaMigration("capitals", sql: "UPDATE orders SET plan = upper(plan)"),
                SchemaMigration(
                    "binary",
                    sql: """
                        CREATE TABLE copy (
                            customer TEXT NOT NULL, cents INTEGER NOT NULL,
                            plan TEXT NOT NULL DEFAULT 'free', PRIMARY KEY (customer, cents)
                        ) STRICT;
                        INSERT INTO copy SELECT customer, cents, plan FROM orders;
                        DROP TABLE orders;
                        ALTER TABLE copy RENAME TO orders
                        """),
            ]
            return Array(all.prefix(V.number))
        }

        static func key(of order: Order) -> String { order.customer }

        /// Replies with the number of migrations.
        func apply(_ order: Order, at context: ApplyContext, in db: Database) throws -> Int {
            try db.execute(
                "INSERT INTO orders (customer, cents) VALUES (?, ?)", order.customer, order.cents)
            return db.migrationCount
        }

        func answer(_ customer: String, in db: Database) throws -> [String] {
            let plan = db.migrationCount == 0 ? "'?'" : "plan"
            return try db.rows(
                "SELECT cents, \(plan) FROM orders WHERE customer = ? ORDER BY cents", customer,
                as: (Int, String).self
            ).map { cents, plan in "\(cents) \(plan)" }
        }
    }
}

extension Int: Format6.Amount {
    var cents: Int {
        get { self }
        set { self = newValue }
    }
    static var nothing: Int { 0 }
}

import Kraft
import KraftSQLite

extension Format4 {
    struct Votes: RecordStateMachine {
        struct Vote: Codable, BinaryCodable { var name: String, count: Int }
        var records = Records<Int>()

        static func key(of vote: Vote) -> String { vote.name }
        mutating func apply(_ vote: Vote, at context: ApplyContext) -> Int {
            records[vote.name, default: 0] += vote.count
            return records[vote.name, default: 0]
        }
        func answer(_ name: String) -> Int? { records[name] }
    }

    /// A model with a column of each type.
    struct Orders: SQLiteModel {
        static let schema = """
            CREATE TABLE orders (
                customer TEXT, number INTEGER, item TEXT NOT NULL, cents INTEGER CHECK (cents > 0),
                weight REAL, label BLOB, note TEXT,
                PRIMARY KEY (customer, number)
            ) WITHOUT ROWID;
            CREATE INDEX items ON orders (item)
            """
        static let keyColumns = ["orders": "customer"]

        struct Order: Codable, BinaryCodable { var customer: String, item: String, cents: Int }
        static func key(of order: Order) -> String { order.customer }

        func apply(_ order: Order, at context: ApplyContext, in db: Database) throws -> Int {
            let last = try db.row(
                "SELECT number FROM orders WHERE customer = ? ORDER BY number DESC", order.customer,
                as: Int.self)
            let number = (last ?? 0) + 1
            try db.execute(
                "INSERT INTO orders VALUES (?, ?, ?, ?, ?, ?, ?)", order.customer, number,
                order.item,
                order.cents, 0.5, [0, 255] as [UInt8], String?.none)
            return number
        }

        func answer(_ customer: String, in db: Database) throws -> [String] {
            try db.forEachRow(
                "SELECT weight, label, note FROM orders WHERE customer = ?", customer,
                as: (Double, [UInt8], String?).self
            ) { weight, label, note in
                try expect(weight == 0.5 && label == [0, 255] && note == nil)
            }
            return try db.rows(
                "SELECT number, item FROM orders WHERE customer = ? ORDER BY number", customer,
                as: (Int, String).self
            ).map { number, item in "\(number): \(item)" }
        }
    }

    static func order(_ item: String, for customer: String, cents: Int = 450) -> Orders.Order {
        Orders.Order(customer: customer, item: item, cents: cents)
    }

    struct Mail: Codable, Equatable { var to: String }
}

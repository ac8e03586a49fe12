import Kraft
import KraftSQLite
import KraftTestKit

/// The model of the guide, with a column of each type.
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
            "INSERT INTO orders VALUES (?, ?, ?, ?, ?, ?, ?)", order.customer, number, order.item,
            order.cents, 0.5, [0, 255] as [UInt8], String?.none)
        return number
    }

    func answer(_ customer: String, in db: Database) throws -> [String] {
        try db.forEachRow(
            "SELECT weight, label, note FROM orders WHERE customer = ?", customer,
            as: (Double, [UInt8], String?).self
        ) { weight, label, note in try expect(weight == 0.5 && label == [0, 255] && note == nil) }
        return try db.rows(
            "SELECT number, item FROM orders WHERE customer = ? ORDER BY number", customer,
            as: (Int, String).self
        ).map { number, item in "\(number): \(item)" }
    }
}

func order(_ item: String, for customer: String, cents: Int = 450) -> Orders.Order {
    Orders.Order(customer: customer, item: item, cents: cents)
}

/// Without a cluster, and in the simulator.
func useSQLite() throws {
    try SQLiteMachine<Orders>.checkSchema()
    let machine = SQLiteMachine(Orders(), cacheSizeBytes: 1 << 20)
    try expect(try machine.execute(order("ink", for: "ada")), is: 1)
    do {
        _ = try machine.execute(order("air", for: "ada", cents: 0))
        try expect(false)
    } catch let error as DatabaseError {
        try expect(error.isConstraintViolation)
    }
    try expect(try machine.answer("ada").get(), is: ["1: ink"])

    let simulation = Simulation(seed: 1, nodes: 3, groups: ["orders"]) { _ in
        SQLiteMachine(Orders())
    }
    simulation.run(for: .seconds(2))
    let proposal = simulation.propose(on: 1, group: "orders", order("ink", for: "ada"))
    simulation.run(for: .seconds(2))
    simulation.crash(2)
    simulation.restart(2)
    try expect(simulation.run(atMost: .seconds(30)) { simulation.isInStep("orders") })
    try expect(simulation.outcome(of: proposal).value, is: 1)
    try expect(try simulation.machine(of: "orders", on: 2)?.answer("ada").get(), is: ["1: ink"])
    try expect(simulation.violations.isEmpty)
}

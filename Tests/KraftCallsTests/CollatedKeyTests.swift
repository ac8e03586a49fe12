import KraftControl
import KraftSQLite
import KraftTestKit
import Testing

private protocol Collation: Sendable {}
private enum NoCase: Collation {}
private enum Binary: Collation {}

private struct Names<Order: Collation>: SQLiteModel {
    static var schema: String {
        "CREATE TABLE names (k TEXT COLLATE \(Order.self), PRIMARY KEY (k COLLATE BINARY)) WITHOUT ROWID"
    }
    static var keyColumns: [String: String] { ["names": "k"] }
    static var typeName: String { "Names" }
    static var partitionKey: PartitionKey {
        Order.self == NoCase.self ? .wholeKeyspace : .undeclared
    }

    static func key(of name: String) -> String { name }
    func apply(_ name: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute("INSERT INTO names VALUES (?)", name)
    }
    func answer(_ name: String, in db: Database) throws -> Int {
        try db.rows(
            "SELECT k FROM names WHERE k = ?"
                + (Order.self == NoCase.self ? " COLLATE BINARY" : ""), name, as: String.self
        ).count
    }
}

@Suite struct CollatedKeyTests {
    /// Writes rows, runs `body`, and expects each row under its key.
    private func run<Order: Collation>(
        _: Order.Type, isHashed: Bool = false, _ body: @escaping SimulatedCluster.Test
    ) throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let names = try await cluster.keyspace(
                "names", isHashed ? .hash(groups: 2) : .range(borders: ["x"])
            ) { SQLiteMachine(Names<Order>()) }
            // "Z" is before "m" by its byte, and after "x" by NOCASE.
            let keys = ["A", "P", "Z", "a", "p", "z"]
            for key in keys { _ = try await names.on(1).propose(key) }
            try await body(cluster)
            for key in keys { #expect(try await names.on(1).read(key).get() == 1, "\(key)") }
        }
    }

    @Test func `keys move if they are hashed or have no collation`() throws {
        try run(Binary.self) { _ = try await $0.split("names.1", at: "m") }
        try run(NoCase.self, isHashed: true) { try await $0.merge("names.1", into: "names.2") }
    }

    @Test func `the ranges of a collated key are merged by their bytes`() throws {
        try run(NoCase.self) { try await $0.merge("names.1", into: "names.2") }
    }
}

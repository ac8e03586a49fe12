import KraftMachines
import KraftSQLite
import Synchronization
import Testing

/// Its long queries end by themselves, so that a test fails instead of hanging.
private struct Tallies: SQLiteModel {
    static let schema = "CREATE TABLE tallies (name TEXT PRIMARY KEY, total INTEGER) WITHOUT ROWID"
    static let keyColumns = ["tallies": "name"]
    static let migrations = [
        SchemaMigration("notes", sql: "ALTER TABLE tallies ADD COLUMN note TEXT")
    ]
    static let count = """
        WITH RECURSIVE up(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM up WHERE n < 5000)
        SELECT count(*) FROM up
        """

    enum Query { case total, longStatement, shortStatements, catching }

    static func key(of name: String) -> String { name }
    static func key(of query: Query) -> String? { "ada" }

    func apply(_ name: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute("REPLACE INTO tallies (name, total) VALUES (?, (\(Self.count)))", name)
    }

    func answer(_ query: Query, in db: Database) throws -> Int {
        switch query {
        case .total: try db.row("SELECT total FROM tallies WHERE name = 'ada'", as: Int.self) ?? 0
        case .longStatement: try db.row(Self.count, as: Int.self) ?? 0
        case .shortStatements: try (0..<20).map { try db.execute("SELECT \($0)") }.count
        case .catching: (try? answer(.longStatement, in: db)) ?? -1
        }
    }
}

@Suite("Interrupted queries")
struct InterruptionTests {
    @Test(arguments: [false, true])
    func `an interruption ends only the query`(isKeyWaiting: Bool) throws {
        let machine = SQLiteMachine(Tallies())
        _ = try machine.execute("ada")
        _ = machine.migrate(to: 1, sparing: isKeyWaiting ? [Array("ada".utf8)] : [])
        #expect(machine.migrationState.hasWaitingRows == isKeyWaiting)
        for query in [Tallies.Query.longStatement, .shortStatements, .catching] {
            let checks = Atomic(0)
            machine.interruptQueries { checks.add(1, ordering: .relaxed).newValue == 5 }
            let error = #expect(throws: (any Error).self) { try machine.answer(query).get() }
            #expect(String(describing: error).contains("nobody waits"), "\(query)")
            #expect(try machine.answer(.total).get() == 5_000)
        }
        #expect(machine.failure == nil)
    }

    @Test func `commands and migrations are never interrupted`() throws {
        let machine = SQLiteMachine(Tallies())
        machine.interruptQueries { true }
        #expect(throws: (any Error).self) { try machine.answer(.total).get() }
        #expect(try machine.execute("ada") == 1)
        try machine.migrate()
        machine.interruptQueries(when: nil)
        #expect(try machine.answer(.total).get() == 5_000)
    }
}

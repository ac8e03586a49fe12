import CKraftSQLite
import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

private let counted: String = "CREATE TABLE h (id INTEGER PRIMARY KEY AUTOINCREMENT)"

/// Which of SQLite's errors belong to a command or step, and which stop the replica.
struct ResultCodeTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private let scratch = Scratch()

    /// The machine has one row, which isn't committed.
    private func withMachine(_ step: SchemaMigration, _ body: (Machine) throws -> Void) throws {
        let schema = Schema(
            script: "CREATE TABLE t (k TEXT PRIMARY KEY, v) WITHOUT ROWID", keyColumns: ["t": "k"],
            migrations: [step])
        try Scripted.$chosen.withValue(schema) {
            let machine: Machine = try scratch.open(Scripted())
            machine.own(KeyPart(allOf: .key))
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', \(Int64.max))"])
            try body(machine)
        }
    }

    private func expectFailure(of step: SchemaMigration, _ reason: String) throws {
        try withMachine(step) { machine in
            let failure = "the migration 's' fails: \(reason)"
            #expect(
                machine.rehearse(upTo: 1, sparing: [], isInKeyspace: true).failure
                    == failure + #", on the rows of the key "a""#)
            #expect(machine.migrate(to: 1, sparing: []).failure == failure)
            #expect(machine.migrationState.step == 0)
            _ = try machine.execute(["b", "INSERT INTO t VALUES ('b', 1)"])
            try machine.persist(checkpoint(1))
            #expect(machine.answer("SELECT k FROM t") == .value(["a", "b"]))
        }
    }

    @Test(arguments: [
        ("DROP TABLE h", "database table is locked: DROP must run outside forEachRow"),
        ("DROP INDEX i", "database table is locked: DROP must run outside forEachRow"),
    ])
    func `a schema change inside a loop fails only its step`(sql: String, reason: String) throws {
        let step = SchemaMigration("s") { db in
            try db.execute("CREATE TABLE h (a)")
            try db.execute("CREATE INDEX i ON h (a)")
            try db.forEachRow("SELECT k FROM t UNION ALL SELECT a FROM h", as: String.self) { _ in
                try db.execute(sql)
            }
            try db.execute("DROP TABLE h")
        }
        try expectFailure(of: step, reason)
    }

    @Test func `a schema change that ends a loop fails only the step of an old entry`() throws {
        let step = SchemaMigration("s") { db in
            try db.forEachRow("SELECT k FROM t UNION ALL SELECT k FROM t", as: String.self) { _ in
                try db.execute("CREATE TABLE temp.u (a)")
            }
        }
        try withMachine(step) { machine in
            let failure: String? = machine.migrate(to: 1, sparing: []).failure
            #expect(failure == "the migration 's' fails: abort due to ROLLBACK")
        }
    }

    @Test(arguments: [
        "CREATE TABLE temp.x (a)", "CREATE TABLE 'TEMP'.x AS SELECT 1",
        "CREATE VIEW temp.x AS SELECT 1",
        "CREATE TRIGGER temp.x AFTER INSERT ON t BEGIN SELECT 1; END",
    ])
    func `only old entries may create something in temp`(sql: String) throws {
        try withMachine(SchemaMigration("s", sql: sql)) { machine in
            #expect(throws: DatabaseError.self) { try Machine.checkSchema() }
            try Machine.check(folders: [])
            let rehearsal = machine.rehearse(upTo: 1, sparing: [], isInKeyspace: true)
            #expect(rehearsal.failure?.contains("temp isn't replicated") == true)
            machine.own(KeyPart(allOf: .key), at: .partitions)
            #expect(machine.migrate(to: 1, sparing: []).step == 0)
            machine.own(KeyPart(allOf: .key))
            #expect(machine.migrate(to: 1, sparing: []).step == 1)
        }
    }

    @Test(
        arguments: [
            "\(counted); INSERT INTO h SELECT v FROM t; INSERT INTO h VALUES (NULL)",
            """
            CREATE TABLE h (id INTEGER PRIMARY KEY AUTOINCREMENT CHECK (id < 9));
            INSERT OR IGNORE INTO h SELECT v FROM t UNION ALL SELECT NULL
            """,
            """
            \(counted); CREATE TRIGGER d AFTER INSERT ON h BEGIN DELETE FROM h; END;
            INSERT INTO h SELECT v - 1 FROM t UNION ALL VALUES (NULL), (NULL)
            """,
            """
            \(counted); INSERT INTO sqlite_sequence SELECT 'h', v || '' FROM t;
            INSERT INTO h VALUES (NULL)
            """,
            """
            CREATE TABLE temp.h (id INTEGER PRIMARY KEY AUTOINCREMENT);
            INSERT INTO h SELECT v FROM t; INSERT INTO h VALUES (NULL)
            """,
        ], [true, false])
    func `no way to the end of AUTOINCREMENT stops a replica, in any format`(
        sql: String, isAudited: Bool
    ) throws {
        try withMachine(
            SchemaMigration("s", sql: sql + (sql.contains("temp.") ? "" : "; DROP TABLE h"))
        ) { machine in
            machine.own(KeyPart(allOf: .key), at: isAudited ? .footprints : .off)
            let failure: String? = machine.migrate(to: 1, sparing: []).failure
            #expect(failure == "the migration 's' fails: AUTOINCREMENT has no number left")
            #expect(machine.answer("SELECT k FROM t") == .value(["a"]))
        }
    }

    @Test func `a loop may delete the rows of its own join`() throws {
        let step = SchemaMigration("s") { db in
            try db.execute("CREATE TABLE h (a, b)")
            try db.execute("CREATE INDEX i ON h (a)")
            try db.execute("INSERT INTO h SELECT column1, column1 FROM t, (VALUES (1), (2), (3))")
            let join =
                "SELECT iif(y.a > 1, x.b, 0) FROM h x INDEXED BY i CROSS JOIN h y WHERE x.a > 0"
            var sum = 0
            try db.forEachRow(join, as: Int.self) { number in
                sum += number
                try db.execute("DELETE FROM h WHERE a = 1")
            }
            try db.execute("UPDATE t SET v = ?", sum)
            try db.execute("DROP TABLE h")
        }
        try withMachine(step) { machine in
            #expect(machine.migrate(to: 1, sparing: []).failure == nil)
            #expect(machine.answer("SELECT CAST(v AS TEXT) FROM t") == .value(["12"]))
        }
    }

    @Test func `an unknown column after a failed ALTER fails only its step`() throws {
        let step = SchemaMigration("s") { db in
            do { try db.execute("ALTER TABLE t ADD x CHECK (v < 0)") } catch {
                try db.execute("SELECT nothing_here")
            }
        }
        try expectFailure(of: step, "no such column: nothing_here")
    }

    @Test(
        arguments: [
            "INSERT INTO h SELECT v FROM t UNION ALL SELECT NULL; DROP TABLE h",
            """
            INSERT INTO h SELECT v FROM t; DELETE FROM h; ALTER TABLE h RENAME TO g; \(counted);
            INSERT INTO g VALUES (NULL); DROP TABLE g; DROP TABLE h
            """,
        ], [true, false])
    func `the end of AUTOINCREMENT fails only its step`(rest: String, isScript: Bool) throws {
        let script = "\(counted); \(rest)"
        let closure = SchemaMigration("s") { db in
            for sql in script.split(separator: ";") { try db.execute(String(sql)) }
        }
        try expectFailure(
            of: isScript ? SchemaMigration("s", sql: script) : closure,
            "AUTOINCREMENT has no number left")
    }

    @Test(arguments: [
        (true, "(NULL), (NULL), (\(Int64.max))", "1"), (false, "(\(Int64.max)), (-1)", "-1"),
    ])
    func `a helper table may use all numbers, and earlier formats may give -1 after the last`(
        isNewest: Bool, ids: String, least: String
    ) throws {
        let script: String = """
            \(counted); INSERT INTO h VALUES \(ids);
            UPDATE t SET v = (SELECT min(id) FROM h); DROP TABLE h; -- done
            """
        try withMachine(SchemaMigration("s", sql: script)) { machine in
            machine.own(KeyPart(allOf: .key), at: isNewest ? .footprints : .off)
            #expect(machine.migrate(to: 1, sparing: []).failure == nil)
            #expect(machine.answer("SELECT v || '' FROM t") == .value([least]))
        }
    }

    @Test(arguments: [
        "UPDATE t SET v = zeroblob(1000000)", "INSERT INTO h VALUES (NULL, zeroblob(1000000))",
    ])
    func `a full disk stops the replica, even if a step catches the error`(sql: String) throws {
        let step = SchemaMigration("s") { db in
            try db.execute("CREATE TABLE h (id INTEGER PRIMARY KEY AUTOINCREMENT, v)")
            _ = try? db.execute(sql)
        }
        try withMachine(step) { machine in
            try machine.store?.connection.run(script: "PRAGMA max_page_count = 50")
            #expect(machine.migrate(to: 1, sparing: []).failure == nil)
            #expect((machine.failure as? DatabaseError)?.code == SQLITE_FULL)
        }
    }

    @Test func `no statement runs after an error that has ended the transaction`() throws {
        let connection = try Connection(path: "")
        try connection.run(script: "CREATE TABLE t (v NOT NULL ON CONFLICT ROLLBACK); BEGIN")
        connection.restrictions.caller = .command
        for value in ["NULL", "1"] {
            let error = #expect(throws: DatabaseError.self) {
                try connection.database.execute("INSERT INTO t VALUES (\(value))")
            }
            #expect(error?.code == SQLITE_ABORT)
        }
        #expect(sqlite3_total_changes64(connection.handle) == 0)
    }

    @Test func `only the codes that all replicas meet are deterministic`() {
        let families: [Int32] = [
            SQLITE_ERROR, SQLITE_TOOBIG, SQLITE_CONSTRAINT, SQLITE_MISMATCH, SQLITE_AUTH,
            SQLITE_RANGE,
        ]
        let others: [Int32] = (1..<64 << 8).filter {
            DatabaseError("", code: $0).isDeterministic != families.contains($0 & 0xFF)
        }
        let abortRollback: Int32 = 516
        #expect(others == [SQLITE_LOCKED, abortRollback])
    }
}

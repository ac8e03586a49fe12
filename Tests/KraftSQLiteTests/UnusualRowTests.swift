import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

/// Collated and numeric keys, rows that break their table's rules, and row ids.
struct UnusualRowTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private static let withRowIDs = "(k TEXT NOT NULL PRIMARY KEY, v)"
    private let scratch = Scratch()
    private let all = KeyPart(allOf: .key)
    private let high = KeyPart(.key, from: "b".keyBytes)!

    private func withTable(_ definition: String, step: String? = nil, _ body: () throws -> Void)
        rethrows
    {
        let schema = Schema(
            script: "CREATE TABLE t \(definition)", keyColumns: ["t": "k"],
            migrations: step.map { [SchemaMigration("step", sql: $0)] } ?? [])
        try Scripted.$chosen.withValue(schema, operation: body)
    }

    private func expectRefusal(_ reason: String, _ body: () throws -> Void) {
        let error = #expect(throws: DatabaseError.self, performing: body)
        #expect(error?.message.contains(reason) == true, "\(error as Any)")
    }

    @Test(arguments: [true, false])
    func `a split compares keys by their bytes, and in format 5 by their collation`(isAudited: Bool)
        throws
    {
        try withTable("(k TEXT COLLATE NOCASE, PRIMARY KEY (k COLLATE BINARY)) WITHOUT ROWID") {
            let machine = Machine(owning: all, at: isAudited ? .footprints : .off)
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('A'), ('Z'), ('a'), ('z')"])
            #expect(machine.split(off: high).keys() == (isAudited ? ["z"] : ["Z", "z"]))
            #expect(machine.keys() == (isAudited ? ["A", "Z", "a"] : ["A", "a"]))
        }
    }

    /// SQLite 3.40 adds a column with a default of the wrong type, and 3.54 refuses to.
    private static func addsUnfittingDefaults() -> Bool {
        let sql =
            "CREATE TABLE t (a INT) STRICT; INSERT INTO t VALUES (1); ALTER TABLE t ADD b BLOB DEFAULT ''"
        return (try? PlainDatabase().execute(sql)) != nil
    }

    @Test(
        .enabled(if: addsUnfittingDefaults()), arguments: ["STRICT", "STRICT, WITHOUT ROWID"],
        [("v", "ANY"), (#""v""w""#, "any"), ("any", "[ANY]")])
    func `a row that SQLite wouldn't insert moves unchanged, and its table stays strict`(
        options: String, column: (name: String, type: String)
    ) throws {
        let step =
            "ALTER TABLE t ADD b BLOB NOT NULL DEFAULT ''; UPDATE t SET b = x'01' WHERE k = 'a'"
        try withTable("(k TEXT PRIMARY KEY, \(column.name) \(column.type)) \(options)", step: step)
        {
            func check(_ machine: Machine, has rows: [String]) throws {
                let scan = "SELECT k || quote(\(column.name)) || quote(b) FROM t ORDER BY k"
                #expect(try machine.answer(scan).get() == rows)
                expectRefusal("cannot store TEXT") {
                    _ = try machine.execute(["d", "INSERT INTO t VALUES ('d', 1, '')"])
                }
            }
            let rows = ["a1X'01'", "b'012'''", "c2.0''"]
            let machine = try scratch.open(Scripted())
            machine.own(all)
            _ = try machine.execute([
                "a", "INSERT INTO t VALUES ('a', 1), ('b', '012'), ('c', 2.0)",
            ])
            #expect(machine.migrate(to: 1, sparing: []).failure != nil)
            machine.own(all, at: .off)
            try #require(machine.migrate(to: 1, sparing: []).failure == nil)
            let digest = machine.digest()

            let part = machine.split(off: high)
            try check(part, has: Array(rows[1...]))
            try check(machine, has: [rows[0]])
            machine.absorb(part)
            try check(machine, has: rows)
            try machine.persist(checkpoint(1))
            let copy = Machine(owning: all)
            try copy.restore(machine.snapshot().pieces())
            try check(copy, has: rows)
            #expect(copy.digest() == digest)
            machine.close()
            try check(scratch.open(Scripted()), has: rows)
        }
    }

    @Test func `a row that breaks a type and a check moves, and both stay in force`() throws {
        func store(_ definition: String) throws -> Store {
            let schema = Schema(
                script: "CREATE TABLE t \(definition) WITHOUT ROWID", keyColumns: ["t": "k"])
            return try Store(schema, at: .temporary, cacheSizeBytes: 1 << 20)
        }
        let lax = try store("(k TEXT PRIMARY KEY, v, b)")
        let strict = try store("(k TEXT PRIMARY KEY, v ANY CHECK (v > 0), b BLOB) STRICT,")
        try lax.db.execute("INSERT INTO t VALUES ('a', 0.0, '')")
        try strict.copyRows(from: lax)
        #expect(try strict.digest() == lax.digest())
        for (values, reason) in [("0, x''", "CHECK"), ("1, ''", "cannot store TEXT")] {
            expectRefusal(reason) { try strict.db.execute("INSERT INTO t VALUES ('b', \(values))") }
        }
    }

    @Test(arguments: [true, false])
    func `from format 6 on, a key that SQLite takes for an integer is refused`(isAudited: Bool) {
        withTable("(k BLOB PRIMARY KEY) WITHOUT ROWID") {
            let machine = SQLiteMachine(
                owning: KeyPart(allOf: .key), at: isAudited ? .footprints : .off)
            let count = try? machine.execute(["1.0", "INSERT INTO t VALUES (1.0)"])
            #expect(count == (isAudited ? nil : 1) && machine.failure == nil)
        }
    }

    @Test(arguments: ["9", "-3", "1.5"]) func `a feed has the keys that are stored as numbers`(
        key: String
    ) throws {
        try withTable("(k BLOB, n, PRIMARY KEY (k, n)) WITHOUT ROWID") {
            let machine = Machine(owning: all)
            _ = try machine.execute([
                key,
                "INSERT INTO t VALUES (\(key), 1), (\(key), 2), (10, 1), ('10', 1), (x'35', 1)",
            ])
            #expect(machine.keys() == [key, "10", "5"].sorted())
            #expect(machine.keys(from: "2") == (key == "9" ? ["5", "9"] : ["5"]))
            machine.noteChanges(in: ChangeLog())
            for (row, remains) in [(1, true), (2, false)] {
                _ = try machine.execute([key, "DELETE FROM t WHERE k = \(key) AND n = \(row)"])
                let (found, expected) = (ChangeLog(), ChangeLog())
                machine.noteChanges(in: found)
                key.keyBytes.withUnsafeBytes {
                    expected.note($0, remains ? .init(start: nil, count: 0) : nil)
                }
                withExtendedLifetime((found, expected)) {
                    #expect(Array(found.bytes) == Array(expected.bytes))
                }
            }
        }
    }

    @Test(arguments: [
        "SELECT rowid FROM t", "SELECT t.'oid' FROM t", "SELECT k FROM t ORDER BY [_rowid_]",
        #"UPDATE t SET "RowID" = 5"#, "INSERT INTO t (oid, k) VALUES (5, 'a')",
        "DELETE FROM t RETURNING `rowid`", "UPDATE t SET v = 1, 'rowid' = 5",
        "INSERT INTO t (k, 'oid') VALUES ('a', 5)",
    ])
    func `commands, queries and steps can't name a row id`(sql: String) {
        withTable(Self.withRowIDs, step: sql) {
            let machine = Machine(owning: all)
            expectRefusal("row id") { _ = try machine.execute(["a", sql]) }
            #expect(throws: KraftError.self) { try machine.answer(sql).get() }
            expectRefusal("row id", Machine.checkSchema)
        }
    }

    @Test(arguments: [
        "(k TEXT NOT NULL PRIMARY KEY, CHECK (rowid < 5))",
        "\(withRowIDs); CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET v = new.oid; END",
        "\(withRowIDs); CREATE VIEW r AS SELECT _rowid_ FROM t",
        "(k TEXT NOT NULL PRIMARY KEY, rowid)", "(k TEXT NOT NULL PRIMARY KEY, 'rowid')",
    ])
    func `a schema can't name a row id`(definition: String) {
        withTable(definition) { expectRefusal("row id", Machine.checkSchema) }
    }
}

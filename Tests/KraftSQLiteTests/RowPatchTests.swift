import CKraftSQLite
import KraftMachines
import KraftRouting
import KraftSeeds
import Testing

@testable import KraftSQLite

@Suite struct RowPatchTests {
    private static let keys: [[UInt8]] = ["a", "7"].map { Array($0.utf8) }

    /// Tables with a second unique index, cascades, and triggers that stop statements halfway.
    private static func schema(_ random: inout SeededRandom) -> Schema {
        func pick(_ choices: String...) -> String { random.pick(choices) }
        let tables: [String] = ["p", "c"].map { name in
            """
            CREATE TABLE \(name) (
                \(pick("", "", "", "g AS (v + 1),", "g AS (v + 1) STORED,")) k BLOB NOT NULL, v \(pick("", "REAL")),
                id \(pick("", "INTEGER", "TEXT", "REAL", "COLLATE NOCASE")) NOT NULL, up,
                PRIMARY KEY (k, id \(pick("", "DESC", name == "c" ? "COLLATE NOCASE" : ""))),
                UNIQUE (v, k) \(pick("", "ON CONFLICT REPLACE")),
                FOREIGN KEY (k, up) REFERENCES p ON UPDATE CASCADE ON DELETE CASCADE
            ) \(pick("", "WITHOUT ROWID"));
            """
        }
        let trigger: String = pick(
            "UPDATE OR REPLACE p SET v = v + 1 WHERE k = old.k AND id = old.id",
            "REPLACE INTO p (k, id, v) VALUES (old.k, 9, old.v)", "SELECT RAISE(IGNORE)",
            "SELECT RAISE(FAIL, 'no')")
        return Schema(
            script: tables.joined() + """
                CREATE TRIGGER t \(pick("BEFORE", "AFTER")) \(pick("UPDATE", "DELETE")) ON c
                BEGIN \(trigger); END
                """, keyColumns: ["p": "k", "c": "k"])
    }

    private static func statement(inserts: Bool, _ random: inout SeededRandom) -> String {
        func pick(_ choices: String...) -> String { random.pick(choices) }
        func key() -> String { pick("'a'", "'a'", "'a'", "'a'", "x'61'", "7", "'7'", "'z'") }
        func id() -> String {
            pick("1", "1", "2", "2", "3", "1.0", "2.5", "'x'", "'X'", "x''", "9007199254740993")
        }
        func value() -> String { pick("1", "2", "3", "4", "1.0", "NULL") }
        let table: String = pick("p", "c")
        let conflict: String = pick("", "OR REPLACE", "OR REPLACE", "OR IGNORE", "OR FAIL")
        let rows: String = "WHERE k = \(key()) \(pick("", "AND id = \(id())", "AND v > 1"))"
        let insertion: String = """
            INSERT \(conflict) INTO \(table) (k, id, v, up)
            VALUES (\(key()), \(id()), \(value()), \(pick("NULL", "1", "2")))
            """
        let change: String = pick(
            "v = v + 1", "v = v", "v = \(value())", "id = \(id())", "id = up", "k = \(key())")
        let update: String = "UPDATE \(conflict) \(table) SET \(change) \(rows)"
        return inserts
            ? insertion
            : pick(
                insertion, insertion + " ON CONFLICT DO UPDATE SET \(change)", update, update,
                "DELETE FROM \(table) \(rows)")
    }

    /// Ignores the errors of the statements, as a model may.
    private static func run(_ statements: [String], in store: Store) throws {
        _ = try store.command(confinedTo: KeyPart(allOf: .key), isAttempt: true) { db in
            for sql in statements { _ = try? db.execute(sql) }
        }
    }

    private static func patches(by statements: [String], in store: Store) throws -> [RowPatch] {
        let made: Result<[RowPatch], Never> = try store.patches(of: keys) { read in
            try store.db.execute("SAVEPOINT attempt")
            try run(statements, in: store)
            let rows: [[[UInt8]]] = try read()
            try store.connection.run(script: "ROLLBACK TO attempt; RELEASE attempt")
            return .success(rows)
        }
        return made.get()
    }

    private static func makeStore(_ schema: Schema) throws -> Store {
        let store = try Store(schema, at: .temporary, cacheSizeBytes: 4 << 20)
        try store.setNotesReads(true, bindsCommands: false)
        try store.setKeyTriggers(true)
        try store.prepareForRollbacks()
        return store
    }

    @Test func `a patch is the difference of all rows, byte for byte`() throws {
        var changeCount: Int = 0
        for seed in 0..<UInt64(100) {
            var random = SeededRandom(seed: seed)
            let schema: Schema = Self.schema(&random)
            let store: Store = try Self.makeStore(schema)
            for round in 0..<30 {
                let statements: [String] = (0..<(round % 10 == 0 ? 20 : 1 + round % 3)).map { _ in
                    Self.statement(inserts: round % 10 == 0, &random)
                }
                let old: [[[UInt8]]] = try Self.keys.map(store.rows)
                let made: [RowPatch] = try Self.patches(by: statements, in: store)
                try Self.run(statements, in: store)
                let plain: [RowPatch] = zip(old, try Self.keys.map(store.rows)).map(RowPatch.init)
                try #require(
                    made.map(\.bytes) == plain.map(\.bytes),
                    "seed \(seed), round \(round): \(statements) in \(schema.script)")
                changeCount += made.count { !$0.removed.isEmpty }
            }
        }
        #expect(changeCount > 500)
    }

    @Test(
        .enabled(if: TouchedRows.isAvailable), arguments: ["", "WITHOUT ROWID"],
        ["", "COLLATE NOCASE"])
    func `making and committing a patch costs the same however many rows the key has`(
        options: String, collation: String
    ) throws {
        let script: String = """
            CREATE TABLE t (k TEXT NOT NULL, id TEXT NOT NULL \(collation), v, PRIMARY KEY (k, id), UNIQUE (k, v))
            \(options)
            """
        let instructions: [Int] = try [20, 2_000].map { count in
            let store = try Self.makeStore(Schema(script: script, keyColumns: ["t": "k"]))
            try store.db.execute(
                """
                WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
                INSERT INTO t SELECT 'a', i, i FROM n
                """, count)
            var counted: Int = 0
            try withUnsafeMutablePointer(to: &counted) { counter in
                sqlite3_progress_handler(
                    store.connection.handle, 1,
                    {
                        $0?.assumingMemoryBound(to: Int.self).pointee += 1
                        return 0
                    }, counter)
                defer { sqlite3_progress_handler(store.connection.handle, 0, nil, nil) }
                let patch: RowPatch = try Self.patches(
                    by: ["UPDATE OR REPLACE t SET v = 5 WHERE k = 'a' AND id = '9'"], in: store)[0]
                #expect(patch.removed.count == 2 && patch.added.count == 1)
                try store.apply(patch, to: Self.keys[0]) { _, _ in Issue.record("a row is left") }
            }
            #expect(try store.db.row("SELECT count(*) FROM t", as: Int.self) == count - 1)
            return counted
        }
        #expect(instructions[1] < instructions[0] + 100)
    }
}

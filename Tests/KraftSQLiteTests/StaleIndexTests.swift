import CKraftSQLite
import Foundation
import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

private let columns: String = "k TEXT NOT NULL, n INT NOT NULL, v TEXT"
private let plain: String = "CREATE TABLE t (\(columns), PRIMARY KEY (k, n))"

private func table(_ more: String) -> String {
    "CREATE TABLE t (\(columns), \(more), PRIMARY KEY (k, n DESC))"
}

/// Indexes and stored columns whose expressions now give other values.
struct StaleIndexTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private static let rows: String = "SELECT k || n || v FROM t ORDER BY k, n"
    private static let indexed: String = "\(plain); CREATE INDEX i ON t (k, upper(v))"
    private let scratch = Scratch()

    private func with(_ script: String, step: String? = nil, _ body: () throws -> Void) throws {
        let steps: [SchemaMigration] = step.map { [SchemaMigration("s", sql: $0)] } ?? []
        try Scripted.$chosen.withValue(
            Schema(script: script, keyColumns: ["t": "k"], migrations: steps), operation: body)
    }

    /// Leaves a folder as another SQLite would, whose `upper` changes nothing.
    ///
    /// - Parameter last: Kraft's own SQL, which ends the folder's last transaction.
    private func writeFolder(last: String = "PRAGMA application_id = 0") throws {
        let machine: Machine = try scratch.open(Scripted())
        let store: Store = try #require(machine.store)
        try store.connection.define("upper", flags: SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS) {
            sqlite3_result_value($0, $2?[0])
        }
        _ = try machine.execute([
            "a", "INSERT INTO t (k, n, v) VALUES ('a', 1, 'x'), ('a', 2, 'X'), ('b', 1, 'y')",
        ])
        try machine.persist(checkpoint(1))
        try store.connection.run(script: last)
        try store.commit(nil)
        machine.close()
    }

    private func findings(of machine: Machine) throws -> [String] {
        try #require(machine.store).db.rows("PRAGMA integrity_check", as: String.self)
    }

    // MARK: Another SQLite

    @Test(arguments: [
        indexed, "\(plain); CREATE UNIQUE INDEX i ON t (k, upper(v))",
        "\(plain) WITHOUT ROWID; CREATE UNIQUE INDEX i ON t (upper(v), k)",
        "\(plain); CREATE INDEX i ON t (k) WHERE upper(v) = 'y'",
        "\(plain); CREATE UNIQUE INDEX i ON t (k, n > 0) WHERE upper(v) = 'X'",
        "\(table("g AS (upper(v))")); CREATE INDEX i ON t (g)",
        table("g AS (upper(v)), UNIQUE (k, g) ON CONFLICT REPLACE"),
        table("g AS (upper(v)), CONSTRAINT u UNIQUE (g DESC, k), UNIQUE (k, v)") + "WITHOUT ROWID",
        table("g TEXT AS (upper(v)) STORED CHECK (g <> 'Y'), UNIQUE (k, g)") + "STRICT",
        "\(table("g AS (upper(v)) STORED")); CREATE INDEX i ON t (g)",
    ])
    func `rows of another SQLite can be restored, moved, changed and deleted`(script: String) throws
    {
        try with(script) {
            try writeFolder()
            let (opened, restored, merged) = (
                try scratch.open(Scripted()), Machine(Scripted()), Machine(Scripted())
            )
            try restored.restore(opened.snapshot().pieces())
            merged.absorb(restored.split(off: KeyPart(allOf: .key)))
            try restored.restore(merged.snapshot().pieces())
            for machine in [opened, restored, merged] {
                #expect(machine.answer(Self.rows) == .value(["a1x", "a2X", "b1y"]))
                let store: Store = try #require(machine.store)
                let (found, made) = (
                    try store.definitions(), try store.scratch(at: 0).definitions()
                )
                #expect(found == made)
                if script.contains(" AS ") {
                    #expect(
                        machine.answer("SELECT g FROM t ORDER BY +g") == .value(["X", "X", "Y"]))
                }
                let added = try? machine.execute([
                    "a", "INSERT OR ABORT INTO t (k, n, v) VALUES ('a', 3, 'x')",
                ])
                #expect((added == nil) == script.contains("UNIQUE"))
                #expect(try machine.execute(["a", "UPDATE t SET v = 'z' WHERE n = 2"]) == 1)
                #expect(try machine.execute(["b", "DELETE FROM t WHERE k = 'b'"]) == 1)
                #expect(try findings(of: machine) == ["ok"])
                #expect(machine.answer("SELECT v FROM t WHERE upper(v) = 'y'") == .value([]))
            }
        }
    }

    @Test func `a folder is checked only if another program may have written it`() throws {
        try with(Self.indexed) {
            try writeFolder(last: "SELECT 1")
            let trusting: Machine = try scratch.open(Scripted())
            #expect(try findings(of: trusting) != ["ok"])
            // A release that keeps no record makes a checkpoint.
            try trusting.store?.db.execute("UPDATE kraft_checkpoint SET log_index = 2")
            try trusting.store?.commit(nil)
            trusting.close()
            let repaired: Machine = try scratch.open(Scripted())
            #expect(try findings(of: repaired) == ["ok"])
            #expect(try repaired.store?.openReader() != nil)
        }
    }

    @Test(arguments: [
        table("g NOT NULL AS (upper(v)), UNIQUE (k, g)"),
        "\(plain); CREATE INDEX i ON t (json(iif(upper(v) = 'Y', '{', '1')))",
    ])
    func `rows that this SQLite can't hold stay as they are`(script: String) throws {
        try with(script) {
            try writeFolder()
            let file = URL(fileURLWithPath: try scratch.folder() + "/state.sqlite")
            let before = try Data(contentsOf: file)
            let error = #expect(throws: DatabaseError.self) { try scratch.open(Scripted()) }
            #expect(error?.message.contains("Go back to 3.") == true)
            #expect(try Data(contentsOf: file) == before)
        }
    }

    @Test func `a snapshot whose rows this SQLite can't hold isn't called malformed`() throws {
        try with(table("g NOT NULL AS (upper(v)), UNIQUE (k, g)")) {
            try writeFolder(last: "SELECT 1")
            let pieces = try scratch.open(Scripted()).snapshot().pieces()
            let error = #expect(throws: DatabaseError.self) {
                try Machine(Scripted()).restore(pieces)
            }
            #expect(error?.message.contains("the SQLite that wrote them") == true)
        }
    }

    @Test(arguments: ["upper(v)", "json_array(v)"], [true, false])
    func `a damaged index stops its replica`(term: String, isOtherSQLite: Bool) throws {
        try with("\(plain); CREATE INDEX i ON t (\(term)); CREATE INDEX d ON t (v)") {
            try writeFolder(last: isOtherSQLite ? "PRAGMA application_id = 0" : "SELECT 1")
            let reader = try Connection(path: scratch.folder() + "/state.sqlite", isReadOnly: true)
            let end: Int? = try reader.database.row(
                "SELECT rootpage * page_size FROM sqlite_schema, pragma_page_size WHERE name = 'd'",
                as: Int.self)
            let file = try #require(
                FileHandle(forWritingAtPath: scratch.folder() + "/state.sqlite"))
            // The page ends with the value of the first row.
            try file.seek(toOffset: UInt64(try #require(end) - 1))
            try file.write(contentsOf: Data("w".utf8))
            let error = #expect(throws: DatabaseError.self) {
                try scratch.open(Scripted()).execute(["a", "DELETE FROM t WHERE k = 'a'"])
            }
            #expect(error?.isDeterministic == false)
        }
    }

    @Test func `a computed index that differs without a cause stops its replica`() throws {
        try with(Self.indexed) {
            try writeFolder(last: "SELECT 1")
            let machine: Machine = try scratch.open(Scripted())
            _ = try? machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n = 1"])
            // Later versions find the entry by a search.
            #expect((machine.failure != nil) == (sqlite3_libversion_number() < 3_053_000))
        }
    }

    @Test func `an entry that SQLite always computes wrongly stops no replica`() throws {
        let generated: String = """
            g REAL AS (length(v)) STORED, h NUMERIC AS (CASE WHEN n THEN g ELSE v END)
            """
        try with("\(table(generated)); CREATE INDEX i ON t (length(iif(n, h, g)))") {
            let machine = Machine(Scripted())
            _ = try machine.execute(["a", "INSERT INTO t (k, n, v) VALUES ('a', 1, 'x')"])
            #expect(try machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n = 1"]) == 1)
        }
    }

    // MARK: JSON

    private static let embedding: String = "\(plain); CREATE UNIQUE INDEX i ON t (k, json_array(v))"
    private static let marked: String = "INSERT INTO t (k, n, v) VALUES ('a', 1, json('[1]'))"

    @Test(arguments: [
        ("json_array(v)", true), ("json_object('a', coalesce(\"V\", 1))", true),
        ("json_set('{}', '$.a', CASE WHEN n THEN (v) END)", true), ("json_quote(g)", true),
        ("v ->> 0", false), ("json_array(json(v), v ->> 0)", false),
        ("json_set(v, '$[0]', n)", false), ("json_array(v IS NULL, length(v))", false),
    ])
    func `format 8 refuses only a value that would leave an index stale`(
        term: String, isRefused: Bool
    ) throws {
        try with("\(table("g AS (v), h AS (json_array(v))")); CREATE INDEX i ON t (\(term))") {
            let machine = Machine(Scripted())
            machine.own(KeyPart(allOf: .key), at: .partitions)
            for sql in [
                "REPLACE INTO t (k, n, v) VALUES ('a', 1, json('[1]'))",
                "REPLACE INTO t (k, n, v) VALUES ('a', 1, json('[2]') || '')",
                "UPDATE t SET v = json('[3]') WHERE k = 'a'",
            ] {
                let reply: Int? = try? machine.execute(["a", sql])
                #expect(reply == (isRefused && !sql.contains("||") ? nil : 1))
                let found: [String] = try findings(of: machine)
                #expect(found == ["ok"])
            }
        }
    }

    @Test func `the stale entry of an old command stops no command, step or split`() throws {
        try with(Self.embedding, step: "UPDATE t SET v = 2") {
            let machines: [Machine] = (0..<3).map { _ in Machine(owning: KeyPart(allOf: .key)) }
            for machine in machines { _ = try machine.execute(["a", Self.marked]) }
            #expect(
                try machines[0].execute(["a", "UPDATE t SET v = 2 WHERE k = 'a' AND n = 1"]) == 1)
            #expect(machines[1].migrate(to: 1, sparing: []).step == 1)
            machines[2].absorb(machines[2].split(off: KeyPart(only: [Array("a".utf8)])))
            #expect(
                machines.map { $0.answer(Self.rows) }
                    == ["a12", "a12", "a1[1]"].map { .value([$0]) })
        }
    }

    @Test func `a replica that repairs an entry makes the same id as one that needn't`() throws {
        try with(Self.embedding) {
            let sound = "INSERT INTO t (k, n, v) VALUES ('a', 1, '[1]')"
            let rows = try [Self.marked, sound].map { insertion in
                let machine = Machine(owning: KeyPart(allOf: .key))
                _ = try machine.execute(["a", insertion])
                let update = "UPDATE t SET v = ? WHERE k = 'a' AND n = 1"
                _ = try machine.execute(["a", update, Scripted.bindsID])
                return try machine.answer(Self.rows).get()
            }
            #expect(rows[0] == rows[1] && rows[0].map(\.count) == [38])
        }
    }

    @Test func `a command that meets its own stale entry stops no replica`() throws {
        let trigger =
            "CREATE TRIGGER d AFTER INSERT ON t BEGIN DELETE FROM t WHERE k = 'a' AND n = 1; END"
        try with("\(Self.embedding); \(trigger)") {
            let machine = Machine(Scripted())
            let reply: Int? = try? machine.execute(["a", Self.marked])
            // Later versions find the entry by a search.
            #expect(reply == (sqlite3_libversion_number() < 3_053_000 ? nil : 1))
            #expect(machine.answer(Self.rows) == .value([]))
        }
    }

    @Test(arguments: [false, true])
    func `format 7 replaces rows that a late step makes equal`(isMerge: Bool) throws {
        let script: String = "\(plain); CREATE UNIQUE INDEX i ON t (k, json_array(v))"
        try with(script, step: "UPDATE t SET v = json(v) WHERE n = 2") {
            let (machine, giver, key) = (Machine(Scripted()), Machine(Scripted()), Array("a".utf8))
            let insertion = ["a", "INSERT INTO t VALUES ('a', 1, '[1]'), ('a', 2, ' [1]')"]
            _ = try (isMerge ? giver : machine).execute(insertion)
            #expect(machine.migrate(to: 1, sparing: isMerge ? [] : [key]).step == 1)
            if isMerge { machine.absorb(giver) } else { machine.release([key], sparing: []) }
            #expect(machine.answer(Self.rows) == .value(["a2[1]"]))
        }
    }

    @Test(arguments: [false, true])
    func `a step leaves a stale entry only before format 8`(isFormat8: Bool) throws {
        try with(Self.embedding, step: "UPDATE t SET v = json(v)") {
            let machine = Machine(Scripted())
            machine.own(KeyPart(allOf: .key), at: isFormat8 ? .partitions : .footprints)
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', 1, '[1]')"])
            #expect(machine.migrate(to: 1, sparing: []).step == 1)
            let found: [String] = try findings(of: machine)
            #expect((found == ["ok"]) == isFormat8)
        }
    }
}

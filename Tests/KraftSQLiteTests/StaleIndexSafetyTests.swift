import CKraftSQLite
import Foundation
import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

/// Repairs of stale indexes must neither hide damage nor let replicas differ.
struct StaleIndexSafetyTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private static let all: KeyPart = KeyPart(allOf: .key)
    private static let unique: String = "CREATE UNIQUE INDEX i ON t (k, json_array(v))"
    private static let rows: String = "SELECT k || n FROM t ORDER BY k, n"
    private let scratch = Scratch()

    private func with(columns: String = "", _ rest: String, _ body: () throws -> Void) throws {
        let script: String = """
            CREATE TABLE t (k TEXT NOT NULL, n INT NOT NULL, v TEXT, \(columns) PRIMARY KEY (k, n))
            \(rest)
            """
        try Scripted.$chosen.withValue(
            Schema(script: script, keyColumns: ["t": "k"]), operation: body)
    }

    /// Unlike `execute`, this gives a machine outside a keyspace no triggers, which would prevent the duplicates.
    private func insert(_ values: String, into machine: Machine) throws {
        _ = try machine.outcome(
            of: ["a", "INSERT INTO t (k, n, v) VALUES \(values)"], at: ApplyContext(index: 1),
            confinedTo: machine.enforcedPart, audit: machine.audit
        ).get()
    }

    /// Changes the first letter of a text in the first page of a table or index.
    private func damage(_ text: String, in name: String) throws {
        let file = URL(fileURLWithPath: try scratch.folder() + "/state.sqlite")
        let start: Int? = try Connection(path: file.path, isReadOnly: true).database.row(
            "SELECT (rootpage - 1) * page_size FROM sqlite_schema, pragma_page_size WHERE name = ?",
            name, as: Int.self)
        var bytes = try Data(contentsOf: file)
        let page: Data = bytes[try #require(start)...]
        bytes[try #require(page.range(of: Data(text.utf8))).lowerBound] += 2
        try bytes.write(to: file)
    }

    // MARK: Duplicates

    @Test(arguments: [false, true])
    func `only the format decides whether a patch replaces an equal row`(isFormat8: Bool) throws {
        try with("; \(Self.unique)") {
            let (first, restored, author) = (
                Machine(Scripted()), Machine(Scripted()), Machine(Scripted())
            )
            try insert("('a', 1, json('[1]')), ('a', 2, '[1]'), ('b', 1, '[1]')", into: first)
            try restored.restore(first.snapshot().pieces())
            try insert("('b', 2, '[1]')", into: author)
            let key: [UInt8] = Array("b".utf8)
            let patch = RowPatch(from: [], to: try #require(author.store).rows(of: key))
            for machine in [first, restored] {
                machine.own(Self.all, at: isFormat8 ? .partitions : .footprints)
                patch.bytes.withUnsafeBytes { machine.apply(patch: $0, to: key) }
                let kept: [String] = isFormat8 ? ["b1"] : []
                #expect(machine.answer(Self.rows) == .value(["a1", "a2"] + kept + ["b2"]))
            }
        }
    }

    @Test(arguments: [false, true], [false, true])
    func `a merge keeps all rows of the giver`(isFormat8: Bool, hasDuplicates: Bool) throws {
        try with("; \(Self.unique)") {
            let (receiver, giver) = (Machine(Scripted()), Machine(Scripted()))
            try insert("('b', 1, '[1]')", into: receiver)
            try insert("('a', 1, '[1]'), ('b', 2, '[1]')", into: giver)
            if hasDuplicates { try insert("('a', 2, json('[1]'))", into: giver) }
            receiver.own(Self.all, at: isFormat8 ? .partitions : .footprints)
            receiver.absorb(giver)
            let kept: [String] = hasDuplicates ? ["a2", "b1"] : isFormat8 ? ["b1"] : []
            #expect(receiver.answer(Self.rows) == .value(["a1"] + kept + ["b2"]))
        }
    }

    // MARK: Opening

    @Test(
        arguments: [
            "g TEXT AS (json_object('a', v)) STORED,",
            "g NOT NULL AS (json_array(v)), UNIQUE (k, g),",
        ], ["", "PRAGMA user_version = 0"])
    func `the same SQLite leaves embedded JSON as it is`(columns: String, last: String) throws {
        try with(columns: columns, "") {
            let old: Machine = try scratch.open(Scripted())
            try insert("('a', 1, json('[1]')), ('a', 2, '[1]')", into: old)
            let query: String = "SELECT g FROM t NOT INDEXED"
            let before: Machine.Answer = old.answer(query)
            try old.persist(checkpoint(1))
            try old.store?.connection.run(script: "PRAGMA application_id = 0; \(last)")
            try old.store?.commit(nil)
            old.close()
            #expect(try scratch.open(Scripted()).answer(query) == before)
        }
    }

    // MARK: Damage

    @Test func `many duplicates hide no damage`() throws {
        try with("; \(Self.unique); CREATE INDEX d ON t (v) ") {
            let (first, restored): (Machine, Machine) = (
                Machine(Scripted()), try scratch.open(Scripted())
            )
            for n in 1...120 {
                try insert("('a', \(n), json('[\(n)]')), ('a', -\(n), '[\(n)]')", into: first)
            }
            try insert("('b', 1, 'hello')", into: first)
            try restored.restore(first.snapshot().pieces())
            try restored.persist(checkpoint(1))
            restored.close()
            try damage("hello", in: "d")
            let machine: Machine = try scratch.open(Scripted())
            _ = try? machine.execute(["b", "DELETE FROM t WHERE k = 'b' AND n = 1"])
            #expect(machine.failure != nil)
        }
    }

    @Test(arguments: ["", "WITHOUT ROWID"])
    func `a damaged row isn't taken for marked JSON`(options: String) throws {
        try with("\(options); CREATE INDEX i ON t (json_array(v))") {
            let old: Machine = try scratch.open(Scripted())
            try insert("('a', 1, 'hello'), ('a', 2, json('[1]')), ('a', 3, '[2]')", into: old)
            try old.persist(checkpoint(1))
            old.close()
            try damage("hello", in: "t")
            let machine: Machine = try scratch.open(Scripted())
            _ = try? machine.execute(["a", "UPDATE t SET v = v || '!' WHERE k = 'a' AND n = 1"])
            // Later versions find the entry by a search.
            #expect((machine.failure != nil) == (sqlite3_libversion_number() < 3_053_000))
        }
    }

    @Test(arguments: ["", "WITHOUT ROWID"])
    func `marked JSON among other rows isn't taken for damage`(options: String) throws {
        try with("\(options); CREATE INDEX i ON t (json_array(v)); CREATE INDEX d ON t (v DESC)") {
            let machine = Machine(Scripted())
            try insert("('a', 9, json_array(1e999)), ('a', 5, 'x'), ('a', 7, 'y')", into: machine)
            try insert("('a', 8, json('[1]')), ('a', 1, 'z')", into: machine)
            #expect(try machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n > 6"]) == 3)
        }
    }

    // MARK: Generated columns

    @Test(arguments: [
        ("h AS (json_object('a', g)) STORED,", ""), ("", "; CREATE INDEX i ON t (json_array(g))"),
    ])
    func `format 8 accepts a mark that a column's formula makes`(column: String, index: String)
        throws
    {
        try with(columns: "g TEXT AS (v -> '$.a') STORED, \(column)", index) {
            let machine = Machine(Scripted())
            machine.own(Self.all, at: .partitions)
            try insert(#"('a', 1, '{"a":[1]}')"#, into: machine)
            #expect(try machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n = 1"]) == 1)
        }
    }

    @Test func `format 8 refuses a mark that a stored column passes on`() throws {
        try with(columns: "g AS (v) STORED, h AS (json_array(g)) STORED,", "") {
            let machine = Machine(Scripted())
            machine.own(Self.all, at: .partitions)
            #expect(throws: DatabaseError.self) {
                try insert("('a', 1, json('[1]'))", into: machine)
            }
            try insert("('a', 1, '[1]')", into: machine)
        }
    }
}

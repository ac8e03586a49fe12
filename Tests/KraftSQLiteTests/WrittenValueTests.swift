import CKraftSQLite
import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

/// Rows whose values SQLite sees in another form while it writes them.
struct WrittenValueTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private static let all = KeyPart(allOf: .key)
    private static let fraction = "g REAL AS (n)"
    private static let storedMark = "g AS (json_array(v)) STORED"
    /// The known issues are those of SQLite 3.40. Later versions lack some of them.
    private static let isLaterSQLite = sqlite3_libversion_number() >= 3_041_000

    private func with(_ column: String, _ rest: String, _ body: (Machine) throws -> Void) throws {
        let script = """
            CREATE TABLE t (k TEXT NOT NULL, n INT NOT NULL, v ANY, \(column), PRIMARY KEY (k, n))
            \(rest)
            """
        try Scripted.$chosen.withValue(Schema(script: script, keyColumns: ["t": "k"])) {
            try body(Machine(owning: Self.all, at: .current))
        }
    }

    private func insert(_ values: String, into machine: Machine) throws -> Int {
        try machine.execute(["a", "INSERT OR IGNORE INTO t (k, n, v) VALUES ('a', \(values))"])
    }

    @Test(arguments: [
        "; CREATE INDEX i ON t (length(v))", "WITHOUT ROWID; CREATE INDEX i ON t (k, +v || '')",
        "; CREATE INDEX i ON t (k) WHERE length(v) = 1",
    ])
    func `a whole number from a generated REAL column isn't taken for damage`(index: String) throws
    {
        try with(Self.fraction, index) { machine in
            _ = try insert("2, NULL", into: machine)
            _ = try machine.execute(["a", "UPDATE t SET v = g WHERE k = 'a'"])
            #expect(try machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n = 2"]) == 1)
        }
    }

    @Test(arguments: ["'x'", "2"])
    func `only an integer operand explains a difference`(value: String) throws {
        try with(Self.fraction, "; CREATE INDEX i ON t (k, n, hex(v))") { machine in
            let connection = try machine.withStore { $0.connection }
            let flags = SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS
            try connection.define("hex", flags: flags) { call, _, _ in sqlite3_result_int(call, 0) }
            _ = try insert("1, \(value)", into: machine)
            try connection.define("hex", flags: flags) { call, _, _ in sqlite3_result_int(call, 1) }
            _ = try? machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n = 1"])
            // Later versions find the entry by a search.
            let isDamage = value != "2" && sqlite3_libversion_number() < 3_053_000
            #expect((machine.failure != nil) == isDamage)
        }
    }

    @Test func `an entry that a mark has kept out of a partial index isn't taken for damage`()
        throws
    {
        try with("w", "; CREATE INDEX i ON t (k) WHERE length(json_array(v)) > 5") { machine in
            machine.own(Self.all, at: .footprints)
            _ = try insert("1, json('[1]')", into: machine)
            #expect(try machine.execute(["a", "DELETE FROM t WHERE k = 'a' AND n = 1"]) == 1)
        }
    }

    @Test func `a STRICT table refuses a wrong type in a row that it would skip`() throws {
        try with("w INT DEFAULT 'p'", "STRICT") { machine in
            let error = #expect(throws: DatabaseError.self) { try insert("NULL, 1", into: machine) }
            #expect(error?.message.contains("cannot store TEXT value in INT column") == true)
        }
    }

    // MARK: Known issues

    // A mend would change what a command does, so it needs another format.

    @Test(arguments: [
        (storedMark, "json_array(g)", "DELETE FROM t WHERE k = 'a' AND n = 2"),
        (fraction, "v || ''", "UPDATE t SET v = g WHERE k = 'a' AND n = 1"),
    ])
    func `a unique index refuses the same rows on a restored replica`(
        column: String, term: String, change: String
    ) throws {
        try with(column, "; CREATE UNIQUE INDEX i ON t (k, \(term))") { machine in
            for row in ["1, 1", "2, 2"] { _ = try insert(row, into: machine) }
            _ = try machine.execute(["a", change])
            let restored = Machine(owning: Self.all, at: .current)
            try restored.restore(machine.snapshot().pieces())
            let replies = try [machine, restored].map { try insert("3, 1", into: $0) }
            withKnownIssue(isIntermittent: Self.isLaterSQLite) { #expect(replies[0] == replies[1]) }
        }
    }

    @Test func `a row that the mark of a stored column has kept out of an index can move`() throws {
        let index = "; CREATE INDEX i ON t (json(v)) WHERE length(json_array(g)) > 7"
        try with(Self.storedMark, index) { machine in
            _ = try? insert("1, '{'", into: machine)
            _ = machine.split(off: KeyPart(only: [Array("a".utf8)]))
            withKnownIssue(isIntermittent: Self.isLaterSQLite) { #expect(machine.failure == nil) }
        }
    }
}

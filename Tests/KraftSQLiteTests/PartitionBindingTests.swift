import KraftMachines
import KraftRouting
import KraftSeeds
import Testing

@testable import KraftSQLite

/// All calls have the key "a/1", whose partition is "a/".
@Suite struct PartitionBindingTests {
    private typealias Machine = SQLiteMachine<TenantShop>

    private static let ownKeys: [String] = ["a/1", "a/2", "a/3"]
    private static let otherKeys: [String] = ["A/1", "a", "a0", "b", "c", "p", "z/1"]

    private static func machine(with keys: [String]) throws -> Machine {
        let machine = Machine(TenantShop())
        for key in keys {
            let value: Int = (ownKeys + otherKeys).prefix { $0 != key }.count
            let next: String = value == 0 ? "z/1" : "a/1"
            let reply: String = try machine.execute([
                key,
                "INSERT INTO t VALUES ('\(key)', \(value));;INSERT INTO w VALUES ('\(key)', 1);;"
                    + "INSERT INTO u VALUES ('\(key)', \(value), '\(next)');;"
                    + "INSERT INTO bytes VALUES (CAST('\(key)' AS BLOB))",
            ])
            try #require(reply == ";;;")
        }
        return machine
    }

    /// The outcome of a statement, which must be the same with and without other partitions' rows.
    /// A `SELECT` runs as a command and as a query.
    private func outcome(_ sql: String, _ arguments: [String] = []) throws -> String {
        let call: [String] = ["a/1", sql] + arguments
        var outcomes: [String] = []
        for keys in [Self.ownKeys, Self.ownKeys + Self.otherKeys] {
            let machine: Machine = try Self.machine(with: keys)
            func note(_ run: () throws -> String) throws {
                let digest: UInt64 = machine.digest()
                do { outcomes.append(try run()) } catch let error as KraftError {
                    #expect(error.code == .badRequest && machine.digest() == digest)
                    outcomes.append("refused: \(error.message)")
                }
            }
            if sql.hasPrefix("SELECT"), !sql.contains(";;") {
                try note { try machine.answer(call).get() }
            }
            try note { try machine.execute(call) }
        }
        #expect(Set(outcomes).count == 1, "\(sql): \(outcomes)")
        return outcomes[0]
    }

    private static let bound: [(sql: String, arguments: [String], answer: String)] = [
        ("SELECT k FROM t WHERE k = ?", ["a/2"], "a/2"),
        ("SELECT k FROM t WHERE main.t.k = ?", ["a/2"], "a/2"),
        ("SELECT k FROM t WHERE k COLLATE BINARY = ? COLLATE binary", ["a/2"], "a/2"),
        ("SELECT k FROM t WHERE k IN (?, NULL)", ["a/2"], "a/2"),
        ("SELECT k FROM t WHERE k IN ()", [], ""),
        ("SELECT k FROM t WHERE k IN ? AND v > 1", ["[a/1,a/3,a/9]"], "a/3"),
        ("SELECT k FROM t WHERE k IS NOT DISTINCT FROM ?", ["a/2"], "a/2"),
        ("SELECT k FROM t WHERE k = CAST(? AS VARCHAR(20))", ["a/2"], "a/2"),
        ("SELECT k FROM t WHERE k = json_extract(?, '$.to')", [#"{"to":"a/2"}"#], "a/2"),
        ("SELECT count(*) FROM t WHERE k GLOB ? || '*'", ["a/"], "3"),
        ("SELECT count(*) FROM t WHERE k >= ? AND k < ?", ["a/", "a0"], "3"),
        ("SELECT count(*) FROM t WHERE k > ?1 AND k < ?1 || x'ff'", ["a/"], "3"),
        ("SELECT k FROM t WHERE k > '' AND k > ? AND k < 'z' AND k < 'a0'", ["a/2"], "a/3"),
        ("SELECT k FROM t WHERE k LIKE 'A/2%' AND k GLOB 'a/*'", [], "a/2"),
        (
            "SELECT k FROM t WHERE k = 'a/1' OR k BETWEEN 'a' AND 'z' AND k GLOB 'a/3*'", [],
            "a/1 a/3"
        ),
        ("SELECT count(*) FROM bytes WHERE k >= x'612f' AND k < x'6130'", [], "3"),
        ("SELECT k FROM pair WHERE k = ?", ["a/1"], "a/1"),
        ("SELECT k FROM pair WHERE k GLOB 'a/*'", [], "a/1"),
        ("SELECT k FROM early WHERE k >= 'a/2' AND k < 'a0'", [], "a/2 a/3"),
        ("SELECT k FROM (SELECT k FROM t WHERE k >= 'a/3') WHERE k < 'a0'", [], "a/3"),
        ("SELECT total FROM totals WHERE owner IN ?", ["[a/2,a/3]"], "1 2"),
        ("SELECT count(*) FROM t LEFT JOIN u USING (k) WHERE t.k GLOB 'a/*'", [], "3"),
        (
            "SELECT t.k FROM u JOIN t ON t.k = end AND t.k GLOB 'a/*' WHERE u.k GLOB 'a/*'", [],
            "a/1 a/1"
        ),
        ("SELECT CASE WHEN like THEN like END FROM w WHERE k = 'a/1'", [], "1"),
        (
            "WITH r (k, n) AS (VALUES (?, 0) UNION SELECT u.k, u.n FROM r JOIN u USING (k)) SELECT n FROM r",
            ["a/3"], "0 2"
        ),
        ("INSERT INTO t VALUES (?, 1) ON CONFLICT DO UPDATE SET v = 7 RETURNING v", ["a/2"], "7"),
        ("INSERT INTO u VALUES (?, 100, 'a/9');;SELECT v FROM t WHERE k = 'a/2'", ["a/2"], ";3"),
        ("DELETE FROM t WHERE k GLOB 'a/*';;SELECT count(*) FROM u WHERE k GLOB 'a/*'", [], ";0"),
        ("DELETE FROM totals WHERE owner = 'a/2'", [], ""),
        ("INSERT INTO t VALUES ('a/2', 1)", [], "caught: UNIQUE constraint failed: t.k"),
    ]

    @Test func `these spellings are bound to the partition`() throws {
        for (sql, arguments, answer) in Self.bound {
            #expect(try outcome(sql, arguments) == answer, "\(sql)")
        }
    }

    private static let refused: [String: [String]] = [
        #"may use rows of all partitions in the table "t". Limit each use of the table with `k = ?`"#:
            [
                "SELECT count(*) FROM t", "SELECT k FROM t WHERE v = 1",
                "SELECT 'a/1' IN (SELECT k FROM t)",
                "SELECT k FROM t WHERE k >= 'a/2' ORDER BY k LIMIT 1",
                "SELECT k FROM t WHERE k < 'a/2'",
                "SELECT k FROM t WHERE k = 'a/1' COLLATE NOCASE",
                "SELECT k FROM t WHERE k = 'a/1' OR v = 1",
                "SELECT k FROM t WHERE k = CAST('a/1' AS TEXT INT(5))",
                "SELECT k FROM t WHERE k IS NULL",
                "SELECT k FROM t WHERE k IS DISTINCT FROM 'a/1'",
                "SELECT k FROM t WHERE k NOT IN ('a/1')",
                "SELECT k FROM t WHERE k >= 'a/' AND k < x'6130'",
                #"SELECT k FROM t WHERE k IN (SELECT value FROM json_each('["a/1"]'))"#,
                "SELECT t.k FROM u JOIN t ON t.k = end WHERE u.k = 'a/1'",
                "SELECT k FROM t WHERE EXISTS (SELECT 1 FROM (SELECT 'a/1' k) t WHERE main.t.k = 'a/1')",
                "SELECT k FROM (SELECT k FROM t LIMIT 1) WHERE k = 'a/1'",
                "SELECT k FROM t, (SELECT (row_number() OVER ()) x FROM json_each('[1,2]')) WHERE k = x",
                "SELECT k FROM t WHERE k IN (WITH r (x, y) AS (SELECT t.k, 'a/1' UNION SELECT u.k, u.k FROM u JOIN r ON u.k = x) SELECT y FROM r)",
                "INSERT INTO t VALUES ('a/1', 1) ON CONFLICT DO UPDATE SET v = (SELECT max(v) FROM t)",
                "UPDATE w SET like = 2 WHERE k = 'a/1'", "DELETE FROM t WHERE v > 99",
            ],
        #"in the table "t" (LIKE ignores case"#: [
            "SELECT k FROM t WHERE k LIKE 'a/%'",
            "SELECT t.k FROM t JOIN w ON w.k = 'a/1' AND like LEFT JOIN u ON t.k = 'a/1' AND u.k = t.k",
        ],
        #"all partitions in the table "u""#: [
            "SELECT * FROM totals",
            "SELECT k FROM u WHERE k IN (SELECT end FROM u WHERE k = 'a/2')",
        ],
        #"uses the table "t" in SQL whose keys Kraft can't follow"#: [
            "SELECT t.k FROM t RIGHT JOIN u USING (k) WHERE u.k = 'a/1'",
            "SELECT k FROM (pair LEFT JOIN totals ON k = owner) WHERE k = 'a/1'",
            "SELECT * FROM (SELECT t.k, (SELECT sum(v) FROM u WHERE k = 'a/1') FROM t) WHERE k = 'a/1'",
        ],
        #"uses the key "z/1" of the partition "z/" in the table "t""#: [
            "SELECT k FROM t WHERE k IN ('zz', 'a/1', 'z/1')", "DELETE FROM t WHERE k = 'z/1'",
            "INSERT INTO u VALUES ('a/1', 100, 'z/1')",
            "INSERT INTO u SELECT k, 100, end FROM u WHERE k = 'a/1'",
            "SELECT k FROM t WHERE k = 'z/1';;SELECT * FROM u;;INSERT INTO t VALUES ('a/7', 1)",
            "INSERT INTO t VALUES ('a/7', 1);;SELECT k FROM t WHERE k = 'z/1';;throw",
        ],
        #"uses the key "a" of the partition "a" in the table "t""#: ["SELECT * FROM pair"],
        #"from "a/" to "a0" in the table "t", which reach into the partition "a0""#: [
            "SELECT k FROM t WHERE k BETWEEN 'a/' AND 'a0'"
        ],
        #"which reach into the partition "a""#: ["SELECT k FROM t WHERE k GLOB 'a*'"],
        #"writes the key "z/1" of the partition "z/" in the table "#: [
            "INSERT INTO t VALUES ('z/1', 1)", "INSERT OR IGNORE INTO t VALUES ('z/1', -1)",
            "INSERT INTO t VALUES ('z/1', 1) ON CONFLICT DO NOTHING",
            "INSERT INTO u VALUES ('z/1', 5, '')", "INSERT INTO w (like) VALUES (1)",
            "REPLACE INTO w VALUES (NULL, 1)", "UPDATE OR IGNORE t SET k = 'z/1' WHERE k = 'a/1'",
            "INSERT INTO t SELECT end, 1 FROM u WHERE k = 'a/1'",
        ],
    ]

    @Test func `these spellings are refused, even if the model catches the error`() throws {
        for (reason, statements) in Self.refused {
            for sql in statements {
                let found: String = try outcome(sql)
                #expect(
                    found.hasPrefix(#"refused: a call in the partition "a/" "#)
                        && found.contains(reason),
                    "\(sql): \(found)")
            }
        }
    }

    @Test func `a refusal says which arguments would work`() throws {
        let machine: Machine = try Self.machine(with: [])
        let advice: [String: String] = [
            "a/1":
                #"`k >= ? AND k < ?` and the arguments "a/" and "a0". The SQL is "SELECT * FROM t""#,
            "a": #"with `k = ?` and the argument "a". The SQL"#,
        ]
        for (key, words) in advice {
            let error = #expect(throws: KraftError.self) {
                try machine.answer([key, "SELECT * FROM t"]).get()
            }
            #expect(error?.message.contains(words) == true, "\(error?.message ?? "")")
        }
    }

    @Test func `a group refuses as a unit test does, and asks the model for no reply`() throws {
        let group = SQLGroup<TenantShop>()
        let sql: String = "SELECT * FROM t;;throw"
        let reason = String(try outcome(sql).trimmingPrefix("refused: "))
        #expect(
            group.run("a/1", sql).contains(reason) && group.atomic(["a/1", sql]).contains(reason))
        #expect(group.read("a/1", sql).contains("may use rows of all partitions"))
        #expect(group.run("a/1", "throw") == "thrown: as asked")
    }

    @Test func `a read of the whole group isn't bound, although its query has a key`() throws {
        let machine: Machine = try Self.machine(with: ["a/1", "z/1"])
        #expect(try machine.answer(["a/1", "SELECT k FROM t"], at: .zero).get() == "a/1 z/1")
    }

    @Test func `a drawn query has the same outcome without the rows of other partitions`() throws {
        let alone: Machine = try Self.machine(with: Self.ownKeys)
        let shared: Machine = try Self.machine(with: Self.ownKeys + Self.otherKeys)
        var boundCount: Int = 0
        for seed in UInt64(0)..<400 {
            var drawing = DrawnQuery(
                random: SeededRandom(seed: seed, stream: 2),
                texts: ["'a/1'", "'a/2'", "'a/3'", "'b'"])
            let call: [String] = ["a/1", drawing.select(depth: 0, outer: [])]
            let answer: Machine.Answer = alone.answer(call)
            #expect(shared.answer(call) == answer, "seed \(seed): \(call[1])")
            if case .value = answer { boundCount += 1 }
        }
        #expect(boundCount > 30)
    }

    @Test func `a key column with a collation is refused`() {
        struct Names: SQLiteModel {
            static let schema: String =
                "CREATE TABLE t (k TEXT COLLATE NOCASE, PRIMARY KEY (k COLLATE BINARY)) WITHOUT ROWID"
            static let keyColumns: [String: String] = ["t": "k"]
            static let partitionKey = PartitionKey.wholeKey
            static func key(of name: String) -> String { name }
            func apply(_ name: String, at context: ApplyContext, in db: Database) -> Int { 0 }
            func answer(_ name: String, in db: Database) -> Int { 0 }
        }
        let error = #expect(throws: DatabaseError.self) { try SQLiteMachine<Names>.checkSchema() }
        #expect(error?.message.contains("t.k has the collation NOCASE") == true)
    }
}

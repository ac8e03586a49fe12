import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftSQLite

@Suite struct KeyAnalysisTests {
    private static let keys: [String] = ["a", "a/1", "b", "c"]

    /// The reply to an old entry, and those of `keys` that are in its footprint.
    private func run(_ call: [String], on machine: SQLiteMachine<Shop>) throws -> (
        answer: String, keys: [String]
    ) {
        var footprint: Footprint?
        let answer: String = try FootprintRecorder.record(besides: nil, into: &footprint) {
            Result {
                try machine.outcome(of: [""] + call, at: ApplyContext(index: 1), confinedTo: nil)
                    .get()
            }
        }.get()
        return (
            answer,
            Self.keys.filter { footprint?.keySet(with: nil).contains(Array($0.utf8)) == true }
        )
    }

    @Test func `the footprints of these statements are part of the format`() throws {
        let cases: [String: [String]] = [
            "a": [
                "select * from T x where x.\"K\" == :key and v between 1 and 2;",
                "SELECT n FROM t JOIN u USING (k) WHERE k = ? AND n = v ORDER BY 1",
                "SELECT * FROM t NATURAL JOIN u WHERE ?1 = u.k",
                "SELECT * FROM joined LEFT OUTER JOIN totals ON owner = k WHERE k IS ?",
                "SELECT (SELECT max(n) FROM u WHERE k = t.k) FROM t WHERE (k, v) = (lower(?), 1)",
                "SELECT * FROM u WHERE k = ?1 AND n = 1 OR (k = ?1 AND n IS NOT 2)",
                "SELECT * FROM u, json_each('[]') WHERE k = ? AND CASE WHEN end OR n THEN 1. END",
                "SELECT * FROM (SELECT k, rank() OVER (PARTITION BY k ORDER BY n) FROM u) WHERE k = ?",
                "SELECT rank() OVER w FROM u WHERE k = ? WINDOW w AS (ORDER BY n)",
                "WITH p (x) AS (VALUES (?)) SELECT * FROM p, t WHERE k = x",
                "WITH r AS (SELECT k, n FROM u WHERE k = ? UNION SELECT u.k, u.n FROM u JOIN r ON u.k = r.k) SELECT * FROM r",
            ],
            "a b": [
                "SELECT * FROM t WHERE k IN (?, CAST(x'62' AS TEXT))",
                "SELECT k FROM t WHERE k = ? UNION ALL SELECT k FROM u WHERE k = 'b'",
            ],
            "a/1": [
                "SELECT * FROM t WHERE k >= ?1 || '/' AND k < ?1 || '0'",
                "SELECT * FROM t WHERE k GLOB ? || '/*'",
            ],
            "a a/1 b": ["SELECT * FROM t WHERE k BETWEEN ? AND 'b'"],
            "a a/1 b c": [
                "SELECT * FROM t WHERE k = ? COLLATE NOCASE",
                "SELECT * FROM t WHERE k = CAST(? AS INT)",
                "SELECT * FROM t WHERE NOT (?) = k", "SELECT * FROM t WHERE v BETWEEN 0 AND k = ?",
                "SELECT * FROM t WHERE k = ? = 0", "SELECT * FROM t WHERE k IS NOT (?)",
                "SELECT * FROM t LEFT JOIN u ON t.k = ? AND u.k = t.k", "SELECT (?, 1) IN t",
                "SELECT * FROM u JOIN t ON t.k = end WHERE u.k = ?",
                "SELECT * FROM u WHERE CASE WHEN end AND k = ? AND 1 THEN 0 ELSE 1 END",
                "SELECT (SELECT end AS owner FROM u WHERE k = owner) FROM totals WHERE owner = ?",
                "WITH r (x) AS (SELECT ? UNION SELECT end FROM u, r WHERE k = x) SELECT * FROM r",
            ],
        ]
        let machine = SQLiteMachine(Shop())
        for (keys, statements) in cases {
            for sql in statements {
                #expect(
                    try run([sql, "a"], on: machine).keys.joined(separator: " ") == keys, "\(sql)")
            }
        }
    }

    @Test(arguments: [false, true])
    func `rows outside the footprint of a drawn query don't change its answer`(intersects: Bool)
        throws
    {
        var machines: [[String]: SQLiteMachine<Shop>] = [:]
        func machine(with keys: [String]) throws -> SQLiteMachine<Shop> {
            if let known = machines[keys] { return known }
            let made = SQLiteMachine(Shop())
            for (number, key) in Self.keys.enumerated() where keys.contains(key) {
                _ = try made.execute([key, "INSERT INTO t VALUES (?, \(number))", key])
                for n in 0..<number {
                    _ = try made.execute([
                        key, "INSERT INTO u VALUES (?, \(n), ?)", key, Self.keys[n],
                    ])
                }
            }
            let level: AuditLevel = intersects ? .partitions : .footprints
            made.confine(
                to: KeyOwnership(part: KeyPart(allOf: .key), isEnforced: true, auditLevel: level))
            machines[keys] = made
            return made
        }
        var narrowCount: Int = 0
        for seed in UInt64(0)..<300 {
            var drawing = DrawnQuery(random: SeededRandom(seed: seed, stream: 1))
            let sql: String = drawing.select(depth: 0, outer: [])
            let (answer, keys): (String, [String]) = try run([sql], on: machine(with: Self.keys))
            guard keys != Self.keys else { continue }
            narrowCount += 1
            #expect(
                try machine(with: keys).answer(["", sql], at: .zero).get() == answer,
                "seed \(seed): \(sql)")
        }
        #expect(narrowCount > 40)
    }
}

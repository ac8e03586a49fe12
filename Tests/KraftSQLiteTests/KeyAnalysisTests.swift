import KraftMachines
import KraftRouting
import KraftSeeds
import Testing

@testable import KraftSQLite

@Suite struct KeyAnalysisTests {
    private static let keys: [String] = ["a", "a/1", "b", "c"]

    /// The answer of a query, and those of `keys` that are in its footprint.
    private func run(_ call: [String], on machine: SQLiteMachine<Shop>) throws -> (
        answer: String, keys: [String]
    ) {
        var footprint: Footprint?
        let answer: String = try FootprintRecorder.record(besides: nil, into: &footprint) {
            machine.answer([""] + call)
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

    @Test func `rows outside the footprint of a drawn query don't change its answer`() throws {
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
                try machine(with: keys).answer(["", sql]).get() == answer, "seed \(seed): \(sql)")
        }
        #expect(narrowCount > 40)
    }
}

/// Draws selects with the columns `k` and `v`.
private struct DrawnQuery {
    var random: SeededRandom

    mutating func select(depth: Int, outer: [String]) -> String {
        var names: [String] = []
        var from: String = ""
        for index in 0..<random.pick(1, 1, 1, 2, 2, depth == 0 ? 3 : 1) {
            names.append("s\(depth)\(index)")
            let source: String =
                depth < 2 && random.chance(200)
                ? "(\(select(depth: depth + 1, outer: [])))"
                : random.pick(
                    "t", "t", "joined", "(SELECT k, n v FROM u)", "(SELECT end k, n v FROM u)")
            from +=
                (index == 0 ? "" : random.pick(" JOIN ", " LEFT JOIN "))
                + "\(source) \(names[index])"
            if index > 0 {
                from +=
                    random.chance(400) ? " USING (k)" : " ON \(condition(on: names, depth: depth))"
            }
        }
        if depth == 0 || random.chance(600) {
            from += " WHERE \(condition(on: names + outer, depth: depth))"
        }
        let (key, value): (String, String) = (random.pick(names) + ".k", random.pick(names) + ".v")
        let plain: String = "SELECT \(key) AS k, \(value) AS v FROM \(from)"
        return random.pick(
            plain, plain, "\(plain) ORDER BY 1, 2 LIMIT 2",
            "\(plain) EXCEPT SELECT * FROM t WHERE k = 'b'",
            "SELECT \(key) k, count(*) v FROM \(from) GROUP BY \(key)",
            "SELECT \(key) k, max(\(key)) v FROM \(from)",
            "SELECT \(key) k, count(*) OVER (PARTITION BY \(random.pick(key, value, "1"))) v FROM \(from)"
        )
    }

    private mutating func condition(on names: [String], depth: Int) -> String {
        let (key, other): (String, String) = (random.pick(names) + ".k", random.pick(names))
        let text: String = random.pick("'a'", "'a/1'", "'b'", "'c'")
        switch random.below(depth < 2 ? 12 : 10) {
        case 0..<3:
            let both: String =
                condition(on: names, depth: depth) + random.pick(" AND ", " AND ", " OR ")
                + condition(on: names, depth: depth)
            return random.pick(both, both, "(\(both))", "NOT \(both)")
        case 3..<6: return "\(key) = \(text)"
        case 6..<8: return "\(key) = \(other).k"
        case 8..<10:
            return key
                + random.pick(
                    " IS NULL", " IN ('a', \(text))", " BETWEEN 'a/' AND \(text)", " GLOB 'a*'",
                    " > \(text)", " <= \(text)")
        case 10:
            return random.pick("", "NOT ") + "EXISTS (\(select(depth: depth + 1, outer: names)))"
        default: return "(\(key), \(other).v) IN (\(select(depth: depth + 1, outer: names)))"
        }
    }
}

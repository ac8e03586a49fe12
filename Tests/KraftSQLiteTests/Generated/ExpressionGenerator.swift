import KraftSeeds

/// Makes a schema with generated columns, indexes on expressions, JSON and triggers from a seed, and
/// statements for it. Many of them fail.
final class ExpressionGenerator {
    private var random: SeededRandom

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    func below(_ bound: Int) -> Int { random.below(bound) }
    private func pick(_ texts: String...) -> String { texts[below(texts.count)] }

    private func expression(of operands: [String], depth: Int = 2) -> String {
        guard depth > 0, below(6) > 0 else { return operands[below(operands.count)] }
        let (x, y) = (
            expression(of: operands, depth: depth - 1), expression(of: operands, depth: depth - 1)
        )
        return pick(
            "json_array(\(x))", "json_object('p', \(x))", "json_quote(\(x))", "json(\(x))",
            "json_set('{}', '$.p', \(x))", "json_insert('[]', '$[#]', \(x))", "(\(x) -> '$')",
            "(\(x) ->> 0)", "json_extract(\(x), '$.p')", "coalesce(\(x), \(y))", "max(\(x), \(y))",
            "nullif(\(x), \(y))", "CASE WHEN n THEN \(x) ELSE \(y) END", "CAST(\(x) AS TEXT)",
            "(+\(x))", "(\(x) COLLATE NOCASE)", "(\(x) || \(y))", "round(\(x) * 1.19, 2)",
            "abs(\(x))", "typeof(\(x))", "length(\(x))", "date(\(x))", "trim(\(x))")
    }

    private func value() -> String {
        pick(
            "json('[1]')", "'[1]'", "json('{\"p\":[2]}')", "json_quote('p')", "'{\"p\":1}' -> '$'",
            "(SELECT json_group_array(n) FROM u WHERE k = 'a')", "NULL", "2", "2.0", "2.5", "'2'",
            "-9223372036854775808", "1e999", "x'31'", "'2024-09-31'", "'{'")
    }

    /// - Parameter hasJSONConditions: Whether the condition of a partial index may build JSON.
    /// - Parameter dropsStoredMarks: Whether `STORED` columns give their values without the mark of JSON.
    func schema(hasJSONConditions: Bool, dropsStoredMarks: Bool) -> String {
        func type() -> String { pick("", "", "TEXT", "REAL", "NUMERIC") }
        func generated(from operands: [String], storedOneIn count: Int) -> String {
            let (declared, formula) = (type(), expression(of: operands, depth: 1))
            guard below(count) == count - 1 else { return "\(declared) AS (\(formula))" }
            let plain = "iif(typeof(\(formula)) = 'text', \(formula) || '', \(formula))"
            return "\(declared) AS (\(dropsStoredMarks ? plain : formula)) STORED"
        }
        let all: [String] = ["a", "b", "g", "h"]
        var statements: [String] = ["t", "u"].map { name in
            """
            CREATE TABLE \(name) (k TEXT NOT NULL, n INT NOT NULL, a \(type()), b \(type()),
            g \(generated(from: ["a", "b"], storedOneIn: 2)),
            h \(generated(from: ["a", "g"], storedOneIn: 3)),
            \(pick("", "", "UNIQUE (k, g),", "CHECK (h IS NOT 2),")) PRIMARY KEY (k, n))
            \(pick("", "WITHOUT ROWID"))
            """
        }
        for number in 0...below(3) {
            let tested: String = hasJSONConditions ? expression(of: all) : "a"
            statements.append(
                """
                CREATE \(pick("", "UNIQUE")) INDEX i\(number) ON \(pick("t", "t", "u"))
                (k, \(expression(of: all))) \(pick("", "", "WHERE length(\(tested)) % 4 < 2"))
                """)
        }
        for number in 0..<below(3) {
            let passed: String = expression(of: ["new.a", "new.g"], depth: 1)
            let body: String = pick(
                "REPLACE INTO u (k, n, a) VALUES (new.k, new.n, \(passed))",
                "UPDATE t SET b = \(passed) WHERE k = new.k AND n = new.n",
                "DELETE FROM u WHERE k = new.k AND n = new.n",
                "SELECT RAISE(\(pick("IGNORE", "FAIL, 'no'", "ABORT, 'no'"))) WHERE new.n = 2")
            statements.append(
                "CREATE TRIGGER r\(number) AFTER \(pick("INSERT", "UPDATE OF a")) ON t BEGIN \(body); END"
            )
        }
        return statements.joined(separator: ";\n")
    }

    /// A statement about the key `a`.
    func statement() -> String {
        let (table, number) = (pick("t", "t", "u"), below(4))
        let row: String =
            "INTO \(table) (k, n, a, b) VALUES ('a', \(number), \(value()), \(value()))"
        let rows: String = "WHERE k = 'a' AND n = \(number)"
        let changed: String = pick(value(), expression(of: ["a", "g"], depth: 1))
        return pick(
            "INSERT \(row)", "INSERT OR IGNORE \(row)", "REPLACE \(row)",
            "INSERT \(row) ON CONFLICT (k, n) DO UPDATE SET a = excluded.b",
            "UPDATE \(pick("", "OR REPLACE", "OR FAIL")) \(table) SET \(pick("a", "b")) = \(changed) \(rows)",
            "DELETE FROM \(table) \(pick(rows, rows, "WHERE k = 'a'"))")
    }
}

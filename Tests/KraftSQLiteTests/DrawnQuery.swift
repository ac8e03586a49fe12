import KraftSeeds

/// Draws selects with the columns `k` and `v`.
struct DrawnQuery {
    var random: SeededRandom
    /// The keys that conditions name.
    var texts: [String] = ["'a'", "'a/1'", "'b'", "'c'"]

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
        let text: String = random.pick(texts)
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

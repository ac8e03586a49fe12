/// A table for which SQLite stores the results of expressions, in an index or a `STORED` column.
///
/// Such a result is *stale* if its expression now gives another value. SQLite takes a stale index for
/// a damaged file.
struct ComputedTable {
    struct Index {
        let name: String
        let isUnique: Bool
        /// Whether a `UNIQUE` constraint of the table has made the index.
        let isAutomatic: Bool
        /// Whether all its columns are `NOT NULL`.
        let isNeverNull: Bool
        /// The `WHERE` of a partial index.
        var condition: String?
        /// The columns that `condition` puts into JSON, in lower case.
        var conditionInputs: [String] = []
    }

    let name: String
    /// The indexes that are partial, or have an expression or a generated column.
    private(set) var indexes: [Index] = []
    /// A condition for the rows with a stale `STORED` column; nil if there is no such column.
    private(set) var staleRows: String?
    /// See `JSONInputs`.
    private(set) var jsonInputs: [String] = []
    /// Like `jsonInputs`, but with the ordinary columns that a `STORED` one passes on, in its place.
    private(set) var writtenJSONInputs: [String] = []
    /// The stored columns from which an index computes something.
    private var operands: [String] = []

    /// A condition for the rows with JSON in one of `jsonInputs`. Some versions write an infinite number
    /// as `Inf`, which they don't take for valid.
    var jsonRows: String {
        let tests: [String] = jsonInputs.map {
            "json_valid(replace(\(SQLTokens.quoted($0)), 'Inf', '0')) IS 1"
        }
        return (tests + ["0"]).joined(separator: " OR ")
    }

    /// A condition for the rows with an integer in a column from which an index computes something.
    var integerRows: String {
        (operands.map { "typeof(\(SQLTokens.quoted($0))) = 'integer'" } + ["0"])
            .joined(separator: " OR ")
    }

    static func all(in db: Database) throws -> [ComputedTable] {
        try db.rows(
            """
            SELECT name, sql FROM sqlite_schema AS list WHERE type = 'table' AND (
                EXISTS (SELECT 1 FROM pragma_table_xinfo(list.name) WHERE hidden > 1)
                OR EXISTS (SELECT 1 FROM pragma_index_list(list.name) AS i, pragma_index_info(i.name)
                    WHERE i.partial OR cid = -2))
            ORDER BY name
            """, as: (String, String).self
        ).map { try ComputedTable($0, definedBy: $1, in: db) }
            .filter { !$0.indexes.isEmpty || $0.staleRows != nil }
    }

    private init(_ name: String, definedBy sql: String, in db: Database) throws {
        self.name = name
        let columns: [(String, Int)] = try db.rows(
            "SELECT name, hidden FROM pragma_table_xinfo(?) ORDER BY cid", name,
            as: (String, Int).self)
        var inputs = JSONInputs(columns: columns.map(\.0))
        var written: JSONInputs = inputs
        var (expressions, differences): ([String], [String]) = ([], [])
        var virtual: [String: String] = [:]
        for ((column, kind), definition) in zip(columns, SQLText(sql).list(from: 0)) {
            guard let start = definition.positions(of: "AS").first,
                let formula = definition.list(from: start).first?.spelling
            else { continue }
            written.define(column, as: formula)
            if kind == 2 {
                inputs.define(column, as: formula)
                virtual[SQLNode.folded(column)] = formula
            } else {
                expressions.append(formula)
                differences.append("\(SQLTokens.quoted(column)) COLLATE BINARY IS NOT (\(formula))")
            }
        }
        if !differences.isEmpty { staleRows = differences.joined(separator: " OR ") }
        let indexed: [String] = try readIndexes(in: db)
        for (position, index) in indexes.enumerated() {
            indexes[position].conditionInputs =
                index.condition.map {
                    inputs.columns(in: [$0]).map { $0.lowercased() }
                } ?? []
        }
        jsonInputs = inputs.columns(in: expressions + indexed)
        writtenJSONInputs = written.columns(in: expressions + indexed)
        let words: Set<String> = Self.operands(of: indexed, through: virtual)
        operands = columns.filter { $1 != 2 && words.contains(SQLNode.folded($0)) }.map(\.0)
    }

    /// The words from which these terms compute something, in upper case.
    private static func operands(of terms: [String], through virtual: [String: String]) -> Set<
        String
    > {
        func words(in sql: String) -> [String] {
            let text = SQLText(sql)
            return text.indices.map { SQLNode.folded(text.name(at: $0)) }
        }
        // An index takes a stored column by itself as it is.
        var pending: [String] = terms.map(words).flatMap {
            $0.count > 1 ? $0 : $0.filter(virtual.keys.contains)
        }
        var found: Set<String> = []
        while let word = pending.popLast() {
            if found.insert(word).inserted, let formula = virtual[word] {
                pending += words(in: formula)
            }
        }
        return found
    }

    /// Sets `indexes`, and returns their terms and conditions.
    private mutating func readIndexes(in db: Database) throws -> [String] {
        let listed: [(String, Bool, Bool, String?)] = try db.rows(
            """
            SELECT i.name, i."unique", min(ifnull(c."notnull", 0)),
                (SELECT sql FROM sqlite_schema WHERE type = 'index' AND name = i.name)
            FROM pragma_index_list(?1) AS i, pragma_index_info(i.name) AS part
            LEFT JOIN pragma_table_xinfo(?1) AS c ON c.cid = part.cid
            GROUP BY i.name HAVING max(i.partial OR part.cid = -2 OR c.hidden > 1) ORDER BY i.name
            """, name, as: (String, Bool, Bool, String?).self)
        var expressions: [String] = []
        for (name, isUnique, isNeverNull, sql) in listed {
            var index = Index(
                name: name, isUnique: isUnique, isAutomatic: sql == nil, isNeverNull: isNeverNull)
            if let text = sql.map(SQLText.init) {
                index.condition = text.positions(of: "WHERE").first.map {
                    text.part($0 + 1..<Int.max).spelling
                }
                expressions += text.list(from: 0).map(\.spelling) + [index.condition ?? "1"]
            } else {
                expressions += try db.rows(
                    "SELECT name FROM pragma_index_info(?)", name, as: String.self
                ).map(SQLTokens.quoted)
            }
            indexes.append(index)
        }
        return expressions
    }
}

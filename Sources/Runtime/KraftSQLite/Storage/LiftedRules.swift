import CKraftSQLite

/// The rules that a database ignores while rows move in.
///
/// SQLite can hold rows that it wouldn't insert, such as those whose added column has a default of the
/// wrong type, or those for which another SQLite has computed a check or a unique index. Such a row
/// must move as it is: refusing it would stop all replicas, and converting it
/// would make a restored replica differ from the others.
struct LiftedRules {
    /// A row of `sqlite_schema`.
    private typealias Entry = (id: Int64, name: String, sql: String?)

    /// Swift doesn't import these extended result codes.
    static let uniqueCode: Int32 = SQLITE_CONSTRAINT | 8 << 8
    private static let checkCode: Int32 = SQLITE_CONSTRAINT | 1 << 8
    private static let typeCode: Int32 = SQLITE_CONSTRAINT | 12 << 8

    private var ignoresChecks: Bool = false
    /// The tables that aren't `STRICT` for now.
    private var laxTables: Set<String> = []
    private var tablesWithDuplicates: Set<String> = []
    /// The true form of the entries that were edited.
    private var originals: [Entry] = []

    /// Lifts the rule that an insertion has broken. Returns false if that can't help.
    mutating func lift(causeOf error: DatabaseError, in table: Table, on connection: Connection)
        throws -> Bool
    {
        if error.code == LiftedRules.checkCode, !ignoresChecks {
            ignoresChecks = true
            try connection.run(script: "PRAGMA ignore_check_constraints = ON")
            return true
        }
        guard error.code == LiftedRules.typeCode, laxTables.insert(table.plainName).inserted,
            let entry = try LiftedRules.entries(of: table.plainName, in: connection.database).first,
            let sql = entry.sql
        else { return false }
        let lax: String = LiftedRules.columns(in: sql) + (table.hasRowIDs ? "" : " WITHOUT ROWID")
        try change([entry], to: [(entry.id, entry.name, lax)], on: connection)
        return true
    }

    /// Lets the computed indexes of a table take equal values. Returns false if that can't help.
    ///
    /// An index whose columns are all `NOT NULL` stays unique. SQLite deletes its entries by those
    /// columns alone, and would take that of another row.
    mutating func liftUniqueness(of table: ComputedTable, on connection: Connection) throws -> Bool
    {
        let unique: [ComputedTable.Index] = table.indexes.filter { $0.isUnique && !$0.isNeverNull }
        guard !unique.isEmpty, tablesWithDuplicates.insert(table.name).inserted else {
            return false
        }
        let db: Database = connection.database
        let liftsConstraints: Bool =
            unique.contains(where: \.isAutomatic)
            && !table.indexes.contains { $0.isAutomatic && $0.isNeverNull }
        let entries: [Entry] = try LiftedRules.entries(of: table.name, in: db)
        let lax: [Entry] = try entries.map { entry in
            guard let sql = entry.sql else {
                return liftsConstraints
                    ? try LiftedRules.withoutConstraint(entry, of: table.name, in: db) : entry
            }
            if entry.name == table.name, liftsConstraints {
                return (entry.id, entry.name, LiftedRules.withoutUniqueness(sql))
            }
            guard unique.contains(where: { $0.name == entry.name }) else { return entry }
            return (entry.id, entry.name, "CREATE" + sql.dropFirst("CREATE UNIQUE".count))
        }
        try change(entries, to: lax, on: connection)
        return true
    }

    mutating func restore(on connection: Connection) throws {
        if ignoresChecks { try connection.run(script: "PRAGMA ignore_check_constraints = OFF") }
        if !originals.isEmpty { try LiftedRules.define(originals, on: connection) }
        self = LiftedRules()
    }

    /// What an automatic index becomes when its table has no `UNIQUE` constraint.
    private static func withoutConstraint(_ index: Entry, of table: String, in db: Database) throws
        -> Entry
    {
        let origin: String? = try db.row(
            "SELECT origin FROM pragma_index_list(?) WHERE name = ?", table, index.name,
            as: String.self)
        if origin == "pk" { return (index.id, "sqlite_autoindex_\(table)_1", nil) }
        let terms: [String] = try db.rows(
            #"SELECT name, coll, "desc" FROM pragma_index_xinfo(?) WHERE cid >= 0 ORDER BY seqno"#,
            index.name, as: (String, String, Bool).self
        ).map { "\(SQLTokens.quoted($0)) COLLATE \($1)\($2 ? " DESC" : "")" }
        let name: String = "kraft_lifted_\(index.id)"
        let list: String = terms.joined(separator: ",")
        return (index.id, name, "CREATE INDEX \(name) ON \(SQLTokens.quoted(table)) (\(list))")
    }

    /// A table's definition without its options. The type `ANY` becomes `BLOB`, which is the type that
    /// converts no value outside `STRICT` tables.
    private static func columns(in sql: String) -> String {
        var text: [UInt8] = Array(sql.utf8)
        let tokens: [(text: String, range: Range<Int>)] = wholeTokens(of: sql)
        guard let end = tokens.lastIndex(where: { $0.text == ")" }) else { return sql }
        text.removeSubrange(tokens[end].range.upperBound...)
        var depth: Int = 0
        for index in (2...end).reversed() {
            let token: String = tokens[index].text
            depth += token == ")" ? 1 : token == "(" ? -1 : 0
            guard depth == 1, ["(", ","].contains(tokens[index - 2].text) else { continue }
            if ["ANY", "'ANY'", "\"ANY\"", "`ANY`", "[ANY]"].contains(token.uppercased()) {
                text.replaceSubrange(tokens[index].range, with: " BLOB ".utf8)
            }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// The tokens, of which a name with a doubled quote is only one.
    private static func wholeTokens(of sql: String) -> [(text: String, range: Range<Int>)] {
        SQLTokens.withRanges(of: sql).reduce(into: []) { tokens, next in
            guard let last = tokens.last, last.range.upperBound == next.range.lowerBound,
                let quote = next.text.utf8.first, "'\"`".utf8.contains(quote),
                last.text.utf8.first == quote
            else { return tokens.append(next) }
            tokens[tokens.count - 1] = (
                last.text + next.text, last.range.lowerBound..<next.range.upperBound
            )
        }
    }

    /// A table's definition without its `UNIQUE` constraints.
    private static func withoutUniqueness(_ sql: String) -> String {
        var text: [UInt8] = Array(sql.utf8)
        let tokens: [(text: String, range: Range<Int>)] = wholeTokens(of: sql)
        for index in tokens.indices.reversed() where tokens[index].text == "UNIQUE" {
            // The replacements may have a name and a conflict clause too.
            guard tokens[index + 1].text == "(" else {
                text.replaceSubrange(tokens[index].range, with: "NULL".utf8)
                continue
            }
            var (end, depth): (Int, Int) = (index + 1, 1)
            while depth > 0 {
                end += 1
                depth += tokens[end].text == "(" ? 1 : tokens[end].text == ")" ? -1 : 0
            }
            let whole: Range<Int> = tokens[index].range.lowerBound..<tokens[end].range.upperBound
            text.replaceSubrange(whole, with: "CHECK (1)".utf8)
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// The rows of `sqlite_schema` for a table and its indexes. The table comes first.
    private static func entries(of table: String, in db: Database) throws -> [Entry] {
        try db.rows(
            """
            SELECT rowid, name, sql FROM sqlite_schema
            WHERE type IN ('table', 'index') AND tbl_name = ? ORDER BY type DESC, rowid
            """, table, as: (Int64, String, String?).self)
    }

    private mutating func change(_ entries: [Entry], to lax: [Entry], on connection: Connection)
        throws
    {
        originals += entries.filter { entry in !originals.contains { $0.id == entry.id } }
        try LiftedRules.define(lax, on: connection)
    }

    /// SQLite has no switch for these rules, but allows an edit of the schema that leaves the format of
    /// rows and indexes.
    private static func define(_ entries: [Entry], on connection: Connection) throws {
        try connection.set(SQLITE_DBCONFIG_DEFENSIVE, false)
        try connection.run(script: "PRAGMA writable_schema = ON")
        for (id, name, sql) in entries {
            try connection.database.execute(
                "UPDATE sqlite_schema SET name = ?, sql = ? WHERE rowid = ?", name, sql, id)
        }
        try connection.run(script: "PRAGMA writable_schema = RESET")
        connection.dropStatements()
    }
}

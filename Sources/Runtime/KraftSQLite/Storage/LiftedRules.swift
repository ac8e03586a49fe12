import CKraftSQLite

/// The rules that a database ignores while rows move in.
///
/// SQLite can hold rows that it wouldn't insert, such as those whose added column has a default of the
/// wrong type. Such a row must move as it is: refusing it would stop all replicas, and converting it
/// would make a restored replica differ from the others.
struct LiftedRules {
    /// Swift doesn't import these extended result codes.
    private static let checkCode: Int32 = SQLITE_CONSTRAINT | 1 << 8
    private static let typeCode: Int32 = SQLITE_CONSTRAINT | 12 << 8

    private var ignoresChecks: Bool = false
    /// The true definitions of the tables that aren't `STRICT` for now.
    private var definitions: [String: String] = [:]

    /// Lifts the rule that an insertion has broken. Returns false if that can't help.
    mutating func lift(causeOf error: DatabaseError, in table: Table, on connection: Connection)
        throws -> Bool
    {
        if error.code == LiftedRules.checkCode, !ignoresChecks {
            ignoresChecks = true
            try connection.run(script: "PRAGMA ignore_check_constraints = ON")
            return true
        }
        guard error.code == LiftedRules.typeCode, definitions[table.plainName] == nil,
            let sql = try connection.database.row(
                "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?", table.plainName,
                as: String.self)
        else { return false }
        definitions[table.plainName] = sql
        let lax: String = LiftedRules.columns(in: sql) + (table.hasRowIDs ? "" : " WITHOUT ROWID")
        try LiftedRules.define(table.plainName, as: lax, on: connection)
        return true
    }

    mutating func restore(on connection: Connection) throws {
        if ignoresChecks { try connection.run(script: "PRAGMA ignore_check_constraints = OFF") }
        for (table, sql) in definitions { try LiftedRules.define(table, as: sql, on: connection) }
        self = LiftedRules()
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

    /// SQLite has no switch for `STRICT`, but allows an edit of the schema that leaves the rows' format.
    private static func define(_ table: String, as sql: String, on connection: Connection) throws {
        try connection.set(SQLITE_DBCONFIG_DEFENSIVE, false)
        try connection.run(script: "PRAGMA writable_schema = ON")
        try connection.database.execute(
            "UPDATE sqlite_schema SET sql = ? WHERE type = 'table' AND name = ?", sql, table)
        try connection.run(script: "PRAGMA writable_schema = RESET")
        connection.dropStatements()
    }
}

import CKraftSQLite
import KraftMachines
import KraftRouting

/// Keeps each row in the Raft group that owns its key.
///
/// A command that wrote a row of another group's key would create a duplicate, which would surface
/// when the groups merge. So triggers check each written key, and such a command is refused. Rows
/// that were written without that check are deleted if they conflict in a merge, and described as
/// text so that their loss can be reported.
extension Store {
    /// Limits of the descriptions: how many rows, the characters of each, and its columns.
    static let describedRowLimit = 100
    private static let describedRowSizeLimit = 1_000
    private static let describedColumnLimit = 100

    // MARK: Commands

    /// Why the last command was refused, if it has written a row of another group.
    var foreignWrite: DatabaseError? {
        guard let row = connection.restrictions.foreignRow else { return nil }
        return DatabaseError(
            """
            the command writes a row of the table \(row.table) with the key \(row.key.debugDescription), \
            which another group owns: a command may write only rows of its own key
            """, code: SQLITE_AUTH)
    }

    /// Creates or drops the triggers that check and note the key of each row that a command writes.
    ///
    /// A trigger can change the order in which a statement visits rows. So each command says whether it
    /// wants them, and doesn't depend on what a replica did before. Call this outside any savepoint, or
    /// a rollback would undo it.
    func setKeyTriggers(_ areWanted: Bool) throws {
        guard areWanted != checksKeys else { return }
        for (number, table) in modelTables.enumerated() {
            let (key, literal) = (table.key, table.nameLiteral)
            let marks: String = try markChecks(for: table)
            // The number is 0 for a row that is changed, 1 if it is deleted, and 2 if it is inserted.
            let new: String = "SELECT kraft_check_key(new.\(key), \(literal), 0)" + marks
            let added: String = "SELECT kraft_check_key(new.\(key), \(literal), 2)" + marks
            let old: String = "SELECT kraft_check_key(old.\(key), \(literal), 1)"
            let compared: String = connection.restrictions.comparedKey(of: table)
            let bodies: [(event: String, body: String)] = [
                ("INSERT", added), ("DELETE", old),
                ("UPDATE", "\(old) WHERE old.\(compared) IS NOT new.\(key); \(new)"),
            ]
            for (event, body) in bodies {
                let trigger = "\(Restrictions.keyTriggerPrefix)\(event)_\(number)"
                let note: String = WrittenRows.statement(after: event, on: table, number: number)
                let creation = """
                    CREATE TEMP TRIGGER \(trigger) AFTER \(event) ON main.\(table.name)
                    BEGIN \(body); \(note); END
                    """
                try connection.run(script: areWanted ? creation : "DROP TRIGGER temp.\(trigger)")
            }
        }
        try connection.readTriggers.drop(on: connection)
        connection.readTriggers =
            try areWanted && notesReads
            ? ReadTriggers(for: modelTables, on: connection) : ReadTriggers()
        (checksKeys, hasChangedSchema) = (areWanted, true)
    }

    /// Sets `notesReads`. Call this outside any savepoint.
    ///
    /// - Parameter bindsCommands: The triggers then get the exact analysis.
    func setNotesReads(_ isOn: Bool, bindsCommands: Bool) throws {
        guard isOn != notesReads || bindsCommands != connection.bindsCommands else { return }
        try setKeyTriggers(false)
        (notesReads, connection.bindsCommands) = (isOn, bindsCommands)
    }

    /// The name of a table's key column and its collation; nil if that is `BINARY`.
    func keyCollation(of table: Table) throws -> (key: String, collation: String)? {
        let key: String = try Layout.primaryKey(of: table.plainName, in: db)[0]
        var declared: UnsafePointer<CChar>?
        try connection.check(
            sqlite3_table_column_metadata(
                connection.handle, "main", table.plainName, key, nil, &declared, nil, nil, nil))
        let collation: String = declared.map { String(cString: $0).uppercased() } ?? "BINARY"
        return collation == "BINARY" ? nil : (key, collation)
    }

    /// Sets `Restrictions.collatesKeys`. Call this outside any savepoint.
    func setKeyCollation(_ isOn: Bool) throws {
        guard isOn != connection.restrictions.collatesKeys else { return }
        try setKeyTriggers(false)
        connection.restrictions.collatesKeys = isOn
    }

    // MARK: Rows that were written without the check

    /// Copies the rows of the group that owned their keys. A conflicting row in this store was in
    /// the wrong group, and is deleted. `replaced` gets the descriptions of the deleted row and of
    /// its replacement.
    ///
    /// - Parameter keepsDuplicates: Whether rows stay that are equal in a computed index. For old
    ///   entries, see `hasDuplicates`.
    func absorbRows(
        from other: Store, keepsDuplicates: Bool = false, replaced: (String, String) -> Void
    ) throws {
        let cursor = RowCursor(other.connection, other.tables)
        try movingRows {
            while try cursor.advance() {
                try cursor.row.bytes.withUnsafeBytes {
                    try absorb($0, keepsDuplicates: keepsDuplicates, replaced: replaced)
                }
            }
        }
    }

    /// Passes a description of the first rows of each table to `body`.
    func describeRows(_ body: (String) -> Void) throws {
        for table in tables {
            let rows: [String] = try connection.database.rows(
                "SELECT \(Store.description(of: table)) FROM \(table.name) LIMIT ?",
                Store.describedRowLimit + 1, as: String.self)
            for row in rows { body(row) }
        }
    }

    /// Like `absorbRows`, for one row. Call this inside `movingRows`.
    func absorb(
        _ row: UnsafeRawBufferPointer, keepsDuplicates: Bool, replaced: (String, String) -> Void
    ) throws {
        var deleted: [String] = []
        // Each unique index may have another row in the way.
        while true {
            do {
                if deleted.isEmpty { return try insert(row, keepsDuplicates: keepsDuplicates) }
                let inserted = try insertAndDescribe(row)
                for old in deleted { replaced(old, inserted) }
                return
            } catch let error as DatabaseError where error.isConstraintViolation {
                deleted.append(try deleteRow(conflictingWith: row))
            }
        }
    }

    private func insertAndDescribe(_ row: UnsafeRawBufferPointer) throws -> String {
        let table = try RowCursor.table(of: row, among: tables)
        let sql = "\(table.insertion) RETURNING \(Store.description(of: table))"
        return try connection.withStatement(sql, nil) { (statement: Statement) -> String in
            try RowCursor.bind(row, to: statement, on: connection)
            let description = try stepToDescription(statement)
            _ = try connection.step(statement)
            return description
        }
    }

    /// Returns the description of the deleted row.
    private func deleteRow(conflictingWith row: UnsafeRawBufferPointer) throws -> String {
        let table = try RowCursor.table(of: row, among: tables)
        // An upsert that changes nothing finds the row, whichever index has the conflict.
        let search = """
            \(table.insertion) ON CONFLICT DO UPDATE SET \(table.key) = \(table.key)
            RETURNING \(Store.description(of: table)), \(table.primaryKey.joined(separator: ","))
            """
        let condition = table.primaryKey.map { "\($0) = ? COLLATE BINARY" }.joined(
            separator: " AND ")
        let deletion = try connection.prepare("DELETE FROM \(table.name) WHERE \(condition)")
        let description = try connection.withStatement(search, nil) {
            (found: Statement) -> String in
            try RowCursor.bind(row, to: found, on: connection)
            let description = try stepToDescription(found)
            for column in 1..<found.columnCount {
                let value = sqlite3_column_value(found.handle, column)
                try connection.check(sqlite3_bind_value(deletion.handle, column, value))
            }
            _ = try connection.step(found)
            return description
        }
        _ = try connection.step(deletion)
        guard sqlite3_changes64(connection.handle) == 1 else {
            throw DatabaseError(
                "an index has a row that its table lacks: \(description)", code: SQLITE_CORRUPT)
        }
        return description
    }

    /// Runs a statement that returns one row, with a description in its first column.
    private func stepToDescription(_ statement: Statement) throws -> String {
        guard try connection.step(statement) else {
            throw DatabaseError(
                "SQLite has returned no row for an insertion", code: SQLITE_INTERNAL)
        }
        return String(decoding: try connection.bytes(of: statement, at: 0), as: UTF8.self)
    }

    /// An expression with the table's name, and the row's values as SQL literals. Long ones are
    /// cut.
    private static func description(of table: Table) -> String {
        let limit = describedRowSizeLimit
        let values = table.columns.prefix(describedColumnLimit).map {
            "quote(iif(length(\($0)) > \(limit), substr(\($0), 1, \(limit)), \($0)))"
        }.joined(separator: " || ', ' || ")
        let literal = table.name.replacing("'", with: "''")
        return "'\(literal) (' || substr(\(values), 1, \(limit)) || ')'"
    }
}

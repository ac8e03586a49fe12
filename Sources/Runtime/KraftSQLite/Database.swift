import CKraftSQLite

/// A Raft group's SQLite database, as a `SQLiteModel` gets it for one command or query. Don't let
/// it escape.
///
/// Each call takes one statement, with an argument for each `?`. Statements are prepared once and
/// kept, so put values into arguments and not into the text. `IN ?` takes a `DatabaseList`. All calls throw `DatabaseError`.
public struct Database {
    let connection: Connection

    /// Runs a statement. For `INSERT`, `UPDATE` and `DELETE`, returns the number of rows that it
    /// has changed.
    @discardableResult
    public func execute(_ sql: String, _ arguments: any DatabaseValueConvertible...) throws -> Int {
        try connection.withStatement(sql, arguments, finish)
    }

    /// The first row of the result, as a value or a tuple: `as: (String, Int?).self`. Nil if there
    /// is none.
    public func row<each Column: DatabaseValueConvertible>(
        _ sql: String, _ arguments: any DatabaseValueConvertible...,
        as type: (repeat each Column).Type
    ) throws -> (repeat each Column)? {
        try connection.withStatement(sql, arguments) { statement in
            try firstRow(of: statement) { () -> (repeat each Column) in
                try connection.row(of: statement)
            }
        }
    }

    /// All rows of the result, in memory.
    public func rows<each Column: DatabaseValueConvertible>(
        _ sql: String, _ arguments: any DatabaseValueConvertible...,
        as type: (repeat each Column).Type
    ) throws -> [(repeat each Column)] {
        try connection.withStatement(sql, arguments) { statement in
            var rows: [(repeat each Column)] = []
            while try connection.step(statement) { rows.append(try connection.row(of: statement)) }
            return rows
        }
    }

    /// Passes the rows of the result to `body`, one at a time. `body` may run other statements. Before
    /// a command writes or a migration deletes, the remaining rows are read into memory. Otherwise a
    /// migration must not change the tables that this statement reads.
    public func forEachRow<each Column: DatabaseValueConvertible>(
        _ sql: String, _ arguments: any DatabaseValueConvertible...,
        as type: (repeat each Column).Type, _ body: (repeat each Column) throws -> Void
    ) throws {
        try connection.withStatement(sql, arguments) { statement in
            try forEachRow(of: statement) { () -> (repeat each Column) in
                try connection.row(of: statement)
            } body: { (row: (repeat each Column)) in
                try body(repeat each row)
            }
        }
    }

    // MARK: Running a statement

    /// Returns the number of rows that the statement has changed.
    func finish(_ statement: Statement) throws -> Int {
        while try connection.step(statement) {}
        return statement.isReadOnly ? 0 : Int(sqlite3_changes64(connection.handle))
    }

    func firstRow<Row>(of statement: Statement, read: () throws -> Row) throws -> Row? {
        guard try connection.step(statement) else { return nil }
        let row: Row = try read()
        // A statement with RETURNING may still fail at its end.
        while !statement.isReadOnly, try connection.step(statement) {}
        return row
    }

    func forEachRow<Row>(
        of statement: Statement, read: @escaping () throws -> Row, body: (Row) throws -> Void
    ) throws {
        var rest: [Row] = []
        var ending: Result<Void, any Error>?
        connection.openLoops.append {
            guard ending == nil else { return }
            ending = Result { while try connection.step(statement) { rest.append(try read()) } }
        }
        defer { connection.openLoops.removeLast() }
        while ending == nil, try connection.step(statement) { try body(read()) }
        for row in rest { try body(row) }
        try ending?.get()
    }
}

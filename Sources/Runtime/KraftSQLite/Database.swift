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
        try connection.withStatement(sql, arguments) { statement in
            while try connection.step(statement) {}
            return statement.isReadOnly ? 0 : Int(sqlite3_changes64(connection.handle))
        }
    }

    /// The first row of the result, as a value or a tuple: `as: (String, Int?).self`. Nil if there
    /// is none.
    public func row<each Column: DatabaseValueConvertible>(
        _ sql: String, _ arguments: any DatabaseValueConvertible...,
        as type: (repeat each Column).Type
    ) throws -> (repeat each Column)? {
        try connection.withStatement(sql, arguments) { statement in
            guard try connection.step(statement) else { return nil }
            let row: (repeat each Column) = try connection.row(of: statement)
            // A statement with RETURNING may still fail at its end.
            while !statement.isReadOnly, try connection.step(statement) {}
            return row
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
            var rest: [(repeat each Column)] = []
            var ending: Result<Void, any Error>?
            connection.openLoops.append {
                guard ending == nil else { return }
                ending = Result {
                    while try connection.step(statement) {
                        rest.append(try connection.row(of: statement))
                    }
                }
            }
            defer { connection.openLoops.removeLast() }
            while ending == nil, try connection.step(statement) {
                let row: (repeat each Column) = try connection.row(of: statement)
                try body(repeat each row)
            }
            for row in rest { try body(repeat each row) }
            try ending?.get()
        }
    }
}

/// The same calls for the types that need no conformance to `DatabaseValueConvertible`: `Date`, `UUID`,
/// `Data`, `GroupTime`, all integers, `Float`, and enums with raw values. A row may also be a `Decodable`
/// type, whose properties get the columns of their names.
///
/// An argument of any other type throws `DatabaseError`.
extension Database {
    /// Runs a statement, and returns the number of rows that it has changed.
    @_disfavoredOverload @discardableResult
    public func execute(_ sql: String, _ arguments: (any Sendable)?...) throws -> Int {
        try connection.withStatement(sql, stored(arguments), finish)
    }

    /// The first row of the result, as a `Decodable` type, a value or a tuple. Nil if there is none.
    @_disfavoredOverload
    public func row<each Column: Decodable>(
        _ sql: String, _ arguments: (any Sendable)?..., as type: (repeat each Column).Type
    ) throws -> (repeat each Column)? {
        try connection.withStatement(sql, stored(arguments)) { statement in
            try firstRow(of: statement) { () -> (repeat each Column) in
                try RowDecoder(connection, statement).row()
            }
        }
    }

    /// All rows of the result, in memory.
    @_disfavoredOverload
    public func rows<each Column: Decodable>(
        _ sql: String, _ arguments: (any Sendable)?..., as type: (repeat each Column).Type
    ) throws -> [(repeat each Column)] {
        try connection.withStatement(sql, stored(arguments)) { statement in
            let decoder = RowDecoder(connection, statement)
            var rows: [(repeat each Column)] = []
            while try connection.step(statement) { rows.append(try decoder.row()) }
            return rows
        }
    }

    /// Passes the rows of the result to `body`, one at a time. `body` may run other statements.
    @_disfavoredOverload
    public func forEachRow<each Column: Decodable>(
        _ sql: String, _ arguments: (any Sendable)?..., as type: (repeat each Column).Type,
        _ body: (repeat each Column) throws -> Void
    ) throws {
        try connection.withStatement(sql, stored(arguments)) { statement in
            let decoder = RowDecoder(connection, statement)
            try forEachRow(of: statement) { () -> (repeat each Column) in
                try decoder.row()
            } body: { (row: (repeat each Column)) in
                try body(repeat each row)
            }
        }
    }

    private func stored(_ arguments: [(any Sendable)?]) throws -> [any DatabaseValueConvertible] {
        try arguments.map { try $0.map(DatabaseValue.storing) ?? DatabaseValue.null }
    }
}

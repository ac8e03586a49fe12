import CKraftSQLite
import KraftMachines
import KraftRouting

// Reads and writes the rows of a model's tables in a binary encoding, for snapshots, digests,
// splits and merges. A *part* (`KeyPart`) is a set of keys, given as intervals of keys or of their
// hashes.

/// A `WHERE` condition that selects some rows of one table.
struct RowRange {
    let table: Int
    /// With up to two parameters: the bounds.
    var condition = "1"
    var bounds: [(bytes: [UInt8], isText: Bool)] = []

    /// The ranges that together hold the rows of a part, or all rows for nil. `Restrictions.part`
    /// must be that part.
    static func all(of part: KeyPart?, in tables: [Table], on connection: Connection) -> [RowRange]
    {
        tables.enumerated().flatMap { number, table -> [RowRange] in
            guard let part else { return [RowRange(table: number)] }
            let key: String = connection.restrictions.comparedKey(of: table)
            let filter: String = "kraft_is_in_part(\(table.key))"
            // Hashes don't follow the primary key's order, so each row has to be tested.
            guard part.placement == .key else {
                return [RowRange(table: number, condition: filter)]
            }
            // A column may hold values of any type. SQLite sorts numbers before texts, and those
            // before blobs.
            var ranges = [RowRange(table: number, condition: "\(key) < '' AND \(filter)")]
            for isText in [true, false] {
                for index in stride(from: 0, to: part.borders.count, by: 2) {
                    var bounds = part.borders[index...].prefix(2).map { ($0, isText) }
                    // An open-ended range of texts stops at the empty blob.
                    if bounds.count == 1, isText { bounds.append(([], false)) }
                    let condition = "\(key) >= ?" + (bounds.count == 2 ? " AND \(key) < ?" : "")
                    ranges.append(RowRange(table: number, condition: condition, bounds: bounds))
                }
            }
            return ranges
        }
    }

    /// Makes a query return the rows in the order of their row ids. It sorts only those ids.
    mutating func orderByRowID(in table: Table) {
        if condition != "1" {
            condition = "rowid IN (SELECT rowid FROM \(table.name) WHERE \(condition))"
        }
        condition += " ORDER BY rowid"
    }

    /// Prepares a statement that ends with this range's `WHERE`.
    func statement(_ start: String, on connection: Connection) throws -> Statement {
        let statement = try connection.prepare("\(start) WHERE \(condition)")
        for (index, bound) in zip(Int32(1)..., bounds) {
            try connection.check(
                bound.bytes.withUnsafeBytes { statement.bind($0, isText: bound.isText, at: index) })
        }
        return statement
    }
}

/// Reads rows one at a time, in the encoding in which they are copied, hashed and sent.
///
/// A row is the number of its table (2 bytes), and for each column SQLite's number for its type (1
/// byte) with the value: 8 bytes for a number, a size of 4 bytes and the bytes for a text or blob,
/// nothing for NULL.
///
/// Rows with row ids come in that order. SQLite gives an inserted row the highest id, so a copy visits
/// its rows in the same order as the original, now and after the same commands.
final class RowCursor {
    /// The current row.
    private(set) var row = ByteWriter()
    private let connection: Connection
    private let tables: [Table]
    private var ranges: ArraySlice<RowRange>
    private var current: (statement: Statement, table: Int)?

    /// - Parameter part: Nil for all rows.
    convenience init(_ connection: Connection, _ tables: [Table], in part: KeyPart? = nil) {
        self.init(connection, tables, ranges: RowRange.all(of: part, in: tables, on: connection))
        if let part { connection.restrictions.part = part }
    }

    init(_ connection: Connection, _ tables: [Table], ranges: [RowRange]) {
        (self.connection, self.tables, self.ranges) = (connection, tables, ranges[...])
    }

    /// Moves to the next row. False at the end.
    func advance() throws -> Bool {
        while true {
            if let (statement, table) = current, try connection.step(statement) {
                try RowCursor.encode(statement, table: table, on: connection, into: &row)
                return true
            }
            current = nil
            guard var range = ranges.popFirst() else { return false }
            let table = tables[range.table]
            if table.hasRowIDs { range.orderByRowID(in: table) }
            let start = "SELECT \(table.columns.joined(separator: ",")) FROM \(table.name)"
            current = (try range.statement(start, on: connection), range.table)
        }
    }

    /// The sum of the remaining rows' hashes, which doesn't depend on their order, and of the step.
    /// Without rows it is 0 at any step, because a restore recognizes an empty group by that.
    func digest(at step: Int) throws -> UInt64 {
        var sum: UInt64 = 0
        while try advance() {
            var hash = StableHash()
            row.bytes.withUnsafeBytes { hash.combine(bytes: $0) }
            sum &+= hash.value
        }
        return sum == 0 ? 0 : sum &+ UInt64(step)
    }

    /// The key of the current row.
    func key() throws -> [UInt8] {
        guard let current else { preconditionFailure("the cursor is at no row") }
        return Array(try connection.bytes(of: current.statement, at: 0))
    }

    /// Replaces `row` by the statement's current row.
    static func encode(
        _ statement: Statement, table: Int, on connection: Connection, into row: inout ByteWriter
    ) throws {
        row.removeAll()
        row.write(UInt16(table))
        for column in 0..<statement.columnCount {
            let type = sqlite3_column_type(statement.handle, column)
            row.write(UInt8(type))
            switch type {
            case SQLITE_INTEGER: row.write(sqlite3_column_int64(statement.handle, column))
            case SQLITE_FLOAT: row.write(sqlite3_column_double(statement.handle, column).bitPattern)
            case SQLITE_NULL: break
            default:
                let bytes = try connection.bytes(of: statement, at: column)
                row.write(UInt32(bytes.count))
                row.write(raw: bytes)
            }
        }
    }

    /// Inserts an encoded row. Throws `ByteReader.Malformed` if it doesn't fit the tables.
    static func insert(
        _ row: UnsafeRawBufferPointer, into tables: [Table], on connection: Connection
    ) throws {
        let table = try RowCursor.table(of: row, among: tables)
        try connection.withStatement(table.insertion, nil) { statement in
            try bind(row, to: statement, on: connection)
            _ = try connection.step(statement)
        }
    }

    /// Returns an encoded row's table. Throws `ByteReader.Malformed` if there is no such table.
    static func table(of row: UnsafeRawBufferPointer, among tables: [Table]) throws -> Table {
        var reader = ByteReader(row)
        let number = Int(try reader.read(UInt16.self))
        guard number < tables.count else { throw ByteReader.Malformed() }
        return tables[number]
    }

    /// Binds the values of an encoded row to a statement with a parameter for each column.
    static func bind(
        _ row: UnsafeRawBufferPointer, to statement: Statement, on connection: Connection
    ) throws {
        var reader = ByteReader(row)
        _ = try reader.read(UInt16.self)
        try bindValues(from: &reader, to: statement, on: connection)
    }

    /// Binds encoded values, which must be as many as the statement has parameters.
    static func bindValues(
        from reader: inout ByteReader, to statement: Statement, on connection: Connection
    ) throws {
        for index in 1...sqlite3_bind_parameter_count(statement.handle) {
            let type = Int32(try reader.read(UInt8.self))
            let code =
                switch type {
                case SQLITE_INTEGER:
                    statement.bind(.integer(try reader.read(Int64.self)), at: index)
                case SQLITE_FLOAT:
                    statement.bind(
                        .real(Double(bitPattern: try reader.read(UInt64.self))), at: index)
                case SQLITE_NULL: statement.bind(.null, at: index)
                case SQLITE_TEXT, SQLITE_BLOB:
                    statement.bind(
                        try reader.read(count: Int(try reader.read(UInt32.self))),
                        isText: type == SQLITE_TEXT, at: index)
                default: throw ByteReader.Malformed()
                }
            try connection.check(code)
        }
        guard reader.remaining == 0 else { throw ByteReader.Malformed() }
    }
}

import CKraftSQLite

/// Decodes the rows of one run of a statement. A property gets the column of its name.
final class RowDecoder {
    private let connection: Connection
    private let statement: Statement
    /// Read at the first row, because SQLite may prepare a statement again when it begins.
    private lazy var names: [String] = (0..<statement.columnCount).map(statement.columnName)
    /// Finding a conversion takes several casts.
    private var conversions: [ObjectIdentifier: DatabaseValue.Conversion?] = [:]

    init(_ connection: Connection, _ statement: Statement) {
        self.connection = connection
        self.statement = statement
    }

    /// The present row as a tuple of columns, or as one type with a property for each column.
    func row<each Column: Decodable>() throws -> (repeat each Column) {
        var count: Int = 0
        for _ in repeat (each Column).self { count += 1 }
        var index: Int32 = 0
        func next<Value: Decodable>(_ type: Value.Type) throws -> Value {
            defer { index += 1 }
            if count == 1, conversion(to: type) == nil { return try Value(from: self) }
            guard count == names.count else {
                throw DatabaseError("\(count) types for \(names.count) columns")
            }
            return try column(at: index)
        }
        return (repeat try next((each Column).self))
    }

    private func conversion(to type: Any.Type) -> DatabaseValue.Conversion? {
        if let known = conversions[ObjectIdentifier(type)] { return known }
        let found: DatabaseValue.Conversion? = DatabaseValue.conversion(to: type)
        conversions[ObjectIdentifier(type)] = .some(found)
        return found
    }

    private func column<Value>(at index: Int32) throws -> Value {
        guard let convert = conversion(to: Value.self) else {
            throw DatabaseValue.mismatch(
                "\(Value.self) can't be the type of column \(names[Int(index)]): "
                    + "conform it to DatabaseValueConvertible")
        }
        let stored: DatabaseValue = try connection.value(of: statement, at: index)
        guard let converted = convert(stored), let value = converted as? Value else {
            throw statement.mismatch(of: stored, at: index, Value.self)
        }
        return value
    }

    /// Also an optional property needs its column. Otherwise a misspelled name would give nil.
    private func index(of key: some CodingKey) throws -> Int32 {
        let name: String = key.stringValue
        guard let index = names.firstIndex(of: name), names.lastIndex(of: name) == index else {
            throw DatabaseValue.mismatch(
                "the property \(name) needs exactly one column of its name, and the result has "
                    + "\(names.joined(separator: ", ")): name it with AS")
        }
        return Int32(index)
    }
}

extension RowDecoder: Decoder {
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    private static var notFlat: DatabaseError {
        DatabaseValue.mismatch("a row decodes only into a type with a property for each column")
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Columns(row: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw RowDecoder.notFlat }

    func singleValueContainer() throws -> any SingleValueDecodingContainer {
        throw RowDecoder.notFlat
    }

    private struct Columns<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let row: RowDecoder

        var codingPath: [any CodingKey] { [] }
        var allKeys: [Key] { row.names.compactMap(Key.init(stringValue:)) }

        /// True for any key, so that `decodeIfPresent` throws for a missing column.
        func contains(_ key: Key) -> Bool { true }

        func decodeNil(forKey key: Key) throws -> Bool {
            try sqlite3_column_type(row.statement.handle, row.index(of: key)) == SQLITE_NULL
        }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            try row.column(at: row.index(of: key))
        }

        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Nested>
        { throw RowDecoder.notFlat }

        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            throw RowDecoder.notFlat
        }

        func superDecoder() -> any Decoder { row }
        func superDecoder(forKey key: Key) throws -> any Decoder { throw RowDecoder.notFlat }
    }
}

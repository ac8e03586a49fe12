import CKraftSQLite

/// The value of a `KeyPattern.Operand` in one run of a statement. A `DatabaseValue` can hold neither a list,
/// nor a text such as `? || x'ff'`.
enum OperandValue: Equatable {
    case plain(DatabaseValue)
    /// A text that isn't valid UTF-8.
    case invalidText([UInt8])
    case list([DatabaseValue])

    /// Copies one of SQLite's values.
    init(_ value: OpaquePointer?) {
        switch sqlite3_value_type(value) {
        case SQLITE_NULL: self = .plain(.null)
        case SQLITE_INTEGER: self = .plain(.integer(sqlite3_value_int64(value)))
        case SQLITE_FLOAT: self = .plain(.real(sqlite3_value_double(value)))
        case SQLITE_BLOB: self = .plain(.blob(Array(Self.bytes(of: value))))
        default:
            let bytes: UnsafeRawBufferPointer = Self.bytes(of: value)
            self =
                String(validating: bytes, as: UTF8.self).map { .plain(.text($0)) }
                ?? .invalidText(Array(bytes))
        }
    }

    static func bytes(of value: OpaquePointer?) -> UnsafeRawBufferPointer {
        let start: UnsafeRawPointer? = sqlite3_value_blob(value)
        return .init(start: start, count: start == nil ? 0 : Int(sqlite3_value_bytes(value)))
    }

    /// An invalid text becomes a blob, so that it keeps its bytes.
    var databaseValue: DatabaseValue {
        switch self {
        case .plain(let value): value
        case .invalidText(let bytes): .blob(bytes)
        case .list: .null
        }
    }
}

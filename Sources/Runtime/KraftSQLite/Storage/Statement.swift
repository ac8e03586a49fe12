import CKraftSQLite

/// Owns one prepared SQLite statement. Its `Connection` caches it by its SQL text, runs it, and
/// checks the result codes.
final class Statement {
    /// `SQLITE_TRANSIENT`, which makes SQLite copy a bound value.
    private static var transient: sqlite3_destructor_type {
        unsafeBitCast(-1, to: sqlite3_destructor_type.self)
    }

    let handle: OpaquePointer
    /// Whether Kraft prepared the statement, and not the user's model. The cache never gives such a
    /// statement to a model, because `Restrictions` are checked only when a statement is prepared.
    let isOwn: Bool
    /// The keys that it may read. Nil until its footprint is first recorded.
    var keyPlan: KeyPlan?
    /// See `Connection.isExact`.
    var hasExactPlan: Bool = true
    /// The parameters that take a `DatabaseList`.
    var listParameters: [Int] = []
    private let text: [UInt8]

    init(_ handle: OpaquePointer, of sql: String, isOwn: Bool) {
        (self.handle, text, self.isOwn) = (handle, Array(sql.utf8), isOwn)
    }

    deinit { sqlite3_finalize(handle) }

    /// Whether the statement's SQL text is exactly these bytes.
    func has(_ other: UnsafeBufferPointer<UInt8>) -> Bool {
        guard other.count == text.count, let start = other.baseAddress else { return false }
        return memcmp(start, text, other.count) == 0
    }

    var isReadOnly: Bool { sqlite3_stmt_readonly(handle) != 0 }
    var columnCount: Int32 { sqlite3_column_count(handle) }

    func columnName(at index: Int32) -> String {
        sqlite3_column_name(handle, index).map { String(cString: $0) } ?? ""
    }

    /// The error for a column whose value doesn't convert to the type.
    func mismatch(of value: DatabaseValue, at index: Int32, _ type: Any.Type) -> DatabaseError {
        DatabaseValue.mismatch(
            "column \(columnName(at: index)) holds \("\(value)".prefix(40)), which is no \(type)")
    }

    func reset() {
        sqlite3_reset(handle)
        sqlite3_clear_bindings(handle)
    }

    /// Binds a value to a parameter. Indexes start at 1.
    func bind(_ value: DatabaseValue, at index: Int32) -> Int32 {
        switch value {
        case .null: sqlite3_bind_null(handle, index)
        case .integer(let value): sqlite3_bind_int64(handle, index, value)
        case .real(let value): sqlite3_bind_double(handle, index, value)
        case .text(var text): text.withUTF8 { bind(.init($0), isText: true, at: index) }
        case .blob(let bytes): bytes.withUnsafeBytes { bind($0, isText: false, at: index) }
        }
    }

    /// Makes a value the result of a call of a SQL function.
    static func `return`(_ value: DatabaseValue, from call: OpaquePointer?) {
        switch value {
        case .null: sqlite3_result_null(call)
        case .integer(let value): sqlite3_result_int64(call, value)
        case .real(let value): sqlite3_result_double(call, value)
        case .text(let text):
            sqlite3_result_text64(
                call, text, UInt64(text.utf8.count), transient, UInt8(SQLITE_UTF8))
        // A null pointer would give NULL.
        case .blob([]): sqlite3_result_zeroblob(call, 0)
        case .blob(let bytes): sqlite3_result_blob64(call, bytes, UInt64(bytes.count), transient)
        }
    }

    /// Text needn't be valid UTF-8.
    func bind(_ bytes: UnsafeRawBufferPointer, isText: Bool, at index: Int32) -> Int32 {
        // A null pointer would bind NULL, so an empty value gets any other address.
        let start = bytes.baseAddress ?? UnsafeRawPointer(handle)
        guard isText else {
            return sqlite3_bind_blob64(handle, index, start, UInt64(bytes.count), Self.transient)
        }
        return sqlite3_bind_text64(
            handle, index, start.assumingMemoryBound(to: CChar.self), UInt64(bytes.count),
            Self.transient, UInt8(SQLITE_UTF8))
    }
}

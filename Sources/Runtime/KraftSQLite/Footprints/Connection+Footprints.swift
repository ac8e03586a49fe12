import CKraftSQLite
import KraftMachines

/// Tells the thread's `FootprintRecorder` which keys the model's statements read.
extension Connection {
    private typealias Recorder = UnsafeMutablePointer<FootprintRecorder>

    private var recorder: Recorder? {
        restrictions.caller == .command || restrictions.caller == .query
            ? FootprintRecorder.current : nil
    }

    /// Runs Kraft's own statements in the middle of a command or query.
    func asKraft<Value>(_ body: () throws -> Value) rethrows -> Value {
        let caller: Restrictions.Caller = restrictions.caller
        restrictions.caller = .kraft
        defer { restrictions.caller = caller }
        return try body()
    }

    func catalog() throws -> Catalog {
        let catalog: Catalog = try cachedCatalog ?? asKraft { try Catalog(self) }
        cachedCatalog = catalog
        return catalog
    }

    /// Call this before the statement runs, because a statement that fails has read rows too.
    func noteReads(
        of statement: Statement, _ sql: String, _ arguments: [any DatabaseValueConvertible]
    ) throws {
        guard let recorder else { return }
        if statement.keyPatterns == nil {
            let nodes: SQLNodes? = try? SQLNodeParser.parse(sql, parameterCount: arguments.count)
            statement.keyPatterns =
                try nodes.map { KeyAnalysis.patterns(of: $0, in: try catalog()) } ?? [.all]
        }
        for pattern in statement.keyPatterns ?? [] {
            note(pattern, in: recorder) { arguments[$0 - 1].databaseValue }
        }
    }

    /// Defines the functions that `ReadTriggers` call.
    func defineReadFunctions() throws {
        typealias Body =
            @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
        func define(_ name: String, _ body: Body) throws {
            // Unretained: no statement runs after the connection is gone.
            let context: UnsafeMutableRawPointer = Unmanaged.passUnretained(self).toOpaque()
            try check(
                sqlite3_create_function(handle, name, -1, SQLITE_UTF8, context, body, nil, nil))
        }
        try define("kraft_is_recording") { call, _, _ in
            sqlite3_result_int(call, Connection.of(call).recorder == nil ? 0 : 1)
        }
        try define("kraft_note_key") { call, count, values in
            guard count == 1, sqlite3_value_type(values?[0]) != SQLITE_NULL else { return }
            Connection.of(call).recorder?.pointee.note(Connection.bytes(of: values?[0]))
        }
        try define("kraft_note_reads") { call, count, values in
            let connection: Connection = Connection.of(call)
            guard let recorder = connection.recorder, count > 0, let values else { return }
            let number = Int(sqlite3_value_int(values[0]))
            guard connection.readTriggers.patterns.indices.contains(number) else { return }
            for pattern in connection.readTriggers.patterns[number] {
                connection.note(pattern, in: recorder) {
                    $0 < count ? Connection.copy(values[$0]) : .null
                }
            }
        }
    }

    private static func of(_ call: OpaquePointer?) -> Connection {
        Unmanaged.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
    }

    private static func bytes(of value: OpaquePointer?) -> UnsafeRawBufferPointer {
        let start: UnsafeRawPointer? = sqlite3_value_blob(value)
        return .init(start: start, count: start == nil ? 0 : Int(sqlite3_value_bytes(value)))
    }

    /// A text that isn't valid UTF-8 becomes a blob, so that it keeps its bytes.
    private static func copy(_ value: OpaquePointer?) -> DatabaseValue {
        switch sqlite3_value_type(value) {
        case SQLITE_NULL: return .null
        case SQLITE_INTEGER: return .integer(sqlite3_value_int64(value))
        case SQLITE_FLOAT: return .real(sqlite3_value_double(value))
        case let type:
            let bytes: UnsafeRawBufferPointer = bytes(of: value)
            let text: String? = type == SQLITE_TEXT ? String(validating: bytes, as: UTF8.self) : nil
            return text.map { .text($0) } ?? .blob(Array(bytes))
        }
    }

    // MARK: Patterns

    private func note(
        _ pattern: KeyPattern, in recorder: Recorder, argument: (Int) -> DatabaseValue
    ) {
        switch pattern {
        case .all: recorder.pointee.note(.all)
        case .key(let operand), .keyUnlessNull(let operand):
            switch evaluate(operand, argument) {
            case .text(var text):
                text.withUTF8 { recorder.pointee.note(UnsafeRawBufferPointer($0)) }
            case .blob(let bytes): bytes.withUnsafeBytes { recorder.pointee.note($0) }
            case .integer(let number):
                Array("\(number)".utf8).withUnsafeBytes { recorder.pointee.note($0) }
            case .null where pattern == .key(operand): break
            case .null, .real, nil: recorder.pointee.note(.all)
            }
        case .range(let low, let high):
            let (start, end): ([UInt8], [UInt8])
            // SQLite sorts numbers, texts and blobs separately.
            switch (evaluate(low.operand, argument), evaluate(high.operand, argument)) {
            case (.text(let first), .text(let last)):
                (start, end) = (Array(first.utf8), Array(last.utf8))
            case (.blob(let first), .blob(let last)): (start, end) = (first, last)
            default: return recorder.pointee.note(.all)
            }
            // The start is always included, so that the range keeps the form of a prefix.
            note(KeyInterval(start: start, end: high.isInclusive ? end + [0] : end), in: recorder)
        case .glob(let operand), .like(let operand):
            guard case .text(let text) = evaluate(operand, argument) else {
                return recorder.pointee.note(.all)
            }
            let isLike: Bool = pattern == .like(operand)
            let wildcards: String.UTF8View = (isLike ? "%_\0" : "*?[\0").utf8
            let prefix = Array(text.utf8.prefix { !wildcards.contains($0) })
            let isOneKey: Bool = prefix.count == text.utf8.count
            note(isOneKey ? KeyInterval(key: prefix) : KeyInterval(prefix: prefix), in: recorder)
            // LIKE also matches letters of the other case.
            if isLike { recorder.pointee.note(.all) }
        }
    }

    private func note(_ range: KeyInterval, in recorder: Recorder) {
        guard range.isOneKey else { return recorder.pointee.note(range) }
        range.start.withUnsafeBytes { recorder.pointee.note($0) }
    }

    /// Nil if the expression fails. An error of the disk or of memory also sets `failure`.
    private func evaluate(_ operand: KeyPattern.Operand, _ argument: (Int) -> DatabaseValue)
        -> DatabaseValue?
    {
        switch operand {
        case .parameter(let number): return argument(number)
        case .computed(let sql):
            return try? withStatement(sql, nil) { statement -> DatabaseValue? in
                for index in 0..<sqlite3_bind_parameter_count(statement.handle) {
                    try check(statement.bind(argument(Int(index) + 1), at: index + 1))
                }
                return try step(statement)
                    ? Self.copy(sqlite3_column_value(statement.handle, 0)) : nil
            }
        }
    }
}

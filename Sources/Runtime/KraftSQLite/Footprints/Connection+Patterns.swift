import CKraftSQLite
import KraftMachines

/// Finds the keys of a `KeyPlan` from the arguments of one run.
extension Connection {
    /// For each use of a table, the keys that all of its limits allow.
    func intersectedKeys(of plan: KeyPlan, _ arguments: Arguments) -> [KeySet] {
        plan.intersectedKeys { pattern in ColumnValues(pattern) { evaluate($0, arguments) } }
    }

    /// Visits the keys and ranges of a first limit.
    func visit(
        _ pattern: KeyPattern, _ arguments: Arguments, key: (UnsafeRawBufferPointer) -> Void,
        range: (KeyInterval) -> Void
    ) {
        func value(of operand: KeyPattern.Operand) -> DatabaseValue? {
            evaluate(operand, arguments)?.databaseValue
        }
        func visit(equalTo value: DatabaseValue?) {
            switch value {
            case .text(var text): text.withUTF8 { key(UnsafeRawBufferPointer($0)) }
            case .blob(let bytes): bytes.withUnsafeBytes(key)
            case .integer(let number): Array("\(number)".utf8).withUnsafeBytes(key)
            case .null: break
            case .real, nil: range(.all)
            }
        }
        switch pattern {
        case .all, .atLeast, .upTo: range(.all)
        case .key(let operand): visit(equalTo: value(of: operand))
        case .keyUnlessNull(let operand):
            visit(equalTo: value(of: operand).flatMap { $0 == .null ? nil : $0 })
        case .list(let number):
            guard case .list(let elements) = arguments(number) else { return range(.all) }
            for element in elements { visit(equalTo: element) }
        case .range(let low, let high):
            let (start, end): ([UInt8], [UInt8])
            // SQLite sorts numbers, texts and blobs separately.
            switch (value(of: low.operand), value(of: high.operand)) {
            case (.text(let first), .text(let last)):
                (start, end) = (Array(first.utf8), Array(last.utf8))
            case (.blob(let first), .blob(let last)): (start, end) = (first, last)
            default: return range(.all)
            }
            // The start is always included, so that the range keeps the form of a prefix.
            range(KeyInterval(start: start, end: high.isInclusive ? end + [0] : end))
        case .glob(let operand), .like(let operand):
            guard case .text(let text) = value(of: operand) else { return range(.all) }
            let isLike: Bool = pattern == .like(operand)
            let wildcards: String.UTF8View = (isLike ? "%_\0" : "*?[\0").utf8
            let prefix = Array(text.utf8.prefix { !wildcards.contains($0) })
            let isOneKey: Bool = prefix.count == text.utf8.count
            range(isOneKey ? KeyInterval(key: prefix) : KeyInterval(prefix: prefix))
            // LIKE also matches letters of the other case.
            if isLike { range(.all) }
        }
    }

    /// Nil if the expression fails. An error of the disk or of memory also sets `failure`.
    private func evaluate(_ operand: KeyPattern.Operand, _ arguments: Arguments) -> OperandValue? {
        switch operand {
        case .parameter(let number): return arguments(number)
        case .computed(let sql):
            return try? withStatement(sql, nil) { statement -> OperandValue? in
                for index in 0..<sqlite3_bind_parameter_count(statement.handle) {
                    try check(bind(arguments(Int(index) + 1), to: statement, at: index + 1))
                }
                return try step(statement)
                    ? OperandValue(sqlite3_column_value(statement.handle, 0)) : nil
            }
        }
    }

    private func bind(_ value: OperandValue, to statement: Statement, at index: Int32) -> Int32 {
        guard isExact, case .invalidText(let bytes) = value else {
            return statement.bind(value.databaseValue, at: index)
        }
        return bytes.withUnsafeBytes { statement.bind($0, isText: true, at: index) }
    }
}

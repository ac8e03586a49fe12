import KraftMachines

/// A set of values that a key column may have. Keys are bytes, but SQLite sorts numbers before texts, and
/// those before blobs. So `k >= 'a'` also holds for every blob, and a `KeySet` can't express that.
///
/// A value is kept as the byte of its class, followed by its key. Numbers are in the order of their digits,
/// so a comparison with a number limits nothing.
struct ColumnValues: Equatable {
    private enum Class: UInt8, CaseIterable { case number, text, blob }

    static let all = ColumnValues([KeyInterval(start: [0], end: [3])])
    private static let empty = ColumnValues([])

    private let values: KeySet

    private init(_ intervals: [KeyInterval]) { values = KeySet(intervals) }
    private init(values: KeySet) { self.values = values }

    init(unionOf parts: [ColumnValues]) {
        self = parts.count == 1 ? parts[0] : ColumnValues(parts.flatMap(\.values.intervals))
    }

    /// The values that a pattern allows.
    ///
    /// - Parameter evaluate: Returns nil if the operand fails.
    init(_ pattern: KeyPattern, evaluate: (KeyPattern.Operand) -> OperandValue?) {
        switch pattern {
        case .key(let operand): self = Self.equal(to: evaluate(operand))
        case .list(let number): self = Self.equal(to: evaluate(.parameter(number)))
        case .keyUnlessNull(let operand):
            let value: OperandValue? = evaluate(operand)
            self = value == .plain(.null) ? .all : Self.equal(to: value)
        // The start is always included, so that a range keeps the form of a prefix.
        case .atLeast(let operand):
            self = Self.compared(with: evaluate(operand)) { KeyInterval(start: $0, end: [3]) }
        case .upTo(let bound):
            self = Self.compared(with: evaluate(bound.operand)) {
                KeyInterval(start: [0], end: bound.isInclusive ? $0 + [0] : $0)
            }
        case .glob(let operand): self = Self.matching(glob: evaluate(operand))
        // LIKE also matches letters of the other case. A range comes as its two bounds.
        case .like, .range, .all: self = .all
        }
    }

    func intersection(_ other: ColumnValues) -> ColumnValues {
        ColumnValues(values: values.intersection(other.values))
    }

    /// The keys of these values, whatever their class.
    var keys: KeySet {
        KeySet(
            Class.allCases.flatMap { kind in
                values.intersection(KeySet([KeyInterval(prefix: [kind.rawValue])])).intervals.map {
                    let end: [UInt8]? = $0.end?.first == kind.rawValue ? $0.end : nil
                    return KeyInterval(
                        start: Array($0.start.dropFirst()), end: end.map { Array($0.dropFirst()) })
                }
            })
    }

    /// Nil unless the value is a text or a blob.
    private static func position(of value: OperandValue?) -> [UInt8]? {
        switch value {
        case .plain(.text(let text)): [Class.text.rawValue] + text.utf8
        case .invalidText(let bytes): [Class.text.rawValue] + bytes
        case .plain(.blob(let bytes)): [Class.blob.rawValue] + bytes
        default: nil
        }
    }

    private static func equal(to value: OperandValue?) -> ColumnValues {
        switch value {
        case .list(let elements): ColumnValues(unionOf: elements.map { equal(to: .plain($0)) })
        // A column of texts converts the number.
        case .plain(.integer(let number)):
            ColumnValues(
                [Class.number, .text].map { KeyInterval(key: [$0.rawValue] + "\(number)".utf8) })
        default: compared(with: value, KeyInterval.init(key:))
        }
    }

    private static func compared(with value: OperandValue?, _ interval: ([UInt8]) -> KeyInterval)
        -> ColumnValues
    {
        if value == .plain(.null) { return .empty }
        return position(of: value).map { ColumnValues([interval($0)]) } ?? .all
    }

    /// `GLOB` reads a value of any class as a text, and only up to its first zero byte.
    private static func matching(glob value: OperandValue?) -> ColumnValues {
        guard case .plain(.text(let text)) = value else { return .all }
        let prefix = Array(text.utf8.prefix { !"*?[\0".utf8.contains($0) })
        return ColumnValues(
            Class.allCases.map {
                let start: [UInt8] = [$0.rawValue] + prefix
                let hasWildcard: Bool = prefix.count < text.utf8.count
                return hasWildcard
                    ? KeyInterval(prefix: start) : KeyInterval(start: start, end: start + [1])
            })
    }
}

extension KeySet {
    func intersection(_ other: KeySet) -> KeySet {
        var own: ArraySlice<KeyInterval> = intervals[...]
        var others: ArraySlice<KeyInterval> = other.intervals[...]
        var shared: [KeyInterval] = []
        while let first = own.first, let second = others.first {
            let endsFirst: Bool =
                first.end.map { end in second.end.map { precedes(end, $0) } ?? true } ?? false
            let overlap = KeyInterval(
                start: precedes(first.start, second.start) ? second.start : first.start,
                end: endsFirst ? first.end : second.end)
            if !overlap.isEmpty { shared.append(overlap) }
            if endsFirst { own.removeFirst() } else { others.removeFirst() }
        }
        return KeySet(shared)
    }
}

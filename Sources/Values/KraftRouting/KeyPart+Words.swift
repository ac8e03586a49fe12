/// Describes a set of keys, such as the keys that a group owns, for logs and status output. Key
/// ranges are shown by their borders, and hashed keys by their share of all hashes.
extension KeyPart: CustomStringConvertible {
    /// For example `from "a" to before "m"`, `slots 0 to 1.5 of 8`, `ring share 12.5 %`.
    public var description: String {
        if isEmpty { return "no keys" }
        if self == KeyPart(allOf: placement) { return "all keys" }
        switch placement {
        case .key:
            return list { start, end in
                let start = start.isEmpty ? "" : "from \(KeyOrder.describe(start))"
                let end = end.map { "to before \(KeyOrder.describe($0))" } ?? ""
                return start + (start.isEmpty || end.isEmpty ? "" : " ") + end
            }
        case .slots where placement.isOrderedFunction:
            return list { start, end in
                "positions from \(KeyPart.number(at: start))"
                    + (end.map { " to before \(KeyPart.number(at: $0))" } ?? "")
            }
        case .slots where placement.isFunction:
            return "\(KeyPart.words((fraction ?? 0) * 100)) % of the hashes"
        case .slots:
            let count = placement.slotCount ?? 1
            let slots = list { start, end in
                let end = end.map { KeyPart.fraction(before: $0) } ?? 1
                return KeyPart.words(KeyPart.fraction(before: start) * Double(count)) + " to "
                    + KeyPart.words(end * Double(count))
            }
            return "slots \(slots) of \(count)"
        case .hash:
            return "ring share \(KeyPart.words((fraction ?? 0) * 100)) %"
        }
    }

    /// The intervals in order. The last may have no end.
    public var intervals: [(start: [UInt8], end: [UInt8]?)] {
        stride(from: 0, to: borders.count, by: 2).map { index in
            (borders[index], index + 1 < borders.count ? borders[index + 1] : nil)
        }
    }

    /// Which fraction of all hashes lies in the set. Nil if keys are routed by range and not by
    /// hash.
    public var fraction: Double? {
        guard placement != .key else { return nil }
        return intervals.reduce(0) { sum, interval in
            let end = interval.end.map { KeyPart.fraction(before: $0) } ?? 1
            return sum + end - KeyPart.fraction(before: interval.start)
        }
    }

    /// How many intervals are listed. Further intervals are only counted.
    private static let listedLimit = 4

    private func list(_ words: ([UInt8], [UInt8]?) -> String) -> String {
        let intervals = intervals
        let more = intervals.count - KeyPart.listedLimit
        let listed = intervals.prefix(KeyPart.listedLimit).map { words($0.start, $0.end) }
        return listed.joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }

    /// Which fraction of all hashes lies before a position.
    private static func fraction(before position: [UInt8]) -> Double {
        Double(number(at: position)) / 0x1p64
    }

    private static func number(at position: [UInt8]) -> UInt64 {
        position.reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// A number with at most three decimals.
    private static func words(_ number: Double) -> String {
        let rounded = (number * 1_000).rounded() / 1_000
        return rounded == rounded.rounded() ? "\(Int(rounded))" : "\(rounded)"
    }
}

/// A JSON value, as Kraft's HTTP routes and clients read and write it. Objects keep the order of
/// their members, and 64-bit integers keep all their digits. `init(parsing:)` reads a document, and
/// `text` writes one.
public enum JSON: Sendable, Equatable {
    /// The JSON value `null`.
    case null
    case bool(Bool)
    case integer(Int64)
    case unsigned(UInt64)
    /// A floating-point number.
    case number(Double)
    /// A string, without quotes or escapes.
    case string(String)
    /// An ordered list of values.
    case array([JSON])
    case object([Member])
    /// Valid JSON that stays as it was written, with all its digits.
    case raw(String)
    /// A list of numbers, such as a vector.
    case floats([Float])

    public struct Member: Sendable, Equatable {
        public var name: String
        public var value: JSON

        public init(name: String, value: JSON) { (self.name, self.value) = (name, value) }
    }

    /// The value as an integer. Nil unless it is a whole number that fits the type.
    func exactly<Integer: FixedWidthInteger>(_: Integer.Type) -> Integer? {
        switch self {
        case .integer(let integer): Integer(exactly: integer)
        case .unsigned(let integer): Integer(exactly: integer)
        // From 2^53 on, neighbouring whole numbers are the same `Double`.
        case .number(let number) where number.magnitude < 0x1p53: Integer(exactly: number)
        default: nil
        }
    }

    /// The value as JSON text, without spaces.
    public var text: String {
        var text: [UInt8] = []
        write(into: &text)
        return String(decoding: text, as: UTF8.self)
    }

    /// The value's text if it has up to `limit` bytes. Otherwise some text that is a little longer than
    /// the limit, and the same up to there. A whole text may have six times the size of its request.
    package func text(stoppingBeyond limit: Int) -> [UInt8] {
        var text: [UInt8] = []
        write(into: &text, stoppingBeyond: limit)
        return text
    }

    package func write(into text: inout [UInt8], stoppingBeyond limit: Int = .max) {
        switch self {
        case .null: text += "null"
        case .raw(let json): text += json
        case .bool(let value): text += value ? "true" : "false"
        case .integer(let value): text += String(value)
        case .unsigned(let value): text += String(value)
        // JSON can't represent infinity.
        case .number(let value): text += value.isFinite ? "\(value)" : "null"
        case .string(let value): JSON.write(value, into: &text, limit)
        case .floats(let values):
            text.append(UInt8(ascii: "["))
            for (position, value) in values.enumerated() where text.count <= limit {
                if position > 0 { text.append(UInt8(ascii: ",")) }
                text += value.isFinite ? "\(value)" : "null"
            }
            text.append(UInt8(ascii: "]"))
        case .array(let values):
            text.append(UInt8(ascii: "["))
            for (position, value) in values.enumerated() where text.count <= limit {
                if position > 0 { text.append(UInt8(ascii: ",")) }
                value.write(into: &text, stoppingBeyond: limit)
            }
            text.append(UInt8(ascii: "]"))
        case .object(let members):
            text.append(UInt8(ascii: "{"))
            for (position, member) in members.enumerated() where text.count <= limit {
                if position > 0 { text.append(UInt8(ascii: ",")) }
                JSON.write(member.name, into: &text, limit)
                text.append(UInt8(ascii: ":"))
                member.value.write(into: &text, stoppingBeyond: limit)
            }
            text.append(UInt8(ascii: "}"))
        }
    }

    /// Writes printable ASCII that needs no escapes as a quoted string. For other bytes, it writes
    /// nothing and returns false.
    package static func writePlain(_ bytes: UnsafeRawBufferPointer, into text: inout [UInt8])
        -> Bool
    {
        bytes.withMemoryRebound(to: UInt8.self) { bytes in
            // Without an early exit, the loop is vectorized.
            var escapes: UInt8 = 0
            for byte in bytes {
                escapes |= byte &- 0x20 >= 0x5F ? 1 : 0
                escapes |= byte == 0x22 ? 1 : 0
                escapes |= byte == 0x5C ? 1 : 0
            }
            guard escapes == 0 else { return false }
            text.append(UInt8(ascii: "\""))
            text.append(contentsOf: bytes)
            text.append(UInt8(ascii: "\""))
            return true
        }
    }

    /// Writes a quoted string. Beyond what JSON requires, it escapes DEL, the C1 controls, and
    /// Unicode's line separators and bidirectional overrides.
    private static func write(_ string: String, into text: inout [UInt8], _ limit: Int) {
        var string: String = string
        let isPlain: Bool = string.withUTF8 {
            writePlain(.init(start: $0.baseAddress, count: min($0.count, limit)), into: &text)
        }
        if isPlain { return }
        text.append(UInt8(ascii: "\""))
        defer { text.append(UInt8(ascii: "\"")) }
        for scalar in string.unicodeScalars {
            guard text.count <= limit else { return }
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case "\r": text += "\\r"
            case "\t": text += "\\t"
            case "\0"..<" ", "\u{7F}"..."\u{9F}", "\u{2028}"..."\u{202E}", "\u{2066}"..."\u{2069}":
                text += "\\u" + UInt16(scalar.value).hexDigits
            default: UTF8.encode(scalar) { text.append($0) }
            }
        }
    }
}

private func += (text: inout [UInt8], string: String) {
    var string: String = string
    string.withUTF8 { text.append(contentsOf: $0) }
}

extension JSON: ExpressibleByStringLiteral, ExpressibleByDictionaryLiteral,
    ExpressibleByArrayLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral
{
    public init(stringLiteral value: String) { self = .string(value) }
    public init(integerLiteral value: Int64) { self = .integer(value) }
    public init(booleanLiteral value: Bool) { self = .bool(value) }
    public init(arrayLiteral elements: JSON...) { self = .array(elements) }
    public init(dictionaryLiteral elements: (String, JSON)...) {
        self = .object(elements.map { Member(name: $0.0, value: $0.1) })
    }
}

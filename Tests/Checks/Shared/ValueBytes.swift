@testable import KraftBase

func encoded(_ value: some BinaryCodable) -> [UInt8] {
    var writer = ByteWriter()
    value.encode(into: &writer)
    return writer.bytes
}

/// Decodes a value that takes all bytes.
func decoded<Value: BinaryCodable>(
    _ type: Value.Type, _ bytes: [UInt8], as content: ByteReader.Content = .command
) throws -> Value {
    try bytes.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        reader.content = content
        let value = try Value(from: &reader)
        guard reader.remaining == 0 else { throw ByteReader.Malformed() }
        return value
    }
}

func decoded<Value: BinaryCodable>(
    _ bytes: [UInt8], as content: ByteReader.Content = .command
) throws -> Value { try decoded(Value.self, bytes, as: content) }

/// Bytes in hexadecimal, to be compared with others. White space doesn't count.
struct HexBytes: Hashable, CustomStringConvertible, ExpressibleByStringLiteral {
    let description: String

    init(stringLiteral text: String) { description = text.filter { !$0.isWhitespace } }
    init(_ bytes: [UInt8]) {
        description = bytes.map { byte in
            (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }

    var bytes: [UInt8] {
        var digits = description[...]
        var bytes: [UInt8] = []
        while !digits.isEmpty {
            bytes.append(UInt8(digits.prefix(2), radix: 16) ?? 0)
            digits = digits.dropFirst(2)
        }
        return bytes
    }
}

func hex(_ value: some BinaryCodable) -> HexBytes { HexBytes(encoded(value)) }

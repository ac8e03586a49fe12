// The format of values that are written through their `Codable` conformance: a small part of CBOR
// (RFC 8949), with numbers in place of names that repeat. `docs/value-format.md` describes it.

/// CBOR's major type: the upper three bits of an item's first byte. A number follows: either the
/// item itself or its length in bytes.
enum ItemKind: UInt8 {
    case unsigned, negative, bytes, text
}

/// An item that is always the same byte, or the fixed first byte of a longer item.
enum ItemMark: UInt8 {
    case array = 0x9F
    case fields = 0xBF
    /// Ends an array or a list of fields.
    case end = 0xFF
    case `false` = 0xF4
    case `true` = 0xF5
    case null = 0xF6
    case float = 0xFA
    case double = 0xFB
    /// These two precede an array that its type would otherwise mistake for the other kind.
    case listTag = 0xC6
    case dictionaryTag = 0xC7
}

package enum ValueFormat {
    /// How many of a value's field names get numbers, so that each is written only once.
    package static let numberedNames = 64
    /// How many levels of arrays and fields a command may have. `JSONDecoder` has this limit too.
    static let levelLimit = 512
    /// Snapshots and replies may have more levels, because the state contains parts of commands.
    package static let snapshotLevelLimit = 1_024
}

extension UniqueList<UInt8> {
    mutating func write(_ mark: ItemMark) { append(mark.rawValue) }

    mutating func write(bigEndian number: some FixedWidthInteger) {
        withUnsafeBytes(of: number.bigEndian) { append(contentsOf: $0) }
    }

    mutating func write(bytes: [UInt8]) { bytes.withUnsafeBytes { write(bytes: $0) } }

    mutating func write(bytes: UnsafeRawBufferPointer) {
        write(.bytes, UInt64(bytes.count))
        append(contentsOf: bytes)
    }

    /// Writes the number in as few bytes as possible, the most significant first. As in CBOR, a
    /// number below 24 fits into the first byte, and 24 to 27 announce 1, 2, 4 or 8 more bytes.
    mutating func write(_ kind: ItemKind, _ number: UInt64) {
        let kind = kind.rawValue << 5
        switch number {
        case ..<24: append(kind | UInt8(number))
        case ...0xFF:
            append(kind | 24)
            append(UInt8(number))
        case ...0xFFFF:
            append(kind | 25)
            write(bigEndian: UInt16(number))
        case ...0xFFFF_FFFF:
            append(kind | 26)
            write(bigEndian: UInt32(number))
        default:
            append(kind | 27)
            write(bigEndian: number)
        }
    }
}

extension ByteReader {
    /// Reads the number that `write(_:_:)` wrote. `first` is the item's first byte.
    @inlinable @inline(__always)
    package mutating func readNumber(after first: UInt8) throws(Malformed) -> UInt64 {
        let (number, least): (UInt64, UInt64)
        switch first & 0x1F {
        case let small where small < 24: return UInt64(small)
        case 24: (number, least) = (UInt64(try read(UInt8.self)), 24)
        case 25: (number, least) = (UInt64(try read(UInt16.self).byteSwapped), 1 << 8)
        case 26: (number, least) = (UInt64(try read(UInt32.self).byteSwapped), 1 << 16)
        case 27: (number, least) = (try read(UInt64.self).byteSwapped, 1 << 32)
        default: throw Malformed()
        }
        // Only the shortest form is valid, so that each number has one encoding.
        guard number >= least else { throw Malformed() }
        return number
    }
}

/// A number, boolean or string in Kraft's encoding of `Codable` values, a subset of CBOR that
/// `docs/value-format.md` describes. Each scalar is a single item.
///
/// `ValueWriter` and `ValueDecoder` call these methods instead of the type's `Codable` conformance.
/// CBOR is big-endian and `ByteWriter` is little-endian, so numbers are byte-swapped.
protocol ScalarValue: DirectEncodable, DirectDecodable {
    func write(to writer: inout ByteWriter)
    /// Nil if the item is of another kind or out of range.
    init?(_ item: ValueItem)
}

extension ScalarValue {
    func write(to writer: ValueWriter) { write(to: &writer.output) }

    init(decoding value: ValueDecoder) throws {
        guard let scalar = Self(value.item) ?? value.equalNumbers.lazy.compactMap(Self.init).first
        else { throw value.mismatch(Self.self) }
        self = scalar
    }
}

extension Bool: ScalarValue {
    func write(to writer: inout ByteWriter) { writer.write(self ? ItemMark.true : ItemMark.false) }
    init?(_ item: ValueItem) {
        guard case .bool(let value) = item else { return nil }
        self = value
    }
}

extension String: ScalarValue {
    func write(to writer: inout ByteWriter) {
        var text = self
        text.withUTF8 { utf8 in
            writer.write(.text, UInt64(utf8.count))
            writer.write(raw: UnsafeRawBufferPointer(utf8))
        }
    }
    init?(_ item: ValueItem) {
        guard case .text(let value) = item else { return nil }
        self = value
    }
}

extension Double: ScalarValue {
    func write(to writer: inout ByteWriter) {
        writer.write(ItemMark.double)
        writer.write(bitPattern.byteSwapped)
    }
    init?(_ item: ValueItem) {
        guard case .double(let value) = item else { return nil }
        self = value
    }
}

extension Float: ScalarValue {
    func write(to writer: inout ByteWriter) {
        writer.write(ItemMark.float)
        writer.write(bitPattern.byteSwapped)
    }
    init?(_ item: ValueItem) {
        guard case .float(let value) = item else { return nil }
        self = value
    }
}

/// All widths are written alike, so a later version may choose a wider type. Numbers that need more
/// than 64 bits take 16 bytes, the most significant first.
extension ScalarValue where Self: FixedWidthInteger {
    func write(to writer: inout ByteWriter) {
        if let number = UInt64(exactly: self) {
            writer.write(.unsigned, number)
        } else if self < 0, let number = UInt64(exactly: ~self) {
            writer.write(.negative, number)
        } else {
            writer.write(.bytes, 16)
            writer.write(byteSwapped)
        }
    }

    init?(_ item: ValueItem) {
        switch item {
        case .unsigned(let number): self.init(exactly: number)
        case .negative(let number):
            guard Self.isSigned, let number = Self(exactly: number) else { return nil }
            self = ~number
        case .bytes(let bytes) where bytes.count == 16 && Self.bitWidth == 128:
            self = bytes.reduce(0) { $0 << 8 | Self($1) }
        default: return nil
        }
    }
}

extension Int: ScalarValue {}
extension Int8: ScalarValue {}
extension Int16: ScalarValue {}
extension Int32: ScalarValue {}
extension Int64: ScalarValue {}
extension Int128: ScalarValue {}
extension UInt: ScalarValue {}
extension UInt8: ScalarValue {}
extension UInt16: ScalarValue {}
extension UInt32: ScalarValue {}
extension UInt64: ScalarValue {}
extension UInt128: ScalarValue {}

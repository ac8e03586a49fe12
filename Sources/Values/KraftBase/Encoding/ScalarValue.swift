/// A number, boolean or string in Kraft's encoding of `Codable` values, a subset of CBOR that
/// `docs/value-format.md` describes. Each scalar is a single item.
///
/// `ValueWriter` and `ValueDecoder` call these methods instead of the type's `Codable` conformance.
protocol ScalarValue: DirectEncodable, DirectDecodable {
    func write(to output: inout UniqueList<UInt8>)
    /// Nil if the item is of another kind or out of range.
    init?(_ item: ValueItem, in parts: ValueParts)

    // These two are requirements, so that each scalar type gets a specialized loop.
    static func write(_ elements: [Self], to output: inout UniqueList<UInt8>)
    /// Reads an array in one pass. Nil, with nothing marked as read, if any element doesn't fit.
    static func elements(of array: ValueDecoder) -> [Self]?
}

extension ScalarValue {
    func write(to writer: ValueWriter) { write(to: &writer.output) }

    @inline(__always)
    init(decoding value: ValueDecoder) throws {
        self = try Self(value.item, in: value.parts) ?? value.equalNumber()
    }

    static func write(_ elements: [Self], to output: inout UniqueList<UInt8>) {
        for element in elements { element.write(to: &output) }
    }

    static func elements(of array: ValueDecoder) -> [Self]? {
        let parts: ValueParts = array.parts
        guard case .array(let count) = array.item, parts.open(array.partIndex, as: .listTag) else {
            return nil
        }
        let indices: Range<Int> = array.partIndex + 1..<array.partIndex + 1 + count
        var elements: [Self] = []
        elements.reserveCapacity(count)
        for index in indices {
            guard let element = Self(parts.item(at: index), in: parts) else { return nil }
            elements.append(element)
        }
        for index in indices { parts.markRead(index) }
        return elements
    }
}

extension Bool: ScalarValue {
    func write(to output: inout UniqueList<UInt8>) {
        output.write(self ? ItemMark.true : ItemMark.false)
    }
    init?(_ item: ValueItem, in parts: ValueParts) {
        guard case .bool(let value) = item else { return nil }
        self = value
    }
}

extension String: ScalarValue {
    func write(to output: inout UniqueList<UInt8>) {
        if let short = ShortText(self) { return short.write(to: &output) }
        var text = self
        text.withUTF8 { utf8 in
            output.write(.text, UInt64(utf8.count))
            output.append(contentsOf: UnsafeRawBufferPointer(utf8))
        }
    }
    init?(_ item: ValueItem, in parts: ValueParts) {
        switch item {
        case .shortText(let text): self = text.string
        case .text(let index): self = parts.text(index)
        default: return nil
        }
    }
}

extension Double: ScalarValue {
    func write(to output: inout UniqueList<UInt8>) {
        output.write(ItemMark.double)
        output.write(bigEndian: bitPattern)
    }
    init?(_ item: ValueItem, in parts: ValueParts) {
        guard case .double(let value) = item else { return nil }
        self = value
    }
}

extension Float: ScalarValue {
    func write(to output: inout UniqueList<UInt8>) {
        output.write(ItemMark.float)
        output.write(bigEndian: bitPattern)
    }
    init?(_ item: ValueItem, in parts: ValueParts) {
        guard case .float(let value) = item else { return nil }
        self = value
    }
}

/// All widths are written alike, so a later version may choose a wider type. Numbers that need more
/// than 64 bits take 16 bytes, the most significant first.
extension ScalarValue where Self: FixedWidthInteger {
    func write(to output: inout UniqueList<UInt8>) {
        if let number = UInt64(exactly: self) {
            output.write(.unsigned, number)
        } else if self < 0, let number = UInt64(exactly: ~self) {
            output.write(.negative, number)
        } else {
            output.write(.bytes, 16)
            output.write(bigEndian: self)
        }
    }

    @inline(__always)
    init?(_ item: ValueItem, in parts: ValueParts) {
        switch item {
        case .unsigned(let number): self.init(exactly: number)
        case .negative(let number):
            guard Self.isSigned, let number = Self(exactly: number) else { return nil }
            self = ~number
        case .bytes(let index) where Self.bitWidth == 128 && parts.bytes(index).count == 16:
            self = parts.bytes(index).reduce(0) { $0 << 8 | Self($1) }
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

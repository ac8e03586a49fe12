// The binary encoding of numbers, booleans, strings and optionals, so that they can be the
// commands, replies or state of a state machine. (Inside a `Codable` type they are encoded
// differently: see ScalarValue.swift.) Numbers take their own width, little-endian. `Int` and
// `UInt` take 8 bytes on every platform.

extension BinaryCodable where Self: FixedWidthInteger & Codable {
    public func encode(into writer: inout ByteWriter) { writer.write(self) }
    /// Reads an integer of this type's full width.
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self = try reader.read()
    }
}

extension Int8: BinaryCodable {}
extension Int16: BinaryCodable {}
extension Int32: BinaryCodable {}
extension Int64: BinaryCodable {}
extension Int128: BinaryCodable {}
extension UInt8: BinaryCodable {}
extension UInt16: BinaryCodable {}
extension UInt32: BinaryCodable {}
extension UInt64: BinaryCodable {}
extension UInt128: BinaryCodable {}

extension Int: BinaryCodable {
    public func encode(into writer: inout ByteWriter) { writer.write(Int64(self)) }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let value = Int(exactly: try reader.read(Int64.self)) else {
            throw ByteReader.Malformed()
        }
        self = value
    }
}

extension UInt: BinaryCodable {
    public func encode(into writer: inout ByteWriter) { writer.write(UInt64(self)) }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let value = UInt(exactly: try reader.read(UInt64.self)) else {
            throw ByteReader.Malformed()
        }
        self = value
    }
}

/// One byte, 0 or 1.
extension Bool: BinaryCodable {
    public func encode(into writer: inout ByteWriter) { writer.write(self ? 1 : 0 as UInt8) }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 0: self = false
        case 1: self = true
        default: throw ByteReader.Malformed()
        }
    }
}

/// The bits of the number, so that every value survives unchanged, including NaN and -0.
extension Double: BinaryCodable {
    public func encode(into writer: inout ByteWriter) { writer.write(bitPattern) }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(bitPattern: try reader.read())
    }
}

/// The bits of the number, as for `Double`.
extension Float: BinaryCodable {
    public func encode(into writer: inout ByteWriter) { writer.write(bitPattern) }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(bitPattern: try reader.read())
    }
}

/// A 4-byte length, then UTF-8.
extension String: BinaryCodable {
    public func encode(into writer: inout ByteWriter) { writer.writeString(self) }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self = try reader.readString(limit: .max)
    }
}

/// Whether there is a value, then the value if there is one.
extension Optional: BinaryCodable where Wrapped: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        (self != nil).encode(into: &writer)
        EncodingCounts.countIfClass(Wrapped.self)
        self?.encode(into: &writer)
    }
    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self = try Bool(from: &reader) ? try Wrapped(from: &reader) : nil
    }
}

import KraftRouting

/// The binary encoding of a set of keys, such as the keys that a group owns.
///
/// One byte says how keys map to positions, followed by the number of slots (8 bytes) if there are
/// slots. Then come the number of borders (4 bytes) and each border with its length. The borders
/// alternate between the start and the end of an interval.
extension KeyPart: BinaryCodable {
    private static let keyByte: UInt8 = 0
    private static let hashByte: UInt8 = 1
    private static let slotsByte: UInt8 = 2

    /// Writes the placement and the borders.
    public func encode(into writer: inout ByteWriter) {
        switch placement {
        case .key: writer.write(KeyPart.keyByte)
        case .hash: writer.write(KeyPart.hashByte)
        case .slots(let count):
            writer.write(KeyPart.slotsByte)
            writer.write(count)
        }
        writer.write(UInt32(borders.count))
        for border in borders { writer.writeBlob(border) }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let placement: Placement
        switch try reader.read(UInt8.self) {
        case KeyPart.keyByte: placement = .key
        case KeyPart.hashByte: placement = .hash
        case KeyPart.slotsByte: placement = .slots(try reader.read())
        default: throw ByteReader.Malformed()
        }
        var borders: [[UInt8]] = []
        for _ in 0..<(try reader.read(UInt32.self)) {
            borders.append(Array(try reader.readBlob(limit: RoutingLimits.borderBytes)))
        }
        guard let part = KeyPart(placement, borders: borders) else { throw ByteReader.Malformed() }
        self = part
    }
}

/// A declaration is stored as its code, in 8 bytes.
extension PartitionKey {
    package func encode(into writer: inout ByteWriter) { writer.write(code) }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let code: UInt64 = try reader.read()
        guard let declared = code == 0 ? .undeclared : PartitionKey(code: code) else {
            throw ByteReader.Malformed()
        }
        self = declared
    }
}

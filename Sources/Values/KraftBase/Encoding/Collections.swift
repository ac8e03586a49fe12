// The binary encoding of arrays, dictionaries and sets in the commands, replies and snapshots of
// state machines: a 4-byte count, then the elements. Each element takes at least one byte, so the
// count can be checked against the bytes that are there before anything is allocated for it.

extension Array: BinaryCodable where Element: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.write(UInt32(count))
        guard Element.self != UInt8.self else {
            return withUnsafeBytes { writer.write(raw: $0) }
        }
        for element in self { writer.writeElement(element) }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let count = try reader.readElementCount()
        if Element.self == UInt8.self {
            let bytes = try reader.read(count: count)
            self.init(unsafeUninitializedCapacity: count) { elements, initialized in
                UnsafeMutableRawBufferPointer(elements).copyMemory(from: bytes)
                initialized = count
            }
            return
        }
        self = []
        for _ in 0..<count { append(try Element(from: &reader)) }
    }
}

/// Keys and values alternate, in the order of the keys' bytes. Equal dictionaries therefore have
/// equal bytes on every replica.
// ordered: sorted before it is written
extension Dictionary: BinaryCodable where Key: BinaryCodable, Value: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.write(UInt32(count))
        EncodingCounts.countIfClass(Value.self)
        for (key, value) in byKeyBytes({ ByteWriter.sortingBytes(of: $0.key) }) {
            writer.writeElement(key)
            value.encode(into: &writer)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init()
        for _ in 0..<(try reader.readElementCount()) {
            let key = try Key(from: &reader)
            let value = try Value(from: &reader)
            guard updateValue(value, forKey: key) == nil else { throw ByteReader.Malformed() }
        }
    }
}

/// The elements, in the order of their bytes.
// ordered: sorted before it is written
extension Set: BinaryCodable where Element: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.write(UInt32(count))
        for element in byKeyBytes(ByteWriter.sortingBytes(of:)) { writer.writeElement(element) }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init()
        for _ in 0..<(try reader.readElementCount()) {
            guard insert(try Element(from: &reader)).inserted else {
                throw ByteReader.Malformed()
            }
        }
    }
}

extension Collection {
    /// The elements, sorted by the bytes that `bytes` returns for each. Swift orders dictionaries
    /// and sets differently in every process.
    func byKeyBytes(_ bytes: (Element) throws -> [UInt8]) rethrows -> [Element] {
        // The collections inside the keys are counted when the keys are written.
        let sorted: UInt64 = EncodingCounts.sortedElements &+ UInt64(Swift.max(0, count - 1))
        defer { EncodingCounts.sortedElements = sorted }
        return try map { (element: $0, bytes: try bytes($0)) }
            .sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
            .map(\.element)
    }
}

extension ByteWriter {
    fileprivate static func sortingBytes(of value: some BinaryCodable) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    fileprivate mutating func writeElement(_ value: some BinaryCodable) {
        let start = count
        EncodingCounts.countIfClass(type(of: value))
        value.encode(into: &self)
        precondition(
            count > start, "elements must be encoded as at least one byte: \(type(of: value))")
    }
}

extension ByteReader {
    fileprivate mutating func readElementCount() throws(Malformed) -> Int {
        let count = Int(try read(UInt32.self))
        guard count <= remaining else { throw Malformed() }
        return count
    }
}

import KraftMachines

/// The id of a point in a vector collection: a number or a UUID. Numbers sort before UUIDs.
public struct PointID: Hashable, Comparable, Sendable, ExpressibleByIntegerLiteral,
    CustomStringConvertible
{
    /// An encoded id is one byte for its kind, and 16 for its big-endian value.
    package static let sizeBytes = 17

    private let isUUID: Bool
    private let value: UInt128

    /// Creates a numeric id, which never equals a UUID.
    public init(_ number: UInt64) { (isUUID, value) = (false, UInt128(number)) }
    public init(integerLiteral number: UInt64) { self.init(number) }

    /// Parses a UUID, with or without dashes, braces or `urn:uuid:`.
    public init?(uuid text: String) {
        let digits = text.utf8.dropFirst(text.hasPrefix("urn:uuid:") ? 9 : 0).filter {
            !"-{}".utf8.contains($0)
        }
        guard digits.count == 32, digits[0] != UInt8(ascii: "+"),
            let value = UInt128(String(decoding: digits, as: UTF8.self), radix: 16)
        else { return nil }
        (isUUID, self.value) = (true, value)
    }

    /// Extracts the id from the end of a point's key.
    package init(key: [UInt8]) {
        let bytes = key.suffix(PointID.sizeBytes)
        (isUUID, value) = (bytes.first == 1, bytes.dropFirst().reduce(0) { $0 << 8 | UInt128($1) })
    }

    /// The encoded id. The bytes sort in the same order as the ids.
    package var bytes: [UInt8] {
        // Allocate no spare capacity, because each point keeps its key in memory.
        (0..<PointID.sizeBytes).map {
            $0 == 0 ? (isUUID ? 1 : 0) : UInt8(truncatingIfNeeded: value >> (128 - 8 * $0))
        }
    }

    /// The id's number; nil for a UUID.
    public var number: UInt64? { isUUID ? nil : UInt64(truncatingIfNeeded: value) }

    public var description: String {
        guard isUUID else { return "\(value)" }
        var text = Array(value.hexDigits)
        for index in [8, 13, 18, 23] { text.insert("-", at: index) }
        return String(text)
    }

    public static func < (a: PointID, b: PointID) -> Bool {
        a.isUUID == b.isUUID ? a.value < b.value : b.isUUID
    }
}

/// A point as a vector shard stores it: its vectors and its payload. Its id is in its key.
package struct StoredPoint: Sendable {
    /// The largest point. Together with its key, a point must fit into a command.
    package static let sizeLimitBytes = 1 << 20

    /// The point's dense vectors, concatenated, and then its sparse ones.
    package var floats: [Float] = []
    /// A JSON object; empty if it has no fields.
    package var payload: [UInt8] = []
    /// One bit for each of the collection's dense vectors, set if the point has that vector.
    package var mask: UInt8 = 0

    package init() {}

    package var sizeBytes: Int { 4 * floats.count + payload.count }

    /// The point's vector at `index` in `specs`. Nil if the point doesn't have that vector.
    package func vector(_ index: Int, of specs: [VectorSpec]) -> ArraySlice<Float>? {
        guard mask >> index & 1 == 1 else { return nil }
        let start = start(ofVector: index, of: specs)
        let end = start + specs[index].size
        return end <= floats.count ? floats[start..<end] : nil
    }

    func start(ofVector index: Int, of specs: [VectorSpec]) -> Int {
        (0..<index).reduce(0) { $0 + (mask >> $1 & 1 == 1 ? specs[$1].size : 0) }
    }

    package var payloadHash: UInt64 { payload.withUnsafeBytes { StoredPoint.hash($0, seed: 0) } }
    /// Covers the payload and the vectors.
    package var contentHash: UInt64 {
        payload.withUnsafeBytes { StoredPoint.hash($0, seed: vectorHash) }
    }
    var vectorHash: UInt64 {
        floats.withUnsafeBytes { StoredPoint.hash($0, seed: UInt64(mask)) }
    }

    private static func hash(_ bytes: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 {
        var hash = StableHash(seed: seed)
        hash.combine(bytes: bytes)
        return hash.value
    }
}

extension StoredPoint: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(mask)
        writer.write(numbers: floats)
        writer.write(numbers: payload)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (mask, floats, payload) = (
            try reader.read(), try reader.readNumbers(), try reader.readNumbers()
        )
    }
}

// An array of numbers is encoded as its count (4 bytes), then the numbers in little-endian order.

extension ByteWriter {
    mutating func write<Number: BitwiseCopyable>(numbers: [Number]) {
        write(UInt32(numbers.count))
        numbers.withUnsafeBytes { write(raw: $0) }
    }
}

extension ByteReader {
    mutating func readNumbers<Number: BitwiseCopyable>() throws(Malformed) -> [Number] {
        let count = Int(try read(UInt32.self))
        let bytes = try read(count: count * MemoryLayout<Number>.stride)
        return Array(unsafeUninitializedCapacity: count) { numbers, filled in
            UnsafeMutableRawBufferPointer(numbers).copyMemory(from: bytes)
            filled = count
        }
    }
}

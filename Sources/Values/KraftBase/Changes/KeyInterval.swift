/// The keys from `start` (inclusive) to `end` (exclusive), in byte order.
package struct KeyInterval: Hashable, Sendable, BinaryCodable {
    package var start: [UInt8]
    /// Nil if there is no upper bound.
    package var end: [UInt8]?

    package init(start: [UInt8], end: [UInt8]?) { (self.start, self.end) = (start, end) }

    /// The keys that begin with these bytes.
    package init(prefix: [UInt8]) {
        start = prefix
        end = prefix.lastIndex { $0 < .max }.map { prefix[..<$0] + [prefix[$0] + 1] }
    }

    package init(key: [UInt8]) { (start, end) = (key, key + [0]) }

    package var isEmpty: Bool { end.map { !start.lexicographicallyPrecedes($0) } ?? false }
    /// Whether `start` is the only key.
    package var isOneKey: Bool { end?.last == 0 && end?.dropLast() == start[...] }

    /// The bytes with which all keys of the interval begin.
    package var commonPrefix: ArraySlice<UInt8> {
        guard !isOneKey, KeyInterval(prefix: start) != self else { return start[...] }
        return start.prefix(zip(start, end ?? []).prefix { $0 == $1 }.count { _ in true })
    }

    package func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        !KeyInterval.precedes(key, start) && end.map { KeyInterval.precedes(key, $0) } ?? true
    }

    package static func precedes(_ key: UnsafeRawBufferPointer, _ other: [UInt8]) -> Bool {
        other.withUnsafeBytes { KraftBase.precedes(key, $0) }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeBlob(start)
        writer.writeOptionalBlob(end)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (start, end) = (Array(try reader.readBlob()), try reader.readOptionalBlob())
    }
}

extension ByteWriter {
    package mutating func writeOptionalBlob(_ blob: [UInt8]?) {
        write(UInt8(blob == nil ? 0 : 1))
        if let blob { writeBlob(blob) }
    }
}

extension ByteReader {
    package mutating func readOptionalBlob() throws(Malformed) -> [UInt8]? {
        try readFlag() ? Array(try readBlob()) : nil
    }
}

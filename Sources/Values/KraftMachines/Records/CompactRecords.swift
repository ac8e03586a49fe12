import KraftBase

/// The records in version 3 of a `RecordsSnapshot`. Each is the number of bytes that its key shares with
/// the previous key (1 byte), then the rest of the key and the value, each after its length. A length is
/// one byte, or 255 and four bytes.
struct CompactRecords {
    /// It begins with the previous key.
    private var key: [UInt8] = []
    private var keyCount: Int = 0

    mutating func write(
        _ next: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, to writer: inout ByteWriter
    ) {
        let limit: Int = min(keyCount, next.count, Int(UInt8.max))
        let shared: Int = (0..<limit).first { key[$0] != next[$0] } ?? limit
        let rest = UnsafeRawBufferPointer(rebasing: next[shared...])
        writer.write(UInt8(shared))
        writer.writeShortBlob(rest)
        writer.writeShortBlob(value)
        replaceKey(from: shared, with: rest)
    }

    /// Lends the next key and value. Returns false, and keeps its state, if the bytes end before them.
    @inline(__always)
    mutating func read(
        from reader: inout ByteReader,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Void
    ) throws -> Bool {
        guard let shared = try? Int(reader.read(UInt8.self)),
            let rest = try? reader.readShortBlob(),
            let value = try? reader.readShortBlob()
        else { return false }
        guard shared <= keyCount else { throw ByteReader.Malformed() }
        replaceKey(from: shared, with: rest)
        try key.withUnsafeBytes { try body(.init(rebasing: $0[..<keyCount]), value) }
        return true
    }

    @inline(__always)
    private mutating func replaceKey(from start: Int, with rest: UnsafeRawBufferPointer) {
        keyCount = start + rest.count
        if keyCount > key.count { key += repeatElement(0, count: keyCount - key.count) }
        key.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[start...]).copyMemory(from: rest)
        }
    }
}

extension ByteWriter {
    @inline(__always)
    fileprivate mutating func writeShortBlob(_ bytes: UnsafeRawBufferPointer) {
        write(UInt8(clamping: bytes.count))
        if bytes.count < UInt8.max { write(raw: bytes) } else { writeBlob(bytes) }
    }
}

extension ByteReader {
    @inline(__always)
    fileprivate mutating func readShortBlob() throws(Malformed) -> UnsafeRawBufferPointer {
        let count: UInt8 = try read()
        return count < .max ? try read(count: Int(count)) : try readBlob()
    }
}

// Writes and reads snapshots of `Records`, the sorted map of a `RecordStateMachine`. A snapshot is
// streamed in pieces, so the whole state is never encoded in memory at once. Its bytes are a
// version (1 byte), the number of records (8 bytes), then each key and each value as a blob,
// ascending by key. A piece may end anywhere, because a value may be larger than a piece.

private let snapshotVersion: UInt8 = 1
private let pieceSizeBytes = 64 << 10

/// The content of `Records` at one moment. It is encoded while the pieces are written.
public struct RecordsSnapshot: StateSnapshot {
    private let table: RecordPages
    private var next: RecordLocation = (0, 0)
    /// Encoded records that wait to be written into pieces.
    private var unsent = ByteWriter()
    /// How many bytes at the start of `unsent` have been written already.
    private var sentCount = 0

    fileprivate init(_ table: RecordPages) {
        self.table = table
        unsent.write(snapshotVersion)
        unsent.write(UInt64(table.sum.count))
    }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        if sentCount == unsent.count {
            unsent.removeAll()
            sentCount = 0
        }
        var encoded = ByteWriter()
        while unsent.count < pieceSizeBytes, next != table.end {
            encoded.removeAll()
            table[next].encodeValue(into: &encoded)
            unsent.writeBlob(table[next].key)
            unsent.writeBlob(encoded.bytes)
            next = table.location(after: next)
        }
        let piece = unsent.bytes[sentCount...].prefix(2 * pieceSizeBytes)
        writer.write(raw: piece)
        sentCount += piece.count
        return !piece.isEmpty
    }
}

extension Records {
    /// Returns all records for a snapshot, in constant time.
    public func snapshot() -> RecordsSnapshot { RecordsSnapshot(table) }

    /// Reads the pieces of one `RecordsSnapshot`, and leaves any later pieces unread.
    ///
    /// Throws `ByteReader.Malformed` for other bytes, or if a value can't be decoded.
    public init(from pieces: inout SnapshotPieces) throws {
        var unread: [UInt8] = []
        var expected: UInt64?
        while expected != UInt64(count) {
            guard let piece = try pieces.next() else { throw ByteReader.Malformed() }
            unread.append(contentsOf: piece)
            let remaining = try unread.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                if expected == nil {
                    // Wait for the whole header: the version and the count.
                    guard reader.remaining >= 9 else { return reader.remaining }
                    guard try reader.read(UInt8.self) == snapshotVersion else {
                        throw ByteReader.Malformed()
                    }
                    expected = try reader.read(UInt64.self)
                }
                return try appendWholeRecords(reader)
            }
            unread.removeFirst(unread.count - remaining)
        }
        guard unread.isEmpty else { throw ByteReader.Malformed() }
    }

    /// Adds the complete records in `reader`. Returns how many bytes are left over: the beginning
    /// of a record that continues in the next piece.
    private mutating func appendWholeRecords(_ reader: ByteReader) throws -> Int {
        var reader = reader
        while true {
            let remaining = reader.remaining
            guard let key = try? reader.readBlob(), let bytes = try? reader.readBlob() else {
                return remaining
            }
            var encoded = ByteReader(bytes)
            encoded.content = .snapshot
            let value = try Value(from: &encoded)
            guard encoded.remaining == 0,
                table.pages.last?.lastKey.lexicographicallyPrecedes(key) ?? true
            else { throw ByteReader.Malformed() }
            // The value is encoded again, since another version of the program may have written it.
            table.append(TypedRecord(Array(key), value))
        }
    }
}

// The bytes: a version (1 byte), the number of records (8 bytes), then each key and each value as a
// blob, ascending by key. A piece may end anywhere, because a value may be larger than a piece.

private let snapshotVersion: UInt8 = 1
private let pieceSizeBytes = 64 << 10

/// The content of `Records` at one moment. It is encoded while the pieces are written.
public struct RecordsSnapshot: StateSnapshot {
    // It isn't generic, or the compiler couldn't infer a machine's `Snapshot`.
    private let fill: @Sendable (inout RecordSpot, inout ByteWriter) -> Void
    private var next: RecordSpot = (0, 0)
    private var unsent = ByteWriter()
    /// How many bytes of `unsent` are in pieces.
    private var sentCount = 0

    fileprivate init(_ records: Records<some BinaryCodable>) {
        fill = { records.encode(from: &$0, into: &$1) }
        unsent.write(snapshotVersion)
        unsent.write(UInt64(records.count))
    }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        if sentCount == unsent.count {
            unsent.removeAll()
            sentCount = 0
        }
        fill(&next, &unsent)
        let piece = unsent.bytes[sentCount...].prefix(2 * pieceSizeBytes)
        writer.write(raw: piece)
        sentCount += piece.count
        return !piece.isEmpty
    }
}

extension Records {
    /// Returns all records for a snapshot, in constant time.
    public func snapshot() -> RecordsSnapshot { RecordsSnapshot(self) }

    /// Writes records until there is enough for a piece, and moves `next` behind them.
    fileprivate func encode(from next: inout RecordSpot, into writer: inout ByteWriter) {
        var encoded = ByteWriter()
        while writer.count < pieceSizeBytes, next.page < table.pages.count {
            let page = table.pages[next.page]
            encoded.removeAll()
            page.values[next.place].encode(into: &encoded)
            writer.writeBlob(page.heads[next.place].key)
            writer.writeBlob(encoded.bytes)
            next = table.spot(after: next)
        }
    }

    /// Reads the pieces of one `RecordsSnapshot`, and leaves those that follow.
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

    /// Returns how many bytes are left: the beginning of a record that goes on in the next piece.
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
            table.append(RecordHead(Array(key), value), value)
        }
    }
}

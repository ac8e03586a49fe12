// Writes and reads snapshots of `Records`, the sorted map of a `RecordStateMachine`. A snapshot is
// streamed in pieces, so the whole state is never encoded in memory at once. Its bytes are a
// version (1 byte), the number of records (8 bytes), then each key and each value as a blob,
// ascending by key. A piece may end anywhere, because a value may be larger than a piece.
// In version 2, each value begins with its form (1 byte): see `RecordForms`. That version is written
// only if some record has been converted.

private let (plainVersion, convertedVersion): (UInt8, UInt8) = (1, 2)
private let pieceSizeBytes = 64 << 10

/// The content of `Records` at one moment. It is encoded while the pieces are written.
public struct RecordsSnapshot: StateSnapshot {
    private let table: RecordPages
    private var next: RecordLocation = (0, 0)
    /// Encoded records that wait to be written into pieces.
    private var unsent = ByteWriter()
    /// How many bytes at the start of `unsent` have been written already.
    private var sentCount = 0

    let newestForm: Int
    /// Nil until the first piece is written.
    private var hasForms: Bool?

    init(_ table: RecordPages, newestForm: Int = 0) {
        (self.table, self.newestForm) = (table, newestForm)
    }

    /// A snapshot of version 2 without records, as `StateMachine.packed` would return it.
    static var packedWithForms: [UInt8] {
        var writer = ByteWriter()
        writer.writeBlob([convertedVersion] + [UInt8](repeating: 0, count: 8))
        return writer.bytes
    }

    private mutating func writeHeader() {
        hasForms =
            newestForm > 0 && table.pages.contains { $0.records.contains { $0.earlierForm != 0 } }
        unsent.write(hasForms == true ? convertedVersion : plainVersion)
        unsent.write(UInt64(table.sum.count))
    }

    private func write(_ record: StoredRecord, into writer: inout ByteWriter) {
        guard newestForm > 0 else { return record.encodeValue(into: &writer) }
        if hasForms == true { writer.write(UInt8(record.earlierForm ?? newestForm)) }
        record.storedValue.encode(into: &writer)
    }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        if hasForms == nil { writeHeader() }
        if sentCount == unsent.count {
            unsent.removeAll()
            sentCount = 0
        }
        var encoded = ByteWriter()
        while unsent.count < pieceSizeBytes, next != table.end {
            encoded.removeAll()
            write(table[next], into: &encoded)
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
        try self.init(from: &pieces, RecordForms(of: Value.self))
    }

    init(from pieces: inout SnapshotPieces, _ forms: RecordForms) throws {
        self.init()
        var version: UInt8 = plainVersion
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
                    version = try reader.read()
                    guard version == plainVersion || version == convertedVersion && forms.newest > 0
                    else {
                        throw ByteReader.Malformed()
                    }
                    expected = try reader.read(UInt64.self)
                }
                return try appendWholeRecords(reader, forms, hasForms: version == convertedVersion)
            }
            unread.removeFirst(unread.count - remaining)
        }
        guard unread.isEmpty else { throw ByteReader.Malformed() }
    }

    /// Adds the complete records in `reader`. Returns how many bytes are left over: the beginning
    /// of a record that continues in the next piece.
    private mutating func appendWholeRecords(
        _ reader: ByteReader, _ forms: RecordForms, hasForms: Bool
    ) throws -> Int {
        var reader = reader
        while true {
            let remaining = reader.remaining
            guard let key = try? reader.readBlob(), let bytes = try? reader.readBlob() else {
                return remaining
            }
            var encoded = ByteReader(bytes)
            encoded.content = .snapshot
            let form: Int = hasForms ? Int(try encoded.read(UInt8.self)) : 0
            // The value is encoded again, since another version of the program may have written it.
            let record: StoredRecord =
                form == forms.newest
                ? TypedRecord(Array(key), try Value(from: &encoded))
                : try forms.decode(Array(key), form: form, from: &encoded)
            guard encoded.remaining == 0,
                table.pages.last?.lastKey.lexicographicallyPrecedes(key) ?? true
            else { throw ByteReader.Malformed() }
            table.append(record)
        }
    }
}

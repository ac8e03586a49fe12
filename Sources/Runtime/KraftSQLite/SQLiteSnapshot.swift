import KraftMachines

/// A Raft snapshot of a `SQLiteMachine`: its rows at one log index. It streams them from its own
/// connection, so the machine can go on applying commands.
///
/// The pieces form one byte stream, and may end in the middle of a row. The stream has a format
/// number (1 byte), the fingerprint of the schema at its step (8 bytes), each row with its size (4 bytes), and a
/// size of 0.
public final class SQLiteSnapshot: StateSnapshot, @unchecked Sendable {
    // Unchecked: nothing else uses the cursor's connection, and one thread at a time reads a
    // snapshot.

    private static let format: UInt8 = 1
    private static let pieceSizeBytes = 64 << 10

    public private(set) var failure: (any Error)?
    /// Set to nil after the last row, which ends the read transaction. While that is open, SQLite
    /// can't reuse its write-ahead log.
    private var cursor: RowCursor?
    private var pending = ByteWriter()
    /// How many bytes of `pending` earlier pieces have carried.
    private var sentCount = 0

    private var step: Int = 0

    /// - Parameter cursor: Nil for no rows.
    init(_ cursor: RowCursor?, step: Int, fingerprint: Int64) {
        (self.cursor, self.step) = (cursor, step)
        pending.write(SQLiteSnapshot.format)
        pending.write(fingerprint)
        if cursor == nil { pending.write(UInt32(0)) }
    }

    init(failure: any Error) { self.failure = failure }

    /// Reads rows until this many bytes wait to be sent.
    func encodeRows(upTo sizeBytes: Int) throws {
        while let cursor, pending.count < sizeBytes {
            guard try cursor.advance() else {
                pending.write(UInt32(0))
                self.cursor = nil
                break
            }
            pending.write(UInt32(cursor.row.count))
            cursor.row.bytes.withUnsafeBytes { pending.write(raw: $0) }
        }
    }

    public func writePiece(into writer: inout ByteWriter) -> Bool {
        guard failure == nil else { return false }
        if sentCount == pending.count {
            pending.removeAll()
            sentCount = 0
        }
        do { try encodeRows(upTo: SQLiteSnapshot.pieceSizeBytes) } catch {
            (failure, cursor) = (error, nil)
            return false
        }
        // A piece may be up to twice the usual size, so that only a large row is split.
        let range = sentCount..<min(pending.count, sentCount + 2 * SQLiteSnapshot.pieceSizeBytes)
        pending.bytes[range].withUnsafeBytes { writer.write(raw: $0) }
        sentCount = range.upperBound
        return !range.isEmpty
    }

    /// Replaces a store's schema and rows with those of a snapshot.
    static func read(_ pieces: inout SnapshotPieces, into store: Store) throws {
        var (buffer, used) = ([UInt8](), 0)
        func take<Value>(_ count: Int, _ body: (inout ByteReader) throws -> Value) throws -> Value {
            while buffer.count - used < count {
                guard let piece = try pieces.next() else { throw ByteReader.Malformed() }
                buffer.removeFirst(used)
                used = 0
                buffer.append(contentsOf: piece)
            }
            defer { used += count }
            return try buffer[used..<used + count].withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try body(&reader)
            }
        }
        guard try take(1, { try $0.read(UInt8.self) }) == format,
            let step = store.fingerprints.firstIndex(of: try take(8, { try $0.read(Int64.self) }))
        else { throw ByteReader.Malformed() }
        try store.empty(at: step)
        try store.movingRows {
            while case let size = Int(try take(4) { try $0.read(UInt32.self) }), size > 0 {
                try take(size) { try store.insert($0.read(count: size)) }
            }
        }
        guard used == buffer.count, try pieces.next() == nil,
            try store.waitingSteps().allSatisfy(store.fingerprints.indices.contains)
        else { throw ByteReader.Malformed() }
    }
}

extension SQLiteSnapshot: DigestibleSnapshot {
    /// Nil unless the snapshot reads from a database, as it does right after a checkpoint.
    package func digest() -> UInt64? { try? cursor.take()?.digest(at: step) }
}

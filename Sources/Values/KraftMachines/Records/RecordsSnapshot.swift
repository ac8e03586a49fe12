// Writes snapshots of `Records`, the sorted map of a `RecordStateMachine`. A snapshot is
// streamed in pieces, so the whole state is never encoded in memory at once. Its bytes are a
// version (1 byte), the number of records (8 bytes), then each key and each value as a blob,
// ascending by key. A piece may end anywhere, because a value may be larger than a piece.
// In version 2, each value begins with its form (1 byte): see `RecordForms`. That version is written
// only if some record has been converted. A record that its type can't decode has `unreadableMark` in
// front, always has its form, and may be out of order.
// Version 3 has `CompactRecords`, and neither forms nor such marks.

private let pieceSizeBytes = 64 << 10
private let pieceLimitBytes: Int = 128 << 10

/// The content of `Records` at one moment. It is encoded while the pieces are written.
@_documentation(visibility: internal)
public struct RecordsSnapshot: StateSnapshot {
    enum Version: UInt8 {
        case plain = 1
        case converted
        case compact
    }

    /// No key has this size.
    static let unreadableMark: UInt32 = .max

    private let records: RecordStorage
    /// Nil unless the records are decoded on trial.
    private let checkedForms: RecordForms?
    private var inspection: SnapshotInspection?
    /// Set if version 3 is written.
    private var compact: CompactRecords?
    private var next: RecordLocation = .start
    /// Encoded records that wait to be written into pieces.
    private var unsent = ByteWriter()
    /// How many bytes at the start of `unsent` have been written already.
    private var sentCount = 0

    let newestForm: Int
    /// Nil until the first piece is written.
    private var hasForms: Bool?

    init(_ storage: RecordStorage, newestForm: Int = 0, checkedForms: RecordForms? = nil) {
        storage.willWalk(.all)
        records = RecordStorage(storage.tree.copy(), unreadable: storage.unreadable)
        self.newestForm = newestForm
        self.checkedForms = checkedForms
    }

    public var failure: (any Error)? { inspection?.failure }

    /// A snapshot of version 2 without records, as `StateMachine.packed` would return it.
    static var packedWithForms: [UInt8] {
        var writer = ByteWriter()
        writer.writeBlob([Version.converted.rawValue] + [UInt8](repeating: 0, count: 8))
        return writer.bytes
    }

    /// A snapshot of at most one record, as `StateMachine.packed` would return it.
    static func packed(_ key: [UInt8], in storage: RecordStorage, newestForm: Int) -> [UInt8] {
        var whole = ByteWriter(capacity: 64)
        return packed(key, in: storage, newestForm: newestForm, using: &whole)
    }

    /// - Parameter whole: Lends its memory.
    static func packed(
        _ key: [UInt8], in storage: RecordStorage, newestForm: Int, using whole: inout ByteWriter
    ) -> [UInt8] {
        defer { extendLifetime(storage) }
        let record: StoredRecord? = storage.tree[key]
        let unreadable: UnreadableRecords.Record? =
            storage.unreadable.isEmpty ? nil : storage.unreadable[key]
        let form: Int = record.map { $0.earlierForm ?? newestForm } ?? 0
        var packed = ByteWriter(capacity: 24 + (record?.byteCount ?? 0))
        whole.removeAll()
        whole.writeHeader(
            form > 0 ? .converted : .plain, count: record == nil && unreadable == nil ? 0 : 1)
        if let unreadable { whole.write(unreadable) }
        if let record { whole.write(record, form: form > 0 ? form : nil, &packed) }
        packed.removeAll()
        whole.bytes.withUnsafeBytes { bytes in
            for start in stride(from: 0, to: bytes.count, by: pieceLimitBytes) {
                packed.writeBlob(
                    UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(pieceLimitBytes)))
            }
        }
        return packed.bytes
    }

    /// The encoded value in the result of `packed`. Nil unless that is one piece of version 1, with this key's record.
    static func value(of key: UnsafeRawBufferPointer, inPacked packed: UnsafeRawBufferPointer)
        -> UnsafeRawBufferPointer?
    {
        var reader = ByteReader(packed)
        do {
            guard try Int(reader.read(UInt32.self)) == reader.remaining,
                try reader.read(UInt8.self) == Version.plain.rawValue,
                try reader.read(UInt64.self) == 1, isSame(try reader.readBlob(), key)
            else { return nil }
            let value: UnsafeRawBufferPointer = try reader.readBlob()
            return reader.remaining == 0 ? value : nil
        } catch { return nil }
    }

    private mutating func writeHeader() {
        hasForms = newestForm > 0 && records.tree.visit { $0.earlierForm == 0 } != records.tree.end
        let count: Int = records.tree.sum.count
        if hasForms == true || !records.unreadable.isEmpty { compact = nil }
        let version: Version = compact != nil ? .compact : hasForms == true ? .converted : .plain
        unsent.writeHeader(version, count: count + records.unreadable.all.count)
        for record in records.unreadable.all { unsent.write(record) }
        inspection?.begin(recordCount: count)
    }

    /// Without an inspection, all replicas get these bytes, so an unreadable record is just marked.
    private mutating func write(_ record: StoredRecord, _ scratch: inout ByteWriter) {
        let (start, form): (Int, Int) = (unsent.count, record.earlierForm ?? newestForm)
        let formSize: Int = hasForms == true ? 1 : 0
        if compact == nil {
            unsent.write(record, form: formSize > 0 ? form : nil, &scratch)
        } else if record.earlier == nil, record.type.isOwnEncoding {
            compact?.write(record.key, .init(start: record.value, count: 8), to: &unsent)
            return
        } else {
            scratch.removeAll()
            record.encodeStoredValue(into: &scratch)
            scratch.bytes.withUnsafeBytes { compact?.write(record.key, $0, to: &unsent) }
        }
        guard let checkedForms else { return }
        func canDecode() -> Bool {
            checkedForms.value(
                formSize > 0 ? Array(scratch.bytes[formSize...]) : scratch.bytes, inForm: form)
                != nil
        }
        if let inspection { return inspection.inspect(record, canDecode: canDecode) }
        guard !canDecode() else { return }
        unsent.removeLast(unsent.count - start)
        unsent.write(UnreadableRecords.Record(record, checkedForms))
    }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        if hasForms == nil { writeHeader() }
        if sentCount == unsent.count {
            unsent.removeAll()
            sentCount = 0
        }
        var encoded = ByteWriter()
        next = records.tree.visit(from: next) { record in
            guard unsent.count < pieceSizeBytes else { return false }
            write(record, &encoded)
            return true
        }
        let piece = unsent.bytes[sentCount...].prefix(pieceLimitBytes)
        writer.write(raw: piece)
        sentCount += piece.count
        if piece.isEmpty { inspection?.end() }
        return !piece.isEmpty
    }
}

extension RecordsSnapshot: InspectableSnapshot {
    package mutating func attach(_ inspection: SnapshotInspection) {
        if checkedForms != nil { self.inspection = inspection }
        if inspection.isCompact { compact = CompactRecords() }
    }
}

extension ByteWriter {
    fileprivate mutating func writeHeader(_ version: RecordsSnapshot.Version, count: Int) {
        write(version.rawValue)
        write(UInt64(count))
    }

    fileprivate mutating func write(_ record: UnreadableRecords.Record) {
        write(RecordsSnapshot.unreadableMark)
        writeBlob(record.key)
        writeBlob([UInt8(record.form)] + record.bytes)
    }

    @inline(__always)
    fileprivate mutating func write(_ record: StoredRecord, form: Int?, _ scratch: inout ByteWriter)
    {
        scratch.removeAll()
        if let form { scratch.write(UInt8(form)) }
        record.encodeStoredValue(into: &scratch)
        writeBlob(record.key)
        scratch.bytes.withUnsafeBytes { writeBlob($0) }
    }
}

extension Records {
    /// Returns all records for a snapshot, in constant time.
    public func snapshot() -> RecordsSnapshot { RecordsSnapshot(storage) }

    /// Reads the pieces of one `RecordsSnapshot`, and leaves any later pieces unread.
    ///
    /// Throws `ByteReader.Malformed` for other bytes, or if a value can't be decoded.
    public init(from pieces: inout SnapshotPieces) throws {
        try self.init(from: &pieces, RecordForms(of: Value.self))
    }

    init(from pieces: inout SnapshotPieces, _ forms: RecordForms) throws {
        var reader = RecordsReader(forms)
        self.init(try reader.read { try pieces.next() })
    }
}

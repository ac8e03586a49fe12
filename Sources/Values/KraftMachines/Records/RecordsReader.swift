/// Builds a tree from the pieces of a `RecordsSnapshot`.
struct RecordsReader: ~Copyable {
    private let forms: RecordForms
    private var builder = RecordTree.Builder()
    private var unreadable = UnreadableRecords()
    private var encoded = ByteWriter()
    /// Nil until it has been read.
    private var header: (hasForms: Bool, count: UInt64)?
    /// Set for version 3.
    private var compact: CompactRecords?
    /// The beginning of a record that continues in the next piece.
    private var unread: [UInt8] = []

    init(_ forms: RecordForms) { self.forms = forms }

    /// Reads the pieces of one snapshot, and leaves any later pieces unread.
    mutating func read(_ nextPiece: () throws -> UnsafeRawBufferPointer?) throws -> RecordStorage {
        while header?.count != UInt64(builder.count + unreadable.all.count) {
            guard let piece = try nextPiece() else { throw ByteReader.Malformed() }
            guard !unread.isEmpty else {
                let remaining: Int = try readWholeRecords(piece)
                if remaining > 0 { unread = Array(piece.suffix(remaining)) }
                continue
            }
            var bytes: [UInt8] = exchange(&unread, with: [])
            bytes.append(contentsOf: piece)
            let remaining: Int = try bytes.withUnsafeBytes { try readWholeRecords($0) }
            bytes.removeFirst(bytes.count - remaining)
            unread = bytes
        }
        guard unread.isEmpty else { throw ByteReader.Malformed() }
        return finish()
    }

    /// Returns the records, and is ready for another snapshot.
    mutating func finish() -> RecordStorage {
        header = nil
        return RecordStorage(
            builder.finish(), unreadable: exchange(&unreadable, with: UnreadableRecords()))
    }

    /// Returns how many bytes are left over.
    private mutating func readWholeRecords(_ bytes: UnsafeRawBufferPointer) throws -> Int {
        var reader = ByteReader(bytes)
        if header == nil {
            // Wait for the whole header: the version and the count.
            guard reader.remaining >= 9 else { return reader.remaining }
            guard let version = RecordsSnapshot.Version(rawValue: try reader.read()),
                version != .converted || forms.newest > 0
            else { throw ByteReader.Malformed() }
            header = (version == .converted, try reader.read())
            compact = version == .compact ? CompactRecords() : nil
        }
        if var records = compact.take() {
            defer { compact = records }
            var remaining: Int = reader.remaining
            while try records.read(from: &reader, { try append($0, form: 0, ByteReader($1)) }) {
                remaining = reader.remaining
            }
            return remaining
        }
        while case let remaining = reader.remaining, remaining > 0 {
            var marked: ByteReader = reader
            let isUnreadable: Bool =
                (try? marked.read(UInt32.self)) == RecordsSnapshot.unreadableMark
            if isUnreadable { reader = marked }
            guard let key = try? reader.readBlob(), let bytes = try? reader.readBlob() else {
                return remaining
            }
            var value = ByteReader(bytes)
            let hasForm: Bool = header?.hasForms == true || isUnreadable
            let form: Int = hasForm ? Int(try value.read(UInt8.self)) : 0
            if isUnreadable {
                unreadable[Array(key)] = .init(
                    key: Array(key), form: form, bytes: Array(bytes[1...]))
            } else {
                try append(key, form: form, value)
            }
        }
        return 0
    }

    /// Adds a record whose key comes after all others, as a snapshot would restore it.
    mutating func append(_ record: StoredRecord) {
        guard forms.newest > 0 || !record.type.isOwnEncoding else { return builder.append(record) }
        append(UnreadableRecords.Record(record, forms))
    }

    /// Adds a record whose key comes after all others, even if it can't be decoded.
    mutating func append(_ record: UnreadableRecords.Record) {
        let count: Int = builder.count
        record.key.withUnsafeBytes { key in
            record.bytes.withUnsafeBytes { _ = try? append(key, form: record.form, ByteReader($0)) }
        }
        if builder.count == count { unreadable[record.key] = record }
    }

    /// Decodes a record whose key must come after all others. The value is encoded again, since another
    /// version of the program may have written it.
    private mutating func append(_ key: UnsafeRawBufferPointer, form: Int, _ value: ByteReader)
        throws
    {
        if let last = builder.lastKey, !precedes(last, key) { throw ByteReader.Malformed() }
        var value: ByteReader = value
        value.content = .snapshot
        if form == forms.newest, forms.values.isOwnEncoding {
            let word: UInt64 = try value.read()
            let type: PageValues.Type = forms.values
            withUnsafePointer(to: word) {
                builder.append(StoredRecord(key: key, word: $0, type: type))
            }
        } else if form == forms.newest {
            let type: PageValues.Type = forms.values
            try type.decode(from: &value) {
                builder.append(StoredRecord(key: key, value: $0, type: type, encoded: &encoded))
            }
        } else {
            let forms: RecordForms = forms
            try forms.decode(key, form: form, from: &value) { builder.append($0) }
        }
        guard value.remaining == 0 else { throw ByteReader.Malformed() }
    }
}

/// A copy of a few records, on which a transaction's commands are tried. It has what `RecordStorage.copy(of:)`
/// returns, but keeps its memory from one transaction to the next.
struct ScratchRecords: ~Copyable {
    /// Nil while a machine has the records.
    var storage: RecordStorage?
    /// An empty page for the next copy. This value owns it.
    private var spare: RecordPage?
    private var encoded = ByteWriter()
    private var reencoded = ByteWriter()

    init() {}

    deinit { spare?.release() }

    /// Copies the records of these ascending keys. Returns false if a value can't be decoded from its own bytes.
    mutating func load(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, of records: RecordStorage
    )
        -> Bool
    {
        let copy: RecordStorage = storage ?? RecordStorage(RecordTree())
        storage = copy
        for key in keys {
            guard let record = records.tree.search(key).record else { continue }
            if spare?.type != record.type {
                spare?.release()
                spare = RecordPage(of: record.type, capacity: 2, keyCapacity: 64)
            }
            guard append(record) else { return false }
        }
        guard spare?.count ?? 0 > 0, var leaf = spare.take() else { return true }
        leaf.reindex()
        copy.tree.insert(leaf: leaf, at: .start)
        return true
    }

    private mutating func append(_ record: StoredRecord) -> Bool {
        guard !record.type.isOwnEncoding else {
            spare?.append(record)
            return true
        }
        encoded.removeAll()
        record.encodeStoredValue(into: &encoded)
        return encoded.bytes.withUnsafeBytes { bytes in
            record.type.restore(from: bytes) {
                spare?.append(
                    StoredRecord(key: record.key, value: $0, type: record.type, encoded: &reencoded)
                )
            }
        }
    }

    /// The size of these keys' records. A summary doesn't show an object that was changed in place.
    func sizeBytes(of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Int {
        guard let storage else { return 0 }
        defer { extendLifetime(storage) }
        return keys.reduce(0) { sum, key in
            guard let record = storage.tree.search(key).record else { return sum }
            return sum
                + (record.summary.hasObjects
                    ? key.count + record.storedBytes.count : record.byteCount)
        }
    }

    /// What a lock on the key has to write.
    mutating func packed(_ key: KeyBytes) -> [UInt8] {
        RecordsSnapshot.packed(key.bytes, in: storage ?? .empty, newestForm: 0, using: &encoded)
    }

    /// Writes these ascending keys back. Like `RecordStorage.perform`, it adds records last, which feeds show.
    mutating func commit(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, to records: RecordStorage
    ) {
        let copy: RecordStorage = storage ?? .empty
        defer { extendLifetime(copy) }
        var added: [StoredRecord] = []
        for key in keys {
            guard let record = copy.tree.search(key).record else {
                records.remove(key)
                continue
            }
            let match: RecordStorage.Match = records.find(key)
            if match.value == nil, keys.count > 1 {
                added.append(record)
            } else {
                put(record, at: match, in: records)
            }
        }
        for record in added { put(record, at: records.find(record.key), in: records) }
    }

    private mutating func put(
        _ record: StoredRecord, at match: RecordStorage.Match, in records: RecordStorage
    ) {
        guard !record.type.isOwnEncoding else {
            return records.put(record.value, record.type, for: record.key, match)
        }
        encoded.removeAll()
        record.encodeStoredValue(into: &encoded)
        encoded.bytes.withUnsafeBytes {
            records.put(encoded: $0, record.type, for: record.key, match)
        }
    }

    /// Frees the values, and keeps the memory unless the program has kept a copy of the records.
    mutating func removeAll() {
        if !isKnownUniquelyReferenced(&storage) || storage?.isPlain == false { storage = nil }
        if let leaf = storage?.tree.removeAllKeepingLeaf() {
            spare?.release()
            spare = leaf
        }
        spare?.removeAll()
        if encoded.bytes.capacity > RecordStorage.keptBytes {
            (encoded, reencoded) = (ByteWriter(), ByteWriter())
        }
    }
}

extension RecordStorage {
    /// Whether there is nothing but the tree: no observer, and no unreadable record.
    var isPlain: Bool {
        watch == nil && tracker == nil && undoLog == nil && !isWatched && unreadable.isEmpty
    }
}

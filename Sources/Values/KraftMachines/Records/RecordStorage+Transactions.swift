/// What a transaction does to records, without splitting the machine. The results must be exactly those
/// of the default `split(off:)`, `absorb`, `snapshot` and `restore`, because replicas may differ in
/// which way they take. See `StorageCache.hasDefaultParts`.
extension RecordStorage {
    /// The records of these ascending keys, as a snapshot would restore them.
    func copy(of keys: [KeyBytes], _ forms: RecordForms) -> RecordStorage {
        var reader = RecordsReader(forms)
        for key in keys {
            if let record = touch(key) { reader.append(record) }
        }
        let copy: RecordStorage = reader.finish()
        for key in keys where !unreadable.isEmpty {
            if let record = unreadable[key.bytes] { copy.putUnreadable(record) }
        }
        return copy
    }

    /// Writes the records that locks hold, and removes the keys that get none.
    func perform(_ changes: [TransactionResult.Change], _ forms: RecordForms) {
        var reader = RecordsReader(forms)
        var written: RecordStorage?
        for change in changes {
            guard case .record(let state, _, _) = change.effect,
                let records = try? reader.unpack(state)
            else { preconditionFailure("a lock has the records that its key will have") }
            if let written { written.absorb(records) } else { written = records }
        }
        guard let written else { return }
        let keys: [KeyBytes] = changes.map(\.key)
        for key in Transaction.distinct(keys) {
            if written.tree[key.bytes] == nil {
                key.bytes.withUnsafeBytes { remove($0) }
            } else if keys.count > 1 {
                touch(key)
            }
        }
        absorb(written)
    }

    /// Reports a key's record as written, as a split would. That converts it to the group's form, and
    /// puts its change before those of added records in a feed.
    @discardableResult
    private func touch(_ key: KeyBytes) -> StoredRecord? {
        let record: StoredRecord? = tree[key.bytes]
        willWrite(old: record, new: record)
        return record
    }
}

extension RecordsReader {
    /// Reads the records that `StateMachine.packed` has returned.
    fileprivate mutating func unpack(_ packed: [UInt8]) throws -> RecordStorage {
        try packed.withUnsafeBytes { bytes in
            var pieces = ByteReader(bytes)
            let records: RecordStorage = try read { try pieces.readBlob() }
            guard pieces.remaining == 0 else { throw ByteReader.Malformed() }
            return records
        }
    }
}

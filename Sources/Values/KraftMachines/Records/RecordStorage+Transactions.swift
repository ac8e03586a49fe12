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

    /// Like `perform(_:_:)` for one lock, in records without earlier forms. A record goes straight into the tree.
    func perform(_ effect: TransactionTable.Effect, on key: KeyBytes, _ forms: RecordForms) {
        guard case .record(let packed, _, _) = effect else {
            return precondition(effect == .none, "a lock has the records that its key will have")
        }
        key.bytes.withUnsafeBytes { bytes in
            packed.withUnsafeBytes { packed in
                guard let value = RecordsSnapshot.value(of: bytes, inPacked: packed) else {
                    return perform([TransactionResult.Change(key: key, effect: effect)], forms)
                }
                put(encoded: value, forms.values, for: bytes, find(bytes))
            }
        }
    }

    /// Stores the value that a restore would make of these bytes.
    func put(
        encoded bytes: UnsafeRawBufferPointer, _ type: PageValues.Type,
        for key: UnsafeRawBufferPointer, _ match: Match
    ) {
        let isRestored: Bool = type.restore(from: bytes) { put($0, type, for: key, match) }
        precondition(isRestored, "a transaction has checked the records that it writes")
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

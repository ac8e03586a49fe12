/// What a transaction does to records, without splitting the machine. The results must be exactly those
/// of the default `split(off:)`, `absorb`, `snapshot` and `restore`, because replicas may differ in
/// which way they take. See `RecordSupport.hasDefaultParts`.
extension RecordStorage {
    /// The records of these ascending keys, as a snapshot would restore them.
    func copy(of keys: [KeyBytes], _ forms: RecordForms) -> RecordStorage {
        var reader = RecordsReader(forms)
        var stored = ByteWriter(capacity: 32)
        for key in keys {
            guard let record = touch(key) else { continue }
            stored.removeAll()
            record.encodeStoredValue(into: &stored)
            do {
                try stored.bytes.withUnsafeBytes {
                    try reader.append(
                        record.key, form: record.earlierForm ?? forms.newest, ByteReader($0))
                }
            } catch { preconditionFailure("a state machine can't read its own snapshot") }
        }
        return RecordStorage(reader.finish())
    }

    /// Writes the records that locks hold, and removes the keys that get none.
    func perform(_ changes: [TransactionResult.Change], _ forms: RecordForms) {
        var reader = RecordsReader(forms)
        var written = RecordTree()
        for change in changes {
            guard case .record(let state, _, _) = change.effect,
                (try? reader.unpack(state, into: &written)) != nil
            else { preconditionFailure("a lock has the records that its key will have") }
        }
        let keys: [KeyBytes] = changes.map(\.key)
        for key in Transaction.distinct(keys) {
            if written[key.bytes] == nil {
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
    /// Adds the records that `StateMachine.packed` has returned.
    fileprivate mutating func unpack(_ packed: [UInt8], into tree: inout RecordTree) throws {
        try packed.withUnsafeBytes { bytes in
            var pieces = ByteReader(bytes)
            let records: RecordTree = try read { try pieces.readBlob() }
            guard pieces.remaining == 0 else { throw ByteReader.Malformed() }
            if tree.sum.count == 0 { tree = records } else { tree.absorb(records) }
        }
    }
}

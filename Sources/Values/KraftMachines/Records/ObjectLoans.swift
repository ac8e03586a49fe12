/// The records with objects that one command or deadline has got hold of.
///
/// A program can change an object in place, and snapshots, queries and the undo log share it. So the
/// program gets a deep copy, which is stored afterwards if it has changed.
///
/// `@unchecked Sendable`: it lives for one run of the program's code.
final class ObjectLoans: @unchecked Sendable {
    /// This object owns the pages. Each has one record, whose summary is from the start of the loan.
    /// The origin is the digest of the stored record.
    private var loans: [(origin: UInt64, page: RecordPage)] = []
    private var indexByOrigin: [UInt64: Int] = [:]  // ordered: looked up only
    private var encoded = ByteWriter()

    deinit { for loan in loans { loan.page.release() } }

    /// The value that the program gets for a record; nil if it can't be copied. The pointer is valid
    /// for as long as this object.
    func lend(_ record: StoredRecord) -> UnsafeRawPointer? {
        let origin: UInt64 = record.summary.digest
        if indexByOrigin[origin] == nil {
            var original = ByteWriter()
            record.encodeValue(into: &original)
            original.bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                reader.content = .snapshot
                try? record.type.decode(from: &reader) {
                    let copy = StoredRecord(
                        key: record.key, value: $0, type: record.type, encoded: &encoded)
                    add(copy, origin: origin)
                }
            }
        }
        return indexByOrigin[origin].map { loans[$0].page[0].value }
    }

    /// Watches a record whose objects the program holds.
    func add(_ record: StoredRecord, origin: UInt64) {
        var page = RecordPage(of: record.type, capacity: 1, keyCapacity: record.key.count)
        page.append(record)
        indexByOrigin[origin] = loans.count
        loans.append((origin, page))
    }

    /// Stores the values that have changed, unless their keys were written or deleted meanwhile.
    func store(in storage: RecordStorage) {
        for (index, (origin, page)) in loans.enumerated() where indexByOrigin[origin] == index {
            let lent: StoredRecord = page[0]
            let present = StoredRecord(
                key: lent.key, value: lent.value, type: lent.type, encoded: &encoded)
            guard present.summary.digest != lent.summary.digest,
                storage.tree.search(lent.key).record?.summary.digest == origin
            else { continue }
            storage.put(lent.value, lent.type, for: lent.key, storage.find(lent.key))
        }
    }
}

extension RecordStorage {
    /// Nil unless a command or a deadline is running.
    var loans: ObjectLoans? {
        guard let recorder, recorder.pointee.lendsObjects else { return nil }
        recorder.pointee.update { if $0.loans == nil { $0.loans = ObjectLoans() } }
        return recorder.pointee.footprint?.loans
    }

    /// The value that the program gets for a record; nil if it is unreadable.
    @inline(never)
    func lend(_ record: StoredRecord) -> UnsafeRawPointer? {
        guard let loans else { return record.value }
        let value: UnsafeRawPointer? = loans.lend(record)
        if value == nil { noteUnreadable(Array(record.key)) }
        return value
    }
}

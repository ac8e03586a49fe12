import KraftRouting

/// An index for range scans: the numbers of a `RecordTable`'s records, in the byte order of their
/// keys. A table has this only while keys are being read in order.
///
/// The records are in buckets, each for a part of the key range. A bucket is sorted when it is read
/// or split, so this adds little to the cost of a write.
struct SortedKeys: Sendable {
    private struct Bucket {
        /// The first key that may be in this bucket. The bucket ends where the next one starts.
        var start: [UInt8]
        var records: [UInt32] = []
        var isSorted = true
    }

    private static let bucketLimit = 512

    private var buckets = [Bucket(start: [])]
    /// Records with lower numbers have been added. The others follow in small steps.
    private var end: UInt32 = 0
    /// How many keys were added or removed since the last read.
    private var writeCount = 0

    /// Whether reads are frequent enough to justify the cost.
    func isWorthKeeping(recordCount: Int) -> Bool { writeCount < 100_000 + 2 * recordCount }

    // MARK: Writing

    /// Adds up to `limit` records of the table that are still missing. Returns false if there are
    /// more.
    mutating func addMissing(of table: RecordTable, limit: Int) -> Bool {
        let count = UInt32(table.recordCount)
        let last = UInt32(min(Int(count), Int(end) + limit))
        while end < last {
            if table.isInUse(end) { add(end, of: table) }
            end += 1
        }
        return end == count
    }

    mutating func insert(_ record: UInt32, of table: RecordTable) {
        writeCount += 1
        // If the index was complete and the table has grown by this record, keep the index
        // complete. Other records from `end` on are left to `addMissing`.
        if record == end, Int(end) + 1 == table.recordCount { end += 1 }
        if record < end { add(record, of: table) }
    }

    /// Call this while the record still has its key.
    mutating func remove(_ record: UInt32, of table: RecordTable) {
        writeCount += 1
        guard record < end else { return }
        let index = table.withKey(of: record) { bucket(of: $0) }
        guard let position = buckets[index].records.firstIndex(of: record) else {
            preconditionFailure("a record that isn't in its key's bucket")
        }
        buckets[index].records.remove(at: position)
        guard buckets[index].records.isEmpty, buckets.count > 1 else { return }
        buckets.remove(at: index)
        buckets[0].start = []
    }

    private mutating func add(_ record: UInt32, of table: RecordTable) {
        let index = table.withKey(of: record) { bucket(of: $0) }
        buckets[index].records.append(record)
        buckets[index].isSorted = buckets[index].records.count == 1
        if buckets[index].records.count > SortedKeys.bucketLimit { split(index, of: table) }
    }

    private mutating func split(_ index: Int, of table: RecordTable) {
        sort(index, of: table)
        let middle = buckets[index].records.count / 2
        let upper = Array(buckets[index].records[middle...])
        buckets[index].records.removeSubrange(middle...)
        let start = table.withKey(of: upper[0]) { [UInt8]($0) }
        buckets.insert(Bucket(start: start, records: upper), at: index + 1)
    }

    private mutating func sort(_ index: Int, of table: RecordTable) {
        guard !buckets[index].isSorted else { return }
        buckets[index].records.sort { left, right in
            table.withKey(of: left) { left in
                table.withKey(of: right) { SortedKeys.isBefore(left, $0) }
            }
        }
        buckets[index].isSorted = true
    }

    // MARK: Reading

    /// Calls `body` with the records from a key on, in order, until it returns false.
    mutating func read(
        from key: UnsafeRawBufferPointer, of table: RecordTable,
        _ body: (UInt32) -> Bool
    ) {
        writeCount = 0
        var index = bucket(of: key)
        sort(index, of: table)
        let records = buckets[index].records
        var position = countOfLeading(records.count) { candidate in
            table.withKey(of: records[candidate]) { SortedKeys.isBefore($0, key) }
        }
        while true {
            while position < buckets[index].records.count {
                guard body(buckets[index].records[position]) else { return }
                position += 1
            }
            (index, position) = (index + 1, 0)
            guard index < buckets.count else { return }
            sort(index, of: table)
        }
    }

    // MARK: Order

    private func bucket(of key: UnsafeRawBufferPointer) -> Int {
        countOfLeading(buckets.count) { index in
            buckets[index].start.withUnsafeBytes { !SortedKeys.isBefore(key, $0) }
        } - 1
    }

    /// The order of keys: by unsigned bytes from left to right, with a prefix before any longer
    /// key.
    static func isBefore(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
        let common = min(left.count, right.count)
        var offset = 0
        while offset + 8 <= common {
            let ours = left.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            let theirs = right.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            if ours != theirs { return UInt64(bigEndian: ours) < UInt64(bigEndian: theirs) }
            offset += 8
        }
        while offset < common {
            if left[offset] != right[offset] { return left[offset] < right[offset] }
            offset += 1
        }
        return left.count < right.count
    }
}

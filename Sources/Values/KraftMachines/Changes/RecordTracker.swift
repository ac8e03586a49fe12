import RaftCore

/// Finds out which records each log entry has changed, without any code in the state machine.
///
/// While a batch is applied, `Records` tells the tracker of each key that it writes. After an entry,
/// each such key whose record differs is one change. A command can also replace `records` as a whole,
/// for example with an earlier copy. The sums of all records reveal that, because the changes then
/// don't add up.
///
/// `@unchecked Sendable`: it is part of `Records` only during one batch.
final class RecordTracker: @unchecked Sendable {
    private struct Write {
        var key: [UInt8]
        var old: StoredRecord?
        var new: StoredRecord?
        /// The bytes of `new`, if they were at hand.
        var encoded: [UInt8]?
    }

    private let log: ChangeLog
    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    @exclusivity(unchecked) private var writes: [Write] = []
    /// The sum of all records before the current entry.
    @exclusivity(unchecked) private var sum: RecordSum = RecordSum()

    init(_ log: ChangeLog) { self.log = log }

    func begin<Value>(_ records: inout Records<Value>) {
        (records.tracker, sum) = (self, records.table.sum)
    }

    func wrote(_ key: [UInt8], old: StoredRecord?, new: StoredRecord?, encoded: [UInt8]? = nil) {
        writes.append(Write(key: key, old: old, new: new, encoded: encoded))
    }

    /// Notes the entry's changes in the log, and begins the next entry.
    func endEntry<Value>(at index: LogIndex, _ records: inout Records<Value>) {
        if writes.count > 1 { combineWritesOfEachKey() }
        let actual: RecordSum = records.table.sum
        if !addsUp(to: actual) {
            writes = writes.map { Write(key: $0.key, old: $0.old, new: records.table[$0.key]) }
            if !addsUp(to: actual) { log.markIncomplete() }
        }
        log.position = index.rawValue
        for write in writes where write.old?.sum.digest != write.new?.sum.digest { note(write) }
        writes.removeAll(keepingCapacity: true)
        sum = actual
        if records.tracker !== self { records.tracker = self }
    }

    private func combineWritesOfEachKey() {
        // Most entries write so few keys that a dictionary would cost more than a search.
        let isFew: Bool = writes.count <= 32
        var offsets: [[UInt8]: Int] = [:]  // ordered: only for look-ups
        var count: Int = 0
        for index in writes.indices {
            let key: [UInt8] = writes[index].key
            if let offset = isFew
                ? (0..<count).first(where: { writes[$0].key == key }) : offsets[key]
            {
                (writes[offset].new, writes[offset].encoded) = (
                    writes[index].new, writes[index].encoded
                )
                continue
            }
            if !isFew { offsets[key] = count }
            writes.swapAt(count, index)
            count += 1
        }
        writes.removeLast(writes.count - count)
    }

    private func addsUp(to actual: RecordSum) -> Bool {
        var expected: RecordSum = sum
        for write in writes {
            if let old = write.old { expected -= old.sum }
            if let new = write.new { expected += new.sum }
        }
        return expected.isLike(actual)
    }

    private func note(_ write: Write) {
        write.key.withUnsafeBytes { key in
            guard let new = write.new else { return log.note(key, nil) }
            (write.encoded ?? new.encodedValue).withUnsafeBytes { log.note(key, $0) }
        }
    }
}

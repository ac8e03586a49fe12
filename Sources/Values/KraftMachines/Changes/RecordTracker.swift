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
    private typealias Writes = UnsafeMutableBufferPointer<Write>
    fileprivate typealias Extent = (start: Int, count: Int)

    /// The extents are in `bytes`.
    private struct Write {
        var key: Extent
        var old: RecordSummary?
        var new: RecordSummary?
        /// The value of `new`, if its bytes were at hand.
        var encoded: Extent?
    }

    /// Unmanaged, because the log owns the tracker. Only `endEntry` uses the log, whose batch is still applied then.
    private let log: Unmanaged<ChangeLog>
    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    @exclusivity(unchecked) private var writes = ScratchList<Write>()
    @exclusivity(unchecked) private var bytes = ScratchList<UInt8>()
    /// The sum of all records before the current entry.
    @exclusivity(unchecked) private var sum = RecordSum()

    init(_ log: ChangeLog) { self.log = .passUnretained(log) }

    @inline(__always)
    func begin(_ records: inout RecordStorage) {
        sum = records.tree.sum
        guard records.tracker.map({ ObjectIdentifier($0) }) != ObjectIdentifier(self) else {
            return
        }
        RecordStorage.makeUnique(&records)
        records.tracker = self
    }

    /// Whether no write waits for the end of its entry.
    var isIdle: Bool { writes.count == 0 }

    func wrote(
        _ key: UnsafeRawBufferPointer, old: RecordSummary?, new: RecordSummary?,
        encoded: UnsafeRawBufferPointer?
    ) {
        let write = Write(key: keep(key), old: old, new: new, encoded: encoded.map { keep($0) })
        writes.extend(by: 1).initialize(to: write)
    }

    private func keep(_ added: UnsafeRawBufferPointer) -> Extent {
        UnsafeMutableRawBufferPointer(start: bytes.extend(by: added.count), count: added.count)
            .copyMemory(from: added)
        return (bytes.count - added.count, added.count)
    }

    /// Notes the entry's changes in the log, and begins the next entry.
    func endEntry(at index: LogIndex, _ records: inout RecordStorage) {
        if writes.count > 0 || !sum.isLike(records.tree.sum) {
            log._withUnsafeGuaranteedRef { noteWrites(at: index, to: records, in: $0) }
            writes.removeAll()
            bytes.removeAll()
        }
        begin(&records)
    }

    private func noteWrites(at index: LogIndex, to records: RecordStorage, in log: ChangeLog) {
        let bytes = UnsafeRawBufferPointer(bytes.elements)
        let writes: Writes = writes.count > 1 ? combineWritesOfEachKey(bytes) : writes.elements
        if !addsUp(writes, to: records.tree.sum) {
            for index in writes.indices {
                writes[index].new =
                    records.tree.search(bytes.part(writes[index].key)).record?.summary
                writes[index].encoded = nil
            }
            if !addsUp(writes, to: records.tree.sum) { log.markIncomplete() }
        }
        log.position = index.rawValue
        for index in writes.indices where writes[index].old?.digest != writes[index].new?.digest {
            let key: UnsafeRawBufferPointer = bytes.part(writes[index].key)
            if let encoded = writes[index].encoded {
                log.note(key, bytes.part(encoded))
            } else if writes[index].new != nil, let record = records.tree.search(key).record {
                var value = ByteWriter(capacity: record.byteCount)
                record.encodeValue(into: &value)
                value.bytes.withUnsafeBytes { log.note(key, $0) }
            } else {
                log.note(key, nil)
            }
        }
    }

    private func combineWritesOfEachKey(_ bytes: UnsafeRawBufferPointer) -> Writes {
        let writes: Writes = writes.elements
        // Most entries write so few keys that a dictionary would cost more than a search.
        let isFew: Bool = writes.count <= 32
        var offsets: [[UInt8]: Int] = [:]  // ordered: only for look-ups
        var count: Int = 0
        for index in writes.indices {
            let write: Write = writes[index]
            let key: UnsafeRawBufferPointer = bytes.part(write.key)
            if let offset = isFew
                ? (0..<count).first(where: { isSame(bytes.part(writes[$0].key), key) })
                : offsets[Array(key)]
            {
                (writes[offset].new, writes[offset].encoded) = (write.new, write.encoded)
                continue
            }
            if !isFew { offsets[Array(key)] = count }
            writes[count] = write
            count += 1
        }
        return Writes(rebasing: writes[..<count])
    }

    private func addsUp(_ writes: Writes, to actual: RecordSum) -> Bool {
        var expected: RecordSum = sum
        for index in writes.indices {
            if let old = writes[index].old { expected -= RecordSum(old) }
            if let new = writes[index].new { expected += RecordSum(new) }
        }
        return expected.isLike(actual)
    }
}

extension UnsafeRawBufferPointer {
    fileprivate func part(_ extent: RecordTracker.Extent) -> Self {
        Self(rebasing: self[extent.start..<extent.start + extent.count])
    }
}

import KraftMachines
import KraftRouting
import RaftCore

/// Gives the store a feed of changes. The table notes each value that it writes or removes, so the
/// feed shows expiry and eviction as deletions.
extension KeyValueStore: FollowableState {
    package mutating func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing _: KeyOwnership?,
        replies: inout ReplyBuffer,
        noting log: ChangeLog
    ) {
        table.log = log
        defer { table.log = nil }
        if let advance {
            log.position = advance.index.rawValue
            self.advance(at: advance)
        }
        apply(batch, replies: &replies)
    }

    package mutating func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool {
        interval.start.withUnsafeBytes { start in
            // One key isn't worth sorting the table.
            if interval.isOneKey {
                guard let location = table.find(start, hash: table.hash(of: start)),
                    !table.expiry(at: location).isOver(at: clock)
                else { return true }
                let version: UInt64 = table.version(at: location).rawValue
                _ = table.withValue(at: location) { visit(start, $0, version) }
                return true
            }
            guard table.sortKeys(limit: KeyValueStore.sortLimit) else { return false }
            table.readInOrder(from: start, at: clock) {
                interval.contains($0.key) && visit($0.key, $0.value, $0.version.rawValue)
            }
            return true
        }
    }
}

extension TransactionTable {
    /// The version of the write that a transaction has prepared for a key.
    func preparedVersion(of key: UnsafeRawBufferPointer) -> LogIndex? {
        if case .record(_, let version, _)? = lock(on: key)?.effect { version } else { nil }
    }
}

extension StoreRecord {
    /// The version with which a feed shows that the record has expired, if a transaction has prepared a
    /// write of its key. That write has its version already, so the deletion must not have a higher one.
    func expiryVersion(prepared: LogIndex?) -> UInt64? {
        // A write that changes only the expiry keeps the record's version.
        prepared.map { $0 > version ? $0.rawValue - 1 : $0.rawValue }
    }
}

import KraftRouting

/// A state machine whose changes can be followed key by key.
package protocol FollowableState {
    /// Gets a record, and returns whether it wants the next one. `version` is nil if the machine
    /// keeps none.
    typealias RecordVisitor = (
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ version: UInt64?
    ) -> Bool

    static var isFollowable: Bool { get }

    /// Calls `advance(at:)` if `advance` is set, applies the batch, and notes each change in `log`.
    /// All replicas must note the same changes for an entry.
    ///
    /// - Parameter owned: The group's keys, if its commands are subject to a `KeyAudit`.
    mutating func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing owned: KeyPart?,
        replies: inout ReplyBuffer, noting log: ChangeLog)

    /// Visits the records in an interval, in the order of their keys. It may rearrange the machine's
    /// memory, but doesn't change its state.
    ///
    /// - Returns: False if it has only made progress in sorting the keys, and must be called again.
    mutating func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool
}

/// Marks a `RecordStateMachine` of Kraft's own that has no feed, so that its records don't push
/// those of other machines out of the node's journals.
package protocol UnfollowedStateMachine {}

extension TransactionalMachine: FollowableState where Machine: RecordStateMachine {
    package static var isFollowable: Bool { !(Machine.self is any UnfollowedStateMachine.Type) }

    package mutating func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing owned: KeyPart?,
        replies: inout ReplyBuffer, noting log: ChangeLog
    ) {
        if owned != nil, program.recordKind == nil {
            program.recordKind = support.kind(at: program.step)
        }
        let tracker = RecordTracker(log)
        let undoLog = RecordUndoLog(audit: owned.map(KeyAudit.init))
        undoLog.target = support.target(at: program.step)
        withRecords {
            tracker.begin(&$0)
            undoLog.begin(&$0.storage)
        }
        if let advance {
            self.advance(at: advance)
            withRecords { tracker.endEntry(at: advance.index, &$0) }
        }
        let lastMarked: Int = batch.entries.lastIndex { TransactionMark.begins($0.bytes) } ?? -1
        for offset in 0..<batch.count where !replies.isStopped {
            if undoLog.hasDefaultBatch, offset > lastMarked, !hasLocks, !isSealed {
                undoLog.tracker = tracker
                withLocks(in: undoLog.audit) { $0.apply(batch.from(offset), replies: &replies) }
                break
            }
            let isCommand: Bool = !TransactionMark.begins(batch.entries[offset].bytes)
            undoLog.audit?.begin(nil)
            apply(batch.only(offset), replies: &replies)
            if !isCommand { undoLog.target = support.target(at: program.step) }
            withLocks(in: isCommand ? undoLog.audit : nil) {
                $0.withRecords {
                    if isCommand {
                        undoLog.settle(&$0.storage, &replies)
                    } else {
                        undoLog.settle(&$0.storage, isCommand: false)
                    }
                    tracker.endEntry(at: batch.index(at: offset), &$0)
                }
            }
        }
        undoLog.detach()
        withRecords { $0.tracker = nil }
    }

    package func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool {
        let pages: RecordPages = machine.records.table
        var location: RecordLocation = pages.location(of: interval.start)
        var value: ByteWriter = ByteWriter()
        while location != pages.end {
            let record: StoredRecord = pages[location]
            value.removeAll()
            record.encodeValue(into: &value)
            let wantsMore: Bool = record.key.withUnsafeBytes { key in
                interval.contains(key) && value.bytes.withUnsafeBytes { visit(key, $0, nil) }
            }
            guard wantsMore else { break }
            location = pages.location(after: location)
        }
        return true
    }
}

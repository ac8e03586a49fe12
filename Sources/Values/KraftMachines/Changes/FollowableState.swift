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
        let (tracker, undoLog): (RecordTracker, RecordUndoLog) = (log.unusedTracker(), log.undoLog)
        undoLog.audit(owned)
        undoLog.target = support.target(at: program.step)
        withRecords {
            tracker.begin(&$0)
            undoLog.begin(&$0)
        }
        if let advance {
            self.advance(at: advance)
            withRecords { tracker.endEntry(at: advance.index, &$0) }
        }
        let lastMarked: Int = batch.entries.lastIndex { TransactionMark.begins($0.bytes) } ?? -1
        for offset in 0..<batch.count where !replies.isStopped {
            if hasDefaultBatch, offset > lastMarked, !hasLocks, !isSealed {
                undoLog.tracker = tracker
                withLocks(in: undoLog.audit) { $0.applyToMachine(batch.from(offset), &replies) }
                break
            }
            let isCommand: Bool = !TransactionMark.begins(batch.entries[offset].bytes)
            undoLog.audit?.begin(nil)
            apply(batch.only(offset), replies: &replies)
            if undoLog.hasDefaultBatch { hasDefaultBatch = true }
            if !isCommand { undoLog.target = support.target(at: program.step) }
            withLocks(in: isCommand ? undoLog.audit : nil) {
                $0.withRecords {
                    if isCommand {
                        undoLog.settle(&$0, &replies)
                    } else {
                        undoLog.settle(&$0, isCommand: false)
                    }
                    tracker.endEntry(at: batch.index(at: offset), &$0)
                }
            }
        }
        undoLog.end()
        withRecords {
            RecordStorage.makeUnique(&$0)
            $0.tracker = nil
        }
    }

    package func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool {
        let tree: RecordTree = machine.records.table.copy()
        var value = ByteWriter()
        tree.visit(from: tree.location(of: interval.start)) { record in
            guard interval.contains(record.key) else { return false }
            value.removeAll()
            record.encodeValue(into: &value)
            return value.bytes.withUnsafeBytes { visit(record.key, $0, nil) }
        }
        return true
    }
}

/// A state machine whose changes can be followed key by key.
package protocol FollowableState {
    /// Gets a record, and returns whether it wants the next one. `version` is nil if the machine
    /// keeps none.
    typealias RecordVisitor = (
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ version: UInt64?
    ) -> Bool

    /// Calls `advance(at:)` if `advance` is set, applies the batch, and notes each change in `log`.
    /// All replicas must note the same changes for an entry.
    ///
    /// - Parameter ownership: The group's keys, if its commands are subject to a `KeyAudit`.
    mutating func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        replies: inout ReplyBuffer, noting log: ChangeLog)

    /// Visits the records in an interval, in the order of their keys. It may rearrange the machine's
    /// memory, but doesn't change its state.
    ///
    /// - Returns: False if it has only made progress in sorting the keys, and must be called again.
    mutating func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool
}

import RaftCore

/// Tells the call that opens a group whether this program can read the group's snapshot.
extension Engine {
    /// Whether the group's state machine is reading a snapshot, and nothing has failed so far.
    package func isReadingSnapshot(_ slot: GroupSlot) -> Bool {
        !isFenced && isRestoring(slot) && summary(at: slot).state == .running
    }

    /// The group's snapshot, if the group is `unrestored`.
    package func unrestoredSnapshot(of slot: GroupSlot) -> SnapshotName? {
        summary(at: slot).state == .unrestored ? status(of: slot).snapshot?.name : nil
    }

    /// Gives the snapshot of an `unrestored` group to its state machine again.
    package mutating func retryRestore(of slot: GroupSlot) { restore(slot) }
}

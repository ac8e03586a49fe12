import RaftCore

// The snapshot IO that the engine orders through `Effects`. The engine does no IO itself. Its
// driver executes each order after the turn (one round of events), and answers with the named
// `Event`.

/// Capture the group's state machine as it is **now**, in the turn that executes this effect.
/// Exactly the entries up to `name.position` are applied. Then, off the event loop, write the file
/// with `SnapshotEncoder`, sync it, give it its name, and sync the folder. Answered by
/// `snapshotCaptured` or `snapshotCaptureFailed`.
package struct SnapshotCapture: Sendable {
    package var slot: GroupSlot
    package var name: SnapshotName
    /// The engine's own state of the group: sessions, epoch, members. Written to the file before
    /// the machine's pieces.
    package var engineState: [UInt8]
    /// For a machine that keeps its state on disk: persist that state with this checkpoint first.
    /// If `name.isStub`, the file gets none of the machine's data.
    package var checkpoint: DiskCheckpoint?
    /// Whether the machine may write its pieces compactly, which needs `AuditLevel.footprints`.
    package var isCompact: Bool = false
}

/// Read part of a snapshot file. Answered by `snapshotRead` or `snapshotReadFailed`.
package struct SnapshotRead: Sendable {
    package typealias ID = UInt64
    package var id: ID
    package var name: SnapshotName
    package var offset: Int
    package var count: Int
}

/// Write the next bytes of another node's snapshot to its unfinished file. The write at offset 0
/// creates the file anew. After the last write, sync the file, give it its name, and sync the
/// folder, so that it appears completely or not at all. Only one write per snapshot is in flight.
/// If a removal of the same name was ordered in this turn or an earlier one, do it first. Answered
/// by `snapshotWritten` or `snapshotWriteFailed`.
package struct SnapshotWrite: Sendable {
    package typealias ID = UInt64
    package var id: ID
    package var name: SnapshotName
    package var offset: Int
    package var bytes: [UInt8]
    package var isLast: Bool
}

/// Restore the group's state machine from a snapshot. Off the event loop, read and check the whole
/// file with `SnapshotDecoder` and pass the pieces to the machine. Until the answer (`restored` or
/// `restoreFailed`), nothing else uses the machine. Don't answer if the replica was removed:
/// another one in its slot may be waiting for its own machine.
package struct SnapshotRestore: Sendable {
    package var slot: GroupSlot
    package var name: SnapshotName
    /// The state comes from a split, and there is no file. Open the group if it isn't open, and
    /// give its machine the part that was split off another machine under this name (see
    /// `ApplyWork.Parting`). The answer needs no engine state.
    package var isOfPart = false
}

/// Why a state machine could not be restored from a snapshot.
package enum RestoreFailure: Error, Hashable, Sendable {
    /// The file is damaged or missing, so the state is lost on this node.
    case damaged
    /// The file is valid, but this version of the program can't use it. Another version may.
    case refused
    /// The system could not read the file. Retrying may help.
    case unreadable
}

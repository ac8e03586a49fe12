import RaftCore

/// What a state machine may know about the entry that it is applying. The same on all replicas.
public struct ApplyContext: Hashable, Sendable {
    /// The entry's index in the group's log. Increases from command to command, with gaps. Only the
    /// commands of a transaction have the same. A hand-over, a restore or a recovery adds an offset to it.
    public var index: LogIndex
    /// The reading of the group's clock. Never less than for an earlier entry.
    public var time: GroupTime

    @inlinable public init(index: LogIndex, time: GroupTime = .zero) {
        self.index = index
        self.time = time
    }
}

import KraftRouting
import RaftCore

/// A leader's steps in a consistent backup of many groups. The backup is a "cut": a state that all
/// groups had at the same moment. See docs/decisions/0040-backups.md.
///
/// 1. `pause` each group, wait until it `isAtRest`, and take its `backupMark`, which changes
///    whenever the group applies a command.
/// 2. When all groups have a mark, make a linearizable read in each, `freeze` it, and `endPause`.
///
/// `freeze` fails if the mark has changed. So if all groups can be frozen, they had these states
/// together between the two steps. The pause only makes that likely: no guarantee depends on it.
extension Engine {
    /// The group's term, key ranges and count of applied commands. Nil unless this node leads the
    /// group and has applied the entries of all earlier terms.
    ///
    /// - Parameter firstPart: The keys that the group owns if it doesn't track them itself.
    package func backupMark(of slot: GroupSlot, firstPart: KeyPart?) -> BackupMark? {
        guard !isFenced, groups.isValid(slot) else { return nil }
        return groups[slot].backupMark(firstPart: firstPart, pieceSizeBytes: pieceSizeBytes)
    }

    /// Lets a group's new proposals wait on this node, at most until `end`. Reads go on.
    package mutating func pause(_ slot: GroupSlot, until end: Instant) {
        groups[slot].pause(until: end)
        noteDeadline(end, slot)
        touch(slot)
    }

    package mutating func endPause(_ slot: GroupSlot, now: Instant) {
        guard groups[slot].isPaused else { return }
        groups[slot].endPause()
        // At once, so that later proposals don't overtake those that have waited.
        unpark(slot, now: now)
        touch(slot)
    }

    /// Ends the pause if its time is up. Returns the time at which to call this again.
    mutating func expirePause(of slot: GroupSlot, now: Instant) -> Instant {
        guard groups[slot].isPaused else { return .never }
        let next: Instant = groups[slot].expirePauses(now: now)
        if next == .never {
            unpark(slot, now: now)
            touch(slot)
        }
        return next
    }

    /// Like `pause`, but transactions release their locks meanwhile, and take no others. Zero ends this.
    package mutating func drain(_ slot: GroupSlot, until end: Instant, now: Instant) {
        groups[slot].drain(until: end)
        if end == .zero { unpark(slot, now: now) } else { noteDeadline(end, slot) }
        touch(slot)
    }

    /// Nil unless this node leads the group, and has applied the entries of all earlier terms.
    package func ledTerm(of slot: GroupSlot) -> Term? { groups[slot].ledTerm }

    /// Whether all proposals that this node has accepted as the group's leader are applied.
    package func isAtRest(_ slot: GroupSlot) -> Bool {
        !groups[slot].proposals.hasStaged && !groups[slot].proposals.hasLogged
    }

    /// Captures the group's state as its file of the backup. Nil if the group has changed since
    /// `mark`.
    ///
    /// - Parameter cut: The same random number for all groups of a backup. It is part of each
    ///   file's name.
    /// - Parameter snapshot: Captures the group's state machine as it is now.
    package func freeze(
        _ slot: GroupSlot, since mark: BackupMark, cut: UInt64, snapshot: () -> any StateSnapshot
    ) -> FrozenGroup? {
        guard let current = backupMark(of: slot, firstPart: mark.owned),
            current.isUnchanged(since: mark),
            !current.isClosed, !groups[slot].isApplying, mayPersist(slot),
            let term = groups[slot].raft.log.term(at: current.appliedIndex)
        else { return nil }
        // Each file says which keys it has, so a reader can tell whether one is missing.
        var state = appliedState(of: slot)
        state.keyRange = state.keyRange ?? KeyRangeState(descriptor: current.descriptor)
        state.keyRange?.restoration = nil
        let position = EntryPosition(index: current.appliedIndex, term: term)
        return FrozenGroup(
            SnapshotName(group: current.id, position: position, nonce: cut), state, snapshot())
    }
}

extension Group {
    fileprivate var ledTerm: Term? { canBeMarked ? raft.term : nil }

    fileprivate func backupMark(firstPart: KeyPart?, pieceSizeBytes: Int) -> BackupMark? {
        guard canBeMarked else { return nil }
        let epoch: Epoch = epoch
        let first: Descriptor? = firstPart.map { Descriptor(owned: $0, epoch: epoch) }
        guard let descriptor = keyRange?.descriptor ?? first else { return nil }
        var restoration = keyRange?.restoration
        restoration?.staged = []
        return BackupMark(
            name: name, id: id, term: raft.term, appliedIndex: appliedIndex,
            commandCount: commandsApplied,
            descriptor: descriptor, restoration: restoration, pieceSizeBytes: pieceSizeBytes)
    }

    fileprivate var canBeMarked: Bool {
        guard isRunning, raft.isLeader, !isDamaged, !isDivided else { return false }
        return !isRestoring && hasAppliedOwnTerm
    }

    /// Until when new proposals wait for a backup; zero if they don't.
    var pausedUntil: Instant {
        @inline(__always)
        get { cold.state?.pointee.pausedUntil ?? .zero }
        set {
            guard newValue != .zero || cold.state != nil else { return }
            cold.made().pointee.pausedUntil = newValue
        }
    }

    @inline(__always)
    var isPaused: Bool { pausedUntil != .zero || drainsUntil != .zero }

    @inline(__always)
    private var drainsUntil: Instant { cold.state?.pointee.drainsUntil ?? .zero }

    mutating func drain(until end: Instant) {
        if end != drainsUntil { cold.made().pointee.drainsUntil = end }
    }

    /// Returns when the next pause ends; `never` if none is left.
    fileprivate mutating func expirePauses(now: Instant) -> Instant {
        if pausedUntil <= now { endPause() }
        if drainsUntil <= now { drain(until: .zero) }
        return [pausedUntil, drainsUntil].filter { $0 != .zero }.min() ?? .never
    }

    enum PauseVerdict { case passes, waits, refused }

    /// What a pause does to a proposal.
    @inline(__always)
    func pauseVerdict(on payload: UnsafeRawBufferPointer, _ kind: EntryKind) -> PauseVerdict {
        guard isPaused else { return .passes }
        guard pausedUntil == .zero, raft.isLeader else { return .waits }
        return Group.drainVerdict(on: payload, kind)
    }

    /// Static, because a method would make each proposal copy the group.
    @inline(never)
    private static func drainVerdict(on payload: UnsafeRawBufferPointer, _ kind: EntryKind)
        -> PauseVerdict
    {
        guard kind == .command || kind == .sessionCommand
        else { return .waits }
        var reader = ByteReader(.init(rebasing: payload.dropFirst(kind.proposalHeaderSize)))
        guard reader.skipTransactionMark(), let step = try? TransactionCommand(from: &reader) else {
            return .waits
        }
        if case .atomic = step { return .waits }
        // An attempt that waited here would keep its locks in other groups.
        return step.share?.isEmpty == false ? .refused : .passes
    }
}

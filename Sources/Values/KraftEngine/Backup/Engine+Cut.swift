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
        guard !isFenced, groups.isValid(slot), groups[slot].canBeMarked else { return nil }
        let keyRange = groups[slot].keyRange
        let first = firstPart.map { Descriptor(owned: $0, epoch: groups[slot].epoch) }
        guard let descriptor = keyRange?.descriptor ?? first else { return nil }
        var restoration = keyRange?.restoration
        restoration?.staged = []
        return BackupMark(
            name: groups[slot].name, id: groups[slot].id, term: groups[slot].raft.term,
            appliedIndex: groups[slot].appliedIndex, commandCount: groups[slot].commandsApplied,
            descriptor: descriptor, restoration: restoration, pieceSizeBytes: pieceSizeBytes)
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
        guard groups[slot].pausedUntil <= now else { return groups[slot].pausedUntil }
        endPause(slot, now: now)
        return .never
    }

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
    var isPaused: Bool { pausedUntil != .zero }
}

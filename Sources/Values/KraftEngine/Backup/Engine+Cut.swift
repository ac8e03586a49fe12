import KraftRouting
import RaftCore

/// A leader's steps in taking a *cut*: the states that many groups had at the same moment. Backups and
/// reports need one. See docs/decisions/0040-backups.md.
///
/// 1. `pause` each group, wait until it `isAtRest`, and take its `cutMark`, which changes whenever the
///    group applies a command.
/// 2. When all groups have a mark, make a linearizable read in each, use its state, and `endPause`.
///
/// If no mark has changed by the second step, the groups had these states together between the two.
extension Engine {
    /// Nil unless this node leads the group, and has applied the entries of all earlier terms.
    package func cutMark(of slot: GroupSlot) -> CutMark? {
        guard !isFenced, groups.isValid(slot) else { return nil }
        return groups[slot].cutMark
    }

    /// The group's term, key ranges and count of applied commands. Nil unless this node leads the
    /// group and has applied the entries of all earlier terms.
    ///
    /// - Parameter firstPart: The keys that the group owns if it doesn't track them itself.
    package func backupMark(of slot: GroupSlot, firstPart: KeyPart?) -> BackupMark? {
        guard !isFenced, groups.isValid(slot) else { return nil }
        return groups[slot].backupMark(firstPart: firstPart, pieceSizeBytes: pieceSizeBytes)
    }

    /// Whether all proposals that this node has accepted as the group's leader are applied.
    package func isAtRest(_ slot: GroupSlot) -> Bool { groups[slot].hasAppliedProposals }

    /// What the state machine has packed for a hand-over that isn't over; nil if there is none.
    package func outgoingState(of slot: GroupSlot) -> [UInt8]? {
        guard let keyRange = groups[slot].keyRange, keyRange.descriptor.outgoing != nil else {
            return nil
        }
        return Parcel(keyRange.parcel)?.content ?? []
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
            current.cutMark == mark.cutMark,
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
    fileprivate var cutMark: CutMark? {
        guard canBeMarked else { return nil }
        return CutMark(id: id, term: raft.term, epoch: epoch, commandCount: commandsApplied)
    }

    fileprivate var hasAppliedProposals: Bool {
        !proposals.hasStaged && !proposals.hasLogged && !isApplying
    }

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
}

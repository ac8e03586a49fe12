import KraftRouting
import RaftCore

/// Restores a single group from a backup: the group "adopts" a snapshot from outside and starts
/// over with it. The caller asks `adoption` for a name and owner, rewrites the snapshot with them
/// (`SnapshotTranscoder`), and then calls `adopt`.
///
/// This node must be the group's only member. Then no other log can contradict it, and everything
/// durable here is committed. The state is installed like another replica's snapshot: first the
/// file, then one record that restarts the log after it. A crash leaves the group either unchanged
/// or with the whole state.
extension Engine {
    /// The name and owner that a snapshot must have for a group to adopt it.
    package struct Adoption: Hashable, Sendable {
        package var name: SnapshotName
        package var owner: SnapshotOwner

        package init(name: SnapshotName, owner: SnapshotOwner) {
            (self.name, self.owner) = (name, owner)
        }
    }

    /// How far the adopted state's index is after the end of the log. The gap leaves room for
    /// entries that are appended while the snapshot is being written.
    private static let adoptionGap: UInt64 = 1_000
    /// A backup's last index must be below this. There must be room for entries after it, and a new
    /// member must still accept a snapshot at that index as plausible.
    static let adoptionLimit: UInt64 = 1 << 60

    /// Returns the name and owner that a snapshot needs to replace the group's state. Doesn't
    /// change the group.
    ///
    /// - Parameter slot: The group.
    /// - Parameter index: The last entry that the snapshot covers in the group that it comes from.
    ///   This group continues after it, so that no index, and no version derived from one, is used
    ///   twice.
    /// - Throws: `unavailable` if this node doesn't run or lead the group, `conflict` if the group
    ///   has other members or tracks its key ranges, `badRequest` if `index` is too high.
    package mutating func adoption(
        of slot: GroupSlot, after index: LogIndex
    ) throws(KraftError) -> Adoption {
        try checkAdopter(slot)
        guard index.rawValue < Engine.adoptionLimit else {
            throw KraftError(
                .badRequest, "body: the backup ends at entry \(index)", group: groups[slot].name)
        }
        let raft = groups[slot].raft
        let last = max(raft.log.lastIndex.rawValue, index.rawValue)
        let position = EntryPosition(
            index: LogIndex(last + Engine.adoptionGap), term: raft.term)
        var owner: SnapshotOwner = groups[slot].asAdopter
        owner.partitionKey = firstPartitionKey(of: slot)
        return Adoption(
            name: SnapshotName(group: groups[slot].id, position: position, nonce: dice.next()),
            owner: owner)
    }

    private func checkAdopter(_ slot: GroupSlot) throws(KraftError) {
        guard !isFenced, groups.isValid(slot), groups[slot].isRunning,
            !groups[slot].isDamaged
        else { throw KraftError(.unavailable, "the group doesn't run here") }
        let (name, raft) = (groups[slot].name, groups[slot].raft)
        guard raft.isLeader, raft.canRead else {
            throw KraftError(
                .unavailable, "this node doesn't lead the group", group: name,
                leader: raft.leader.isNone ? nil : raft.leader)
        }
        let committed = raft.configuration(at: raft.commitIndex).membership
        guard committed.members.count == 1, raft.membership == committed else {
            throw KraftError(
                .conflict, "the group has other members: remove them first", group: name)
        }
        guard !groups[slot].hasKeyRange else {
            // The backup may hold keys that another group has now.
            throw KraftError(
                .conflict, "the group was split, and can't take over other keys", group: name)
        }
    }

    /// Restarts a group with a snapshot that is complete and durable here under its name. The
    /// group's current state is lost, so the caller must have checked in this same turn that it is
    /// empty. Reads are answered again once the machine has the state and the log records that
    /// durably.
    ///
    /// - Throws: The same errors as `adoption`, and `conflict` if the group has changed since
    ///   `adoption` was called. Then nothing is changed.
    package mutating func adopt(
        _ slot: GroupSlot, _ adoption: Adoption, byteCount: UInt64, now: Instant
    ) throws(KraftError) {
        try checkAdopter(slot)
        // An entry that isn't applied yet may be a write that is about to be acknowledged.
        guard groups[slot].isAsFound(by: adoption), groups[slot].isAtRest else {
            throw KraftError(
                .conflict, "the group has changed in the meantime: try again",
                group: groups[slot].name)
        }
        groups[slot].raft.stepDown(now: now, effects: &raftEffects)
        absorb(slot, now: now)
        let state = EngineState(
            name: groups[slot].name, incarnation: groups[slot].incarnation,
            epoch: groups[slot].epoch, configuration: adoption.owner.configuration, sessions: nil)
        install(
            slot, SnapshotReference(name: adoption.name, byteCount: byteCount), state, now: now)
        touch(slot)
    }
}

extension Group {
    /// Whether the term and members are the same as when `adoption` was made, and the log still
    /// ends before the adopted index.
    fileprivate func isAsFound(by adoption: Engine.Adoption) -> Bool {
        let position = adoption.name.position
        return id == adoption.name.group && raft.term == position.term
            && raft.configuration(at: raft.commitIndex) == adoption.owner.configuration
            && raft.log.lastIndex < position.index
    }

    /// Its whole log is applied, and no proposals are waiting.
    fileprivate var isAtRest: Bool {
        appliedIndex == raft.log.lastIndex && !isApplying && !isRestoring
            && !proposals.hasStaged && !proposals.hasLogged
    }
}

extension Group {
    /// What an adopted snapshot keeps of this group.
    fileprivate var asAdopter: SnapshotOwner {
        SnapshotOwner(
            name: name, incarnation: incarnation, epoch: epoch,
            configuration: raft.configuration(at: raft.commitIndex))
    }
}

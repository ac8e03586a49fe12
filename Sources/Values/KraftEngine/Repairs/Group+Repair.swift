import RaftCore

/// Quorum checks and bookkeeping for a group with damaged replicas. `Engine+Repair` uses them to
/// decide when a leader can replace such a replica.
///
/// A replica is *damaged* if it may have lost a vote or an acknowledged entry, and *sound*
/// otherwise. A `position` is an index into the members of the group's configuration.
extension Group {
    /// The members on nodes for which `isUsable` is true. Leaves out damaged replicas, because
    /// nothing they say counts.
    func soundMembers(on isUsable: (NodeID) -> Bool) -> MemberSet {
        var sound = MemberSet()
        let members = raft.membership.members
        let damaged = damagedMembers
        for position in members.indices
        where isUsable(members[position].node) && !damaged.contains(members[position]) {
            sound.insert(position)
        }
        return sound
    }

    /// Whether a node can commit together with the nodes that it hears from.
    // ordered: looked up only
    func canCommit(_ node: NodeID, hearing reach: Set<NodeID>) -> Bool {
        raft.membership.isQuorum(soundMembers { $0 == node || reach.contains($0) })
    }

    /// Whether a change would make the group depend on damaged members. Neither the change nor
    /// anything after it could then be committed, so it waits until they are replaced.
    func dependsOnDamaged(after change: MembershipChange) -> Bool {
        guard hasDamagedMembers else { return false }
        let damaged = damagedMembers
        let position = EntryPosition(index: raft.log.lastIndex.next, term: raft.term)
        guard let next = try? raft.membership.begin(change, at: position) else { return false }
        let voters = next.goal?.voters ?? next.voters
        let sound = next.members.indices.count {
            voters.contains($0) && !damaged.contains(next.members[$0])
        }
        return sound <= voters.count / 2
    }

    /// Whether the live, sound members are a quorum both with and without the member at `position`.
    /// Only then can they commit its replacement and everything that follows.
    ///
    /// - `alive`: the sound members on live nodes. This replica is always counted.
    func canReplace(_ position: Int, alive: MemberSet) -> Bool {
        let membership = raft.membership
        var sound = alive
        if let own = membership.position(of: raft.replica) { sound.insert(own) }
        var rest = membership.voters
        rest.remove(position)
        return membership.isQuorum(sound) && sound.intersection(rest).count > rest.count / 2
    }

    /// Whether the replacement of a damaged member has caught up and taken over its role.
    func isWhole(_ position: Int) -> Bool {
        let membership = raft.membership
        return membership.goal == nil && raft.isMembershipCommitted
            && !membership.returning.contains(position)
            && !damagedMembers.contains(membership.members[position])
            && raft.progress[position].state == .replicate
            && raft.progress[position].match > .zero
    }

    /// Whether a member's replacement has caught up, so that it can get its vote back.
    func canReturn(_ position: Int, lagLimit: Int) -> Bool {
        let progress = raft.progress[position]
        return progress.state == .replicate && progress.match > .zero
            && raft.log.lastIndex - progress.match <= lagLimit
            && !damagedMembers.contains(raft.membership.members[position])
    }

    /// Whether this replica is an initial member of a group that wasn't split off another, and has
    /// neither voted nor stored anything.
    var isBlank: Bool {
        raft.replica.id == .initial && beginning.origin == nil && raft.log.lastIndex == .zero
            && raft.hardState == HardState()
    }

    // MARK: Damage and repair

    /// Both the state and the entries that led to it are lost, so the replica is damaged.
    mutating func stateLost() {
        restoreFailure = nil
        isDamaged = true
    }

    /// Another first member has reported that it is blank.
    mutating func noteBlankMember(_ other: Replica) {
        var blank = blankMembers
        if !blank.contains(other) { blank.append(other) }
        blankMembers = blank
    }

    /// Whether all other first members have reported that they are blank.
    var areOtherMembersBlank: Bool {
        let (own, blank) = (raft.replica, blankMembers)
        return base.members.allSatisfy { $0 == own || blank.contains($0) }
    }

    /// The group has turned out to be new, so this replica can't have lost anything.
    mutating func clearDamage() { isDamaged = false }

    /// The engine doesn't call `repairDue` until the timer is set again.
    mutating func cancelRepairTimer() { setRepairTimer(to: .never) }

    /// As leader, this replica takes no further step of a repair before `time`.
    mutating func postponeRepairs(until time: Instant) { nextRepair = time }

    /// Sets the repair timer to the time at which the next step of a repair is allowed.
    mutating func awaitNextRepair() { setRepairTimer(to: nextRepair) }

    // MARK: Vouching

    /// Records, for each member that this term's newest configuration adds, the boot epoch of its
    /// node (the time from one start to the next). A replica that was added in its node's current
    /// boot epoch can't have existed there before, so the node can't have forgotten it.
    ///
    /// - `boot`: the random number of a node's current boot epoch; 0 if it isn't known.
    mutating func noteVouchers(_ boot: (NodeID) -> UInt64) {
        let index = raft.configurations[raft.configurations.count - 1].index
        guard raft.log.term(at: index) == raft.term else { return }
        let position = EntryPosition(index: index, term: raft.term)
        let members = raft.membership.members
        vouchers.removeAll { !members.contains($0.replica) }
        for member in members
        where member.id.added == position && !vouchers.contains(where: { $0.replica == member }) {
            vouchers.append(.init(replica: member, boot: boot(member.node)))
        }
    }

    /// The boot epoch of its node in which the replica was added; 0 if unknown.
    func voucher(for replica: Replica) -> UInt64 {
        vouchers.first { $0.replica == replica }?.boot ?? 0
    }
}

/// In which boot epoch of its node a replica was added; 0 if that isn't known.
struct Voucher {
    var replica: Replica
    var boot: UInt64
}

/// Membership changes (chapter 4 of the Raft dissertation): learners that catch up, joint
/// consensus, removal.
///
/// A configuration takes effect as soon as it is in the log, committed or not. A leader begins a
/// change only when the configuration before it is committed, and also an entry of the leader's own
/// term. The dissertation lacked the second condition (bug of 2015).
///
/// A change has up to three entries: *staging*, in which new voters catch up as learners, the joint
/// configuration, and the final configuration. `Membership` computes these steps, and this file
/// decides when the leader appends each of them.
extension Raft {
    /// Why a change can't begin now.
    package enum ChangeRefusal: Error, Hashable, Sendable {
        case notLeader
        /// Another change is in progress and doesn't give way, or the leader is too new or is
        /// handing over: try again.
        case busy
        case invalid(reason: String)
    }

    /// Whether the current configuration is committed.
    package var isMembershipCommitted: Bool {
        configurations[configurations.count - 1].index <= commitIndex
    }

    /// Begins a change and returns the position of its first entry, which identifies it. This
    /// leader or the next one takes all further steps. The change is over when it is the one in
    /// `Membership.finished` of a committed configuration.
    package mutating func propose(
        _ change: MembershipChange, now: Instant, effects: inout RaftEffects
    ) throws(ChangeRefusal) -> EntryPosition {
        guard role == .leader else { throw .notLeader }
        guard !isTransferring, isMembershipCommitted,
            membership.goal == nil || membership.givesWay(to: change),
            commitIndex >= leadership.termStartIndex
        else { throw .busy }
        let position = nextPosition
        do {
            appendMembership(try membership.begin(change, at: position), &effects)
        } catch { throw .invalid(reason: error.reason) }
        resumeChange(now: now)
        return position
    }

    /// Begins to replace a member whose replica is lost, and returns the position that identifies
    /// the change. If the member was a voter, its new replica is a learner in
    /// `Membership.returning`.
    package mutating func replace(
        _ member: Replica, now: Instant, effects: inout RaftEffects
    ) throws(ChangeRefusal) -> EntryPosition {
        guard role == .leader else { throw .notLeader }
        guard let index = membership.position(of: member), index != selfPosition else {
            throw .invalid(reason: "not a member")
        }
        // A change that waits for this new member can continue with its replacement.
        let isFree =
            membership.goal == nil || membership.onlyReturnsVotes
            || membership.isStaging && membership.isNewcomer(index)
        guard !isTransferring, isMembershipCommitted, isFree,
            commitIndex >= leadership.termStartIndex
        else {
            throw .busy
        }
        let position = nextPosition
        do {
            appendMembership(try membership.replacing(index, at: position), &effects)
        } catch { throw .invalid(reason: error.reason) }
        return position
    }

    private var nextPosition: EntryPosition {
        EntryPosition(index: log.lastIndex.next, term: term)
    }

    /// Appends a configuration to the leader's own log.
    private mutating func appendMembership(_ next: Membership, _ effects: inout RaftEffects) {
        let index = log.lastIndex.next
        log.append(count: 1, term: term)
        install(next, at: index, &effects)
        effects.append = .init(
            first: index, count: 1, term: term, source: .membership, isTruncation: false)
    }

    /// Records the configuration in the entry at `index`, and puts it into effect.
    mutating func install(
        _ next: Membership, at index: LogIndex, _ effects: inout RaftEffects
    ) {
        configurations.append(.init(index: index, membership: next))
        activate(next, &effects)
    }

    /// Drops the configurations of truncated entries; the last one left is in effect again.
    mutating func truncateConfigurations(from index: LogIndex, _ effects: inout RaftEffects) {
        guard let last = configurations.last, last.index >= index else { return }
        while configurations.count > 1, configurations[configurations.count - 1].index >= index {
            configurations.removeLast()
        }
        activate(configurations[configurations.count - 1].membership, &effects)
    }

    /// Puts a membership into effect. A leader keeps the progress of the members that stay, and
    /// notes the dropped members, to tell them once their removal is committed.
    mutating func activate(_ next: Membership, _ effects: inout RaftEffects) {
        let old = membership
        membership = next
        selfPosition = next.position(of: replica) ?? -1
        effects.isMembershipChanged = true
        guard role == .leader else { return }
        let unknown = Progress(next: log.lastIndex.next, isReachable: true)
        let known = leadership.progress
        leadership.progress = next.members.map { member in
            guard let position = old.position(of: member) else { return unknown }
            return known[position]
        }
        for member in old.members where next.position(of: member) == nil && member != replica {
            leadership.dropped.append(member)
        }
    }

    /// The commit index rose: takes the next step of a change if that is due.
    mutating func settleMembership(now: Instant, effects: inout RaftEffects) {
        retireConfigurations()
        guard role == .leader, isMembershipCommitted else { return }
        if !leadership.dropped.isEmpty {
            for member in leadership.dropped {
                sendRemoved(to: member, &effects)
                // Its node now accepts a new replica in its place.
                if let position = membership.position(of: member.node),
                    leadership.progress[position].state != .unreachable
                {
                    reprobe(position)
                }
            }
            leadership.dropped = []
        }
        if membership.isJoint, commitIndex >= leadership.termStartIndex {
            guard let next = membership.next(at: nextPosition) else {
                preconditionFailure("a joint configuration has no next step")
            }
            appendMembership(next, &effects)
        } else if !membership.canLead(selfPosition), !isTransferring {
            transferBeforeLeaving(now: now, effects: &effects)
        }
    }

    // MARK: Catching up (section 4.2.1)

    /// Starts a catch-up round if a change is waiting for new members.
    mutating func resumeChange(now: Instant) {
        guard membership.isStaging else { return }
        leadership.stagingMark = log.lastIndex
        leadership.stagingRoundSince = now
        leadership.stagingDeadline = now + options.catchUpTimeout
    }

    /// Each round brings the new members to where the log ended when the round began. They have
    /// caught up when a round takes less than an election timeout. Then the joint configuration
    /// begins.
    mutating func advanceStaging(now: Instant, effects: inout RaftEffects) {
        guard isMembershipCommitted, commitIndex >= leadership.termStartIndex, !isTransferring,
            hasStaged(leadership.stagingMark), reachesNewMajority
        else { return }
        let isQuick = now - leadership.stagingRoundSince < options.electionTimeout
        leadership.stagingMark = log.lastIndex
        leadership.stagingRoundSince = now
        guard isQuick || hasStaged(leadership.stagingMark),
            let next = membership.next(at: nextPosition)
        else { return }
        leadership.stagingDeadline = .never
        appendMembership(next, &effects)
    }

    /// Extends the deadline when a new member acknowledges entries from before the change. Later
    /// entries don't count, so the change is abandoned if the member never catches up.
    mutating func extendCatchUp(to position: Int, now: Instant) {
        guard let goal = membership.goal, membership.awaited.contains(position),
            leadership.progress[position].match < goal.change.index
        else { return }
        leadership.stagingDeadline = max(leadership.stagingDeadline, now + options.catchUpTimeout)
    }

    /// Whether the leader is connected to a majority of the future voters. Voters may be lost
    /// during staging. A joint configuration can't be given up, so without that majority it would
    /// stop the group.
    private var reachesNewMajority: Bool {
        guard let voters = membership.goal?.voters else { return false }
        let reached = membership.members.indices.count {
            voters.contains($0)
                && ($0 == selfPosition || leadership.progress[$0].state != .unreachable)
        }
        return reached > voters.count / 2
    }

    /// Whether all new voters have the log up to `mark`.
    private func hasStaged(_ mark: LogIndex) -> Bool {
        guard let goal = membership.goal else { return false }
        for position in membership.members.indices
        where goal.voters.contains(position) && !membership.voters.contains(position) {
            guard leadership.progress[position].match >= mark else { return false }
        }
        return true
    }

    /// Gives up a change on request, while it waits for new members. The group returns to its
    /// earlier members. False if the change isn't at that step, or if this replica doesn't lead.
    package mutating func giveUp(_ change: EntryPosition, effects: inout RaftEffects) -> Bool {
        guard role == .leader, membership.isStaging, membership.goal?.change == change,
            !membership.onlyReturnsVotes, isMembershipCommitted
        else { return false }
        abandonStaging(&effects)
        return true
    }

    /// Gives up the change in progress, and drops the members that it has added.
    mutating func abandonStaging(_ effects: inout RaftEffects) {
        guard isMembershipCommitted, let before = membership.abandoned() else {
            // A change can't be given up before it is committed.
            leadership.stagingDeadline =
                membership.isStaging ? leadership.stagingDeadline + options.electionTimeout : .never
            return
        }
        leadership.stagingDeadline = .never
        appendMembership(before, &effects)
    }

    // MARK: Leaving

    /// A leader that may no longer lead transfers to the member with the longest log (section
    /// 4.2.2).
    private mutating func transferBeforeLeaving(now: Instant, effects: inout RaftEffects) {
        var best: Int?
        for position in membership.members.indices
        where position != selfPosition && membership.canLead(position)
            && leadership.progress[position].state != .unreachable
            && now >= leadership.progress[position].declinedUntil
        {
            if let best, leadership.progress[best].match >= leadership.progress[position].match {
                continue
            }
            best = position
        }
        guard let best else { return leave(now: now, effects: &effects) }
        beginTransfer(to: membership.members[best].node, now: now, effects: &effects)
    }

    /// Resigns, and marks this replica as removed if it is no longer a member.
    mutating func leave(now: Instant, effects: inout RaftEffects) {
        guard role == .leader else { return }
        resign(now: now, effects: &effects)
        if selfPosition < 0 { removed(&effects) }
    }

    private mutating func removed(_ effects: inout RaftEffects) {
        isRemoved = true
        electionDeadline = .never
        effects.isRemoved = true
    }

    /// Handles an inquiry from a replica that can't find its leader. A removed replica is told so.
    /// If this replica leads, it probes the sender, which thereby learns who leads.
    package mutating func onInquiry(from sender: Replica, effects: inout RaftEffects) {
        guard !isRemoved, !notifyIfRemoved(sender, effects: &effects), role == .leader,
            membership.position(of: sender) != nil
        else { return }
        peerConnected(sender.node)
    }

    /// Handles the notice that another replica may have lost data. Returns whether that replica is
    /// a member. If it is known to be removed, it is told so.
    package mutating func onDamaged(_ sender: Replica, effects: inout RaftEffects) -> Bool {
        guard !isRemoved, !notifyIfRemoved(sender, effects: &effects) else { return false }
        return membership.position(of: sender) != nil
    }

    /// Tells the sender of a request that it is no longer a member, if this replica knows that.
    ///
    /// The sender is no longer a member if the log is committed beyond the entry that added it, and
    /// the committed configuration leaves it out. It was removed, or its addition was never
    /// committed: terms never fall along a log, and a leader never rewrites entries of its own
    /// term.
    mutating func notifyIfRemoved(_ sender: Replica, effects: inout RaftEffects) -> Bool {
        guard configurations[0].index <= commitIndex,
            configurations[0].membership.position(of: sender) == nil,
            let committed = committedPosition, sender.id < ReplicaID(added: committed)
        else { return false }
        sendRemoved(to: sender, &effects)
        return true
    }

    private var committedPosition: EntryPosition? {
        log.term(at: commitIndex).map { EntryPosition(index: commitIndex, term: $0) }
    }

    private func sendRemoved(to member: Replica, _ effects: inout RaftEffects) {
        guard let committed = committedPosition else { return }
        effects.messages.append((member, .removed(.init(term: term, committed: committed))))
    }

    /// The group has committed beyond the entry that added this replica, without it as a member. It
    /// was removed, or its addition was never committed. It can't come back: no id is used twice.
    mutating func onRemoved(
        _ m: Message.Removed, now: Instant, effects: inout RaftEffects
    ) {
        guard replica.id < ReplicaID(added: m.committed) else { return }
        if role == .leader { resign(now: now, effects: &effects) }
        if role != .follower {
            becomeFollower(term, leader: .none, now: now, effects: &effects)
        }
        removed(&effects)
    }
}

import KraftRouting
import RaftCore

/// Gets a requested membership change started on the group's leader.
///
/// Any replica's node accepts the request and keeps it in `WaitingChanges`. A follower forwards it
/// to the leader, and retries until the deadline. The leader checks that the resulting voters would
/// have a working majority, and passes the change to the group's Raft core. The request ends there,
/// because Raft performs the remaining steps by itself.
extension Engine {
    /// Begins a membership change on the leader, whichever node that is.
    ///
    /// `token` completes when the change has begun. The reply identifies the change by an entry's
    /// position (term, then index). The change is over when `GroupStatus.finishedChange` names it.
    ///
    /// The request is refused with `conflict` while another change is in progress that doesn't give
    /// way to it, or if no majority of the resulting voters is alive and up to date. It is refused
    /// with `badChange` if it doesn't fit the current members.
    package mutating func changeMembers(
        _ slot: GroupSlot, _ change: MembershipChange, token: RequestToken, deadline: Instant,
        now: Instant
    ) {
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        guard groups.isValid(slot), groups[slot].isRunning else {
            return refuse(.local(token), .groupNotFound)
        }
        admitChange(slot, change, origin: .local(token), deadline: deadline, now: now)
    }

    /// Cancels a membership change that is still waiting for its added members to catch up.
    ///
    /// - Returns: False if the change is past that step, or if this node doesn't lead the group.
    package mutating func giveUp(
        _ change: EntryPosition, in slot: GroupSlot, now: Instant
    ) -> Bool {
        guard !isFenced, groups.isLive(slot), groups[slot].isRunning else { return false }
        let isGivenUp = groups[slot].raft.giveUp(change, effects: &raftEffects)
        absorb(slot, now: now)
        return isGivenUp
    }

    private mutating func admitChange(
        _ slot: GroupSlot, _ change: MembershipChange, origin: Origin, deadline: Instant,
        now: Instant
    ) {
        guard !groups[slot].changes.isFull else {
            return endChange(slot, origin, .refused(.overloaded, leader: .none), .start)
        }
        requests.admit()
        groups[slot].changes.add(
            WaitingChange(change, origin: origin, deadline: deadline, now: now))
        noteDeadline(deadline, slot)
        tryChanges(of: slot, now: now)
        // An idle group must wake up for the next try.
        touch(slot)
    }

    /// Begins the waiting changes, or asks the leader to. Retries until the deadline, because the
    /// leader may be unknown or too new.
    mutating func tryChanges(of slot: GroupSlot, now: Instant) {
        var index = 0
        while index < groups[slot].changes.count {
            let waiting = groups[slot].changes[index]
            if now >= waiting.deadline {
                drop(groups[slot].changes.remove(at: index), of: slot, .unavailable)
                continue
            }
            if now >= waiting.nextTry, !waiting.isAsked {
                groups[slot].changes.tried(index, now: now)
                if tryChange(of: slot, index, now: now) { continue }
            }
            noteDeadline(min(waiting.deadline, groups[slot].changes[index].nextTry), slot)
            index += 1
        }
    }

    /// True if the change no longer waits.
    private mutating func tryChange(of slot: GroupSlot, _ index: Int, now: Instant) -> Bool {
        let waiting = groups[slot].changes[index]
        guard groups[slot].raft.isLeader else {
            if case .local = waiting.origin { askForChange(of: slot, index) }
            return false
        }
        guard !groups[slot].dependsOnDamaged(after: waiting.change) else { return false }
        if let voters = voters(after: waiting.change, slot), !voters.haveMajority {
            // A voter may be about to connect, so the refusal waits. It must be sent before a
            // forwarded change expires, which happens after one election timeout.
            let grace = Nanoseconds(configuration.timing.electionTimeout.rawValue / 3 * 2)
            guard voters.rejection != nil, now >= waiting.arrival + grace else { return false }
            let refusal = Completion.Outcome.refused(.conflict, leader: configuration.node)
            settle(groups[slot].changes.remove(at: index), of: slot, refusal, .start)
            return true
        }
        var outcome = Completion.Outcome.done(index: .zero, replyStart: 0, replyCount: 0)
        var position = EntryPosition.start
        do throws(Raft.ChangeRefusal) {
            for addition in waiting.change.add
            where addition.node != configuration.node && !links.roster.isMember(addition.node) {
                throw .invalid(reason: "node \(addition.node) is not in the cluster")
            }
            position = try groups[slot].raft.propose(
                waiting.change, now: now, effects: &raftEffects)
        } catch {
            switch error {
            case .busy, .notLeader:
                let membership = groups[slot].raft.membership
                guard membership.goal == nil || membership.givesWay(to: waiting.change) else {
                    outcome = .refused(.conflict, leader: configuration.node)
                    break
                }
                return false
            case .invalid:
                outcome = .refused(.badChange, leader: configuration.node)
            }
        }
        settle(groups[slot].changes.remove(at: index), of: slot, outcome, position)
        absorb(slot, now: now)
        return true
    }

    private func voters(after change: MembershipChange, _ slot: GroupSlot) -> NewVoters? {
        groups[slot].voters(after: change, lagLimit: configuration.limits.appendWindowEntries) {
            links.peers.isAlive($0) && links.peers.isReady($0)
        }
    }

    /// Why a change was refused with `conflict`, as far as this node knows. Nil if another change
    /// is the reason.
    package func rejection(to change: MembershipChange, in slot: GroupSlot) -> String? {
        guard let voters = voters(after: change, slot) else { return nil }
        if let rejection = voters.rejection { return rejection }
        let raft = groups[slot].raft
        guard !raft.isLeader, raft.isMembershipCommitted else { return nil }
        return "the leader finds no majority of the voters after the change up to date"
    }

    /// Forwards a waiting change to the leader, if this node is connected to it.
    private mutating func askForChange(of slot: GroupSlot, _ index: Int) {
        let leader = groups[slot].raft.leader
        guard let peer = links.peers.readyPosition(of: leader) else { return }
        rare.changesForwarded += 1
        let request = links.peers[peer].nextChangeRequest()
        groups[slot].changes.asked(index, leader, request: request)
        var writer = ByteWriter()
        writer.write(MessageTag.change.rawValue)
        writer.write(request)
        writer.write(groups[slot].id.rawValue)
        groups[slot].changes[index].change.encode(into: &writer)
        send(writer, to: peer)
    }

    mutating func onForwardedChange(
        _ index: Int, _ forwarded: NodeMessage.ForwardedChange, now: Instant
    ) {
        let origin = Origin.peer(
            links.peers[index].node, links.peers[index].connection, request: forwarded.request)
        guard let slot = groups.slot(of: forwarded.group), groups[slot].raft.isLeader,
            groups[slot].isRunning
        else {
            let leader = groups.slot(of: forwarded.group).map { groups[$0].raft.leader } ?? .none
            return sendChangeReply(
                origin, forwarded.group, .refused(.unavailable, leader: leader), .start)
        }
        admitChange(
            slot, forwarded.change, origin: origin,
            deadline: now + configuration.timing.electionTimeout, now: now)
    }

    mutating func onChangeReply(_ index: Int, _ reply: NodeMessage.ChangeReply, now: Instant) {
        guard let slot = groups.slot(of: reply.group) else { return }
        let node = links.peers[index].node
        guard let found = groups[slot].changes.position(of: reply.request, to: node) else { return }
        if reply.code == Completion.Refusal.unavailable.rawValue {
            // The change didn't begin there. The real leader may be known soon.
            noteDeadline(groups[slot].changes.askAgain(found), slot)
            touch(slot)
            return
        }
        var outcome = Completion.Outcome.done(index: .zero, replyStart: 0, replyCount: 0)
        if reply.code != 0 {
            outcome =
                Completion.Refusal(rawValue: reply.code).map {
                    .refused($0, leader: reply.leader)
                } ?? .unknown
        }
        settle(groups[slot].changes.remove(at: found), of: slot, outcome, reply.position)
    }

    /// The connection to a node that was asked is gone, so it isn't known whether the change began
    /// there.
    mutating func changeRequestsLost(to node: NodeID, _ slot: GroupSlot) {
        guard !groups[slot].changes.isEmpty else { return }
        for waiting in groups[slot].changes.takeAsked(of: node) {
            settle(waiting, of: slot, .unknown, .start)
        }
    }

    mutating func dropChanges(of slot: GroupSlot, _ refusal: Completion.Refusal) {
        guard !groups[slot].changes.isEmpty else { return }
        for waiting in groups[slot].changes.removeAll() { drop(waiting, of: slot, refusal) }
    }

    /// Ends a waiting change with `refusal`. The outcome is unknown instead if the change was
    /// forwarded, because the leader may have begun it.
    private mutating func drop(
        _ waiting: WaitingChange, of slot: GroupSlot, _ refusal: Completion.Refusal
    ) {
        let outcome = Completion.Outcome.refused(refusal, leader: .none)
        settle(waiting, of: slot, waiting.isAsked ? .unknown : outcome, .start)
    }

    private mutating func settle(
        _ waiting: WaitingChange, of slot: GroupSlot, _ outcome: Completion.Outcome,
        _ position: EntryPosition
    ) {
        requests.settle()
        endChange(slot, waiting.origin, outcome, position)
    }

    /// Answers a local caller or the forwarding node. `position` identifies a change that has
    /// begun.
    private mutating func endChange(
        _ slot: GroupSlot, _ origin: Origin, _ outcome: Completion.Outcome,
        _ position: EntryPosition
    ) {
        guard case .local(let token) = origin else {
            return sendChangeReply(origin, groups[slot].id, outcome, position)
        }
        guard case .done = outcome else { return complete(.local(token), outcome) }
        let start = effects.replyBytes.count
        effects.replyBytes.write(position: position)
        complete(
            origin, .done(index: position.index, replyStart: start, replyCount: 16))
    }

    private mutating func sendChangeReply(
        _ origin: Origin, _ group: GroupID, _ outcome: Completion.Outcome,
        _ position: EntryPosition
    ) {
        guard case .peer(let node, let connection, let request) = origin,
            let index = links.peers.readyPosition(of: node, on: connection)
        else { return }
        var code: UInt8 = 0
        var leader = NodeID.none
        switch outcome {
        case .done: break
        case .unknown, .forgotten: code = NodeMessage.ForwardedOutcome.unknown
        case .refused(let refusal, let hint): (code, leader) = (refusal.rawValue, hint)
        }
        var out = FieldWriter(reserve(NodeMessage.ChangeReply.size, to: index), .changeReply)
        out.put(request)
        out.put(group.rawValue)
        out.put(code)
        out.put(leader.rawValue)
        out.put(position)
    }
}

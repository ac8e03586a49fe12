import KraftRouting
import RaftCore

/// Creates and discards replicas as the members of groups change.
///
/// A leader learns that a member has no replica when that node answers `unknownReplica`. The leader
/// then sends an invitation, and the node creates an empty replica and answers `replicaBegun`. A
/// removed replica is discarded once it has applied what is committed.
///
/// A child is a group that was split off a parent group. A damaged replica may have lost something
/// it acknowledged, so it doesn't vote. An `index` is a peer's index in `peers`.
extension Engine {
    // MARK: Changed

    /// The membership in this replica's log has changed.
    mutating func membershipChanged(_ slot: GroupSlot, now: Instant) {
        if groups[slot].raft.isLeader {
            // Remember in which run of its node each member was added: see `onInvitation`.
            groups[slot].noteVouchers { node in
                links.peers.readyPosition(of: node).map { links.peers[$0].report.boot } ?? 0
            }
            noteUnreachable(slot)
            // Some of the new voters may have died before they became voters.
            groups[slot].raft.checkQuorum(
                alive: aliveMembers(of: slot), now: now, effects: &raftEffects)
            if !groups[slot].raft.isLeader { absorb(slot, now: now) }
        }
        effects.notices.append(.membersChanged(slot: slot))
        touch(slot)
    }

    /// A configuration was committed, which may have ended a change.
    mutating func membershipApplied(_ slot: GroupSlot, _ payload: UnsafeRawBufferPointer) {
        effects.notices.append(.membersChanged(slot: slot))
        if let finished = try? Membership.decode(payload).finished { noteFinished(finished, slot) }
    }

    mutating func noteFinished(_ finished: Membership.FinishedChange, _ slot: GroupSlot) {
        guard groups[slot].finishedChanges.last != finished else { return }
        groups[slot].finishedChanges.append(finished)
        if groups[slot].finishedChanges.count > Group.finishedLimit {
            groups[slot].finishedChanges.removeFirst()
        }
    }

    /// The state of a membership change, as far as this replica knows.
    package func state(of change: EntryPosition, in slot: GroupSlot) -> ChangeState {
        if let end = ChangeState(of: change, in: groups[slot].endedChanges) { return end }
        let isHeld = groups[slot].raft.configurations.contains {
            $0.membership.goal?.change == change || $0.membership.finished?.change == change
        }
        if isHeld || groups[slot].raft.commitIndex < change.index { return .running }
        if change.index <= groups[slot].raft.log.base.index { return .forgotten }
        // Another entry may have been committed in its place.
        let isThere = groups[slot].raft.log.term(at: change.index) == change.term
        return isThere ? .forgotten : .lost
    }

    /// The state of a change in a group that this node was removed from; nil unless this node saw
    /// the change end.
    package func state(of change: EntryPosition, inFormer name: GroupName) -> ChangeState? {
        ChangeState(of: change, in: tombstones.formerChanges(of: name))
    }

    // MARK: New replicas

    /// Tells a leader that the replica it writes to isn't here. The leader may then send an
    /// invitation. A candidate is told as well, so that it can report why it gets no votes.
    mutating func reportUnknownReplica(_ index: Int, _ envelope: RaftEnvelope, _ message: Message) {
        switch message {
        case .append, .heartbeat, .timeoutNow, .snapshot, .vote: break
        default: return
        }
        var out = FieldWriter(
            reserve(NodeMessage.UnknownReplica.size, to: index), .unknownReplica)
        out.put(envelope.group.rawValue)
        out.put(envelope.to)
    }

    /// A peer says that it lacks a replica. Sends it an invitation if this replica may.
    mutating func onUnknownReplica(_ index: Int, _ unknown: NodeMessage.UnknownReplica) {
        let replica = Replica(links.peers[index].node, unknown.replica)
        guard let slot = groups.slot(of: unknown.group),
            let position = groups[slot].raft.membership.position(of: replica)
        else { return }
        let isLeader = groups[slot].raft.isLeader
        // A node that missed a split has no replica of the child, but the child may need its vote
        // to elect a first leader. So any replica that has the child's first state may invite.
        let mayInvite =
            groups[slot].beginning.origin != nil && replica.id == .initial
            && !groups[slot].isUnborn
        guard isLeader || mayInvite else {
            if groups[slot].raft.leader.isNone {
                groups[slot].noteMissingReplica(on: replica.node)
            }
            return
        }
        guard !isHeldBack(replica, slot) else { return }
        let isWitness = groups[slot].raft.membership.witnesses.contains(position)
        var writer = ByteWriter()
        writer.write(MessageTag.invitation.rawValue)
        writer.write(unknown.group.rawValue)
        writer.write(groups[slot].voucher(for: replica))
        // A replica that acknowledged entries has lost them, so it must start as damaged.
        let record = GroupRecord(
            name: groups[slot].name, incarnation: groups[slot].incarnation,
            replica: unknown.replica, base: groups[slot].base, isWitness: isWitness,
            isDamaged: isLeader && groups[slot].raft.progress[position].match > .zero,
            origin: groups[slot].beginning.origin)
        writer.write(raw: record.encoded)
        send(writer, to: index)
    }

    /// Whether the committed configuration still has another replica on that node. That replica
    /// must stay until the group can do without it for good.
    private func isHeldBack(_ replica: Replica, _ slot: GroupSlot) -> Bool {
        groups[slot].raft.configurations.contains { configuration in
            configuration.membership.members.contains {
                $0.node == replica.node && $0.id != replica.id
            }
        }
    }

    /// Creates the empty replica that a leader expects on this node. Ignored if that replica or a
    /// newer one was already removed here, because ids only rise.
    mutating func onInvitation(
        _ index: Int, _ invitation: NodeMessage.Invitation, now: Instant
    ) {
        // Another data folder may have replaced this one under the same node id. The replica is
        // then meant for that folder.
        guard !links.roster.hasLeft else { return }
        var record = invitation.record
        let id = invitation.group
        if mayHaveForgotten, invitation.boot != bootEpochs.boot, !hasParent(of: record) {
            // This node has lost data, so it may have held this very replica and forgotten it. That
            // is ruled out if the replica was added since the node last started.
            rare.invitationsDoubted += 1
            record.isDamaged = true
        }
        guard Engine.groupID(record) == id else {
            return badFrame(
                index, "an invitation whose group id doesn't match its contents", now: now)
        }
        if invitation.boot == NodeMessage.Invitation.isNoInvitation {
            return onConflictingGroup(record, id, at: index)
        }
        if let former = tombstones.formerReplica(of: id), record.replica <= former { return }
        // Don't bring back a removed incarnation. A child is exempt, because its id identifies the
        // split that it comes from.
        guard
            record.origin != nil
                || record.incarnation > tombstones.endedIncarnation(of: record.name)
        else { return }
        if let slot = groups.slot(of: id) {
            if groups[slot].raft.replica.id == record.replica, record.origin != nil {
                // A split has created it meanwhile.
                return tellOfBeginning(id, record, to: index)
            }
            // The earlier replica was removed but never told, so nothing that it holds counts.
            guard groups[slot].raft.replica.id < record.replica, !groups[slot].isApplying,
                !keepsForChild(slot)
            else { return }
            _ = discard(slot, isFormerMember: true, now: now)
        } else if let slot = groups.slot(named: record.name) {
            // Two groups have the same name: this node was given other first members, or missed the
            // end of an earlier group. The replica here has neither a log nor a vote, so nobody
            // ever relied on it.
            let here = groups[slot].incarnation
            let raft = groups[slot].raft
            // The other nodes may have forgotten the name's tombstone a moment before this one.
            let isTooLate: Bool =
                here > record.incarnation && record.origin == nil && !hasEnded(record.name)
                && links.roster.horizon.hasForgottenGroups
            guard raft.log.lastIndex == .zero, raft.hardState == HardState(),
                here < record.incarnation || here == record.incarnation && !groups[slot].isOpened
                    || isTooLate
            else {
                // A split may choose a name that is in use here: see `needsFirstState`.
                // A later group with one first member comes from a recovery, whose operator deletes this one.
                guard
                    here == record.incarnation
                        || here < record.incarnation && record.base.members.count > 1,
                    record.origin == nil,
                    groups[slot].beginning.origin == nil
                else { return }
                divide(slot, from: record, at: index)
                return reportConflictingGroup(slot, to: index)
            }
            let blank = Tombstone(fact: .former(self.id(of: slot), raft.replica.id))
            _ = discard(slot, isFormerMember: true, now: now)
            // A later group of this name may get that id.
            if isTooLate { forget([blank], now: now) }
        }
        rare.replicasInvited += 1
        touch(create(id, record, now: now))
        tellOfBeginning(id, record, to: index)
    }

    /// Whether this node has an undamaged replica of the child's parent that was a member at the
    /// split. If this node had lost the child since, that replica would be damaged too.
    private func hasParent(of child: GroupRecord) -> Bool {
        guard let origin = child.origin, let parent = groups.slot(of: origin.parent) else {
            return false
        }
        return !groups[parent].isDamaged
            && groups[parent].raft.replica.id.added.index < origin.index
    }

    /// Tells the peer that invited this node that the replica exists.
    mutating func tellOfBeginning(_ id: GroupID, _ record: GroupRecord, to index: Int) {
        var out = FieldWriter(reserve(NodeMessage.ReplicaBegun.size, to: index), .replicaBegun)
        out.put(id.rawValue)
        out.put(record.replica)
    }

    /// What was sent to the replica before it existed is lost, so stop waiting for answers.
    mutating func onReplicaBegun(
        _ index: Int, _ begun: NodeMessage.ReplicaBegun, now: Instant
    ) {
        let replica = Replica(links.peers[index].node, begun.replica)
        guard let slot = groups.slot(of: begun.group),
            groups[slot].raft.membership.position(of: replica) != nil
        else { return }
        if groups[slot].isDamaged { return beginAnew(slot, with: replica, now: now) }
        groups[slot].damagedMembers.removeAll { $0 == replica }
        if groups[slot].raft.isLeader {
            groups[slot].raft.peerConnected(replica.node)
            touch(slot)
        } else if groups[slot].raft.role == .preCandidate, groups[slot].beginning.origin != nil {
            // The replica didn't exist when this candidate asked for its vote, so ask again.
            _ = forceElection(slot, now: now)
        }
    }

    /// Asks one node, or all connected ones, about a replica that can't find its leader or no
    /// longer follows it. The leader answers, or a node that knows that the replica was removed.
    mutating func inquire(_ slot: GroupSlot, at node: NodeID?) {
        for index in links.peers.indices
        where links.peers[index].isReady && (node == nil || links.peers[index].node == node) {
            var out = FieldWriter(
                reserve(NodeMessage.UnknownReplica.size, to: index), .inquiry)
            out.put(groups[slot].id.rawValue)
            out.put(groups[slot].raft.replica.id)
        }
    }

    mutating func onInquiry(_ index: Int, _ inquiry: NodeMessage.UnknownReplica, now: Instant) {
        guard let slot = groups.slot(of: inquiry.group), !groups[slot].isStopped,
            !groups[slot].isDamaged
        else { return }
        groups[slot].raft.onInquiry(
            from: Replica(links.peers[index].node, inquiry.replica), effects: &raftEffects)
        absorb(slot, now: now)
    }

    // MARK: Removed replicas

    /// Discards replicas that are no longer members, once they have applied what is committed.
    mutating func removeFormerReplicas(now: Instant) {
        for slot in schedule.takeLeaving() {
            guard groups[slot].isReadyToLeave, !keepsForChild(slot) else {
                schedule.addLeaving(slot)
                continue
            }
            rare.replicasRemoved += 1
            _ = discard(slot, isFormerMember: true, now: now)
        }
    }

}

/// The state of a membership change.
public enum ChangeState: String, Sendable {
    /// The change hasn't ended yet.
    case running
    /// The group has the requested members.
    case done
    /// The new members didn't catch up in time; the group is as it was before.
    case abandoned
    /// Its leader was lost before the first step was committed, so it had no effect.
    case lost
    /// It ended so long ago that its outcome is forgotten.
    case forgotten

    fileprivate init?(of change: EntryPosition, in ended: [Membership.FinishedChange]) {
        guard let end = ended.last(where: { $0.change == change }) else { return nil }
        self = end.isAbandoned ? .abandoned : .done
    }
}

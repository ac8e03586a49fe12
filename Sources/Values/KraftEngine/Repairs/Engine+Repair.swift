import KraftRouting
import RaftCore

/// Replaces damaged replicas with fresh ones (`docs/decisions/0021-repair.md`). A replica is
/// *damaged* if it may have lost a vote or an acknowledged entry, for example through a corrupt
/// log. Raft's safety then forbids it to vote, acknowledge or lead.
///
/// A damaged replica reports itself to every node that contacts it, and from time to time to all
/// nodes. The leader removes it with a joint change that doesn't need its vote. The last step of
/// that change adds a fresh replica on the same node as a learner, which gets the vote back once it
/// has caught up. The configurations record the progress, so any later leader can continue.
extension Engine {
    /// How often a damaged replica reports itself unasked. Its leader asks more often.
    var damageReportPause: Nanoseconds {
        Nanoseconds(configuration.timing.electionTimeout.rawValue * 4)
    }

    // MARK: The damaged side

    /// A damaged replica accepts only one message: that it was removed.
    mutating func onRaftDamaged(
        _ index: Int, _ slot: GroupSlot, _ envelope: RaftEnvelope, _ message: Message, now: Instant
    ) {
        switch message {
        case .removed:
            groups[slot].raft.step(
                from: Replica(links.peers[index].node, envelope.from), message, now: now,
                effects: &raftEffects)
            absorb(slot, now: now)
        case .append, .heartbeat, .timeoutNow, .snapshot: reportDamage(slot, to: index)
        default: break
        }
    }

    /// Marks all replicas here as damaged. This node had another data folder before, in which they
    /// may have voted or acknowledged entries.
    mutating func doubtReplicas(reason: String = "the node has lost its data folder", now: Instant)
    {
        for slot in groups.slots where groups.isLive(slot) && !groups[slot].isDamaged {
            stateLost(slot, reason: reason, now: now)
        }
    }

    /// Handles the report that another initial member is *blank*: it has neither voted nor stored
    /// anything. Clears the damage of the blank replica here once all others have reported that.
    ///
    /// A node that has lost its data folder treats each group that it creates as damaged, because
    /// it may have had the group before. If all other initial members are blank, the group has just
    /// been created: nobody has promised anything, and those members no longer accept the old
    /// folder. Without this rule, no group could be created in a cluster in which most nodes have
    /// lost their folders one after another.
    mutating func beginAnew(_ slot: GroupSlot, with other: Replica, now: Instant) {
        guard groups[slot].isBlank, mayBeginAnew else { return }
        groups[slot].noteBlankMember(other)
        guard groups[slot].areOtherMembersBlank else { return }
        trustBlankReplica(slot, now: now)
    }

    /// Whether a blank replica is damaged, and has no other initial member that could clear it.
    package func awaitsVouching(_ slot: GroupSlot) -> Bool { groups[slot].awaitsVouching }

    /// Like `vouchForCreation`, but also for a replica that is here already and `awaitsVouching`.
    package mutating func vouchForSoleVoter(of name: GroupName, now: Instant) {
        guard let slot = slot(of: name) else { return vouchForCreation(of: name) }
        if awaitsVouching(slot), mayBeginAnew { trustBlankReplica(slot, now: now) }
    }

    private mutating func trustBlankReplica(_ slot: GroupSlot, now: Instant) {
        groups[slot].clearDamage()
        let (position, batch) = writeGroup(
            .groupCreated, groups[slot].record, groups[slot].id)
        groups[slot].metadataRecorded(at: position, in: batch)
        if groups[slot].isOpened { restore(slot) }
        startGroup(slot, now: now)
        touch(slot)
        for index in links.peers.indices where links.peers[index].isReady {
            tellOfBeginning(groups[slot].id, groups[slot].record, to: index)
        }
    }

    /// False if this node's log was ever damaged, or if the cluster hasn't admitted this data
    /// folder yet. Until it has, the previous folder may come back.
    private var mayBeginAnew: Bool { !isForgetful && !links.roster.isShutOut }

    mutating func reportDamage(_ slot: GroupSlot, to index: Int) {
        var out = FieldWriter(
            reserve(NodeMessage.UnknownReplica.size, to: index), .damagedReplica)
        out.put(groups[slot].id.rawValue)
        out.put(groups[slot].raft.replica.id)
    }

    /// Reports all damaged replicas here to a node. Their leaders may not know that they still
    /// exist.
    mutating func reportAllDamage(to index: Int) {
        for slot in groups.slots where groups.isLive(slot) && groups[slot].isDamaged {
            reportDamage(slot, to: index)
        }
    }

    /// Called when `Group.repairDeadline` has passed.
    mutating func repairDue(_ slot: GroupSlot, now: Instant) {
        groups[slot].cancelRepairTimer()
        if groups[slot].restoreFailure == .unreadable { return restore(slot) }
        if groups[slot].restoreFailure == .damaged { return askForReplacement(slot, now: now) }
        guard groups[slot].isDamaged else { return inquireIfUnborn(slot, now: now) }
        for index in links.peers.indices where links.peers[index].isReady {
            reportDamage(slot, to: index)
        }
    }

    /// An *unborn* replica belongs to a group that was split off another, and never got its first
    /// state. It has no Raft timers, and its group may have removed it, so it asks all peers from
    /// time to time.
    mutating func inquireIfUnborn(_ slot: GroupSlot, now: Instant) {
        guard groups[slot].isUnborn else { return }
        groups[slot].setRepairTimer(to: now + damageReportPause)
        inquire(slot, at: nil)
    }

    // MARK: The others

    /// Handles a peer's report that its replica of a group is damaged.
    mutating func onDamagedReplica(
        _ index: Int, _ told: NodeMessage.UnknownReplica, now: Instant
    ) {
        let replica = Replica(links.peers[index].node, told.replica)
        guard let slot = groups.slot(of: told.group) else { return }
        if groups[slot].isBlank, mayBeginAnew {
            tellOfBeginning(told.group, groups[slot].record, to: index)
        }
        guard !groups[slot].isStopped, !groups[slot].isDamaged else { return }
        let isMember = groups[slot].raft.onDamaged(replica, effects: &raftEffects)
        absorb(slot, now: now)
        if isMember { noteDamaged(replica, in: slot, now: now) }
    }

    /// A member has lost something that it had promised to keep.
    mutating func noteDamaged(_ replica: Replica, in slot: GroupSlot, now: Instant) {
        guard !groups[slot].damagedMembers.contains(replica) else { return }
        rare.damagesTold += 1
        groups[slot].damagedMembers.append(replica)
        effects.notices.append(
            .memberDamaged(slot: slot, node: replica.node))
        // The replica will acknowledge nothing, so a leader that needs it for a quorum must step
        // down.
        groups[slot].raft.checkQuorum(
            alive: aliveMembers(of: slot), now: now, effects: &raftEffects)
        absorb(slot, now: now)
    }

    /// A node has restarted or reconnected. Damage that it doesn't report again has been repaired.
    mutating func forgetDamages(of node: NodeID) {
        for slot in groups.slots where groups.isLive(slot) && groups[slot].hasDamagedMembers {
            groups[slot].damagedMembers.removeAll { $0.node == node }
        }
    }

    // MARK: The leader

    func needsRepair(_ slot: GroupSlot) -> Bool {
        groups[slot].hasDamagedMembers || !groups[slot].raft.membership.returning.isEmpty
            || repairs.contains(slot)
    }

    /// Takes the next step in repairing a group that this node leads, if that is possible now.
    mutating func considerRepairs(of slot: GroupSlot, now: Instant) {
        let membership = groups[slot].raft.membership
        groups[slot].damagedMembers.removeAll { membership.position(of: $0) == nil }
        finishRepairs(slot)
        // Changes that somebody requested go first.
        let isAnotherWanted = groups[slot].changes.contains {
            !groups[slot].dependsOnDamaged(after: $0)
        }
        guard !isAnotherWanted, !isTransferringLeaderships else { return }
        guard now >= groups[slot].nextRepair else {
            groups[slot].awaitNextRepair()
            return
        }
        if !replaceDamaged(slot, now: now) { restoreVotes(slot, now: now) }
    }

    /// Begins to replace the first damaged member that can be spared.
    private mutating func replaceDamaged(_ slot: GroupSlot, now: Instant) -> Bool {
        for replica in groups[slot].damagedMembers {
            guard canReplace(replica, of: slot), isRepairDue(slot, replica.node, now: now),
                !awaitsCompaction(slot, now: now)
            else { continue }
            do throws(Raft.ChangeRefusal) {
                _ = try groups[slot].raft.replace(replica, now: now, effects: &raftEffects)
            } catch { continue }
            rare.replacementsBegun += 1
            if replays[slot].isSQL { replays[slot].compaction = nil }
            repairs.begun(slot, groups[slot].serial, replica.node, now: now)
            effects.notices.append(
                .replacementBegun(slot: slot, node: replica.node))
            absorb(slot, now: now)
            return true
        }
        return false
    }

    private func canReplace(_ replica: Replica, of slot: GroupSlot) -> Bool {
        guard let position = groups[slot].raft.membership.position(of: replica),
            links.peers.isReady(replica.node)
        else { return false }
        return groups[slot].canReplace(position, alive: aliveMembers(of: slot))
    }

    /// Returns the vote to replacements that have caught up.
    private mutating func restoreVotes(_ slot: GroupSlot, now: Instant) {
        let membership = groups[slot].raft.membership
        guard membership.goal == nil else { return }
        for position in membership.members.indices where membership.returning.contains(position) {
            let member = membership.members[position]
            let lagLimit = configuration.limits.appendWindowEntries
            guard groups[slot].canReturn(position, lagLimit: lagLimit) else { continue }
            let kind = membership.witnesses.contains(position) ? MemberKind.witness : .voter
            do throws(Raft.ChangeRefusal) {
                _ = try groups[slot].raft.propose(
                    MembershipChange(add: [.init(member.node, kind)]), now: now,
                    effects: &raftEffects)
            } catch { continue }
            // If this change is abandoned, others may go first.
            groups[slot].postponeRepairs(until: now + damageReportPause)
            repairs.begun(slot, groups[slot].serial, member.node, now: now)
            return absorb(slot, now: now)
        }
    }

    // MARK: How many at once

    /// Whether the limits allow a repair to begin. Forgets the repairs that are stuck.
    private mutating func isRepairDue(_ slot: GroupSlot, _ node: NodeID, now: Instant) -> Bool {
        // Moved out of `self`, so that the closure can read `self` while `repairs` is changed.
        var all = Repairs()
        swap(&all, &repairs)
        all.expire(after: configuration.timing.catchUpTimeout, now: now) { slot, serial, node in
            // A node that is gone doesn't hold up other repairs.
            groups.holds(slot, serial) && groups[slot].raft.isLeader
                && links.peers.isReady(node)
        }
        swap(&all, &repairs)
        let verdict = repairs.judge(slot, node, limit: configuration.limits.repairsAtOnce)
        if case .full = verdict { rare.repairsHeldBack += 1 }
        return verdict == .begin
    }

    /// Ends the repairs whose replacement has taken over, or whose node has left the group.
    private mutating func finishRepairs(_ slot: GroupSlot) {
        guard !repairs.isEmpty else { return }
        let serial = groups[slot].serial
        for node in repairs.nodes(of: slot, serial) {
            guard let position = groups[slot].raft.membership.position(of: node) else {
                // Somebody removed it from the group for good.
                repairs.ended(slot, serial, node)
                continue
            }
            guard groups[slot].isWhole(position) else { continue }
            repairs.ended(slot, serial, node)
            rare.replacementsDone += 1
            if replays[slot].isSQL { requestComparison(of: slot, now: turnTime) }
            effects.notices.append(
                .replacementDone(slot: slot, node: node))
        }
    }
}

extension Group {
    fileprivate var awaitsVouching: Bool { isDamaged && isBlank && base.members.count == 1 }
}

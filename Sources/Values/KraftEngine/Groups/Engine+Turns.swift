import KraftRouting
import RaftCore

/// Does the work of individual groups as time passes and when a turn ends. A turn is a batch of
/// events and requests, followed by `Engine.endTurn`.
///
/// Events only "touch" a group. The end of the turn then appends and sends the work of each touched
/// group in one batch. Groups don't tick at a fixed rate: each has a deadline in the `Schedule`,
/// and an idle group has none.
extension Engine {
    /// How many groups may tick in one turn, so that peers are heard from in between. If a turn
    /// with many campaigns took longer than the election timeout, peers would consider this node
    /// dead and the campaigns would never end.
    private static let ticksPerTurn = 1_024

    /// Makes `endTurn` process the group.
    @inline(__always)
    mutating func touch(_ slot: GroupSlot) { schedule.touch(slot) }

    mutating func touchAll() {
        for slot in groups.slots where groups.isLive(slot) { touch(slot) }
    }

    /// Whether the group's Raft timers run. They don't without a state machine, and a node that is
    /// shutting down, can't store its vote or waits for its cluster doesn't campaign.
    @inline(__always)
    func isTicking(_ slot: GroupSlot) -> Bool {
        groups[slot].isTicking(
            mayCampaign: !isTransferringLeaderships && !awaitsBeginning && disk.takesVotes)
    }

    /// Handles the groups that have something due. Idle groups cost nothing.
    mutating func tickGroups(now: Instant) {
        var ticked = 0
        schedule.beginCheck()
        while let slot = schedule.nextDue(now: now) {
            if isTicking(slot), groups[slot].raft.nextDeadline <= now {
                guard ticked < Engine.ticksPerTurn else {
                    schedule.checkAgain(now: now)
                    continue
                }
                ticked += 1
                groups[slot].raft.tick(now: now, effects: &raftEffects)
                absorb(slot, now: now)
            }
            if groups[slot].requestDeadline <= now { expireRequests(of: slot, now: now) }
            if groups[slot].repairDeadline <= now { repairDue(slot, now: now) }
            touch(slot)
        }
    }

    /// Ends the turn of a group in which something happened.
    mutating func endTurn(of slot: GroupSlot, now: Instant) {
        guard groups.isLive(slot) else { return }
        groups.statusChanged(slot)
        if checks.hasAuditedTypes { confineIfStored(slot) }
        // Staged proposals wait to be appended by this leader, which may delay them for a larger
        // batch. Parked proposals wait for a leader, and unparking may stage them.
        if groups[slot].proposals.hasStaged, !isDelaying(slot) { takeStaged(of: slot, now: now) }
        if groups[slot].proposals.hasParked { unpark(slot, now: now) }
        if groups[slot].proposals.hasStaged {
            if isDelaying(slot) {
                batching.delay(slot)
            } else {
                takeStaged(of: slot, now: now)
            }
        }
        if groups[slot].reads.hasNew { askReads(of: slot, now: now) }
        if groups[slot].deadline != .never { advanceIfDue(slot, now: now) }
        if groups[slot].isHaltNameless { nameHalt(slot, now: now) }
        considerCapture(slot)
        if groups[slot].isLeaving { schedule.addLeaving(slot) }
        if groups[slot].isDamaged, groups[slot].repairDeadline == .never {
            groups[slot].setRepairTimer(to: now + damageReportPause)
        }
        if groups[slot].raft.isLeader, !groups[slot].isStopped {
            if needsRepair(slot) { considerRepairs(of: slot, now: now) }
            sendEntries(of: slot)
            if now >= comparisons.nextBegin { compareReplicas(of: slot, now: now) }
            groups[slot].raft.flush(
                now: now, announcesCommit: schedule.isCrowded, effects: &raftEffects)
            absorbAtEndOfTurn(slot, now: now)
            schedule.turnEnded(slot)
        }
        schedule.setDeadline(deadline(of: slot, now: now), of: slot)
    }

    /// When the group must be processed again.
    @inline(__always)
    private func deadline(of slot: GroupSlot, now: Instant) -> Instant {
        let raftDeadline = isTicking(slot) ? groups[slot].raft.nextDeadline : .never
        let deadline = min(
            min(raftDeadline, groups[slot].requestDeadline),
            min(captureDeadline(of: slot), groups[slot].repairDeadline))
        return groups[slot].deadline == .never
            ? deadline : min(deadline, advanceDue(slot, now: now))
    }
}

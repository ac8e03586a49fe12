import KraftRouting
import RaftCore

/// Transfers of leadership: on request, and for all groups before a shutdown.
///
/// A requested transfer waits in its group as a `WaitingTransfer`. It is retried until this node
/// sees the target lead, or until its deadline. The group's Raft core performs the transfer itself.
extension Engine {
    /// Transfers leadership to a voter (Raft dissertation, section 3.10). `token` completes when
    /// this node sees that voter lead. If this node doesn't lead, it asks the leader.
    package mutating func transfer(
        _ slot: GroupSlot, to node: NodeID, token: RequestToken, deadline: Instant, now: Instant
    ) {
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        guard groups.isLive(slot), groups[slot].isRunning else {
            return refuse(.local(token), .groupNotFound)
        }
        let (membership, leader) = (groups[slot].raft.membership, groups[slot].raft.leader)
        guard let position = membership.position(of: node), membership.canLead(position) else {
            return refuse(.local(token), .transferFailed, leader: leader)
        }
        if leader == node {
            complete(.local(token), .done(index: .zero, replyStart: 0, replyCount: 0))
            return
        }
        guard groups[slot].transfer == nil else { return refuse(.local(token), .overloaded) }
        groups[slot].transferRequested(
            WaitingTransfer(to: node, token: token, deadline: deadline, now: now))
        requests.admit()
        noteDeadline(deadline, slot)
        tryTransfer(slot, now: now)
        touch(slot)
    }

    /// Starts the waiting transfer, or asks the leader to. Retries until the deadline, because the
    /// leader may be unknown, or the target behind.
    mutating func tryTransfer(_ slot: GroupSlot, now: Instant) {
        guard let transfer = groups[slot].transfer, now >= transfer.nextTry else { return }
        let pause = Nanoseconds(configuration.timing.electionTimeout.rawValue / 2)
        var attempt = WaitingTransfer.Attempt.failed
        if groups[slot].raft.isLeader {
            if startTransfer(slot, to: transfer.target, now: now) { attempt = .begun }
        } else if let index = links.peers.readyPosition(of: groups[slot].raft.leader) {
            var out = FieldWriter(
                reserve(NodeMessage.ForwardedTransfer.size, to: index), .transfer)
            out.put(groups[slot].id.rawValue)
            out.put(transfer.target.rawValue)
            attempt = .asked
        }
        if let next = groups[slot].transfer?.tried(attempt, pause: pause, now: now) {
            noteDeadline(next, slot)
        }
    }

    /// The connection to a node is gone. If a waiting transfer needs that node, the attempt has
    /// probably been lost, and is no reason to back off.
    mutating func transferRequestLost(to node: NodeID, _ slot: GroupSlot, now: Instant) {
        if groups[slot].restartTransfer(through: node, now: now) { noteDeadline(now, slot) }
    }

    /// Retries the waiting transfer, or ends it at its deadline. Returns when to call this again.
    mutating func expireTransfer(of slot: GroupSlot, now: Instant) -> Instant {
        guard let transfer = groups[slot].transfer else { return .never }
        guard transfer.deadline > now else {
            groups[slot].transferEnded()
            // A transfer that has begun may still succeed, so it can't be reported as failed.
            if groups[slot].maySucceed(transfer) {
                settle(.local(transfer.token), .unknown)
            } else {
                settle(
                    .local(transfer.token), .transferFailed, leader: groups[slot].raft.leader)
            }
            return .never
        }
        tryTransfer(slot, now: now)
        return min(transfer.deadline, groups[slot].transfer?.nextTry ?? .never)
    }

    /// A group has a new leader: completes the transfer to it.
    mutating func transferred(_ slot: GroupSlot, to leader: NodeID) {
        guard let transfer = groups[slot].transfer, transfer.target == leader else { return }
        groups[slot].transferEnded()
        settle(.local(transfer.token), .done(index: .zero, replyStart: 0, replyCount: 0))
    }

    /// Begins a transfer in a group that this node leads. False if it can't begin at the moment.
    @discardableResult
    mutating func startTransfer(_ slot: GroupSlot, to target: NodeID, now: Instant) -> Bool {
        guard groups[slot].isRunning, !groups[slot].raft.isTransferring else { return false }
        let isBegun = groups[slot].raft.transfer(to: target, now: now, effects: &raftEffects)
        absorb(slot, now: now)
        return isBegun
    }

    /// Hands over all leaderships that others can take, before a shutdown. Each goes to the member
    /// that has most of the log, and among equals to the one with the lowest id. If that one fails,
    /// the next is tried. Also begins to save the states of the program's machines.
    package mutating func handOver(now: Instant) {
        if !isTransferringLeaderships { beginStop(now: now) }
        isTransferringLeaderships = true
        for slot in groups.slots where groups.isLive(slot) && groups[slot].raft.isLeader {
            transferToBestSuccessor(slot, now: now)
        }
    }

    /// Transfers one leadership, preferably to a node whose disk isn't full, slow or hanging.
    mutating func transferToBestSuccessor(_ slot: GroupSlot, now: Instant) {
        let best =
            successor(of: slot, now: now) { !links.peers[$0].report.isBurdened }
            ?? successor(of: slot, now: now) { _ in true }
        if let best { startTransfer(slot, to: best, now: now) }
    }

    /// Whether this node still leads a group that it is handing over.
    package var isHandingOver: Bool {
        guard isTransferringLeaderships else { return false }
        return groups.slots.contains { slot in
            groups.isLive(slot) && groups[slot].raft.isLeader && groups[slot].raft.isTransferring
        }
    }
}

/// Lets operators influence elections.
extension Engine {
    /// Gives up leadership of a group without choosing a successor. Does nothing if this node
    /// doesn't lead it.
    package mutating func stepDown(_ slot: GroupSlot, now: Instant) {
        guard !isFenced, groups.isLive(slot), groups[slot].raft.isLeader else { return }
        groups[slot].raft.stepDown(now: now, effects: &raftEffects)
        absorb(slot, now: now)
    }

    /// Forces an election in a group. Its leader steps down; any other replica campaigns even if
    /// there is a leader. Lease promises are still kept. False if this replica can't lead.
    package mutating func forceElection(_ slot: GroupSlot, now: Instant) -> Bool {
        guard !isFenced, !awaitsBeginning, groups.isLive(slot), groups[slot].mayHoldElection else {
            return false
        }
        let leader = groups[slot].raft.leader
        if groups[slot].raft.isLeaderSupported, let index = links.peers.readyPosition(of: leader),
            now < links.peers[index].liveness.promisedUntil
        {
            // A lease binds this node, and only the leader can end the lease, so ask it to step
            // down.
            var out = FieldWriter(
                reserve(NodeMessage.ForwardedTransfer.size, to: index), .transfer)
            out.put(groups[slot].id.rawValue)
            out.put(NodeID.none.rawValue)
            return true
        }
        keepPromise(slot)
        let isForced = groups[slot].raft.forceElection(now: now, effects: &raftEffects)
        absorb(slot, now: now)
        return isForced
    }

    /// Sets how early this replica campaigns when a leader is lost.
    ///
    /// - Parameter priority: From 1 to 10 (the default). A replica with a lower priority campaigns
    ///   later, so that others win. With 0 it campaigns only if it is told to, or if nobody else is
    ///   elected.
    package mutating func setPriority(_ slot: GroupSlot, _ priority: UInt8) {
        guard groups.isLive(slot) else { return }
        groups[slot].setElectionPriority(priority)
    }
}

extension Group {
    /// Lets the waiting transfer be tried again at once, if it needs this node. Returns whether it does.
    fileprivate mutating func restartTransfer(through node: NodeID, now: Instant) -> Bool {
        guard let target = transfer?.target, node == target || node == raft.leader else {
            return false
        }
        transfer?.restart(now: now)
        return true
    }

    fileprivate func maySucceed(_ transfer: WaitingTransfer) -> Bool {
        raft.isLeader ? raft.isTransferring : transfer.hasBegun
    }
}

extension Group {
    fileprivate var mayHoldElection: Bool { isRunning && !isDamaged && !isRestoring && !isUnborn }
}

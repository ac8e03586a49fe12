import RaftCore

/// Answers and deadlines for all kinds of requests: proposals, reads, membership changes,
/// leadership transfers and snapshots.
///
/// A request is *admitted* when it starts to wait, and then counts against the node's limit in
/// `requests`. Each admitted request is *settled* (answered and uncounted) exactly once, shortly
/// after its deadline at the latest. Its `Origin` says where the answer goes.
extension Engine {
    // MARK: Answers

    /// Answers a request that was admitted. Does nothing if it was answered before.
    mutating func settle(_ origin: Origin, _ outcome: Completion.Outcome) {
        guard !origin.isGone else { return }
        requests.settle()
        complete(origin, outcome)
    }

    /// Refuses a request that was admitted. Does nothing if it was answered before.
    mutating func settle(
        _ origin: Origin, _ refusal: Completion.Refusal, leader: NodeID = .none
    ) {
        guard !origin.isGone else { return }
        requests.settle()
        refuse(origin, refusal, leader: leader)
    }

    /// Refuses an admitted proposal as `malformed`. `reason` is the state machine's explanation,
    /// which may be empty.
    @inline(never)
    mutating func settle(_ origin: Origin, refusedBecause reason: UnsafeRawBufferPointer) {
        guard !reason.isEmpty, !origin.isGone else { return settle(origin, .malformed) }
        requests.settle()
        refuse(origin, because: CommandRefusal(bytes: reason))
    }

    /// Answers a proposal that its state machine has refused.
    mutating func refuse(_ origin: Origin, because refusal: CommandRefusal) {
        if case .local(let token) = origin { effects.refusalReasons[token] = refusal }
        guard case .peer(let node, let connection, let request) = origin else {
            return refuse(origin, .malformed)
        }
        counters.proposalsRefused += 1
        guard let index = links.peers.readyPosition(of: node, on: connection) else { return }
        refusal.bytes.withUnsafeBytes {
            sendRefusal(.malformed, reply: $0, request: request, to: index)
        }
    }

    /// Refuses a request that wasn't admitted.
    mutating func refuse(
        _ origin: Origin, _ refusal: Completion.Refusal, leader: NodeID = .none
    ) {
        counters.proposalsRefused += 1
        complete(origin, .refused(refusal, leader: leader))
    }

    /// Answers whoever asked. The bytes of a reply are in `effects.replyBytes`.
    mutating func complete(_ origin: Origin, _ outcome: Completion.Outcome) {
        switch origin {
        case .gone, .engine: return
        case .local(let token):
            effects.completions.append(Completion(token: token, outcome: outcome))
        case .peer(let node, let connection, let request):
            guard let index = links.peers.readyPosition(of: node, on: connection) else { return }
            sendOutcome(outcome, request: request, to: index)
        case .giver(let request): handOverAnswered(request, outcome, now: turnTime)
        }
    }

    // MARK: Deadlines

    /// Makes sure that `expireRequests` runs for the group when `deadline` comes.
    @inline(__always)
    mutating func noteDeadline(_ deadline: Instant, _ slot: GroupSlot) {
        groups[slot].noteDeadline(deadline)
    }

    /// Ends the group's requests that are past their deadline, and retries the others that are due.
    mutating func expireRequests(of slot: GroupSlot, now: Instant) {
        expireForwards(now: now)
        var next = expirePause(of: slot, now: now)
        next = min(next, expireProposals(of: slot, now: now))
        next = min(next, expireReads(of: slot, now: now))
        next = min(next, expireSnapshotWaiters(of: slot, now: now))
        if !groups[slot].changes.isEmpty {
            tryChanges(of: slot, now: now)
            next = min(next, groups[slot].changes.nextCheck)
        }
        next = min(next, expireTransfer(of: slot, now: now))
        if groups[slot].reads.hasNew { next = min(next, groups[slot].retryTime(now: now)) }
        for index in links.peers.indices { next = min(next, links.peers[index].forwarded.deadline) }
        // Handle many close deadlines together, not one by one.
        groups[slot].setRequestDeadline(
            next == .never ? .never : max(next, now + .milliseconds(5)))
        // Usually the periodic beats between nodes trigger this, but a node without peers has none.
        if next == .never { groups[slot].releaseIdleCapacity() }
    }

    /// Ends all requests that wait for a group on this node.
    mutating func dropWaiting(of slot: GroupSlot, _ refusal: Completion.Refusal) {
        groups[slot].pause = nil
        dropProposals(of: slot, refusal)
        dropReads(of: slot, refusal)
        dropChanges(of: slot, refusal)
        dropSnapshotWaiters(of: slot, refusal)
        if let transfer = groups[slot].transfer {
            groups[slot].transferEnded()
            settle(.local(transfer.token), refusal)
        }
        dropForwards(of: slot)
        precondition(groups[slot].proposals.byteCount == 0, "a waiting proposal was lost")
        groups[slot].setRequestDeadline(.never)
    }
}

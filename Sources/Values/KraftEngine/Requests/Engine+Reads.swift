import KraftRouting
import RaftCore

/// Linearizable reads on any replica, with ReadIndex (Raft dissertation, section 6.4).
///
/// The leader's Raft core issues a *ticket*: an index to read at, which is valid once a round of
/// heartbeats has confirmed the leadership. A follower asks the leader for such an index. All reads
/// that arrive in one turn (one round of events) share a ticket or a request. If the follower and the
/// leader are a quorum, the request takes the place of the heartbeats.
///
/// A read waits in its group's `WaitingReads` until this node has applied the index. The engine
/// then lists it in `effects.readsReady`, and the driver runs the query. If something in the state
/// machine is due to expire, the read also waits for the entry that expires it (`advanceForRead`).
extension Engine {
    /// Starts a read. `Effects.readsReady` names the token once this node has applied everything
    /// that was committed when the read began. Otherwise a completion says why not, shortly after
    /// `deadline` at the latest.
    ///
    /// - Parameter freshness: A `lease` read asks nobody while this node holds the group's lease. A
    ///   `bounded` read asks nobody while the last confirmation is recent enough. Otherwise both
    ///   work like `linearizable` reads, except that a leader answers a follower's `lease` reads
    ///   from its lease.
    /// - Parameter route: The epoch (version) of the group's key ranges by which the caller chose
    ///   this group. It is checked when the read is answered.
    package mutating func read(
        _ slot: GroupSlot, _ freshness: ReadFreshness = .linearizable, route: Epoch? = nil,
        token: RequestToken, deadline: Instant, now: Instant
    ) {
        let route = route?.rawValue ?? 0
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        guard groups.isValid(slot), groups[slot].isOpened else {
            return refuse(.local(token), .groupNotFound)
        }
        guard !groups[slot].isStopped else { return refuse(.local(token), .groupStopped) }
        guard !isOutvoted, !groups[slot].isDivided else { return refuse(.local(token), .divided) }
        guard !groups[slot].isWitness, !groups[slot].isStateMissing else {
            return refuse(.local(token), .unavailable, leader: groups[slot].raft.leader)
        }
        switch freshness {
        case .linearizable: break
        case .lease:
            guard holdsLease(slot, now: now),
                let advance = advanceForRead(slot, now: now)
            else { break }
            rare.leaseReads += 1
            let index = max(groups[slot].raft.commitIndex, advance)
            return addRead(
                slot, .confirmed(index), origin: .local(token), route: route, deadline: deadline)
        case .bounded(let staleness):
            guard !groups[slot].isRestoring,
                groups[slot].freshness.allows(
                    staleness, applied: groups[slot].appliedIndex, now: now)
            else { break }
            rare.boundedReads += 1
            return endRead(slot, token, route: route)
        }
        addRead(
            slot, .new, origin: .local(token), route: route, deadline: deadline,
            trustsLease: freshness == .lease && configuration.timing.leaseDuration > .zero)
    }

    /// False on a witness, whose state machine stays empty.
    package func holdsData(_ slot: GroupSlot) -> Bool { !groups[slot].isWitness }

    /// Whether this node may answer for the group without asking others (dissertation section
    /// 6.4.1).
    private mutating func holdsLease(_ slot: GroupSlot, now: Instant) -> Bool {
        guard configuration.timing.leaseDuration > .zero else { return false }
        return groups[slot].raft.holdsLease(by: links.peers, now: now)
    }

    /// Lets a read run without waiting, unless the group's key ranges no longer match `route`.
    private mutating func endRead(_ slot: GroupSlot, _ token: RequestToken, route: UInt64) {
        guard groups[slot].routes.contains(route) else { return refuseStale(token, slot) }
        effects.readsReady.append((token, slot))
    }

    private mutating func refuseStale(_ token: RequestToken, _ slot: GroupSlot) {
        // The group is being restored from a backup, so no other route would help.
        guard !groups[slot].isClosed else { return refuse(.local(token), .unavailable) }
        rare.staleRoutes += 1
        refuse(.local(token), .staleRoute, leader: groups[slot].raft.leader)
    }

    private mutating func addRead(
        _ slot: GroupSlot, _ stage: WaitingRead.Stage, origin: Origin, route: UInt64 = 0,
        deadline: Instant, trustsLease: Bool = false
    ) {
        guard groups[slot].isAccepting(configuration.limits.pendingProposalsPerGroup),
            !requests.isFull
        else { return refuseRead(slot, origin, .overloaded) }
        if case .confirmed(let index) = stage, index <= groups[slot].appliedIndex,
            !groups[slot].isRestoring, case .local(let token) = origin
        {
            return endRead(slot, token, route: route)
        }
        requests.admit()
        groups[slot].reads.add(
            WaitingRead(
                origin: origin, stage: stage, deadline: deadline, route: route,
                trustsLease: trustsLease))
        noteDeadline(deadline, slot)
        touch(slot)
    }

    private mutating func refuseRead(
        _ slot: GroupSlot, _ origin: Origin, _ refusal: Completion.Refusal
    ) {
        if case .peer(let node, let connection, let request) = origin {
            sendReadIndex(.zero, groups[slot].id, node, connection, request)
        } else {
            refuse(origin, refusal, leader: groups[slot].raft.leader)
        }
    }

    // MARK: Asking

    /// Gets one ticket for all new reads of a turn, or asks the leader once for all of them.
    mutating func askReads(of slot: GroupSlot, now: Instant) {
        guard groups[slot].isRunning else { return }
        if groups[slot].raft.isLeader {
            // The ticket comes last, because requesting it starts a round of heartbeats.
            guard let advance = advanceForRead(slot, now: now),
                var ticket = groups[slot].raft.requestRead()
            else { return }
            ticket.index = max(ticket.index, advance)
            groups[slot].reads.ask(.ticket(ticket, since: now))
            return
        }
        let leader = groups[slot].raft.leader
        guard now >= groups[slot].parkedUntil, let peer = links.peers.readyPosition(of: leader)
        else {
            return
        }
        rare.readsForwarded += 1
        let request =
            links.peers[peer].nextReadRequest()
            | (groups[slot].reads.trustLease ? WaitingRead.leaseBit : 0)
        var out = FieldWriter(reserve(NodeMessage.ReadIndexRequest.size, to: peer), .followerRead)
        out.put(request)
        groups[slot].putReader(into: &out)
        groups[slot].reads.ask(.asked(leader, request: request, since: now))
    }

    /// Handles a follower's request for a read index. The answer zero means "ask again".
    mutating func onReadIndexRequest(
        _ index: Int, _ request: NodeMessage.ReadIndexRequest, now: Instant
    ) {
        guard let slot = groups.slot(of: request.group), groups[slot].grantsReads, !isOutvoted
        else {
            sendReadIndex(
                .zero, request.group, links.peers[index].node, links.peers[index].connection,
                request.request)
            return
        }
        // The other node must not wait for an entry that may never be committed.
        if request.request & WaitingRead.leaseBit != 0, holdsLease(slot, now: now),
            let advance = advanceForRead(slot, now: now),
            let commit = groups[slot].commitIndex(ifAtLeast: advance)
        {
            rare.leaseReads += 1
            return sendReadIndex(
                commit, request.group, links.peers[index].node,
                links.peers[index].connection, request.request)
        }
        if let advance = advanceForRead(slot, now: now),
            let commit = groups[slot].readIndex(
                for: Replica(links.peers[index].node, request.replica), in: request.term,
                atLeast: advance,
                effects: &raftEffects)
        {
            absorb(slot, now: now)
            return sendReadIndex(
                commit, request.group, links.peers[index].node, links.peers[index].connection,
                request.request)
        }
        // If this node gives up first, it tells the other node, which then asks again.
        addRead(
            slot, .new,
            origin: .peer(
                links.peers[index].node, links.peers[index].connection, request: request.request),
            deadline: now + configuration.timing.electionTimeout.extended(for: roundTime))
    }

    private mutating func sendReadIndex(
        _ index: LogIndex, _ group: GroupID, _ node: NodeID, _ connection: ConnectionID,
        _ request: UInt64
    ) {
        guard let position = links.peers.readyPosition(of: node, on: connection) else { return }
        var out = FieldWriter(
            reserve(NodeMessage.ReadIndexReply.size, to: position), .readIndexReply)
        out.put(request)
        out.put(group.rawValue)
        out.put(index.rawValue)
    }

    mutating func onReadIndexReply(
        _ index: Int, _ reply: NodeMessage.ReadIndexReply, now: Instant
    ) {
        guard let slot = groups.slot(of: reply.group) else { return }
        groups[slot].readAnswered(reply.request, by: links.peers[index].node, reply.index)
        guard reply.index > .zero else {
            // That node doesn't lead, so ask again soon.
            groups[slot].backOffFromLeader(now: now)
            noteDeadline(groups[slot].parkedUntil, slot)
            touch(slot)
            return
        }
        answerReads(slot)
    }

    // MARK: Answering

    mutating func readsConfirmed(_ slot: GroupSlot, now: Instant) {
        for answer in groups[slot].confirmReads() {
            endRead(answer.origin, of: slot, answer.index)
        }
        answerReads(slot)
    }

    /// Sends another node the index that its reads must wait for; zero if it must ask again.
    private mutating func endRead(_ origin: Origin, of slot: GroupSlot, _ index: LogIndex) {
        guard case .peer(let node, let connection, let request) = origin else {
            preconditionFailure("a local read was answered before its index was applied")
        }
        requests.settle()
        sendReadIndex(index, groups[slot].id, node, connection, request)
    }

    /// Reports the confirmed reads whose index is applied.
    mutating func answerReads(_ slot: GroupSlot) {
        // A state machine that is being restored answers nothing.
        let applied = groups[slot].isRestoring ? .zero : groups[slot].appliedIndex
        let routes = groups[slot].routes
        var stale: [RequestToken] = []
        let count = groups[slot].reads.answer(
            upTo: applied, slot, to: &effects.readsReady, stale: &stale,
            routes: routes)
        requests.settle(count)
        for token in stale { refuseStale(token, slot) }
    }

    /// Refuses the group's reads that became ready in this turn, because a split has divided the
    /// state since. They were routed by the epoch before the split.
    mutating func withdrawReads(_ slot: GroupSlot) {
        let withdrawn = effects.readsReady.filter { $0.slot == slot }
        guard !withdrawn.isEmpty else { return }
        effects.readsReady.removeAll { $0.slot == slot }
        for (token, _) in withdrawn { refuseStale(token, slot) }
    }

    // MARK: Loss

    /// This node no longer leads, so its tickets are void, and their reads look for the new leader.
    mutating func ticketsLost(_ slot: GroupSlot) {
        guard !groups[slot].reads.isEmpty else { return }
        let ended = groups[slot].reads.ticketsLost(committed: groups[slot].raft.commitIndex)
        for origin in ended { endRead(origin, of: slot, .zero) }
        touch(slot)
    }

    /// The connection to a node that was asked is gone.
    mutating func readRequestsLost(to node: NodeID, _ slot: GroupSlot) {
        guard !groups[slot].reads.isEmpty else { return }
        groups[slot].reads.requestsLost(to: node)
        touch(slot)
    }

    /// Returns the earliest remaining deadline.
    mutating func expireReads(of slot: GroupSlot, now: Instant) -> Instant {
        guard !groups[slot].reads.isEmpty else { return .never }
        let (ended, next) = groups[slot].reads.expire(now: now)
        for origin in ended { settleRead(slot, origin, .unavailable) }
        touch(slot)
        return next
    }

    mutating func dropReads(of slot: GroupSlot, _ refusal: Completion.Refusal) {
        for origin in groups[slot].reads.removeAll() { settleRead(slot, origin, refusal) }
    }

    private mutating func settleRead(
        _ slot: GroupSlot, _ origin: Origin, _ refusal: Completion.Refusal
    ) {
        requests.settle()
        refuseRead(slot, origin, refusal)
    }
}

/// How fresh a read's answer must be.
public enum ReadFreshness: Sendable, Hashable {
    /// The read sees every write that was answered before the read began.
    case linearizable
    /// The same guarantee, if the clocks stay within
    /// `EngineConfiguration.Timing.clockDriftPerMille`.
    case lease
    /// The read sees every write that was answered longer ago than this, by this node's clock.
    case bounded(Nanoseconds)
}

extension Group {
    /// Whether this replica may give other nodes a read index.
    fileprivate var grantsReads: Bool { isRunning && raft.isLeader && !isDivided }

    /// Writes who asks for a read index.
    fileprivate func putReader(into out: inout FieldWriter) {
        out.put(id.rawValue)
        out.put(raft.replica.id)
        out.put(raft.term.rawValue)
    }

    fileprivate func commitIndex(ifAtLeast least: LogIndex) -> LogIndex? {
        least <= raft.commitIndex ? raft.commitIndex : nil
    }

    /// See `Raft.readIndex`. Nil while `least` isn't committed.
    fileprivate mutating func readIndex(
        for follower: Replica, in term: Term, atLeast least: LogIndex, effects: inout RaftEffects
    ) -> LogIndex? {
        guard least <= raft.commitIndex else { return nil }
        return raft.readIndex(for: follower, in: term, effects: &effects)
    }
}

extension Raft {
    mutating func holdsLease(by peers: borrowing Peers, now: Instant) -> Bool {
        guard isLeader else { return false }
        return holdsLease(now: now) { peers.supportedUntil($0) }
    }
}

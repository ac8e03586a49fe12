import KraftRouting
import RaftCore

/// Forwards proposals from a follower's node to the leader's node, and carries the answers back.
///
/// The follower remembers each proposal under a request number until the answer arrives. If the
/// receiver turns out not to lead, the proposal is *parked* (queued until a leader is known) and
/// sent again. If the connection breaks or the deadline passes, the outcome is unknown, because the
/// leader may have logged the proposal. An `index` here is a peer's index in `peers`.
///
/// The same messages carry the orders of a *hand-over*, which moves keys from one group to another.
/// Their request numbers have `HandOvers.requestBit` set.
extension Engine {
    // MARK: To the leader

    mutating func forward(
        _ proposal: ParkedProposal, of slot: GroupSlot, to index: Int, now: Instant
    ) {
        rare.proposalsForwarded += 1
        countForwards(1, to: index)
        let request = links.peers[index].forwarded.add(
            ForwardedRequest(slot: slot, serial: groups[slot].serial, proposal: proposal))
        let header = NodeMessage.ForwardedProposal(
            request: request, group: groups[slot].id, timeout: proposal.deadline - now,
            route: proposal.route, kind: proposal.kind,
            commandCount: UInt32(proposal.command.count))
        proposal.command.withUnsafeBytes { write(header, $0, to: index) }
        noteDeadline(proposal.deadline, slot)
    }

    mutating func write(
        _ header: NodeMessage.ForwardedProposal, _ command: UnsafeRawBufferPointer, to index: Int
    ) {
        let target = reserve(NodeMessage.ForwardedProposal.headerSize + command.count, to: index)
        var out = FieldWriter(target, .proposal)
        out.put(header.request)
        out.put(header.group.rawValue)
        out.put(header.timeout.rawValue)
        out.put(header.route)
        out.put(header.kind.rawValue)
        out.put(header.commandCount)
        out.put(command)
    }

    mutating func onForwardedProposal(
        _ index: Int, _ header: NodeMessage.ForwardedProposal, _ command: UnsafeRawBufferPointer,
        now: Instant
    ) {
        let origin = Origin.peer(
            links.peers[index].node, links.peers[index].connection, request: header.request)
        guard let slot = groups.slot(of: header.group) else {
            let id = tombstones.latestID(of: header.group)
            guard id != header.group, header.request & HandOvers.requestBit != 0 else {
                return refuse(origin, .groupNotFound)
            }
            return sendSuccessor(id, request: header.request, to: index)
        }
        guard groups[slot].raft.isLeader else {
            return refuse(origin, .unavailable, leader: groups[slot].raft.leader)
        }
        take(
            slot, header.kind, command, route: header.route, origin: origin,
            deadline: now + header.timeout)
    }

    // MARK: Back

    /// Answers a forwarded proposal. A reply that is too large for a frame is reported as unknown.
    mutating func sendOutcome(
        _ outcome: Completion.Outcome, request: UInt64, to position: Int
    ) {
        var code = NodeMessage.ForwardedOutcome.unknown
        var leader = NodeID.none
        var index = LogIndex.zero
        var reply = 0..<0
        switch outcome {
        case .unknown: break
        case .forgotten: code = NodeMessage.ForwardedOutcome.forgotten
        case .refused(let refusal, let hint):
            code = refusal.rawValue
            leader = hint
        case .done(_, _, let count) where count > 8 << 20: break  // Over a frame's limit.
        case .done(let done, let start, let count):
            code = NodeMessage.ForwardedOutcome.done
            index = done
            reply = start..<(start + count)
        }
        let target = reserve(NodeMessage.ForwardedOutcome.headerSize + reply.count, to: position)
        var out = FieldWriter(target, .outcome)
        out.put(request)
        out.put(code)
        out.put(leader.rawValue)
        out.put(index.rawValue)
        out.put(UInt32(reply.count))
        effects.replyBytes.bytes.withUnsafeBytes {
            out.put(UnsafeRawBufferPointer(rebasing: $0[reply]))
        }
    }

    /// Refuses an order of a hand-over because the receiving group has another id, and names that
    /// id.
    private mutating func sendSuccessor(_ id: GroupID, request: UInt64, to index: Int) {
        withUnsafeBytes(of: id.rawValue.littleEndian) {
            sendRefusal(.groupNotFound, reply: $0, request: request, to: index)
        }
    }

    mutating func sendRefusal(
        _ refusal: Completion.Refusal, reply: UnsafeRawBufferPointer, request: UInt64, to index: Int
    ) {
        var out = FieldWriter(
            reserve(NodeMessage.ForwardedOutcome.headerSize + reply.count, to: index), .outcome)
        out.put(request)
        out.put(refusal.rawValue)
        out.put(NodeID.none.rawValue)
        out.put(LogIndex.zero.rawValue)
        out.put(UInt32(reply.count))
        out.put(reply)
    }

    /// Handles the leader's answer to a proposal that this node has forwarded.
    mutating func onOutcome(
        _ index: Int, _ outcome: NodeMessage.ForwardedOutcome, _ reply: UnsafeRawBufferPointer,
        now: Instant
    ) {
        guard let request = links.peers[index].forwarded.take(outcome.request) else {
            return onHandOverOutcome(outcome, reply, now: now)
        }
        let origin = request.proposal.origin
        switch outcome.code {
        case NodeMessage.ForwardedOutcome.done:
            let start = effects.replyBytes.count
            effects.replyBytes.write(raw: reply)
            settle(
                request,
                .done(index: outcome.index, replyStart: start, replyCount: reply.count))
        case NodeMessage.ForwardedOutcome.forgotten: settle(request, .forgotten)
        case NodeMessage.ForwardedOutcome.unknown: giveUp([request])
        case Completion.Refusal.malformed.rawValue where !reply.isEmpty:
            release(request)
            settle(origin, refusedBecause: reply)
        default:
            let refusal = Completion.Refusal(rawValue: outcome.code) ?? .unavailable
            let isAlive =
                groups.holds(request.slot, request.serial)
                && groups[request.slot].isRunning
            // The old leader may have been removed from the group in the meantime.
            let mayMove =
                refusal == .unavailable || refusal == .groupStopped || refusal == .groupNotFound
            if mayMove || refusal == .overloaded || refusal == .nodeStopped {
                counters.forwardErrors += 1
            }
            if mayMove, isAlive, request.isOfRun {
                // Only the caller still has the command.
                release(request)
                settle(origin, .unavailable, leader: outcome.leader)
            } else if mayMove, isAlive, now < request.proposal.deadline {
                // The proposal took no effect there, so it can be retried at the real leader.
                parkAgain(request, now: now)
            } else {
                release(request)
                settle(origin, refusal, leader: outcome.leader)
            }
        }
    }

    /// The answer to an order that this node sent as the leader of a group that gives keys away.
    private mutating func onHandOverOutcome(
        _ outcome: NodeMessage.ForwardedOutcome, _ reply: UnsafeRawBufferPointer, now: Instant
    ) {
        guard outcome.request & HandOvers.requestBit != 0 else { return }
        let answer: HandOvers.Answer
        switch outcome.code {
        case NodeMessage.ForwardedOutcome.done: answer = HandOvers.Answer(reply: reply)
        case NodeMessage.ForwardedOutcome.forgotten, NodeMessage.ForwardedOutcome.unknown:
            answer = .unknown
        case Completion.Refusal.groupNotFound.rawValue where !reply.isEmpty:
            var reader = ByteReader(reply)
            answer = (try? reader.read(UInt64.self)).map { .succeeded(by: GroupID($0)) } ?? .unknown
        default:
            answer = .refused(
                Completion.Refusal(rawValue: outcome.code) ?? .unavailable, leader: outcome.leader)
        }
        handOvers.answered(outcome.request, answer, now: now)
        updateNodeDeadline()
    }

    private mutating func parkAgain(_ request: ForwardedRequest, now: Instant) {
        let slot = request.slot
        groups[slot].proposals.park(request.proposal)
        groups[slot].backOffFromLeader(now: now)
        noteDeadline(groups[slot].parkedUntil, slot)
        touch(slot)
    }

    // MARK: Ending

    /// Subtracts the proposal from its group's pending bytes, unless the group is gone.
    mutating func release(_ request: ForwardedRequest) {
        guard groups.holds(request.slot, request.serial) else { return }
        groups[request.slot].proposals.release(request.byteCount)
    }

    private mutating func settle(_ request: ForwardedRequest, _ outcome: Completion.Outcome) {
        release(request)
        settle(request.proposal.origin, outcome)
    }

    /// Ends the requests with an unknown outcome: the proposals may or may not take effect.
    private mutating func giveUp(_ requests: [ForwardedRequest]) {
        counters.forwardErrors += UInt64(requests.count)
        for request in requests { settle(request, .unknown) }
    }

    @inline(__always)
    mutating func countForwards(_ count: Int, to index: Int?) {
        counters.requestsForwarded += UInt64(count)
        if let index { links.peers[index].forwardedCount += UInt64(count) }
    }

    /// Counts a request that the driver has forwarded by itself.
    package mutating func countForward(to node: NodeID?, hasFailed: Bool) {
        countForwards(1, to: node.flatMap { links.peers.position(of: $0) })
        if hasFailed { counters.forwardErrors += 1 }
    }

    package func forwardedCount(to node: NodeID) -> UInt64 {
        links.peers.position(of: node).map { links.peers[$0].forwardedCount } ?? 0
    }

    /// The connection to the node is lost.
    mutating func forwardsLost(_ index: Int) { giveUp(links.peers[index].forwarded.removeAll()) }

    mutating func expireForwards(now: Instant) {
        for index in links.peers.indices { giveUp(links.peers[index].forwarded.expire(now: now)) }
    }

    mutating func dropForwards(of slot: GroupSlot) {
        let serial = groups[slot].serial
        for index in links.peers.indices {
            giveUp(links.peers[index].forwarded.takeAll { $0.slot == slot && $0.serial == serial })
        }
    }
}

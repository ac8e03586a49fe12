import KraftRouting
import RaftCore

/// Forwards a *run*, which is up to 64 commands for one group, as one request and one message.
/// The leader admits and logs each command as if it had come alone, and answers in one message those
/// that succeed one after another. See docs/decisions/0072-runs-of-commands.md.
extension Engine {
    /// All commands have a tag, or none has.
    package typealias Run = UnsafeBufferPointer<(tag: SessionTag?, bytes: UnsafeRawBufferPointer)>

    /// The command at position `n` of a run completes with the run's token plus `n << runTokenShift`.
    package static var runTokenShift: UInt64 { 40 }
    /// The most bytes of commands or replies in one message.
    private static var runSizeLimitBytes: Int { FrameWriter.softLimit }

    // MARK: To the leader

    /// Proposes each command as `propose(_:_:session:…)` does, with one difference. The engine keeps no
    /// copy of a run that it forwards, so if that node no longer leads, the commands end as `unavailable`.
    package mutating func propose(
        _ slot: GroupSlot, run: Run, route: Epoch, token: RequestToken, deadline: Instant,
        now: Instant
    ) {
        if forward(run, of: slot, route: route, token: token, deadline: deadline, now: now) {
            return
        }
        for position in run.indices {
            let (tag, bytes) = run[position]
            let own: RequestToken = token + UInt64(position) << Engine.runTokenShift
            if let tag {
                propose(
                    slot, bytes, session: tag, route: route, token: own, deadline: deadline,
                    now: now)
            } else {
                propose(slot, bytes, route: route, token: own, deadline: deadline, now: now)
            }
        }
    }

    /// Returns false, having done nothing, if any command would be refused or would have to wait.
    private mutating func forward(
        _ run: Run, of slot: GroupSlot, route: Epoch, token: RequestToken, deadline: Instant,
        now: Instant
    ) -> Bool {
        let limits: EngineConfiguration.Limits = configuration.limits
        let isPlain: Bool = run.first?.tag == nil
        let headerSize: Int = isPlain ? 0 : SessionEntry.commandHeaderSize
        guard refusal(ofAll: isPlain ? .command : .sessionCommand, slot) == nil,
            let leader = groups[slot].leaderForRun(now: now),
            let index = links.peers.readyPosition(of: leader), hasRoom(index),
            (1...ForwardedProposals.runLimit).contains(run.count), requests.hasRoom(for: run.count),
            run.allSatisfy({ $0.tag?.isSound != false && $0.bytes.count <= limits.commandSizeBytes }
            ),
            case let size = run.reduce(0, { $0 + headerSize + $1.bytes.count }),
            size <= Engine.runSizeLimitBytes,
            let admitted = groups[slot].admitRun(sizeBytes: size, deadline: deadline, limits)
        else { return false }
        if admitted.isDueEarlier { touch(slot) }
        requests.admit(run.count)
        rare.proposalsForwarded += UInt64(run.count)
        countForwards(run.count, to: index)
        let request: UInt64 = links.peers[index].forwarded.add(
            ForwardedRequest(
                slot: slot, serial: admitted.serial, runCount: run.count, byteCount: size,
                token: token, deadline: deadline))
        let itemBytes: Int = size + 4 * run.count
        var out = FieldWriter(
            reserve(NodeMessage.ForwardedRun.headerSize + (isPlain ? 8 : 0) + itemBytes, to: index),
            isPlain ? .plainRun : .run)
        out.put(request)
        out.put(admitted.id.rawValue)
        out.put((deadline - now).rawValue)
        if isPlain { out.put(route.rawValue) }
        out.put(UInt8(run.count))
        out.put(UInt32(itemBytes))
        for (tag, bytes) in run {
            out.put(UInt32(headerSize + bytes.count))
            if let tag {
                withUnsafeBytes(of: SessionEntry.header(tag, route: route.rawValue)) { out.put($0) }
            }
            out.put(bytes)
        }
        return true
    }

    mutating func onForwardedRun(_ index: Int, _ run: NodeMessage.ForwardedRun, now: Instant) {
        run.commands.visit { position, command in
            let header = NodeMessage.ForwardedProposal(
                request: run.request + UInt64(position), group: run.group, timeout: run.timeout,
                route: run.route ?? 0, kind: run.route == nil ? .sessionCommand : .command,
                commandCount: UInt32(command.count))
            onForwardedProposal(
                index, header, .init(rebasing: run.commands.bytes[command]), now: now)
        }
    }

    // MARK: Back

    /// Answers a forwarded proposal that has succeeded, together with those of its run that follow it.
    /// Returns false, having done nothing, if none does.
    ///
    /// - Parameter number: The position of its command in the work.
    @inline(never)
    mutating func answerRun(
        from first: LoggedProposal, at number: Int, of work: ApplyWork,
        _ replies: borrowing ReplyBuffer, now: Instant
    ) -> Bool {
        guard case .peer(let node, let connection, let request) = first.origin else { return false }
        let limit: Int = min(replies.count, number + ForwardedProposals.room(from: request))
        let start: Int = replies.reply(number).lowerBound
        var end: Int = number + 1
        while end < limit, !replies.isRefusal(end),
            replies.reply(end).upperBound - start <= Engine.runSizeLimitBytes,
            work.batch.entries[end].index == first.index + (end - number),
            groups[work.slot].endProposal(
                of: .peer(node, connection, request: request + UInt64(end - number)),
                at: EntryPosition(index: first.index + (end - number), term: first.term), now: now)
        { end += 1 }
        let count: Int = end - number
        guard count > 1 else { return false }
        requests.settle(count)
        guard let index = links.peers.readyPosition(of: node, on: connection) else { return true }
        let itemBytes: Int = replies.reply(end - 1).upperBound - start + 4 * count
        var out = FieldWriter(
            reserve(NodeMessage.RunOutcome.headerSize + itemBytes, to: index), .runOutcome)
        out.put(request)
        out.put(first.index.rawValue)
        out.put(UInt8(count))
        out.put(UInt32(itemBytes))
        replies.writer.bytes.withUnsafeBytes { bytes in
            for position in number..<end {
                let reply: Range<Int> = replies.reply(position)
                out.put(UInt32(reply.count))
                out.put(UnsafeRawBufferPointer(rebasing: bytes[reply]))
            }
        }
        return true
    }

    mutating func onRunOutcome(_ index: Int, _ outcome: NodeMessage.RunOutcome) {
        let count: Int = outcome.replies.count
        guard let request = links.peers[index].forwarded.take(outcome.request, count: count) else {
            return
        }
        release(request)
        let base: Int = effects.replyBytes.count
        effects.replyBytes.write(raw: outcome.replies.bytes)
        outcome.replies.visit { position, reply in
            settle(
                request.origin(at: position),
                .done(
                    index: outcome.index + position, replyStart: base + reply.lowerBound,
                    replyCount: reply.count))
        }
    }
}

extension Group {
    /// The node to which a run may go at once. Nil on the leader, and behind proposals that wait.
    @inline(__always)
    fileprivate func leaderForRun(now: Instant) -> NodeID? {
        raft.isLeader || proposals.hasParked ? nil : leaderToAsk(now: now)
    }

    /// Counts a run that is about to be forwarded. Nil if the group has no room for it.
    @inline(__always)
    fileprivate mutating func admitRun(
        sizeBytes: Int, deadline: Instant, _ limits: EngineConfiguration.Limits
    ) -> (id: GroupID, serial: UInt64, isDueEarlier: Bool)? {
        guard isAccepting(limits.pendingProposalsPerGroup),
            proposals.byteCount + sizeBytes <= limits.pendingBytesPerGroup
        else { return nil }
        let isDueEarlier: Bool = deadline < requestDeadline
        proposals.admit(sizeBytes)
        noteDeadline(deadline)
        return (id, serial, isDueEarlier)
    }

    /// Removes the first logged proposal, if it is this one.
    @inline(__always)
    fileprivate mutating func endProposal(of origin: Origin, at entry: EntryPosition, now: Instant)
        -> Bool
    {
        guard let proposal = proposals.firstLogged, proposal.origin == origin,
            proposal.index == entry.index, proposal.term == entry.term
        else { return false }
        _ = proposals.popFirst(upTo: entry.index)
        cold.record(latency: now - proposal.proposedAt)
        return true
    }
}

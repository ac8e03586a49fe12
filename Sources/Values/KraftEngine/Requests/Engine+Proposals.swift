import KraftRouting
import RaftCore

/// The path of a proposal from its arrival into the log.
///
/// `take` checks the limits and admits the proposal. On the leader, the proposal is *staged*: it
/// waits in the `StagingBuffer` until the end of the turn (one round of events). Then `takeStaged`
/// appends all of the group's staged proposals together, as a *run* of entries in one log record.
///
/// Otherwise the proposal is *parked* in its group. `unpark` forwards it once a leader is known, or
/// stages it if this node can append by then. `Engine+Apply` answers a logged proposal when its
/// entry is applied.
extension Engine {
    /// Proposes a command. If this node doesn't lead, the command is forwarded to the leader, or
    /// waits until one is known. Ends with exactly one completion, shortly after `deadline` at the
    /// latest.
    ///
    /// - Parameter route: The epoch (version) of the group's key ranges by which the caller chose
    ///   this group. It is checked when the command is applied.
    package mutating func propose(
        _ slot: GroupSlot, _ command: UnsafeRawBufferPointer, route: Epoch? = nil,
        token: RequestToken, deadline: Instant, now: Instant
    ) {
        take(
            slot, .command, command, route: route?.rawValue ?? 0, origin: .local(token),
            deadline: deadline)
    }

    /// Admits a proposal and stages or parks it, or refuses it.
    ///
    /// - `kind`: `command`, `keyRange`, `session` or `sessionCommand`.
    /// - `route`: an epoch as in `propose`; 0 for none. A session command contains its own route.
    mutating func take(
        _ slot: GroupSlot, _ kind: EntryKind, _ command: UnsafeRawBufferPointer, route: UInt64,
        origin: Origin, deadline: Instant
    ) {
        let limits = configuration.limits
        if let reason = refusal(ofAll: kind, slot) { return refuse(origin, reason) }
        guard command.count - kind.headerSize(of: command) <= limits.commandSizeBytes else {
            return refuse(origin, .tooLarge)
        }
        let hasRoom: Bool =
            groups[slot].isAccepting(limits.pendingProposalsPerGroup)
            && groups[slot].proposals.byteCount + command.count <= limits.pendingBytesPerGroup
            && !requests.isFull
            // A follower only forwards it, whatever waits for its own disk.
            && (log.waitingBytes < limits.logQueueBytes || !groups[slot].raft.isLeader)
        // Commands must not overtake the order that restricts them. There are two a second at most.
        guard hasRoom || kind == .keyRange && RangeOrder.isRestriction(command)
        else { return refuse(origin, .overloaded, leader: groups[slot].raft.leader) }
        let pause: WritePause.Verdict = groups[slot].pauseVerdict(on: command, kind)
        // After a stale route, every coordinator releases its locks and begins another attempt.
        guard pause != .refused else { return refuse(origin, .staleRoute) }
        // A leader parks proposals too: during a transfer, until it knows the time with which to
        // stamp entries, and while a backup or a report pauses the group.
        let isLeading =
            groups[slot].raft.isLeader && !groups[slot].raft.isTransferring && !clock.isWaiting
            && pause == .passes
        if isLeading {
            // A closed group is being restored from a backup, which takes only `keyRange` entries.
            if groups[slot].isClosed, kind != .keyRange, groups[slot].hasAppliedOwnTerm {
                return refuse(origin, .unavailable)
            }
            if !replays.incompatible.isEmpty, kind != .keyRange, refusesForSibling(command, slot) {
                return refuse(origin, .unavailable)
            }
            guard hasLogRoom, !disk.isReadOnly || !disk.isUnwritable else {
                return refuse(origin, disk.isFull ? .diskFull : .overloaded)
            }
            if groups[slot].machine != .onLoop, kind != .keyRange, kind != .session {
                guard !hasFullBacklog(slot) else { return refuse(origin, .overloaded) }
                guard confineIfDue(slot) else { return refuse(origin, .unavailable) }
            } else if checks.hasAuditedTypes, kind != .keyRange, kind != .session {
                guard confineIfDue(slot) else { return refuse(origin, .unavailable) }
            } else if kind == .keyRange, checks.isAudited(slot) {
                confineIfStored(slot, before: command)
            }
            if kind == .keyRange { retireGiversIfDue(slot, before: command) }
            guard canDecode(command, kind, slot) else {
                let rejection = kind == .keyRange ? rejection(toOrder: command, slot) : nil
                return refuse(origin, rejection ?? .malformed)
            }
            if isSomeDiskFull || disk.isReadOnly, lacksDiskSpace(for: command, kind, slot) {
                return refuse(origin, .diskFull)
            }
            if isMemoryShort, let node = fullNode(for: command, kind, slot) {
                // `diskFull` with a node means that this node's memory is full.
                return refuse(origin, .diskFull, leader: node)
            }
            noteNamedTimes(in: command, kind, slot)
        }
        requests.admit()
        groups[slot].proposals.admit(command.count)
        if isLeading {
            let index = stage.add(
                kind, command, route: route, origin: origin, deadline: deadline)
            groups[slot].proposals.stage(index, in: &stage)
        } else {
            rare.proposalsParked += 1
            park(
                ParkedProposal(
                    kind: kind, command: Array(command), route: route, origin: origin,
                    deadline: deadline), of: slot)
        }
        touch(slot)
    }

    /// Why the group takes no proposal of this kind on this node; nil if it may. It is `mutating` only
    /// to keep the compiler from copying the group.
    @inline(__always)
    mutating func refusal(ofAll kind: EntryKind, _ slot: GroupSlot) -> Completion.Refusal? {
        guard !isFenced else { return .nodeStopped }
        guard groups.isValid(slot), groups[slot].isOpened else { return .groupNotFound }
        guard !groups[slot].isStopped else { return .groupStopped }
        // The nodes don't agree about how the cluster, or this group, was bootstrapped.
        guard !isOutvoted, !groups[slot].isDivided else { return .divided }
        if let awaitsReassignment, kind != .keyRange, awaitsReassignment(name(of: slot)) {
            return .unavailable
        }
        return nil
    }

    // MARK: Leading

    /// Puts the turn's proposals of a group into the log, in runs of bounded size.
    mutating func takeStaged(of slot: GroupSlot, now: Instant) {
        guard groups[slot].proposals.hasStaged else { return }
        let proposals = stage.proposals
        var position = groups[slot].proposals.takeStaged()
        let runLimit = min(1 << 20, configuration.log.segmentSizeBytes / 8)
        appendWallTimeIfDue(slot, now: now)
        let stamp = stamp(slot, now: now)
        while position >= 0 {
            let first = position
            var count = 0
            var size = stage.stampSize(of: proposals[Int(position)])
            // A `keyRange` entry has no timestamp, so the next command must begin a run.
            let runLimit = proposals[Int(position)].kind == .keyRange ? 0 : runLimit
            while position >= 0 {
                let entrySize = proposals[Int(position)].entrySize
                if count > 0, size + entrySize > runLimit { break }
                count += 1
                size += entrySize
                position = proposals[Int(position)].next
            }
            guard let index = groups[slot].raft.propose(count: count) else {
                return parkStaged(of: slot, from: first, proposals)
            }
            let stage = stage
            writeRun(
                slot, first: index, term: groups[slot].raft.term, count: count,
                payloadCount: size, isTruncation: false
            ) { target in
                var target = stage.writeFirst(proposals[Int(first)], stamp: stamp, to: target)
                var next = proposals[Int(first)].next
                for _ in 1..<count {
                    target = stage.write(proposals[Int(next)], stamp: stamp, to: target)
                    next = proposals[Int(next)].next
                }
            }
            noteLogged(of: slot, from: first, count: count, index: index, proposals, now: now)
        }
    }

    /// Registers the proposals of a run, so that they are answered when their entries are applied.
    private mutating func noteLogged(
        of slot: GroupSlot, from first: Int32, count: Int, index: LogIndex,
        _ proposals: [StagingBuffer.Proposal], now: Instant
    ) {
        let term = groups[slot].raft.term
        var next = first
        for number in 0..<count {
            let proposal = proposals[Int(next)]
            groups[slot].proposals.log(
                LoggedProposal(
                    index: index + number, term: term, origin: proposal.origin,
                    deadline: proposal.deadline, proposedAt: now, byteCount: proposal.count))
            noteDeadline(proposal.deadline, slot)
            next = proposal.next
        }
    }

    /// Parks the staged proposals, because this node lost leadership or began a transfer within the
    /// turn.
    private mutating func parkStaged(
        of slot: GroupSlot, from first: Int32, _ proposals: [StagingBuffer.Proposal]
    ) {
        var next = first
        while next >= 0 {
            let proposal = proposals[Int(next)]
            park(
                ParkedProposal(
                    kind: proposal.kind, command: Array(stage.command(of: proposal)),
                    route: proposal.route, origin: proposal.origin, deadline: proposal.deadline),
                of: slot)
            next = proposal.next
        }
    }

    // MARK: Waiting for a leader

    private mutating func park(_ proposal: ParkedProposal, of slot: GroupSlot) {
        groups[slot].proposals.park(proposal)
        noteDeadline(proposal.deadline, slot)
    }

    /// Proposes or forwards the parked proposals, if there is a leader.
    mutating func unpark(_ slot: GroupSlot, now: Instant) {
        guard groups[slot].isRunning else { return }
        if groups[slot].raft.isLeader {
            if groups[slot].isAppending, !clock.isWaiting { retakeParked(of: slot) }
            return
        }
        guard let leader = groups[slot].leaderToAsk(now: now),
            let index = links.peers.readyPosition(of: leader)
        else { return }
        // A few large commands fill the queue. `sent` continues when it has room again.
        while groups[slot].proposals.hasParked,
            hasRoom(index) || groups[slot].proposals.firstParked?.origin.isPeer == true
        {
            let parked: ParkedProposal = groups[slot].proposals.removeFirstParked()
            if parked.origin.isPeer {
                // The proposal was already forwarded once. The node that sent it looks for the
                // leader itself.
                refuse(parked, of: slot, .unavailable, leader: leader)
            } else {
                forward(parked, of: slot, to: index, now: now)
            }
        }
    }

    /// Treats the parked proposals as if they had just arrived. Those that must still wait keep their order.
    mutating func retakeParked(of slot: GroupSlot) {
        for parked in groups[slot].proposals.takeParked() {
            // `take` counts the request and its bytes again.
            requests.settle()
            groups[slot].proposals.release(parked.command.count)
            parked.command.withUnsafeBytes { command in
                take(
                    slot, parked.kind, command, route: parked.route, origin: parked.origin,
                    deadline: parked.deadline)
            }
        }
    }

    /// Refuses a proposal that was parked until now.
    mutating func refuse(
        _ parked: ParkedProposal, of slot: GroupSlot, _ refusal: Completion.Refusal,
        leader: NodeID = .none
    ) {
        groups[slot].proposals.release(parked.command.count)
        settle(parked.origin, refusal, leader: leader)
    }

    /// Makes the end of the turn revisit the groups with requests that wait for a leader.
    mutating func touchWaiting() {
        for slot in groups.slots
        where groups.isLive(slot)
            && (groups[slot].proposals.hasParked || groups[slot].reads.hasNew)
        {
            touch(slot)
        }
    }

    // MARK: Ending

    /// Ends proposals that are past their deadline. The outcome is unknown if a log may hold them;
    /// otherwise they are refused. Returns the earliest remaining deadline.
    mutating func expireProposals(of slot: GroupSlot, now: Instant) -> Instant {
        let logged = groups[slot].proposals.expireLogged(now: now)
        for origin in logged.ended { settle(origin, .unknown) }
        var next = min(logged.next, expireOrphans(of: slot, now: now))
        for parked in groups[slot].proposals.takeParked() {
            if parked.deadline <= now {
                refuse(parked, of: slot, .unavailable, leader: groups[slot].raft.leader)
            } else {
                groups[slot].proposals.park(parked)
                next = min(next, min(parked.deadline, groups[slot].retryTime(now: now)))
            }
        }
        return next
    }

    private mutating func expireOrphans(of slot: GroupSlot, now: Instant) -> Instant {
        guard groups[slot].hasOrphans else { return .never }
        let (ended, next) = groups[slot].orphans.expire(now: now)
        // This node's log doesn't hold their entries, so no placeholders are kept for them.
        for orphan in ended { settle(orphan, of: slot, .unknown) }
        return next
    }

    /// Answers an orphan: a proposal whose entry was overwritten in this node's log.
    mutating func settle(
        _ orphan: LoggedProposal, of slot: GroupSlot, _ outcome: Completion.Outcome
    ) {
        groups[slot].proposals.release(orphan.byteCount)
        settle(orphan.origin, outcome)
    }

    /// Ends all proposals of the group here. Those that are in no log get `refusal`, and the
    /// outcome of the others is unknown.
    mutating func dropProposals(of slot: GroupSlot, _ refusal: Completion.Refusal) {
        takeStaged(of: slot, now: turnTime)
        for proposal in groups[slot].proposals.takeLogged() { settle(proposal.origin, .unknown) }
        if groups[slot].hasOrphans {
            for orphan in groups[slot].orphans.removeAll() { settle(orphan, of: slot, .unknown) }
        }
        for parked in groups[slot].proposals.takeParked() { refuse(parked, of: slot, refusal) }
    }
}

import KraftRouting
import RaftCore

/// Connects the groups' Raft cores (`Raft`, one replica's consensus state) to the network and the
/// log.
///
/// `onMessages` decodes a frame from a peer and dispatches each message. A call into a core leaves
/// its output in `raftEffects`, like etcd's `Ready`. `absorb` then appends the records to the log
/// and sends the messages. `send` holds back each message until what it states is durable.
///
/// An `index` of type `Int` is a peer's index in `peers`. A `slot` is a group's index in `groups`.
/// A batch is a numbered set of log records that become durable together.
extension Engine {
    // MARK: In

    /// Handles the messages of one frame. Stops if a message closes the connection or fences the
    /// node.
    mutating func onMessages(_ index: Int, _ body: UnsafeRawBufferPointer, now: Instant) {
        var reader = ByteReader(body)
        let connection = links.peers[index].connection
        while reader.remaining > 0 {
            do throws(ByteReader.Malformed) {
                let first: UInt8 = body[body.count - reader.remaining]
                // The usual messages bypass `IncomingMessage`, which is costly to copy.
                if let tag = MessageTag.frequent(first) {
                    _ = try reader.read(UInt8.self)
                    var envelope: RaftEnvelope = RaftEnvelope(group: GroupID(0))
                    let (message, entries): (Message, UnsafeRawBufferPointer) =
                        try WireMessage.readRaft(
                            tag, hasIDs: first != tag.rawValue, into: &envelope, from: &reader)
                    prefetchForMessage(reader)
                    onRaft(index, envelope, message, entries, now: now)
                } else if first == MessageTag.proposal.rawValue {
                    _ = try reader.read(UInt8.self)
                    try WireMessage.readProposal(from: &reader) {
                        onForwardedProposal(index, $0, $1, now: now)
                    }
                } else if first == MessageTag.run.rawValue || first == MessageTag.plainRun.rawValue
                {
                    let isPlain: Bool = try reader.read(UInt8.self) == MessageTag.plainRun.rawValue
                    onForwardedRun(index, try .init(from: &reader, isPlain: isPlain), now: now)
                } else if first == MessageTag.outcome.rawValue {
                    _ = try reader.read(UInt8.self)
                    try WireMessage.readOutcome(from: &reader) {
                        onOutcome(index, $0, $1, now: now)
                    }
                } else {
                    onMessage(index, try WireMessage.read(from: &reader), now: now)
                }
            } catch {
                return badFrame(index, "a malformed message", now: now)
            }
            // Field by field: a call would copy the whole link for each message.
            guard links.peers[index].link.state != .down,
                links.peers[index].link.connection == connection,
                !isFenced
            else { return }
        }
    }

    private mutating func onMessage(_ index: Int, _ message: IncomingMessage, now: Instant) {
        switch message {
        case .raft(let envelope, let message, let entries):
            onRaft(index, envelope, message, entries, now: now)
        case .beat(let beat): onBeat(index, beat, now: now)
        case .proposal(let header, let command):
            onForwardedProposal(index, header, command, now: now)
        case .outcome(let outcome, let reply): onOutcome(index, outcome, reply, now: now)
        case .run(let run): onForwardedRun(index, run, now: now)
        case .runOutcome(let outcome): onRunOutcome(index, outcome)
        case .readIndexRequest(let request): onReadIndexRequest(index, request, now: now)
        case .readIndexReply(let reply): onReadIndexReply(index, reply, now: now)
        case .transfer(let transfer):
            guard let slot = groups.slot(of: transfer.group) else { return }
            if transfer.target.isNone {
                return stepDown(slot, now: now)
            }
            startTransfer(slot, to: transfer.target, now: now)
        case .unknownReplica(let unknown): onUnknownReplica(index, unknown)
        case .damagedReplica(let report): onDamagedReplica(index, report, now: now)
        case .inquiry(let inquiry): onInquiry(index, inquiry, now: now)
        case .invitation(let invitation)
        where isImplausible(
            invitation.record.incarnation, tombstones.endedIncarnation(of: invitation.record.name)):
            badFrame(index, "an impossible incarnation of a group", now: now)
        case .invitation(let invitation): onInvitation(index, invitation, now: now)
        case .replicaBegun(let begun): onReplicaBegun(index, begun, now: now)
        case .roster(let entries)
        where entries.contains {
            isImplausible($0.generation, links.roster.generation(of: $0.node))
        }:
            badFrame(index, "an impossible generation of a node", now: now)
        case .roster(let entries): onRoster(entries, now: now)
        case .horizon(let horizon, _)
        where isImplausible(horizon.generation, links.roster.horizon.generation):
            badFrame(index, "an impossible horizon of the roster", now: now)
        case .horizon(let horizon, let members): onHorizon(horizon, members: members, now: now)
        case .tombstones(let review): onReview(index, review, now: now)
        case .folders(let folders): onFolders(folders)
        case .formats(let report): onFormats(index, report, now: now)
        case .durable(0): bootEpochs.nextMarker = now
        case .durable(let batch): links.roster.heard(durable: batch, at: index)
        case .info(let info): links.peers[index].report.info = info
        case .reach(let nodes):
            links.peers[index].report.reach = Set(nodes)  // ordered: looked up only
            links.peers[index].report.reachReceivedAt = now
        case .disk(let report):
            links.peers[index].report.disk = report
            diskReportsChanged()
        case .server(let bytes): onServerMessage(index, bytes)
        case .compare(let wanted): onCompare(index, wanted)
        case .digest(let report): onDigest(index, report)
        case .outvoted(let verdict): onOutvoted(index, verdict)
        case .sqliteVersion(let version): onSQLiteVersion(index, version, now: now)
        case .minority(let verdict): onMinority(verdict, now: now)
        case .change(let change): onForwardedChange(index, change, now: now)
        case .changeReply(let reply): onChangeReply(index, reply, now: now)
        case .fetch(let fetch): onFetch(index, fetch, now: now)
        case .fetchEnd(let end): onFetchEnd(index, end, now: now)
        case .chunk: badFrame(index, "snapshot data on the wrong connection", now: now)
        }
    }

    /// Whether a number is too far above what this node knows to be valid. Terms, generations and
    /// incarnations rise one by one, and no disk has room for that many entries. If this node
    /// accepted such a number, no valid number could exceed it any more, and other nodes would
    /// ignore this one.
    func isImplausible(_ number: UInt64, _ known: UInt64, room: UInt64 = 1 << 32) -> Bool {
        number > known && number - known > room
    }

    @inline(__always)
    private func isPossible(_ message: Message, for group: borrowing Group) -> Bool {
        guard !isImplausible(message.term.rawValue, group.raft.term.rawValue) else { return false }
        guard case .snapshot(let offer) = message else { return true }
        return !isImplausible(
            offer.position.index.rawValue, group.raft.log.lastIndex.rawValue,
            room: Engine.adoptionLimit + 1 << 48)
    }

    /// Passes a Raft message to the replica that it is for, unless that replica must not act on it.
    private mutating func onRaft(
        _ index: Int, _ envelope: RaftEnvelope, _ message: Message,
        _ entries: UnsafeRawBufferPointer, now: Instant
    ) {
        guard entries.count <= configuration.log.segmentSizeBytes / 2 else {
            return badFrame(index, "more entries than this node's segments hold", now: now)
        }
        guard let slot = groups.slot(of: envelope.group),
            groups[slot].raft.replica.id >= envelope.to
        else { return reportUnknownReplica(index, envelope, message) }
        if prefetches { groups.prefetchReferences(of: slot) }
        guard isPossible(message, for: groups[slot]) else {
            return badFrame(index, "an impossible term or index", now: now)
        }
        // Ignore messages for an earlier replica on this node, or for one that is being removed.
        guard groups[slot].raft.replica.id == envelope.to, !groups[slot].isLeaving else { return }
        if groups[slot].isDamaged {
            return onRaftDamaged(index, slot, envelope, message, now: now)
        }
        guard !groups[slot].isStopped else { return }
        // A group that was split off begins with its parent's data, at the index of the split. A
        // candidate whose log ends before that index lacks the data, and must not win.
        if case .vote(let request) = message,
            request.last.index < groups[slot].beginning.origin?.index ?? .zero
        {
            return
        }
        if case .append(let append) = message, append.count > 0,
            !hasLogRoom(for: slot) || isFarBehindOnLoop(slot),
            !groups[slot].raft.holdsEntries(of: append)
        {
            return decline(slot, append, from: Replica(links.peers[index].node, envelope.from))
        }
        // Drop the entries while the state machine is far behind. The leader sends them again when
        // the reply is overdue.
        if case .append(let append) = message, append.count > 0, hasFollowerBacklog(slot),
            !groups[slot].raft.holdsEntries(of: append)
        {
            return
        }
        // A replica that may not campaign refuses a leadership transfer. So does one that still
        // replays its log or has much to apply, or whose loop is busy with another replay, because its
        // clients would wait.
        if case .timeoutNow(let order) = message,
            !isTicking(slot) || isReplaying(slot)
                || isReplayingOnLoop || hasMuchInBacklog(slot)
        {
            let leader = Replica(links.peers[index].node, envelope.from)
            groups[slot].raft.declineTransfer(order, from: leader, effects: &raftEffects)
            return absorb(slot, now: now)
        }
        // The voter has the group after all.
        if case .voteReply = message {
            groups[slot].forgetMissingReplica(on: links.peers[index].node)
        }
        if case .voteReply = message, groups[slot].hasDamagedMembers {
            // A replica that knows that it is damaged doesn't vote, so this voter has at most lost
            // entries. The next leader sends those again, and would resign at once if this voter
            // didn't count for its quorum.
            let voter = Replica(links.peers[index].node, envelope.from)
            groups[slot].damagedMembers.removeAll { $0 == voter }
        }
        // Tell the core how long the leader's lease forbids a vote for another candidate.
        if groups[slot].raft.mayLeaveLeader(because: message) { keepPromise(slot) }
        groups[slot].raft.step(
            from: Replica(links.peers[index].node, envelope.from), message,
            memberships: envelope.memberships, now: now, effects: &raftEffects)
        guard case .snapshot = message else { return absorb(slot, entries: entries, now: now) }
        let offer = raftEffects.offer
        absorb(slot, now: now)
        if let offer {
            onOffer(slot, offer, envelope.snapshot, from: links.peers[index].node, now: now)
        }
    }

    /// The log or the group's backlog has no room for an append's entries now; messages without
    /// entries are still handled. Once there is room, each group's leader is told about the first
    /// append that the group declined.
    private mutating func decline(_ slot: GroupSlot, _ append: Message.Append, from sender: Replica)
    {
        rare.appendsDeclined += 1
        declined.add(.init(slot: slot, serial: groups[slot].serial, from: sender, append: append))
    }

    /// Tells leaders about their declined appends, once the log's queue is at most half full.
    mutating func answerDeclined(now: Instant) {
        guard !declined.isEmpty, !isFenced, hasLogRoom,
            log.waitingBytes <= configuration.limits.logQueueBytes / 2
        else { return }
        for waiting in declined.takeAll() where groups.holds(waiting.slot, waiting.serial) {
            guard !isFarBehindOnLoop(waiting.slot) else {
                declined.add(waiting)
                continue
            }
            groups[waiting.slot].raft.declined(
                waiting.append, by: waiting.from, effects: &raftEffects)
            absorb(waiting.slot, now: now)
        }
    }

    // MARK: What a core wants

    /// Executes a group's `raftEffects`. Writes the records first, so that each message knows
    /// which batch it must wait for.
    mutating func absorb(
        _ slot: GroupSlot, entries: UnsafeRawBufferPointer = .init(start: nil, count: 0),
        now: Instant
    ) {
        touch(slot)
        if !raftEffects.isEmpty { executeRaftEffects(slot, entries, now: now) }
    }

    @inline(never)
    private mutating func executeRaftEffects(
        _ slot: GroupSlot, _ entries: UnsafeRawBufferPointer, now: Instant
    ) {
        if raftEffects.isHardStateChanged { writeHardState(of: slot) }
        if let append = raftEffects.append { writeEntries(append, of: slot, from: entries) }
        var index = 0
        while index < raftEffects.messages.count {
            let (to, message) = raftEffects.messages[index]
            send(message, to: to, from: slot)
            index += 1
        }
        let isRoleChanged = raftEffects.isRoleChanged
        let isCommitAdvanced = raftEffects.isCommitAdvanced
        let isReadConfirmed = raftEffects.isReadConfirmed
        let isMembershipChanged = raftEffects.isMembershipChanged
        if raftEffects.isRemoved { groups[slot].beginLeaving() }
        if raftEffects.needsInquiry { inquire(slot, at: nil) }
        if raftEffects.isContradicted { contradicted(slot, now: now) }
        raftEffects.removeAll()
        if isRoleChanged { roleChanged(slot, now: now) }
        if isMembershipChanged { membershipChanged(slot, now: now) }
        if isCommitAdvanced {
            timeCommitIfDue(slot, now: now)
            queueApply(slot)
            if groups[slot].commitToRecord != nil { unrecordedCommits.add(slot, now: now) }
        }
        if isReadConfirmed || (isCommitAdvanced && groups[slot].hasAdvanceInFlight) {
            readsConfirmed(slot, now: now)
        }
    }

    /// Reports a message that contradicted committed state. If the core has identified a member
    /// that lost entries, marks that member as damaged.
    @inline(never)
    private mutating func contradicted(_ slot: GroupSlot, now: Instant) {
        effects.notices.append(.contradicted(slot: slot))
        guard let forgetful = raftEffects.forgetful else { return }
        // `absorb` has already executed or copied the other effects.
        raftEffects.removeAll()
        noteDamaged(forgetful, in: slot, now: now)
    }

    private mutating func roleChanged(_ slot: GroupSlot, now: Instant) {
        let leader = groups[slot].raft.leader
        effects.notices.append(
            .leaderChanged(
                slot: slot, leader: leader, term: groups[slot].raft.term))
        if groups[slot].raft.isLeader != groups[slot].isCountedAsLeader {
            groups[slot].toggleCountedAsLeader()
            groupsLed += groups[slot].isCountedAsLeader ? 1 : -1
        }
        compareUnderNextLeader(slot, now: now)
        if groups[slot].raft.role == .candidate { groups[slot].countElection() }
        if !leader.isNone { groups[slot].forgetMissingReplicas() }
        if groups[slot].raft.isLeader {
            noteUnreachable(slot)
            groups[slot].raft.checkQuorum(
                alive: aliveMembers(of: slot), now: now, effects: &raftEffects)
            if !groups[slot].raft.isLeader {
                absorb(slot, now: now)
            } else if isTransferringLeaderships, !groups[slot].raft.isTransferring {
                transferToBestSuccessor(slot, now: now)
            }
        } else {
            // Another leader may overwrite its entry.
            groups[slot].forgetAdvance()
            ticketsLost(slot)
        }
        transferred(slot, to: leader)
    }

    /// Tells a leader's core which members have no connection to this node.
    mutating func noteUnreachable(_ slot: GroupSlot) {
        for member in groups[slot].raft.membership.members
        where member.node != configuration.node && !links.peers.isReady(member.node) {
            groups[slot].raft.peerDisconnected(member.node)
        }
    }

    // MARK: Out

    /// The durability rule. A message that states durable facts is sent only when the group's
    /// newest term and vote are durable, and mentions only durable entries. All other messages are
    /// sent at once.
    private mutating func send(_ message: Message, to replica: Replica, from slot: GroupSlot) {
        let batch = groups[slot].hardStateBatch
        if message.mustWaitForDurability, batch > log.completed {
            durability.wait(
                .init(
                    batch: batch, slot: slot, serial: groups[slot].serial, to: replica,
                    message: message))
        } else if replica.node == configuration.node {
            // The core's own vote, already durable: it comes back after the next log write.
            durability.wait(
                .init(
                    batch: log.completed, slot: slot, serial: groups[slot].serial, to: replica,
                    message: message))
        } else {
            transmit(message, to: replica, from: slot)
        }
    }

    /// Encodes a Raft message, with its entries, into the peer's outgoing frame. Drops the message
    /// if the peer isn't connected.
    private mutating func transmit(_ message: Message, to replica: Replica, from slot: GroupSlot) {
        guard let index = links.peers.readyPosition(of: replica.node) else { return }
        var envelope = RaftEnvelope(
            group: groups[slot].id, from: groups[slot].raft.replica.id, to: replica.id)
        if case .snapshot(let offer) = message {
            // The first snapshot isn't durable yet. The core will make another offer.
            guard let reference = groups[slot].snapshot else { return }
            // A stub is a snapshot without data, of a state machine that keeps its state on disk.
            // That suffices only for a witness. Other replicas need a full copy first.
            if reference.name.isStub, !groups[slot].hasWitness(replica) {
                return copyState(of: slot, for: replica.node)
            }
            precondition(
                reference.name.position == offer.position,
                "offers a snapshot that this node doesn't have")
            if !reference.name.isStub { copyOffered(of: slot, to: replica.node) }
            rare.offersMade += 1
            envelope.snapshot = reference
        }
        let size = WireMessage.size(message, envelope)
        guard case .append(let append) = message, append.count > 0 else {
            let target = reserve(size, to: index)
            WireMessage.write(message, envelope, entriesCount: 0, to: target)
            return
        }
        if groups[slot].hasWitness(replica) {
            return transmitWithheld(append, envelope, to: index, from: slot)
        }
        let first = append.previous.index.next
        let (count, entriesCount) = available(
            slot, from: first, most: append.count, limitBytes: .max)
        precondition(count == append.count, "entries went away between look and send")
        let target = reserve(size + entriesCount, to: index)
        WireMessage.write(message, envelope, entriesCount: entriesCount, to: target)
        copyEntries(slot, from: first, count: append.count, to: target + size)
    }

    /// Sends entries to a witness: without their data, except for membership entries.
    private mutating func transmitWithheld(
        _ append: Message.Append, _ envelope: RaftEnvelope, to index: Int, from slot: GroupSlot
    ) {
        let first = append.previous.index.next
        let (_, byteCount) = available(slot, from: first, most: append.count, limitBytes: .max)
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: 8)
        defer { bytes.deallocate() }
        if let base = bytes.baseAddress {
            copyEntries(slot, from: first, count: append.count, to: base)
        }
        let kept = EntryRun.withheld(UnsafeRawBufferPointer(bytes), count: append.count)
        let message = Message.append(append)
        let size = WireMessage.size(message, envelope)
        let target = reserve(size + kept.count, to: index)
        WireMessage.write(message, envelope, entriesCount: kept.count, to: target)
        kept.withUnsafeBytes { bytes in
            if let source = bytes.baseAddress {
                (target + size).copyMemory(from: source, byteCount: bytes.count)
            }
        }
    }

    /// Sends a message whose batch is now durable, or hands a core its own vote.
    mutating func release(_ deferred: DurabilityQueue.DeferredMessage, now: Instant) {
        let slot = deferred.slot
        guard groups.holds(slot, deferred.serial), !groups[slot].isStopped else {
            return
        }
        if deferred.to.node == configuration.node {
            groups[slot].raft.step(
                from: deferred.to, deferred.message, now: now, effects: &raftEffects)
            absorb(slot, now: now)
        } else if groups[slot].raft.isStillTrue(deferred.message) {
            transmit(deferred.message, to: deferred.to, from: slot)
        }
    }

    // MARK: Entries to followers

    /// Sends each follower the entries it wants, as far as its queue has room and the entries are
    /// in memory. Other entries are requested from the disk.
    mutating func sendEntries(of slot: GroupSlot) {
        let members = groups[slot].raft.membership.members
        for position in members.indices {
            guard groups[slot].raft.hasUnsentEntries(for: position),
                let index = links.peers.position(of: members[position].node)
            else { continue }
            while hasRoom(index),
                let wanted = groups[slot].raft.wantedEntries(by: position)
            {
                let (count, byteCount) = available(
                    slot, from: wanted.first, most: wanted.most,
                    limitBytes: configuration.limits.appendSizeBytes)
                guard count > 0 else {
                    requestEntries(slot, at: wanted.first)
                    break
                }
                groups[slot].sendEntries(
                    to: position, count: count, byteCount: byteCount, effects: &raftEffects)
                absorbAtEndOfTurn(slot, now: .zero)
            }
        }
    }

    /// Like `absorb`, for the group whose turn is ending, which needn't be touched.
    @inline(__always)
    mutating func absorbAtEndOfTurn(_ slot: GroupSlot, now: Instant) {
        if !raftEffects.isEmpty { executeRaftEffects(slot, .init(start: nil, count: 0), now: now) }
    }

    /// How many entries from `first` on are in memory, within the limits, and their size. The log
    /// stores entries in runs, which are consecutive entries in one record.
    @inline(__always)
    private func available(
        _ slot: GroupSlot, from first: LogIndex, most: Int, limitBytes: Int
    ) -> (count: Int, byteCount: Int) {
        guard var runIndex = groups[slot].index.position(of: first) else { return (0, 0) }
        var count = 0
        var byteCount = 0
        while count < most, runIndex < groups[slot].index.runCount {
            let run = groups[slot].index.run(at: runIndex)
            guard let payload = log.payload(at: run.position, count: Int(run.payloadCount))
            else { break }
            let skip = first + count - run.first
            let rest = Int(run.count) - skip
            let room = limitBytes - byteCount
            if skip == 0, rest <= most - count, run.usedCount > 0, Int(run.usedCount) <= room {
                count += rest
                byteCount += Int(run.usedCount)
                runIndex += 1
                continue
            }
            let start = EntryRun.size(payload, count: skip)
            let tail = UnsafeRawBufferPointer(rebasing: payload[start...])
            let fitting = EntryRun.fitting(tail, most: min(rest, most - count), limit: room)
            if fitting.size > room, count > 0 { break }
            count += fitting.count
            byteCount += fitting.size
            if fitting.count < rest { break }
            runIndex += 1
        }
        return (count, byteCount)
    }

    private func copyEntries(
        _ slot: GroupSlot, from first: LogIndex, count: Int, to target: UnsafeMutableRawPointer
    ) {
        guard var runIndex = groups[slot].index.position(of: first) else { return }
        var target = target
        var copied = 0
        while copied < count {
            let run = groups[slot].index.run(at: runIndex)
            guard let payload = log.payload(at: run.position, count: Int(run.payloadCount))
            else { preconditionFailure("entries went away between look and copy") }
            let skip = first + copied - run.first
            let taken = min(Int(run.count) - skip, count - copied)
            let start = skip == 0 ? 0 : EntryRun.size(payload, count: skip)
            let tail = UnsafeRawBufferPointer(rebasing: payload[start...])
            let isWhole = skip == 0 && taken == Int(run.count) && run.usedCount > 0
            let size = isWhole ? Int(run.usedCount) : EntryRun.size(tail, count: taken)
            if let source = tail.baseAddress { target.copyMemory(from: source, byteCount: size) }
            target += size
            copied += taken
            runIndex += 1
        }
    }
}

import KraftRouting
import RaftCore

/// Applies committed entries: passes their commands to the state machines, and the replies back to
/// the proposers.
///
/// `Engine.endTurn` calls `nextApply` for an `ApplyWork`, lets the state machine execute it, and
/// reports the replies with `applied`. State machines that run on worker threads ("off the loop")
/// get their work from `prepareApply` too. The engine applies entries about memberships, sessions
/// and key ranges itself.
///
/// The log stores entries in runs: consecutive entries of one group and term in one record. Each
/// entry has a 4-byte length, a byte for its `EntryKind`, and its payload.
extension Engine {
    /// The most commands in one `ApplyWork`.
    static let applyLimit = 4_096

    /// Schedules the group for applying, if it has committed entries that aren't applied.
    mutating func queueApply(_ slot: GroupSlot) {
        guard groups[slot].appliedIndex < groups[slot].raft.commitIndex else { return }
        guard groups[slot].machine == .onLoop else { return schedule.queueForWorker(slot) }
        schedule.queueApply(slot)
    }

    /// Returns the next committed commands for a state machine to apply; nil when there are none
    /// left, or the turn's budget is spent. Call `applied` for them before calling this again.
    @inline(__always)
    mutating func nextApply(_ meter: inout TurnMeter, clock: (Int) -> Instant) -> ApplyWork? {
        while let slot = nextToApply(&meter, clock: clock) {
            prefetchForApply()
            // The group may have been queued before it was opened with a machine off the loop.
            guard mayApply(slot), groups[slot].machine == .onLoop else { continue }
            let before: LogIndex = appliedIndex(of: slot)
            if let work = prepareApply(slot) {
                meter.count(commands: work.batch.count, hasAdvance: work.advance != nil)
                return work
            }
            // A group that only waits for a read of the log doesn't count, so each turn applies something.
            let count: Int = appliedIndex(of: slot) - before
            if count > 0 { meter.count(commands: count, hasAdvance: false) }
        }
        return nil
    }

    /// Whether the group's state machine can be given work now.
    @inline(__always)
    func mayApply(_ slot: GroupSlot) -> Bool {
        guard groups.isLive(slot), groups[slot].hasMachineState, !groups[slot].isApplying, !isFenced
        else { return false }
        return !memory.isCrowded || !waitsForCapture(slot)
    }

    /// Collects the group's next committed commands, and applies the entries that concern only the
    /// engine. Returns nil if the state machine has nothing to do, or if the entries must first be
    /// read from disk.
    mutating func prepareApply(_ slot: GroupSlot) -> ApplyWork? {
        let first = groups[slot].appliedIndex.next
        var commit = groups[slot].lastApplicable
        let isOffLoop = groups[slot].machine != .onLoop
        if isOffLoop {
            commit = min(commit, lastForWorker(slot, from: first))
        }
        guard first <= commit, let position = groups[slot].index.position(of: first) else {
            return nil
        }
        let run = groups[slot].index.run(at: position)
        guard var payload = log.payload(at: run.position, count: Int(run.payloadCount)) else {
            requestEntries(slot, at: first)
            return nil
        }
        let lastAllowed = first + (Engine.applyLimit - 1)
        // A group in the backlog waits long for its next piece of work, and must not fall further behind.
        let joinsRuns: Bool = isOffLoop || hasApplyBacklog
        var end = min(joinsRuns ? commit : min(run.last, commit), lastAllowed).next
        // A comparison of replicas needs the state at an exact index, so the work must end there.
        var comparedIndex: LogIndex?
        if comparisons.hasMarks {
            comparedIndex = comparisons.mark(of: slot, groups[slot].serial, from: first)
            if let comparedIndex { end = min(end, comparedIndex.next) }
        }
        let hasKeyRange = groups[slot].hasKeyRange
        applyScratch.count = 0
        applyScratch.isEarly = false
        setOrigin(of: slot)
        var advance: ApplyContext?
        var hasNewLead = false
        var offset = EntryRun.size(payload, count: first - run.first)
        var index = first
        var runEnd = min(run.last.next, end)
        while index < runEnd {
            let count = EntryRun.payloadCount(payload, at: offset)
            let start = offset + LogFormat.entryHeaderSize
            let bytes = UnsafeRawBufferPointer(rebasing: payload[start..<(start + count)])
            let kind = EntryKind(rawValue: payload[offset + 4])
            if kind == .advance {
                // The machine is advanced once per piece of work, before its commands.
                guard applyScratch.count == 0, advance == nil else { break }
                if count > EntryStamp.size {
                    if takeWallTime(slot, index, bytes) { hasNewLead = true }
                } else {
                    takeStamp(slot, bytes)
                    advance = ApplyContext(index: index, time: groups[slot].time)
                }
            } else if kind == .keyRange {
                // The entry may add keys to the state or remove some, so it is applied alone.
                guard index == first else { break }
                return prepareRangeOrder(slot, index, bytes, isCompared: comparedIndex == index)
            } else {
                takeEntry(slot, index, kind, bytes, hasKeyRange: hasKeyRange)
            }
            offset = start + count
            index = index.next
            if kind == .sessionCommand, index < runEnd {
                let rest = UnsafeRawBufferPointer(rebasing: payload[offset...])
                let taken: (count: Int, sizeBytes: Int) = takeRun(
                    after: bytes, in: rest, index..<runEnd, of: slot)
                offset += taken.sizeBytes
                index = index + taken.count
            }
            if index == runEnd, index < end, let (next, bytes) = continuation(of: slot, at: index) {
                (payload, runEnd) = (bytes, min(next.last.next, end))
                offset = EntryRun.size(bytes, count: index - next.first)
            }
        }
        stampsApplied(slot, now: turnTime)
        let isCompared = comparedIndex == index.previous
        if isCompared { comparisons.reached(slot) }
        let steps: [ClockStep]? = clockSteps(of: slot)
        guard
            applyScratch.count > 0 || advance != nil || isCompared || hasNewLead
                || steps?.count ?? 0 >= ClockStep.pendingLimit
        else {
            settleSessions(slot, ReplyBuffer(), upTo: index.previous)
            finishWithoutMachine(slot, upTo: index.previous)
            return nil
        }
        groups[slot].applyBegins()
        // State machines derive versions from indexes: see `ApplyWork.versionBase`.
        let versionBase = groups[slot].versionBase
        if versionBase > 0 {
            CommittedBatch(applyScratch.entries).raise(by: versionBase)
            advance = advance.map {
                ApplyContext(index: LogIndex($0.index.rawValue + versionBase), time: $0.time)
            }
        }
        advance?.clockLeadMilliseconds = groups[slot].clockLeadMilliseconds
        advance?.origin = applyScratch.origin
        return ApplyWork(
            slot: slot, lastIndex: index.previous, advance: advance,
            batch: collectedBatch(of: slot), isCompared: isCompared,
            isOutlined: isCompared && isOutlined(slot),
            versionBase: versionBase, isEarly: applyScratch.isEarly,
            versions: groups[slot].versions(from: first, through: index.previous),
            clockSteps: steps,
            audited: checks.hasAuditedTypes ? auditedKeys(of: slot) : nil)
    }

    /// Applies an entry that changes the group's key ranges. Returns the state machine's share of
    /// that work, if it has one.
    @inline(never)
    private mutating func prepareRangeOrder(
        _ slot: GroupSlot, _ index: LogIndex, _ payload: UnsafeRawBufferPointer, isCompared: Bool
    ) -> ApplyWork? {
        if waitsForDivision(slot, index, payload) { return nil }
        let outgoing: Descriptor.Outgoing? = groups[slot].keyRange?.descriptor.outgoing
        let division = applyRangeOrder(slot, index, payload)
        if haltsForKeyFunction(slot, at: index, now: turnTime) { return nil }
        noteClockStep(slot, at: index)
        if isCompared { comparisons.reached(slot) }
        // The machine records the type of its records at this entry.
        let audited: ApplyWork.AuditedKeys? =
            RangeOrder.isAudit(payload) ? auditedKeys(of: slot) : nil
        guard division != nil || audited != nil || isCompared else {
            finishWithoutMachine(slot, upTo: index)
            return nil
        }
        stampsApplied(slot, now: turnTime)
        groups[slot].applyBegins()
        return ApplyWork(
            slot: slot, lastIndex: index, advance: nil,
            batch: collectedBatch(of: slot), isCompared: isCompared,
            isOutlined: isCompared && isOutlined(slot),
            division: division, versions: groups[slot].versions(from: index, through: index),
            clockSteps: clockSteps(of: slot), audited: audited,
            transfer: division.flatMap {
                KeyTransfer(RangeOrder.decode(payload), $0, outgoing: outgoing)
            }.map { ApplyWork.Transfer($0, owned: groups[slot].keyRange?.descriptor.owned) })
    }

    /// Not inlined, because that would slow the loop over the entries down.
    @inline(never)
    private func setOrigin(of slot: GroupSlot) {
        let (scratch, id, index): (ApplyScratch, GroupID, Int) = (
            applyScratch, id(of: slot), slot.rawValue
        )
        if index >= scratch.origins.count || scratch.origins[index].group != id {
            let origin: UInt64 = name(of: slot).string.withKeyBytes { StableHash.xxh3($0, seed: 0) }
            // An id stands for one name, so this pair is harmless in other slots.
            while scratch.origins.count <= index { scratch.origins.append((id, origin)) }
            scratch.origins[index] = (id, origin)
        }
        scratch.origin = scratch.origins[index].origin
    }

    @inline(__always)
    private func collectedBatch(of slot: GroupSlot) -> CommittedBatch {
        groups[slot].batch(of: applyScratch.entries)
    }

    /// Advances the group's clock to the leader's timestamp at the start of `payload`.
    @inline(__always)
    mutating func takeStamp(_ slot: GroupSlot, _ payload: UnsafeRawBufferPointer) {
        groups[slot].clockAdvanced(to: EntryStamp.read(payload))
    }

    /// Adds a command to the piece of work that is being collected.
    @inline(__always)
    mutating func collect(_ slot: GroupSlot, _ index: LogIndex, _ command: UnsafeRawBufferPointer) {
        var context = ApplyContext(index: index, time: groups[slot].time)
        context.origin = applyScratch.origin
        applyScratch.append(.init(context: context, bytes: command))
    }

    /// Collects an entry's command for the state machine, or applies the entry in the engine.
    @inline(__always)
    private mutating func takeEntry(
        _ slot: GroupSlot, _ index: LogIndex, _ kind: EntryKind?, _ bytes: UnsafeRawBufferPointer,
        hasKeyRange: Bool
    ) {
        switch kind {
        case .command: collectUnrouted(slot, index, bytes, hasKeyRange: hasKeyRange)
        case .stampedCommand:
            takeStamp(slot, bytes)
            collectUnrouted(slot, index, EntryStamp.rest(bytes), hasKeyRange: hasKeyRange)
        case .routedCommand: collectRouted(slot, index, bytes)
        case .stampedRoutedCommand:
            takeStamp(slot, bytes)
            collectRouted(slot, index, EntryStamp.rest(bytes))
        case .membership: membershipApplied(slot, bytes)
        case .session:
            changeSessions(slot, index, bytes)
            noteClockStep(slot, at: index)
        case .sessionCommand: collectInSession(slot, index, bytes)
        case .noOp: if bytes.isEmpty { groups[slot].sessions?.table.leaderChanged() }
        case .earlyCommand, .earlyRoutedCommand, .earlySessionCommand:
            collectEarly(slot, index, kind, bytes)
        case .earlyNoOp, .withheld, .advance, .keyRange, nil: break
        }
    }

    /// Collects a session's command, unless it is a duplicate or is refused.
    @inline(__always)
    mutating func collectInSession(
        _ slot: GroupSlot, _ index: LogIndex, _ bytes: UnsafeRawBufferPointer
    ) {
        let count: Int = applyScratch.count
        takeSessionCommand(slot, index, bytes)
        if applyScratch.count == count { noteClockStep(slot, at: index) }
    }

    /// Collects a command that names no epoch. A group that tracks its key ranges refuses the
    /// command, because it can't tell whether it owns the command's keys.
    @inline(__always)
    private mutating func collectUnrouted(
        _ slot: GroupSlot, _ index: LogIndex, _ command: UnsafeRawBufferPointer, hasKeyRange: Bool
    ) {
        if hasKeyRange { return refuseStale(slot, at: index) }
        collect(slot, index, command)
    }

    /// Collects a command whose first 8 bytes are the epoch at which it was routed. The epoch is
    /// checked here because the group's keys may have changed since the command was proposed.
    mutating func collectRouted(
        _ slot: GroupSlot, _ index: LogIndex, _ bytes: UnsafeRawBufferPointer
    ) {
        let epoch = UInt64(littleEndian: bytes.loadUnaligned(as: UInt64.self))
        guard Epoch(epoch) == groups[slot].epoch else { return refuseStale(slot, at: index) }
        guard !groups[slot].isClosed else { return refuseStale(slot, at: index) }
        collect(slot, index, UnsafeRawBufferPointer(rebasing: bytes[8...]))
    }

    private mutating func refuseStale(_ slot: GroupSlot, at index: LogIndex) {
        noteClockStep(slot, at: index)
        rare.staleRoutes += 1
        refusePending(slot, at: index, .staleRoute)
    }

    /// Refuses the proposal whose entry was committed but isn't for the state machine.
    mutating func refusePending(
        _ slot: GroupSlot, at index: LogIndex, _ refusal: Completion.Refusal
    ) {
        guard let origin = takePending(slot, at: index) else { return }
        refuse(origin, refusal, leader: groups[slot].raft.leader)
    }

    /// Removes and returns whoever is waiting on this node for the entry committed at `index`.
    mutating func takePending(_ slot: GroupSlot, at index: LogIndex) -> Origin? {
        let term = groups[slot].raft.log.term(at: index)
        guard let origin = groups[slot].proposals.end(at: index, term) else { return nil }
        requests.settle()
        return origin
    }

    /// `work` has been applied. `replies` holds one reply per command; `deadline` is the machine's
    /// next deadline.
    mutating func applied(
        _ work: ApplyWork, replies: borrowing ReplyBuffer, deadline: GroupTime?, now: Instant
    ) {
        let slot = work.slot
        guard groups.isLive(slot), groups[slot].isApplying else { return }
        // From here on the entries have the indexes of the log again.
        if work.versionBase > 0 { work.batch.raise(by: 0 &- work.versionBase) }
        groups[slot].applyEnded(
            commandCount: replies.count, extraWriteCount: replies.extraWriteCount,
            byteCount: work.batch.byteCount(upTo: replies.count))
        var last = work.lastIndex
        if replies.isStopped {
            let undecodable =
                work.division == nil
                ? work.batch.entries[replies.count].index : work.lastIndex
            last = undecodable.previous
            let command: UnsafeRawBufferPointer? =
                work.division == nil ? work.batch.entries[replies.count].bytes : nil
            stopApplying(slot, at: undecodable, command: command, now: now)
        } else if replies.count != work.batch.count {
            // Packing keys for another group has no command, but one reply: the packed data.
            guard case .exchange(.pack) = work.division, replies.count == 1 else {
                preconditionFailure("the machine must return one reply per command")
            }
            replies.writer.bytes.withUnsafeBytes { packed(slot, $0) }
        }
        if replays.isFingerprinted(slot) { machineApplied(work.batch, slot, upTo: last, now: now) }
        settleSessions(slot, replies, upTo: last)
        if groups[slot].proposals.hasLogged { answer(work, replies, now: now) }
        if last > groups[slot].appliedIndex { finishApply(slot, upTo: last) }
        if deadline != nil || groups[slot].deadline != .never {
            note(deadline: deadline, of: slot, hasAdvanced: work.advance != nil, now: now)
        }
    }

    /// Passes each reply to the proposer of its command, if the proposer waits on this node.
    private mutating func answer(
        _ work: ApplyWork, _ replies: borrowing ReplyBuffer, now: Instant
    ) {
        let slot = work.slot
        let base = effects.replyBytes.count
        var isCopied = false
        let term = groups[slot].raft.log.term(at: work.lastIndex)
        for (number, entry) in work.batch.entries.prefix(replies.count).enumerated() {
            let index = entry.index
            while let proposal = groups[slot].proposals.popFirst(upTo: index) {
                guard proposal.index == index, proposal.term == term else {
                    dropOverwritten(proposal, of: slot)
                    continue
                }
                guard !proposal.origin.isGone else { continue }
                groups[slot].cold.record(latency: now - proposal.proposedAt)
                guard !replies.isRefusal(number) else {
                    let origin = proposal.origin
                    replies.writer.bytes[replies.reply(number)].withUnsafeBytes {
                        settle(origin, refusedBecause: $0)
                    }
                    continue
                }
                if proposal.origin.isPeer,
                    answerRun(from: proposal, at: number, of: work, replies, now: now)
                {
                    continue
                }
                let range = replies.reply(number)
                if !isCopied {
                    isCopied = true
                    effects.replyBytes.write(raw: replies.writer.bytes)
                }
                settle(
                    proposal.origin,
                    .done(
                        index: index, replyStart: base + range.lowerBound,
                        replyCount: range.count))
            }
        }
    }

    /// Another leader's entry was committed in place of the proposal, so the proposal never took
    /// effect and never will.
    private mutating func dropOverwritten(_ proposal: LoggedProposal, of slot: GroupSlot) {
        guard !proposal.origin.isGone else { return }
        rare.proposalsOverwritten += 1
        settle(proposal.origin, .unavailable, leader: groups[slot].raft.leader)
    }

    /// Entries from `first` on were overwritten in this node's log. Another node may still hold and
    /// commit them, so their proposals wait as "orphans" until those indexes are applied.
    mutating func orphanProposals(of slot: GroupSlot, from first: LogIndex) {
        let overwritten = groups[slot].proposals.takeLogged(from: first)
        if !overwritten.isEmpty { groups[slot].orphans.add(overwritten) }
    }

    private mutating func settleOrphans(_ slot: GroupSlot, upTo last: LogIndex) {
        for orphan in groups[slot].orphans.take(upTo: last) {
            if groups[slot].raft.log.term(at: orphan.index) == orphan.term {
                // Another leader replicated it, so it took effect, but its reply isn't known.
                settle(orphan, of: slot, .unknown)
            } else {
                groups[slot].proposals.release(orphan.byteCount)
                dropOverwritten(orphan, of: slot)
            }
        }
    }

    /// Ends entries that had no work for the state machine. Its deadline may have waited for one of them:
    /// the first entry of a term, or the end of a restore.
    private mutating func finishWithoutMachine(_ slot: GroupSlot, upTo last: LogIndex) {
        finishApply(slot, upTo: last)
        awaitDeadline(slot, now: turnTime)
    }

    /// Advances the applied index to `last`, and continues whatever waited for that.
    private mutating func finishApply(_ slot: GroupSlot, upTo last: LogIndex) {
        groups.statusChanged(slot)
        if groups[slot].hasOrphans { settleOrphans(slot, upTo: last) }
        while let proposal = groups[slot].proposals.popFirst(upTo: last) {
            dropOverwritten(proposal, of: slot)
        }
        groups[slot].applied(upTo: last)
        if groups[slot].isUnchecked { replayAdvanced(slot) }
        if !groups[slot].reads.isEmpty { answerReads(slot) }
        // A removed replica, and the reads of a newly elected leader, wait for the applied index.
        // `touch` makes the engine check the group again.
        if groups[slot].isLeaving || groups[slot].reads.hasNew
            || captureDeadline(of: slot) < schedule.deadline(of: slot)
        {
            touch(slot)
        }
        queueApply(slot)
        considerCapture(slot)
    }
}

/// Holds the commands of one `ApplyWork`.
final class ApplyScratch {
    private let base: UnsafeMutablePointer<CommittedBatch.Entry>
    private let capacity: Int
    /// Unchecked: only the engine that owns the list uses it.
    @exclusivity(unchecked) var count = 0
    /// The commands come from a log that `LogMigration` has converted.
    @exclusivity(unchecked) var isEarly = false
    /// See `ApplyContext.origin`. The group's id won't do, because a recovery changes it.
    @exclusivity(unchecked) var origin: UInt64 = 0
    /// By slot, so that a small batch needn't hash the name.
    @exclusivity(unchecked) var origins: [(group: GroupID, origin: UInt64)] = []

    init(capacity: Int) {
        self.capacity = capacity
        base = .allocate(capacity: capacity)
    }

    deinit { base.deallocate() }

    func append(_ entry: CommittedBatch.Entry) {
        precondition(count < capacity, "too many commands in one piece of work")
        (base + count).initialize(to: entry)
        count += 1
    }

    var entries: UnsafeBufferPointer<CommittedBatch.Entry> {
        UnsafeBufferPointer(start: base, count: count)
    }
}

extension Group {
    @inline(__always)
    fileprivate func batch(of entries: UnsafeBufferPointer<CommittedBatch.Entry>) -> CommittedBatch
    {
        CommittedBatch(
            entries, clockLeadMilliseconds: clockLeadMilliseconds, keepsNamedTimes: keepsNamedTimes)
    }
}

extension CommittedBatch {
    /// Adds to the indexes that the state machine sees. Only for batches in the engine's own
    /// memory.
    fileprivate func raise(by distance: UInt64) {
        let own = UnsafeMutableBufferPointer(mutating: entries)
        for index in own.indices {
            own[index].index = LogIndex(own[index].index.rawValue &+ distance)
        }
    }
}

/// Committed commands for one state machine.
public struct ApplyWork {
    init(
        slot: GroupSlot, lastIndex: LogIndex, advance: ApplyContext?, batch: CommittedBatch,
        isCompared: Bool, isOutlined: Bool = false, versionBase: UInt64 = 0,
        division: Division? = nil, isEarly: Bool = false,
        versions: (restored: UInt64, first: UInt64, last: UInt64), clockSteps: [ClockStep]?,
        audited: AuditedKeys? = nil,
        transfer: Transfer? = nil
    ) {
        self.isOutlined = isOutlined
        (self.versions, self.audited, self.transfer) = (versions, audited, transfer)
        (self.slot, self.lastIndex, self.advance) = (slot, lastIndex, advance)
        (self.batch, self.isCompared, self.clockSteps) = (batch, isCompared, clockSteps)
        (self.versionBase, self.division, self.isEarly) = (versionBase, division, isEarly)
    }

    public let slot: GroupSlot
    /// The group's applied index after this work.
    public let lastIndex: LogIndex
    /// If set, the machine must be advanced to this time first.
    public let advance: ApplyContext?
    /// May be empty. Valid until the engine is called next.
    public private(set) var batch: CommittedBatch
    /// The digest of the machine after this work is needed for a comparison of replicas. Report it
    /// with `Event.digested`, unless it is too expensive now.
    public let isCompared: Bool
    /// The comparison needs the machine's `StateOutline` too.
    package let isOutlined: Bool
    /// If this isn't nil, there are no commands: the state machine must give away some of its keys,
    /// or receive keys.
    package let division: Division?
    /// The offset that was added to the log indexes of the commands and of `advance`. It keeps a
    /// key's version from falling when the key moves here from a group with a longer log.
    package let versionBase: UInt64
    /// The commands come from a log that `LogMigration` has converted.
    package let isEarly: Bool
    /// The versions of the state that the machine was last restored to, and of the work's first and
    /// last entries.
    package let versions: (restored: UInt64, first: UInt64, last: UInt64)
    /// How the clock has moved without a command, from the last work to the end of this one.
    package let clockSteps: [ClockStep]?
    /// The group's keys, if its commands are subject to a `KeyAudit`.
    package let audited: AuditedKeys?
    /// Where the driver adds the memory that it uses for the group. Valid until the engine is called next.
    package internal(set) var workingSet: UnsafeMutablePointer<WorkingSet>?
    /// Set if `division` moves keys between groups, and doesn't change them.
    package let transfer: Transfer?

    /// A class, so that the usual work stays cheap to copy.
    package final class Transfer: Sendable {
        package let keys: KeyTransfer
        /// All keys of the group after the move.
        package let owned: KeyPart?

        init(_ keys: KeyTransfer, owned: KeyPart?) { (self.keys, self.owned) = (keys, owned) }
    }

    /// Indirect for the same reason.
    package indirect enum Division {
        /// A new group gets the part.
        case split(Parting)
        /// The part goes to another group, or comes from one: call `StateMachine.exchange`.
        case exchange(PartExchange)
    }

    /// Asks the state machine to give up the keys in `part`, by calling its `split(off:)`.
    package struct Parting {
        package let part: KeyPart
        /// The group that the part belongs to from now on.
        package let child: GroupID
        /// Keep the split-off state for the `SnapshotRestore` with this name, which follows in this
        /// turn. Nil if this node doesn't need that state.
        package let name: SnapshotName?
        /// The parent's keys before the split; nil unless the split may free its halves of their links.
        package let owned: KeyPart?
    }

    /// The same work, but the index of each command is stored in `progress` before the command is
    /// executed. Nothing is stored if `versionBase` makes the indexes differ from the log's.
    package func noting(in progress: UnsafeMutablePointer<UInt64>) -> ApplyWork {
        guard versionBase == 0 else { return self }
        var work = self
        work.batch.progress = progress
        return work
    }

    /// The same work, limited to this many commands.
    package func upTo(_ end: Int) -> ApplyWork { with(batch.upTo(end)) }

    func with(_ batch: CommittedBatch) -> ApplyWork {
        var work = self
        work.batch = batch
        work.batch.clockLeadMilliseconds = self.batch.clockLeadMilliseconds
        work.batch.keepsNamedTimes = self.batch.keepsNamedTimes
        return work
    }
}

extension StateMachine {
    /// Executes one piece of work. See `Engine.endTurn`.
    public mutating func apply(_ work: ApplyWork, replies: inout ReplyBuffer) {
        if let context = work.advance { advance(at: context.beginningAdvance()) }
        if work.isEarly { return apply(early: work.batch, replies: &replies) }
        apply(work.batch, replies: &replies)
    }
}

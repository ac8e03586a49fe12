import KraftRouting
import RaftCore

/// Replicated time: the groups' clocks, and the deadlines of state machines.
///
/// Replicas must not read their own clocks, or their states would differ. So a leader puts a
/// timestamp (*stamp*) from its `ClusterClock` into the first entry of each batch that it appends.
/// A group's clock is the highest stamp applied so far, which is the same on all replicas at the
/// same index.
///
/// A state machine may name a deadline, such as the next expiry of a key. When that time comes, the
/// leader appends an *advance*: an entry with only a stamp. So things expire even if nobody writes.
extension Engine {
    // MARK: The present

    /// This node has reached too few others since it started to know whether its clock is right.
    package var isTimeGuessed: Bool { clock.isGuessing }

    mutating func wallClockReported(_ time: GroupTime, now: Instant) {
        clock.report(wall: time, now: now)
        correctClock(now: now)
    }

    /// A peer has reported what its wall clock shows and, if its own estimate is settled, the time.
    mutating func timeHeard(_ beat: NodeMessage.Beat, from index: Int, now: Instant) {
        links.peers[index].report.wallClock = ClusterClock.Reading(beat.wallClock, at: now)
        if !clock.isSettled { correctClock(settledTime: beat.time, now: now) }
    }

    /// Called when the node's deadline comes. The clock may have waited long enough.
    mutating func endWaitForClocks(now: Instant) {
        if now >= clock.waitsUntil { correctClock(now: now) }
    }

    /// Corrects the clock by all known wall clocks, and reschedules the deadlines if it has jumped.
    private mutating func correctClock(settledTime: GroupTime = .zero, now: Instant) {
        var others: [GroupTime] = []
        // A node that is joining knows no peers yet, but must not take its own clock for a
        // majority.
        var nodes = links.peers.indices.isEmpty && !links.joining.isDone ? 2 : 1
        for index in links.peers.indices where !links.roster[index].hasLeft {
            nodes += 1
            if let reading = links.peers[index].report.wallClock {
                others.append(reading.time(at: now))
            }
        }
        let wasWaiting = clock.isWaiting
        // No other clock confirms a single node's jump, so it must not make anything expire early.
        let stepsAlone: Bool =
            nodes == 1 && clock.isBehindOwnWallClock
            && !groups.slots.contains { hasDeadline($0) && !checks.isPostponable($0) }
        let isForward = clock.correct(by: others, nodes: nodes, stepsAlone: stepsAlone, now: now)
        let isSet = clock.settle(at: settledTime, now: now)
        if clock.isWaiting { return updateNodeDeadline() }
        if wasWaiting { touchWaiting() }
        guard isForward || isSet || wasWaiting else { return }
        for slot in groups.slots where hasDeadline(slot) { awaitDeadline(slot, now: now) }
    }

    private func hasDeadline(_ slot: GroupSlot) -> Bool {
        groups.isLive(slot) && groups[slot].deadline != .never
    }

    /// The current time of the group's clock, as far as this node knows. Never less than at the
    /// last entry applied here.
    package func time(of slot: GroupSlot, now: Instant) -> GroupTime {
        max(groups[slot].time(at: now), clock.time(at: now))
    }

    /// This node's estimate of the time, for groups that it has no replica of. The wall clocks of a
    /// minority don't affect it.
    package func clusterTime(now: Instant) -> GroupTime { clock.time(at: now) }

    /// The time for entries that this node appends as the group's leader.
    mutating func stamp(_ slot: GroupSlot, now: Instant) -> GroupTime {
        let time = time(of: slot, now: now)
        // A lead that began anew with each stamp would be rounded up each time, and run too fast.
        if groups[slot].clockLead?.time(at: now) != time { noteLead(time, of: slot, now: now) }
        return time
    }

    /// The group's clock has changed, because stamps or a snapshot were applied.
    @inline(__always)
    mutating func stampsApplied(_ slot: GroupSlot, now: Instant) {
        if let time = groups[slot].timeBeyondLead(now: now) { noteLead(time, of: slot, now: now) }
    }

    /// Records whether the group's clock, which shows `time`, is ahead of this node's clock.
    @inline(__always)
    private mutating func noteLead(_ time: GroupTime, of slot: GroupSlot, now: Instant) {
        let isAhead = clock.isBehind(time, by: ClockLead.leastMilliseconds, now: now)
        groups[slot].updateClockLead(isAhead ? ClockLead(time: time, since: now) : nil)
    }

    // MARK: Deadlines

    /// How long to wait when an entry can't be appended now.
    private static let advancePause = Nanoseconds.milliseconds(50)

    /// Stores the machine's next deadline, and schedules an advance for it.
    ///
    /// - `hasAdvanced`: the machine has just applied an advance.
    mutating func note(deadline: GroupTime?, of slot: GroupSlot, hasAdvanced: Bool, now: Instant) {
        let deadline = deadline ?? .never
        groups[slot].machineReported(deadline: deadline, hasAdvanced: hasAdvanced, now: now)
        if deadline != .never { awaitDeadline(slot, now: now) }
    }

    /// Makes sure that this leader looks at the group when its deadline comes.
    mutating func awaitDeadline(_ slot: GroupSlot, now: Instant) {
        let due = advanceDue(slot, now: now)
        if due < schedule.deadline(of: slot) { schedule.setDeadline(due, of: slot) }
    }

    /// When this node must check whether to advance the group's machine. Not later than now if the
    /// machine is due.
    func advanceDue(_ slot: GroupSlot, now: Instant) -> Instant {
        guard let deadline = groups[slot].deadlineToAdvance, !clock.isWaiting else { return .never }
        var due = isDeadlineOutdated(slot, now: now) ? now : clock.instant(of: deadline, now: now)
        if let lead = groups[slot].clockLead { due = min(due, lead.instant(of: deadline)) }
        return due > now ? due : max(due, groups[slot].advance.nextTry)
    }

    /// Called at the end of each turn in which something happened in the group.
    mutating func advanceIfDue(_ slot: GroupSlot, now: Instant) {
        guard advanceDue(slot, now: now) <= now else { return }
        _ = appendAdvance(slot, now: now)
    }

    /// The index of the advance that a read must wait for, so that it can't see what has expired.
    /// Appends the advance if necessary. Zero if nothing is due, or if the log has no room: then
    /// nothing expires, and reads continue. See `stalledTime` for records that expire.
    /// A read also waits for the last wall time entry.
    ///
    /// Nil if the read must be retried, because this leader hasn't applied its predecessors'
    /// entries, is transferring leadership, holds its deadlines, or has just started and is waiting
    /// for other nodes' clocks.
    mutating func advanceForRead(_ slot: GroupSlot, now: Instant) -> LogIndex? {
        guard groups[slot].hasAppliedOwnTerm else { return nil }
        guard groups[slot].readsHeedDeadlines else { return .zero }
        guard !clock.isWaiting else { return nil }
        let time = time(of: slot, now: now)
        if canAppendAdvance { appendWallTimeIfDue(slot, now: now) }
        let isOutdated: Bool = isDeadlineOutdated(slot, now: now)
        if let index = groups[slot].awaitedAdvance(at: time, isOutdated: isOutdated) {
            return index
        }
        guard groups[slot].mayAdvanceForRead else { return nil }
        if let index = appendAdvance(slot, now: now) { return index }
        // Only a full disk makes the replicas look for records that are due.
        return replays[slot].ownExpiryMark == nil || disk.isOutOfSpace ? .zero : nil
    }

    /// The group's time, if something is due and the leader's disk is full; otherwise nil. Reads then
    /// go on without the advance, so a query must not use the records that are due at this time.
    package func stalledTime(of slot: GroupSlot, now: Instant) -> GroupTime? {
        let (leader, time): (NodeID, GroupTime) = (
            groups[slot].raft.leader, time(of: slot, now: now)
        )
        let isFull: Bool =
            links.peers.position(of: leader).map { links.peers[$0].report.disk.isFull }
            ?? disk.isOutOfSpace
        return isFull && deadlineProgress(of: slot).deadline <= time ? time : nil
    }

    /// How far the group's machine has come with its deadlines.
    package func deadlineProgress(of slot: GroupSlot) -> DeadlineProgress {
        groups[slot].deadlineProgress
    }

    /// Appends an advance to a time that the group's clock has reached. False if this leader can't
    /// append at the moment.
    package mutating func advance(_ slot: GroupSlot, to time: GroupTime, now: Instant) -> Bool {
        appendAdvance(slot, upTo: time, now: now) != nil
    }

    private var canAppendAdvance: Bool {
        !disk.isReadOnly && hasLogRoom && log.waitingBytes < configuration.limits.logQueueBytes
    }

    /// Appends an advance and returns its index. Nil if this node can't append at the moment.
    private mutating func appendAdvance(
        _ slot: GroupSlot, upTo limit: GroupTime = .never, now: Instant
    ) -> LogIndex? {
        // A wall time entry has the present as its stamp, which would pass the limit.
        if canAppendAdvance, limit == .never { appendWallTimeIfDue(slot, now: now) }
        let (canAppend, retry): (Bool, Instant) = (canAppendAdvance, now + Engine.advancePause)
        guard let index = groups[slot].proposeAdvance(if: canAppend, orRetryAt: retry) else {
            return nil
        }
        let time = min(stamp(slot, now: now), limit)
        writeAdvance(slot, at: index, stamp: time, wall: nil)
        groups[slot].advanceAppended(at: index, time: time)
        rare.machinesAdvanced += 1
        return index
    }

    /// - `wall`: makes it a wall time entry.
    @inline(never)
    mutating func writeAdvance(
        _ slot: GroupSlot, at index: LogIndex, stamp: GroupTime, wall: GroupTime?
    ) {
        let size: Int = EntryStamp.size * (wall == nil ? 1 : 2)
        writeRun(
            slot, first: index, term: groups[slot].raft.term, count: 1,
            payloadCount: LogFormat.entryHeaderSize + size, isTruncation: false
        ) { target in
            target.storeBytes(of: UInt32(size).littleEndian, as: UInt32.self)
            target.storeBytes(of: EntryKind.advance.rawValue, toByteOffset: 4, as: UInt8.self)
            let payload: UnsafeMutableRawPointer = target + LogFormat.entryHeaderSize
            EntryStamp.write(stamp, to: payload)
            if let wall { EntryStamp.write(wall, to: payload + EntryStamp.size) }
        }
        touch(slot)
    }
}

/// How far a leader's state machine has come with its deadlines.
package struct DeadlineProgress {
    /// The highest stamp that has been applied. No later deadline has run.
    package let appliedTime: GroupTime
    /// The machine's next deadline, or `never`.
    package let deadline: GroupTime
    /// Whether an entry is on its way that will move the group's clock.
    package let isAdvancing: Bool
    /// The stamp of the last advance, if that has left the deadline as it was.
    fileprivate let fruitlessTime: GroupTime?

    /// Whether an advance to this time would have work to do.
    package func isDue(at time: GroupTime) -> Bool { deadline <= time && fruitlessTime != time }
}

/// The last entry that this leader appended to advance a group's machine.
struct MachineAdvance: Hashable {
    /// Zero if there is none in this term.
    var index = LogIndex.zero
    var time = GroupTime.zero
    /// Don't append another one before this time.
    var nextTry = Instant.zero
    /// How many were applied in a row without a new deadline.
    var repeats = 0
    /// The last wall time entry of this term, or zero, and the lead that this leader saw then.
    var wallTimeIndex: LogIndex = .zero
    var leadMilliseconds: UInt64 = 0
    /// The end of the last `ClockJump` that this leader has logged.
    var jumpEnd: GroupTime = .zero
    /// Whether a proposal needs `RangeOrder.keepNamedTimes`, and whether this leader has logged it.
    var wantsNamedTimes: Bool = false
    var hasLoggedNamedTimes: Bool = false
}

extension Group {
    /// The group's clock, continued at the pace of its lead if it has one.
    @inline(__always)
    fileprivate func time(at now: Instant) -> GroupTime {
        clockLead.map { max(time, $0.time(at: now)) } ?? time
    }

    /// The group's clock; nil if its lead accounts for that time.
    @inline(__always)
    fileprivate func timeBeyondLead(now: Instant) -> GroupTime? {
        if let lead = clockLead, !hasPassed(lead, now: now) { return nil }
        return time
    }

    @inline(__always)
    fileprivate mutating func updateClockLead(_ lead: ClockLead?) {
        if lead != nil || clockLead != nil { setClockLead(lead) }
    }

    /// The machine's deadline; nil if it has none, or this replica can't advance it now.
    @inline(__always)
    fileprivate var deadlineToAdvance: GroupTime? {
        deadline != .never && mayAdvance && !holdsDeadlines ? deadline : nil
    }

    @inline(__always)
    fileprivate var readsHeedDeadlines: Bool { deadline != .never && !isClosed }

    fileprivate var mayAdvanceForRead: Bool { !raft.isTransferring && !holdsDeadlines }

    fileprivate var deadlineProgress: DeadlineProgress {
        DeadlineProgress(
            appliedTime: time, deadline: deadline, isAdvancing: hasAdvanceInFlight,
            fruitlessTime: advance.repeats > 0 ? advance.time : nil)
    }

    /// An entry that advances the machine is on its way.
    var isAdvancing: Bool { advance.index > appliedIndex }

    /// A closed group has only a part of a backup, on which no deadline may run. A leader knows that the
    /// group isn't closed only once it has applied the entries of its predecessors.
    @inline(__always)
    fileprivate var mayAdvance: Bool {
        guard raft.isLeader, isRunning, !isRestoring, !isAdvancing else { return false }
        return !isClosed && hasAppliedOwnTerm
    }

    /// The entry that a read at this time waits for, or zero. Nil if it needs another advance.
    @inline(__always)
    fileprivate func awaitedAdvance(at time: GroupTime, isOutdated: Bool) -> LogIndex? {
        guard deadline <= time || isOutdated else { return advance.wallTimeIndex }
        return isAdvancing && advance.time >= time ? max(advance.index, advance.wallTimeIndex) : nil
    }

    /// A leader applies its own stamps some time after it created them. If it restarted its lead from
    /// each applied stamp, the group's clock would lose that delay with every entry.
    @inline(__always)
    fileprivate func hasPassed(_ lead: ClockLead, now: Instant) -> Bool {
        time > (raft.isLeader ? lead.time(at: now) : lead.time)
    }

    /// Such an entry or a wall time entry is on its way, so reads may be waiting for its commit.
    var hasAdvanceInFlight: Bool { max(advance.index, advance.wallTimeIndex) > appliedIndex }

    /// An entry of the current term has been applied here, and therefore everything that was
    /// committed before.
    var hasAppliedOwnTerm: Bool { raft.hasOwnEntry(upTo: appliedIndex) }
}

/// The timestamp at the start of some entries' payloads.
enum EntryStamp {
    static let size = 8

    @inline(__always)
    static func read(_ payload: UnsafeRawBufferPointer) -> GroupTime {
        GroupTime(milliseconds: UInt64(littleEndian: payload.loadUnaligned(as: UInt64.self)))
    }

    @inline(__always)
    static func write(_ time: GroupTime, to target: UnsafeMutableRawPointer) {
        target.storeBytes(of: time.milliseconds.littleEndian, as: UInt64.self)
    }

    static func rest(_ payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: payload[size...])
    }
}

extension Group {
    /// Takes an index for an advance. Without one, the advance is postponed.
    fileprivate mutating func proposeAdvance(if canAppend: Bool, orRetryAt retry: Instant)
        -> LogIndex?
    {
        if canAppend, let index = raft.propose(count: 1) { return index }
        postponeAdvance(until: retry)
        return nil
    }
}

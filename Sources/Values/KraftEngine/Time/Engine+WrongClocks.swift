import KraftMachines
import KraftRouting
import RaftCore

/// Keeps named times and durations right when the wall clocks are set (decision 84).
///
/// A named time follows the wall clocks once the group has applied `RangeOrder.keepNamedTimes`. A
/// duration runs on the group's clock. When that clock follows a `ClockJump`, `RangeOrder.jump`
/// postpones the durations by as much. Only a group that needs one of these orders gets it.
extension Engine {
    /// The simulator tells the node that the next jump of the wall clocks is time that has passed.
    package mutating func expectSuspension(milliseconds: UInt64) {
        clock.suspendedMilliseconds += milliseconds
    }

    /// The leader calls this for each proposal that it stages.
    @inline(__always)
    mutating func noteNamedTimes(
        in proposal: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: GroupSlot
    ) {
        guard !groups[slot].keepsNamedTimes else { return }
        let isNeeded: Bool =
            switch kind {
            case .keyRange: movesClockAhead(proposal, slot)
            case .session: false
            default:
                checks.namesTime(.init(rebasing: proposal[kind.headerSize(of: proposal)...]), slot)
            }
        if isNeeded { groups[slot].advance.wantsNamedTimes = true }
    }

    /// Whether the order brings keys with a later clock. Their named times need the lead at once.
    @inline(never)
    private func movesClockAhead(_ order: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Bool {
        guard !RangeOrder.isPiece(order), case .absorb(let absorption) = RangeOrder.decode(order),
            let giver: GroupTime = absorption.clocks?.giver
        else { return false }
        return ClockLead.milliseconds(of: giver, over: time(of: slot, now: turnTime)) > 0
    }

    /// Appends the orders that must come before the next stamp. Returns whether a jump is among them.
    @inline(__always)
    mutating func appendClockOrdersIfDue(
        _ slot: GroupSlot, stamp: GroupTime, lead: UInt64, now: Instant
    ) -> Bool {
        if groups[slot].needsNamedTimes(lead: lead) { _ = append(.keepNamedTimes, slot) }
        guard let jump = unappliedJump(of: slot, now: now), jump.end != groups[slot].advance.jumpEnd
        else { return false }
        return append(.jump(to: stamp, milliseconds: jump.milliseconds), slot, jumpEnd: jump.end)
    }

    /// Whether the wall clocks have been set ahead since the machine named its deadline. A named time
    /// may then be due sooner, and a duration later.
    @inline(__always)
    func isDeadlineOutdated(_ slot: GroupSlot, now: Instant) -> Bool {
        if unappliedJump(of: slot, now: now) != nil { return true }
        let logged: UInt64 = groups[slot].leadOfNamedTimes
        guard logged > 0, let wall = clock.wallTime(at: now) else { return false }
        let lead: UInt64 = ClockLead.milliseconds(of: time(of: slot, now: now), over: wall)
        return logged > lead + ClockLead.leastMilliseconds
    }

    /// The part of this node's last jump that the group's clock has yet to follow.
    @inline(__always)
    private func unappliedJump(of slot: GroupSlot, now: Instant) -> ClockJump? {
        guard let jump = clock.recentJump(at: now), checks.isPostponable(slot) else { return nil }
        return groups[slot].remainder(of: jump)
    }

    /// Puts an order into the log ahead of the staged proposals. False if this node can't append.
    @inline(never)
    private mutating func append(_ order: RangeOrder, _ slot: GroupSlot, jumpEnd: GroupTime? = nil)
        -> Bool
    {
        guard let (index, term) = groups[slot].proposeClockOrder(jumpEnd: jumpEnd) else {
            return false
        }
        var entry = ByteWriter()
        var payload = ByteWriter()
        order.encode(into: &payload)
        entry.write(UInt32(payload.count))
        entry.write(EntryKind.keyRange.rawValue)
        entry.write(raw: payload.bytes)
        writeRun(
            slot, first: index, term: term, count: 1, payloadCount: entry.count,
            isTruncation: false
        ) { $0.copyMemory(from: entry.bytes, byteCount: entry.count) }
        touch(slot)
        return true
    }
}

extension Group {
    /// Applies `RangeOrder.jump`, and adds the sessions that expire to `expiredCount`. If an earlier
    /// leader has logged the same jump, the clock hardly moves, and nothing is postponed again.
    mutating func applyJump(to end: GroupTime, milliseconds: UInt64, expiredCount: inout UInt64)
        -> PartExchange?
    {
        let lag: UInt64 = min(milliseconds, ClockLead.milliseconds(of: end, over: time))
        clockAdvanced(to: end)
        guard lag > 0, !isClosed else { return nil }
        raiseClockLead(by: lag)
        sessions?.table.jump(from: end.earlier(byMilliseconds: lag), by: lag)
        expiredCount += UInt64(sessions?.table.advance(to: end.milliseconds) ?? 0)
        return postponement(by: .milliseconds(lag))
    }

    /// Brings the receiver of keys, with its sessions, to the later of the two clocks.
    mutating func catchUp(with clocks: HandOverClocks) {
        clockAdvanced(to: max(clocks.giver, clocks.receiver))
        // The group's clock has jumped, so even a leader must count from the new time.
        if clocks.receiverLag > 0 { setClockLead(nil) }
        raiseClockLead(by: clocks.receiverLag)
        sessions?.table.jump(from: clocks.receiver, by: clocks.receiverLag)
    }

    /// Takes the index for a `jump` with this end, or else for `keepNamedTimes`, and notes it as logged.
    fileprivate mutating func proposeClockOrder(jumpEnd: GroupTime?) -> (LogIndex, Term)? {
        guard let index = raft.propose(count: 1) else { return nil }
        if let jumpEnd { advance.jumpEnd = jumpEnd } else { advance.hasLoggedNamedTimes = true }
        return (index, raft.term)
    }

    @inline(__always)
    fileprivate var leadOfNamedTimes: UInt64 { keepsNamedTimes ? clockLeadMilliseconds : 0 }

    @inline(__always)
    var keepsNamedTimes: Bool { cold.state?.pointee.rules.keepsNamedTimes ?? false }

    /// The group's clock has jumped ahead. Until the next wall time entry, the wall clocks count as
    /// unmoved, so that no named time comes early.
    private mutating func raiseClockLead(by milliseconds: UInt64) {
        if keepsNamedTimes, milliseconds > 0 { rules.clockLeadMilliseconds += milliseconds }
    }

    /// With a lead, even a command that names no time may store one, such as that of a queue's creation.
    @inline(__always)
    fileprivate func needsNamedTimes(lead: UInt64) -> Bool {
        (lead > 0 || advance.wantsNamedTimes) && !keepsNamedTimes && !advance.hasLoggedNamedTimes
    }

    fileprivate func remainder(of jump: ClockJump) -> ClockJump? {
        guard time != .zero else { return nil }
        var start: GroupTime = time
        if let lead = clockLead, lead.since <= jump.at {
            start = max(start, lead.time(at: jump.at))
        }
        var rest: ClockJump = jump
        if start < jump.earlier.end { rest.milliseconds += jump.earlier.milliseconds }
        rest.milliseconds = min(
            rest.milliseconds, ClockLead.milliseconds(of: jump.end, over: start))
        return rest.milliseconds >= ClockJump.leastMilliseconds ? rest : nil
    }
}

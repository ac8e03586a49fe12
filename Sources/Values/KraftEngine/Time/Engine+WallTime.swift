import KraftRouting
import RaftCore

/// Tells all replicas how far their group's clock is ahead of the wall clocks (decision 84).
///
/// A group's clock never goes back, so it stays ahead for long after wall clocks that were ahead
/// have been corrected. Clients name times by the wall clock, and state machines need the
/// difference to convert them. So the leader appends a *wall time entry*: an advance with the wall
/// time after its stamp. The entry sets `GroupRules.clockLeadMilliseconds`, and doesn't advance the
/// state machine.
extension Engine {
    /// The group on this node whose clock is furthest ahead of the wall clocks; nil if none is ahead.
    package func greatestClockLead(now: Instant) -> (group: GroupName, milliseconds: UInt64)? {
        guard let wall = clock.wallTime(at: now) else { return nil }
        var greatest: (group: GroupName, milliseconds: UInt64)?
        for slot in groups.slots where groups.isLive(slot) {
            let lead: UInt64 = ClockLead.milliseconds(of: time(of: slot, now: now), over: wall)
            if lead > greatest?.milliseconds ?? 0 { greatest = (groups[slot].name, lead) }
        }
        return greatest
    }

    /// The time to tell a client. Unlike `clusterTime`, it goes back with a majority of the wall
    /// clocks.
    package func wallTime(now: Instant) -> GroupTime {
        clock.wallTime(at: now) ?? clock.time(at: now)
    }

    /// Appends a wall time entry, unless the replicas know the lead well enough. The orders of
    /// `Engine+WrongClocks` go before it. Call this before `stamp`, which forgets a lead that a jump
    /// has ended.
    @inline(__always)
    mutating func appendWallTimeIfDue(_ slot: GroupSlot, now: Instant) {
        let stamp: GroupTime = time(of: slot, now: now)
        let wall: GroupTime? = clock.wallTime(at: now)
        let lead: UInt64 = ClockLead.milliseconds(of: stamp, over: wall ?? stamp)
        let hasJumped: Bool = appendClockOrdersIfDue(slot, stamp: stamp, lead: lead, now: now)
        guard let wall, let index = groups[slot].proposeWallTime(lead: lead, isForced: hasJumped)
        else { return }
        writeAdvance(slot, at: index, stamp: stamp, wall: wall)
    }

    /// Applies a wall time entry. Returns whether the lead has changed.
    @inline(never)
    mutating func takeWallTime(
        _ slot: GroupSlot, _ index: LogIndex, _ payload: UnsafeRawBufferPointer
    ) -> Bool {
        takeStamp(slot, payload)
        noteClockStep(slot, at: index)
        return groups[slot].wallTimeApplied(EntryStamp.read(EntryStamp.rest(payload)))
    }
}

extension Group {
    /// How far the lead in the log may be from the true one. A group catches up by this much in ten
    /// seconds.
    private static var leadToleranceMilliseconds: UInt64 { 100 }

    @inline(__always)
    var clockLeadMilliseconds: UInt64 { cold.state?.pointee.rules.clockLeadMilliseconds ?? 0 }

    @inline(__always)
    private mutating func needsWallTime(lead: UInt64) -> Bool {
        let isInFlight: Bool = advance.wallTimeIndex > appliedIndex
        // Entries of earlier leaders may yet move the clock ahead.
        if !isInFlight, appliedIndex.next < raft.firstOwnIndex() { return true }
        let logged: UInt64 = isInFlight ? advance.leadMilliseconds : clockLeadMilliseconds
        return max(lead, logged) - min(lead, logged) > Group.leadToleranceMilliseconds
    }

    /// Takes the index for a wall time entry, if one is needed.
    @inline(__always)
    fileprivate mutating func proposeWallTime(lead: UInt64, isForced: Bool) -> LogIndex? {
        guard isForced || needsWallTime(lead: lead), let index = raft.propose(count: 1) else {
            return nil
        }
        advance.wallTimeIndex = index
        advance.leadMilliseconds = lead
        return index
    }

    fileprivate mutating func wallTimeApplied(_ wall: GroupTime) -> Bool {
        let lead: UInt64 = ClockLead.milliseconds(of: time, over: wall)
        guard lead != clockLeadMilliseconds else { return false }
        rules.clockLeadMilliseconds = lead
        return true
    }
}

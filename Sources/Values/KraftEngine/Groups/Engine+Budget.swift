import KraftRouting
import RaftCore

/// Limits how long a turn applies entries, so that heartbeats and other groups' commands never wait
/// for all that some groups have to catch up on.
///
/// A turn applies groups in the order of their commits until `Timing.turnBudget` is spent. The rest
/// goes into the `ApplyBacklog`. While there is a backlog, all groups pass through it, and each of its
/// tiers has half of the budget. To the protocol, a replica in the backlog is only slow to apply.
extension Engine {
    /// Whether committed entries wait for the next turn. The driver should handle its other events first.
    package var hasApplyBacklog: Bool { !applyBacklog.isEmpty }

    /// The next group that may apply a piece of work. Nil if the turn has applied all, or enough.
    @inline(__always)
    mutating func nextToApply(_ meter: inout TurnMeter, clock: (Int) -> Instant) -> GroupSlot? {
        if meter.mayGoOn { return schedule.nextToApply() }
        if meter.tier != nil { return nextInBacklog(&meter, clock: clock) }
        guard schedule.toApply(after: 0) != nil,
            meter.hasSpent(configuration.timing.turnBudget, clock: clock)
        else { return schedule.nextToApply() }
        moveToBacklog()
        return nil
    }

    @inline(never)
    private mutating func nextInBacklog(_ meter: inout TurnMeter, clock: (Int) -> Instant)
        -> GroupSlot?
    {
        moveToBacklog()
        let share = Nanoseconds(configuration.timing.turnBudget.rawValue / 2)
        while let tier = meter.tier {
            if !meter.hasSpent(share, clock: clock), let slot = applyBacklog.next(in: tier) {
                return slot
            }
            applyBacklog.rotate(tier)
            meter.beginNextTier()
        }
        answerDeclined(now: turnTime)
        return nil
    }

    /// Moves all groups that are queued for applying. Those in the backlog keep their positions.
    @inline(never)
    private mutating func moveToBacklog() {
        while let slot = schedule.nextToApply() {
            guard groups.isLive(slot), !applyBacklog.contains(slot) else { continue }
            applyBacklog.add(
                slot, to: groups[slot].tier(at: time(of: slot, now: turnTime)),
                keyspace: name(of: slot).stem ?? "")
        }
    }

    func hasMuchInBacklog(_ slot: GroupSlot) -> Bool {
        applyBacklog.contains(slot) && groups[slot].hasMuchToApply
    }

    /// Whether a follower must decline entries until the loop has applied more of the group's. Only
    /// applied entries can be compacted, so a slow node would fill its disk otherwise.
    @inline(__always)
    func isFarBehindOnLoop(_ slot: GroupSlot) -> Bool {
        hasApplyBacklog && groups[slot].isFarBehindOnLoop && mayApply(slot) && !isReplaying(slot)
    }
}

extension Group {
    /// A group with more committed entries to apply counts as heavy.
    private static var lightEntryLimit: Int { 256 }

    fileprivate var hasMuchToApply: Bool { unappliedCount > Group.lightEntryLimit }

    fileprivate func tier(at time: GroupTime) -> ApplyBacklog.Tier {
        deadline <= time || hasMuchToApply ? .heavy : .light
    }

    fileprivate var isFarBehindOnLoop: Bool {
        machine == .onLoop && unappliedCount >= Engine.followerBacklogLimit
    }

    /// How many entries are committed and not applied.
    @inline(__always)
    var unappliedCount: Int { raft.commitIndex - appliedIndex }
}

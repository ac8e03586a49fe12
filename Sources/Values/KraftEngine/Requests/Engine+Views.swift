import KraftRouting
import RaftCore

/// Tells which reads a copy of a replica's state may answer without the engine. Nothing here changes
/// the engine.
extension Engine {
    /// Whether the replica is sound, and serves the keys of this epoch.
    package func showsState(of slot: GroupSlot, at epoch: Epoch) -> Bool {
        !isFenced && !isOutvoted && groups.isLive(slot) && groups[slot].hasMachineState
            && !groups[slot].isDivided && !isUnchecked(slot) && serves(epoch, slot)
    }

    /// The state has every write that was acknowledged before this time. Nil if none is known.
    package func freshSince(of slot: GroupSlot) -> Instant? {
        let freshness: Freshness = groups[slot].freshness
        return groups[slot].appliedIndex >= freshness.index ? freshness.since : nil
    }

    /// A time until which `isCurrent` holds; nil if it doesn't for a quarter of a lease.
    package func leaseEnd(of slot: GroupSlot, now: Instant) -> Instant? {
        let end: Instant = now + Nanoseconds(configuration.timing.leaseDuration.rawValue / 4)
        return end > now && isCurrent(slot, until: end) ? end : nil
    }

    /// Whether the state has every committed entry, and no other node can commit one before `end`.
    /// Ask again before the effects of each turn, which may announce a commit or a transfer.
    package func isCurrent(_ slot: GroupSlot, until end: Instant) -> Bool {
        var raft: Raft = groups[slot].raft
        return groups[slot].appliedIndex >= raft.commitIndex && groups[slot].hasAppliedOwnTerm
            && !clock.isWaiting && raft.holdsLease(by: peers, now: end)
    }
}

import KraftRouting
import RaftCore

/// Tells which reads a copy of a replica's state may answer without the engine. Nothing here changes
/// the engine.
extension Engine {
    /// Whether the replica is sound, and serves the keys of this epoch.
    package func showsState(of slot: GroupSlot, at epoch: Epoch) -> Bool {
        !isFenced && !isOutvoted && !awaitsBeginning && groups.isLive(slot)
            && groups[slot].showsState(at: epoch)
    }

    /// The state has every write that was acknowledged before this time. Nil if none is known.
    package func freshSince(of slot: GroupSlot) -> Instant? { groups[slot].freshSince }

    /// A time until which `isCurrent` holds; nil if it doesn't for a quarter of a lease.
    package func leaseEnd(of slot: GroupSlot, now: Instant) -> Instant? {
        let end: Instant = now + Nanoseconds(configuration.timing.leaseDuration.rawValue / 4)
        return end > now && isCurrent(slot, until: end) ? end : nil
    }

    /// Whether the state has every committed entry, and no other node can commit one before `end`.
    /// Ask again before the effects of each turn, which may announce a commit or a transfer.
    package func isCurrent(_ slot: GroupSlot, until end: Instant) -> Bool {
        !clock.isWaiting && groups[slot].isCurrent(until: end, links.peers)
    }
}

extension Group {
    fileprivate func showsState(at epoch: Epoch) -> Bool {
        hasMachineState && !isDivided && !isUnchecked && routes.contains(epoch.rawValue)
    }

    fileprivate var freshSince: Instant? { appliedIndex >= freshness.index ? freshness.since : nil }

    fileprivate func isCurrent(until end: Instant, _ peers: borrowing Peers) -> Bool {
        guard appliedIndex >= raft.commitIndex, hasAppliedOwnTerm else { return false }
        var copy: Raft = raft
        return copy.holdsLease(by: peers, now: end)
    }
}

import RaftCore

/// Invariants that are too expensive to check in production, because they look at every group and
/// request. The simulator checks them after each turn. Cheap invariants are preconditions where
/// they belong.
extension Engine {
    /// Describes a broken invariant; nil if all hold.
    package func brokenInvariant() -> String? {
        var forwarded = 0
        for place in peers.indices { forwarded += peers[place].forwarded.count }
        var waiting = durability.waitingSnapshotAnswers + forwarded
        var led = 0
        for slot in groups.indices where groups.isLive(slot) {
            if groups[slot].isCountedAsLeader { led += 1 }
            // Most groups are idle after most turns, and quickly looked at.
            let isIdle = forwarded == 0 && !groups[slot].mayBeWaitedFor
            if !isIdle { waiting += groups[slot].waitingRequests }
            if let broken = brokenInvariant(of: slot, isIdle: isIdle) {
                return "group \(groups[slot].name): \(broken)"
            }
        }
        if waiting != requests.waiting, !isFenced {
            return "\(waiting) requests wait, but \(requests.waiting) are counted"
        }
        return led == groupsLed ? nil : "leads \(led) groups, but counts \(groupsLed)"
    }

    private func brokenInvariant(of slot: Int, isIdle: Bool) -> String? {
        guard groups.slot(of: groups[slot].id) == slot else { return "isn't found by its id" }
        guard groups[slot].isLeaderCounted else { return "its change of role wasn't noticed" }
        guard groups[slot].appliedIndex <= groups[slot].raft.commitIndex else {
            return "applied \(groups[slot].appliedIndex), which isn't committed"
        }
        guard !groups[slot].isUnborn || !groups[slot].raft.isLeader else {
            return "leads without the group's first state"
        }
        if let broken = brokenPromise(to: slot) { return broken }
        guard !isFenced else { return nil }
        let counted = groups[slot].proposals.byteCount
        if isIdle { return counted == 0 ? nil : "nobody waits, but \(counted) bytes are counted" }
        var byteCount = groups[slot].proposals.countBytes(staged: stage)
        byteCount += groups[slot].orphans.byteCount
        for place in peers.indices {
            byteCount += peers[place].forwarded.byteCount(of: slot, groups[slot].serial)
        }
        return byteCount == counted
            ? nil : "\(byteCount) bytes wait, but \(counted) are counted"
    }
}

extension Engine {
    /// A state that isn't in a snapshot must be in the log of the group that it was split off.
    private func brokenPromise(to slot: Int) -> String? {
        guard groups[slot].isUnsaved, !groups[slot].isDamaged,
            let origin = groups[slot].beginning.origin
        else { return nil }
        // A parent that was recovered from one replica has another id.
        guard let parent = groups.slot(of: origin.parent) else { return nil }
        let raft = groups[parent].raft
        return raft.snapshot.index < origin.index && origin.index <= raft.log.lastIndex
            ? nil : "its first state is lost if the node stops now"
    }
}

extension Group {
    @inline(__always)
    fileprivate var mayBeWaitedFor: Bool {
        if proposals.count > 0 || reads.count > 0 { return true }
        guard let rest = cold.state else { return false }
        return !rest.pointee.orphans.isEmpty || !rest.pointee.changes.isEmpty
            || !rest.pointee.snapshotWaiters.isEmpty || rest.pointee.transfer != nil
    }
    @inline(__always)
    fileprivate var isLeaderCounted: Bool { raft.isLeader == isCountedAsLeader }
}

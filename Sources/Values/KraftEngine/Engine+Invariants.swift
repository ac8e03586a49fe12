import RaftCore

/// What one check of an engine's invariants leaves for the next, so that the next can skip the
/// groups that haven't changed.
package struct InvariantCache {
    /// What groups contribute to the engine's counters.
    fileprivate struct Tally {
        var waiting: Int = 0
        var led: Int = 0
    }

    /// Each group's tally at the last check, by slot (the group's index in the engine's tables).
    private var tallies: [Tally] = []
    /// The sum of `tallies`.
    fileprivate private(set) var total: Tally = Tally()
    /// By slot: the size of the forwarded commands. All zero between checks.
    fileprivate var forwardedBytes: [Int] = []
    /// Groups whose invariants involve state outside the group. They are checked even if they
    /// haven't changed.
    fileprivate var dependent: SlotMask = .all

    package init() {}

    fileprivate mutating func makeRoom(slotCount: Int) {
        while tallies.count < slotCount {
            tallies.append(Tally())
            forwardedBytes.append(0)
        }
    }

    fileprivate mutating func update(_ slot: GroupSlot, to tally: Tally) {
        total.waiting += tally.waiting - tallies[slot.rawValue].waiting
        total.led += tally.led - tallies[slot.rawValue].led
        tallies[slot.rawValue] = tally
    }
}

/// Invariants that are too expensive to check in production, because they look at every group and
/// request. The simulator checks them after each turn. Cheap invariants are preconditions where
/// they belong.
extension Engine {
    /// The slots whose groups may have changed since `takeChangedSlots`.
    package var changedSlots: SlotMask { groups.changed }

    /// The slots whose groups may have changed since the last call.
    package mutating func takeChangedSlots() -> SlotMask { groups.takeChanged() }

    /// Describes a broken invariant; nil if all hold.
    ///
    /// - `changed`: the slots whose groups have changed since the last call with this cache.
    package func brokenInvariant(changed: SlotMask, cache: inout InvariantCache) -> String? {
        var due: SlotMask = changed
        due.formUnion(cache.dependent)
        cache.dependent = SlotMask()
        cache.makeRoom(slotCount: groups.slots.count)
        let forwarded: Int = countForwarded(into: &cache)
        due.formUnion(cache.dependent)
        var index: Int = due.first(from: 0)
        while index < groups.slots.count {
            let slot: GroupSlot = groups.slots[index]
            if let broken: String = check(slot, &cache) {
                cache = InvariantCache()
                return "group \(groups[slot].name): \(broken)"
            }
            index = due.first(from: index + 1)
        }
        let waiting: Int = durability.waitingSnapshotAnswers + forwarded + cache.total.waiting
        if waiting != requests.waiting, !isFenced {
            return "\(waiting) requests wait, but \(requests.waiting) are counted"
        }
        let led: Int = cache.total.led
        return led == groupsLed ? nil : "leads \(led) groups, but counts \(groupsLed)"
    }

    /// Adds up the forwarded commands by group. Returns how many requests wait for an answer.
    private func countForwarded(into cache: inout InvariantCache) -> Int {
        var count: Int = 0
        for index in links.peers.indices where !links.peers[index].forwarded.isEmpty {
            links.peers[index].forwarded.forEachWaiting { slot, serial, waitingCount, byteCount in
                count += waitingCount
                guard groups.holds(slot, serial) else { return }
                cache.forwardedBytes[slot.rawValue] += byteCount
                cache.dependent.insert(slot.rawValue)
            }
        }
        return count
    }

    /// Checks one slot and updates what the cache knows about it.
    private func check(_ slot: GroupSlot, _ cache: inout InvariantCache) -> String? {
        guard groups.isLive(slot) else {
            cache.update(slot, to: InvariantCache.Tally())
            return nil
        }
        let forwardedBytes: Int = cache.forwardedBytes[slot.rawValue]
        if forwardedBytes > 0 { cache.forwardedBytes[slot.rawValue] = 0 }
        // Most groups are idle after most turns, and their requests needn't be counted.
        let isIdle: Bool = forwardedBytes == 0 && !groups[slot].mayBeWaitedFor
        let tally: InvariantCache.Tally = .init(
            waiting: isIdle ? 0 : groups[slot].waitingRequests,
            led: groups[slot].isCountedAsLeader ? 1 : 0)
        cache.update(slot, to: tally)
        if groups[slot].dependsOnOthers { cache.dependent.insert(slot.rawValue) }
        return brokenInvariant(of: slot, isIdle: isIdle, forwardedBytes: forwardedBytes)
    }

    private func brokenInvariant(of slot: GroupSlot, isIdle: Bool, forwardedBytes: Int) -> String? {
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
        byteCount += forwardedBytes
        if groups[slot].hasOrphans { byteCount += groups[slot].orphans.byteCount }
        return byteCount == counted
            ? nil : "\(byteCount) bytes wait, but \(counted) are counted"
    }
}

extension Engine {
    /// Checks that a group that was split off could be rebuilt after a crash. Until the group has a
    /// snapshot, its parent's log must hold the entry that ordered the split.
    private func brokenPromise(to slot: GroupSlot) -> String? {
        guard let origin = groups[slot].beginning.origin, groups[slot].isUnsaved,
            !groups[slot].isDamaged
        else { return nil }
        // A parent that was recovered from one replica has another id.
        guard let parent = groups.slot(of: origin.parent) else { return nil }
        let raft = groups[parent].raft
        return raft.snapshot.index < origin.index && origin.index <= raft.log.lastIndex
            ? nil : "its first state is lost if the node stops now"
    }
}

extension Group {
    /// False only if no request waits for this group.
    @inline(__always)
    fileprivate var mayBeWaitedFor: Bool {
        if proposals.count > 0 || reads.count > 0 { return true }
        guard let rest = cold.state else { return false }
        return !rest.pointee.orphans.isEmpty || !rest.pointee.changes.isEmpty
            || !rest.pointee.snapshotWaiters.isEmpty || rest.pointee.transfer != nil
    }
    /// Whether its invariants involve the staging buffer or its parent's log.
    @inline(__always)
    fileprivate var dependsOnOthers: Bool {
        if proposals.hasStaged { return true }
        guard beginning.origin != nil else { return false }
        return isUnsaved
    }
    @inline(__always)
    fileprivate var isLeaderCounted: Bool { raft.isLeader == isCountedAsLeader }
}

import RaftCore

/// The groups on this node by their leaders, so that those without a working leader are found
/// without a visit to all. `GroupTable` brings it up to date when it is asked.
struct LeaderIndex {
    private var leaders: [GroupSlot: NodeID] = [:]  // ordered: looked up only
    /// The inverse of `leaders`, without empty sets.
    private var slots: [NodeID: Set<GroupSlot>] = [:]  // ordered: sorted when read

    var count: Int { leaders.count }

    /// - Parameter leader: Nil takes the group out of the index.
    mutating func file(_ slot: GroupSlot, under leader: NodeID?) {
        let old: NodeID? = leaders[slot]
        guard old != leader else { return }
        leaders[slot] = leader
        if let old {
            slots[old]?.remove(slot)
            if slots[old]?.isEmpty == true { slots[old] = nil }
        }
        if let leader { slots[leader, default: []].insert(slot) }
    }

    func slots(ledByNoneOf nodes: [NodeID]) -> [GroupSlot] {
        slots.filter { !nodes.contains($0.key) }.flatMap(\.value)
            .sorted { $0.rawValue < $1.rawValue }
    }
}

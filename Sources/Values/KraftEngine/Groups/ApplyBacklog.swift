import DequeModule

/// The groups with committed entries that earlier turns had no time to apply.
///
/// The engine can't know what an entry costs until it is applied. But long work comes to all groups of
/// a keyspace together, so keyspaces take turns. Groups that seem to have little to do form a tier of
/// their own. See docs/decisions/0091-turn-budget.md.
struct ApplyBacklog: ~Copyable {
    /// The tiers in the order in which a turn serves them.
    enum Tier {
        case light
        /// The group has a deadline that is due, or many entries to apply.
        case heavy
    }

    private var light = KeyspaceQueues()
    private var heavy = KeyspaceQueues()
    /// By slot. A removed group stays in its queue, and the next group in its slot inherits its position.
    private var isWaiting = Slab<Bool>()
    private var count: Int = 0

    init() {}

    var isEmpty: Bool { count == 0 }

    func contains(_ slot: GroupSlot) -> Bool { slot.rawValue < isWaiting.count && isWaiting[slot] }

    /// Adds a group that isn't waiting yet.
    mutating func add(_ slot: GroupSlot, to tier: Tier, keyspace: String) {
        while isWaiting.count <= slot.rawValue { isWaiting.append(false) }
        precondition(!isWaiting[slot], "the group is in the backlog already")
        isWaiting[slot] = true
        count += 1
        if tier == .light { light.add(slot, to: keyspace) } else { heavy.add(slot, to: keyspace) }
    }

    /// Removes and returns a group of the tier's current keyspace, or of the next one if that has none.
    mutating func next(in tier: Tier) -> GroupSlot? {
        guard let slot = tier == .light ? light.next() : heavy.next() else { return nil }
        isWaiting[slot] = false
        count -= 1
        return slot
    }

    /// Moves the tier's current keyspace behind the others.
    mutating func rotate(_ tier: Tier) {
        if tier == .light { light.rotate() } else { heavy.rotate() }
    }
}

/// A FIFO queue of groups for each keyspace. The keyspaces are served round-robin.
private struct KeyspaceQueues {
    /// Has exactly the keys in `current` and `waiting`. Only the current queue may be empty.
    private var queues: [String: Deque<GroupSlot>] = [:]  // ordered: looked up only
    private var current: String?
    private var waiting = Deque<String>()

    mutating func add(_ slot: GroupSlot, to keyspace: String) {
        if queues[keyspace]?.append(slot) != nil { return }
        queues[keyspace] = [slot]
        waiting.append(keyspace)
    }

    mutating func next() -> GroupSlot? {
        if let current, let slot = queues[current]?.popFirst() { return slot }
        rotate()
        current = waiting.popFirst()
        return current.flatMap { queues[$0]?.popFirst() }
    }

    mutating func rotate() {
        guard let keyspace = current.take() else { return }
        if queues[keyspace]?.isEmpty == false {
            waiting.append(keyspace)
        } else {
            queues[keyspace] = nil
        }
    }
}

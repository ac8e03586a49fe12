/// A FIFO queue of groups that holds each group at most once. The engine uses it for groups that
/// have work to do or wait for something (see `Schedule`). A group is identified by its slot, its
/// index in the engine's tables.
struct GroupQueue: ~Copyable {
    /// The queue. Elements before `head` have already been taken out.
    private var slots: [GroupSlot] = []
    private var head = 0
    /// By slot: whether `add` would be redundant.
    private var isWaiting = Slab<Bool>()

    init() {}

    var isEmpty: Bool { head == slots.count }

    func contains(_ slot: GroupSlot) -> Bool { slot.rawValue < isWaiting.count && isWaiting[slot] }

    /// Does nothing if the group is already waiting.
    @inline(__always)
    mutating func add(_ slot: GroupSlot) {
        if slot.rawValue >= isWaiting.count { makeRoom(for: slot) }
        guard !isWaiting[slot] else { return }
        isWaiting[slot] = true
        slots.append(slot)
    }

    private mutating func makeRoom(for slot: GroupSlot) {
        while isWaiting.count <= slot.rawValue { isWaiting.append(false) }
    }

    /// Removes and returns the group that has waited longest.
    mutating func next() -> GroupSlot? {
        guard head < slots.count else {
            if head > 0 { slots.removeAll(keepingCapacity: true) }
            head = 0
            return nil
        }
        // A queue that is never empty must not grow forever.
        if head >= 1_024, head >= slots.count / 2 {
            slots.removeFirst(head)
            head = 0
        }
        let slot = slots[head]
        head += 1
        isWaiting[slot] = false
        return slot
    }

    /// The group that `next` returns after this many others.
    @inline(__always)
    func peek(after count: Int) -> GroupSlot? {
        head + count < slots.count ? slots[head + count] : nil
    }

    /// Undoes the latest `add` if it was for this group. Otherwise the group keeps its position and
    /// may be added again.
    mutating func takeBack(_ slot: GroupSlot) {
        isWaiting[slot] = false
        if head < slots.count, slots[slots.count - 1] == slot { slots.removeLast() }
    }

    /// The group is gone.
    mutating func remove(_ slot: GroupSlot) {
        guard slot.rawValue < isWaiting.count, !isEmpty else { return }
        isWaiting[slot] = false
        slots.removeFirst(head)
        head = 0
        slots.removeAll { $0 == slot }
    }
}

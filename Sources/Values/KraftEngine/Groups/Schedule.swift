import RaftCore

/// Tracks which groups have something to do: at the end of the engine's current turn (its batch of
/// events), at a deadline, or for their state machine. The engine visits only these, so idle groups
/// cost nothing. A group is identified by its slot, its index in the engine's tables.
struct Schedule: ~Copyable {
    /// Groups in which something has happened, and that `Engine.endTurn` must process.
    private var touched = GroupQueue()
    /// Groups with committed entries that aren't applied yet.
    private var toApply = GroupQueue()
    /// The same, for groups whose state machines run on worker threads.
    private var forWorkers = GroupQueue()
    /// Groups whose replica on this node must be removed.
    private var leaving: [GroupSlot] = []

    /// The next deadline of each group, by slot.
    private var deadlines = Slab<Instant>()
    /// The groups that have a deadline. A pass of `nextDue` drops those that no longer have one.
    private var awake: [GroupSlot] = []
    private var isAwake = Slab<Bool>()
    /// No group is due before this time.
    private(set) var nextDeadline: Instant = .never
    /// Progress of a pass over `awake`: how many groups were checked, and how many of them stay.
    private var checked = 0
    private var kept = 0

    /// A group has taken this slot.
    mutating func add(_ slot: GroupSlot) {
        while deadlines.count <= slot.rawValue {
            deadlines.append(.never)
            isAwake.append(false)
        }
        deadlines[slot] = .never
    }

    /// The group in this slot is gone.
    mutating func remove(_ slot: GroupSlot) {
        touched.remove(slot)
        toApply.remove(slot)
        forWorkers.remove(slot)
        leaving.removeAll { $0 == slot }
        awake.removeAll { $0 == slot }
        isAwake[slot] = false
        deadlines[slot] = .never
    }

    // MARK: When the turn ends

    /// Whether the turn has so many groups that each visit to one of them counts.
    private(set) var isCrowded: Bool = false

    mutating func beginEndingTurn() { isCrowded = touched.peek(after: 15) != nil }

    var hasTouched: Bool { !touched.isEmpty }

    @inline(__always)
    mutating func touch(_ slot: GroupSlot) { touched.add(slot) }

    mutating func nextTouched() -> GroupSlot? { touched.next() }
    @inline(__always) func touched(after count: Int) -> GroupSlot? { touched.peek(after: count) }

    /// Takes the group off the queue if processing it has touched it again, which would loop.
    mutating func turnEnded(_ slot: GroupSlot) { touched.takeBack(slot) }

    // MARK: Workers

    var hasWorkForWorkers: Bool { !forWorkers.isEmpty }

    mutating func queueForWorker(_ slot: GroupSlot) { forWorkers.add(slot) }

    mutating func nextForWorker() -> GroupSlot? { forWorkers.next() }

    // MARK: Deadlines

    func deadline(of slot: GroupSlot) -> Instant { deadlines[slot] }

    mutating func setDeadline(_ deadline: Instant, of slot: GroupSlot) {
        deadlines[slot] = deadline
        guard deadline != .never else { return }
        nextDeadline = min(nextDeadline, deadline)
        guard !isAwake[slot] else { return }
        isAwake[slot] = true
        awake.append(slot)
    }

    /// Begins a pass over all groups with a deadline. `nextDue` must be called until it returns
    /// nil.
    mutating func beginCheck() {
        nextDeadline = .never
        (checked, kept) = (0, 0)
    }

    /// The next group whose deadline has passed.
    mutating func nextDue(now: Instant) -> GroupSlot? {
        while checked < awake.count {
            let slot = awake[checked]
            checked += 1
            let deadline = deadlines[slot]
            guard deadline != .never else {
                isAwake[slot] = false
                continue
            }
            awake[kept] = slot
            kept += 1
            if deadline <= now { return slot }
            nextDeadline = min(nextDeadline, deadline)
        }
        awake.removeLast(awake.count - kept)
        return nil
    }

    /// A group that was due couldn't be handled in this turn.
    mutating func checkAgain(now: Instant) { nextDeadline = now }

    // MARK: Applying

    mutating func queueApply(_ slot: GroupSlot) { toApply.add(slot) }
    mutating func nextToApply() -> GroupSlot? { toApply.next() }
    @inline(__always) func toApply(after count: Int) -> GroupSlot? { toApply.peek(after: count) }

    // MARK: Leaving

    var hasLeaving: Bool { !leaving.isEmpty }
    mutating func addLeaving(_ slot: GroupSlot) {
        if !leaving.contains(slot) { leaving.append(slot) }
    }

    /// Removes and returns all leaving groups. Those that can't leave yet must be added again.
    mutating func takeLeaving() -> [GroupSlot] {
        defer { leaving = [] }
        return leaving
    }
}

/// The queries that wait for the states of their groups to change: see `KeyedStateMachine.patience(for:)`.
struct WaitingQueries {
    struct Waiter {
        var call: GroupCall
        /// Then it is answered in any case.
        var end: Instant
    }

    private struct Line {
        var group: GroupName
        /// The state that the waiters have seen.
        var index: LogIndex
        var waiters: [Waiter] = []
    }

    static let limit = 65_536

    private var lines: [GroupSlot: Line] = [:]
    private var count = 0

    var isEmpty: Bool { count == 0 }

    /// False if too many wait.
    mutating func add(_ waiter: Waiter, to group: GroupName, _ slot: GroupSlot, at index: LogIndex)
        -> Bool
    {
        guard count < WaitingQueries.limit else { return false }
        count += 1
        lines[slot, default: Line(group: group, index: index)].waiters.append(waiter)
        return true
    }

    /// Takes out the waiters of groups that have changed.
    ///
    /// - `index`: how far a group has applied its log; nil if it has gone.
    mutating func takeChanged(_ index: (GroupName, GroupSlot) -> LogIndex?) -> [Waiter] {
        let slots = lines.compactMap { index($1.group, $0) == $1.index ? nil : $0 }
            .sorted { $0.rawValue < $1.rawValue }
        let taken = slots.flatMap { lines.removeValue(forKey: $0)?.waiters ?? [] }
        count -= taken.count
        return taken
    }

    mutating func takeEnded(at now: Instant) -> [Waiter] {
        var taken: [Waiter] = []
        let ended = lines.filter { $0.value.waiters.contains { $0.end <= now } }
        for (slot, line) in ended.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            taken += line.waiters.filter { $0.end <= now }
            lines[slot]?.waiters.removeAll { $0.end <= now }
            if lines[slot]?.waiters.isEmpty == true { lines[slot] = nil }
        }
        count -= taken.count
        return taken
    }
}

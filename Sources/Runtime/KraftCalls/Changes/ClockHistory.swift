import DequeModule

/// A group's clock at each version that its journal covers.
struct ClockHistory {
    /// The memory of a step, with its share of spare capacity.
    private static let stepBytes: Int = 24

    /// The clock before the first step.
    private var earliest: GroupTime = .zero
    private var latest: GroupTime = .zero
    /// Both versions and times rise.
    private var steps: Deque<ClockStep> = []
    /// How many steps were dropped since `steps` was allocated.
    private var droppedCount: Int = 0
    /// The memory of the steps that no block of the journal accounts for yet.
    private(set) var unchargedBytes: Int = 0

    var lastVersion: UInt64 { steps.last?.version ?? 0 }

    func time(at version: UInt64) -> GroupTime {
        let count: Int = countOfLeading(steps.count) { steps[$0].version <= version }
        return count == 0 ? earliest : steps[count - 1].time
    }

    /// Steps must come in order, but may be repeated.
    @inline(__always)
    mutating func add(_ step: ClockStep) {
        guard step.time > latest else { return }
        steps.append(step)
        (latest, unchargedBytes) = (step.time, unchargedBytes + ClockHistory.stepBytes)
    }

    /// Merges the times of the work's commands with its other steps.
    mutating func add(_ work: ApplyWork) {
        var next: Int = 0
        if let advance = work.advance { add(advance, after: work.clockSteps, &next) }
        for entry in work.batch.entries where entry.context.time > latest {
            add(entry.context, after: work.clockSteps, &next)
        }
        guard let others = work.clockSteps else { return }
        for step in others[next...] { add(step) }
    }

    @inline(__always)
    private mutating func add(_ entry: ApplyContext, after others: [ClockStep]?, _ next: inout Int)
    {
        while let others, next < others.count, others[next].version < entry.index.rawValue {
            add(others[next])
            next += 1
        }
        add(ClockStep(version: entry.index.rawValue, time: entry.time))
    }

    func describeMemory(in set: inout WorkingSet) {
        set.add(storageOf: steps)
        steps.withContiguousStorageIfAvailable { set.add(endOf: $0) }
    }

    mutating func takeUnchargedBytes() -> Int { exchange(&unchargedBytes, with: 0) }

    mutating func forget(before version: UInt64) {
        let count: Int = countOfLeading(steps.count) { steps[$0].version <= version }
        guard count > 0 else { return }
        earliest = steps[count - 1].time
        steps.removeFirst(count)
        droppedCount += count
        // A deque never gives memory back by itself.
        if droppedCount > steps.count { (steps, droppedCount) = (Deque(Array(steps)), 0) }
    }
}

import RaftCore

/// Measures how long one turn has applied entries, with few readings of the clock.
struct TurnMeter {
    /// What an advance counts as. A command counts as 1.
    private static let advanceWorkCount: Int = 400
    /// The most work between two readings of the clock, unless it is one piece.
    private static let readingInterval: Int = 8

    /// The tier of the backlog that the turn serves. Nil if the turn has begun without a backlog.
    private(set) var tier: ApplyBacklog.Tier?
    private(set) var workCount: Int = 0
    /// The clock is read once `workCount` has reached this.
    private var nextReading: Int
    /// The first reading in this turn or tier.
    private var start: Instant?

    init(hasBacklog: Bool) {
        tier = hasBacklog ? .light : nil
        nextReading = hasBacklog ? 0 : 1
    }

    /// The time that stands in for a clock if the driver has none: what so much cheap work takes.
    static func estimatedTime(after workCount: Int) -> Instant {
        Instant(nanoseconds: 250 * UInt64(workCount))
    }

    /// Whether the next group in the order of commits may be applied without a look at the budget.
    @inline(__always)
    var mayGoOn: Bool { workCount < nextReading && tier == nil }

    @inline(__always)
    mutating func count(commands: Int, hasAdvance: Bool) {
        workCount &+= max(1, commands) &+ (hasAdvance ? TurnMeter.advanceWorkCount : 0)
    }

    /// Whether the turn, or its current tier, has used up its time. Never true until it has done some
    /// work, so each tier makes progress in each turn.
    mutating func hasSpent(_ budget: Nanoseconds, clock: (Int) -> Instant) -> Bool {
        guard workCount >= nextReading else { return false }
        let time: Instant = clock(workCount)
        nextReading = workCount + (tier == nil ? min(workCount, TurnMeter.readingInterval) : 1)
        if let start { return time >= start + budget }
        start = time
        return false
    }

    mutating func beginNextTier() {
        tier = tier == .light ? .heavy : nil
        start = nil
        nextReading = workCount
    }
}

import KraftMultiRaft

/// Commands per second of each group, computed from occasional readings of counters.
///
/// Nothing runs between readings, so idle groups cost nothing. The rate is the mean since the
/// previous reading, and 0 at the first one.
struct RateMeter {
    private var counters: [GroupName: UInt64] = [:]
    private var rates: [GroupName: Double] = [:]
    private var lastLook: ContinuousClock.Instant?

    /// Readings closer together than this return the previous rates.
    static let shortestSpan = Duration.milliseconds(200)

    mutating func look(
        _ counters: [GroupName: UInt64], now: ContinuousClock.Instant
    ) -> [GroupName: Double] {
        if let lastLook, now - lastLook < RateMeter.shortestSpan { return rates }
        if let lastLook {
            let seconds = (now - lastLook) / Duration.seconds(1)
            rates = counters.reduce(into: [:]) { rates, entry in
                // If a counter is lower than before, the group was created again, so there is no
                // rate yet.
                guard let before = self.counters[entry.key], entry.value >= before else { return }
                rates[entry.key] = Double(entry.value - before) / seconds
            }
        }
        self.counters = counters
        lastLook = now
        return rates
    }
}

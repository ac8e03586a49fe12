import RaftCore

/// A node's monotonic clock. It has its own offset, and its rate may be wrong by a few percent.
///
/// Simulated time and the node's instants are both in nanoseconds. Instants of two nodes, or of two
/// runs of one node's process, can't be compared.
struct SimulatedClock {
    private static let unit: UInt64 = 1_024

    /// What the clock showed at `start`, when its rate last changed.
    private var offset: UInt64
    private var start: UInt64 = 0
    /// How far the clock advances in 1,024 ns: 1,024 if it is right.
    private var rate: UInt64

    /// - `skewPercent`: how much too fast the clock runs; negative for too slow.
    init(offset: UInt64, skewPercent: Int) {
        self.offset = offset
        rate = SimulatedClock.rate(skewPercent)
    }

    private static func rate(_ skewPercent: Int) -> UInt64 {
        UInt64(Int(unit) + Int(unit) * skewPercent / 100)
    }

    var isSkewed: Bool { rate != SimulatedClock.unit }

    /// Changes the clock's rate from now on. The time that it shows doesn't jump.
    mutating func change(at time: UInt64, skewPercent: Int) {
        offset = instant(at: time).nanoseconds
        start = time
        rate = SimulatedClock.rate(skewPercent)
    }

    /// Sets the clock forward.
    mutating func skip(_ span: Nanoseconds) { offset += span.rawValue }

    /// What the clock shows at a time, which must not precede the last change.
    func instant(at time: UInt64) -> Instant {
        Instant(nanoseconds: offset + (time - start) * rate / SimulatedClock.unit)
    }

    /// The first moment at which the clock shows `instant` or later; nil for `.never`.
    func time(of instant: Instant) -> UInt64? {
        guard instant != .never else { return nil }
        guard instant.nanoseconds > offset else { return start }
        let (product, overflow) = (instant.nanoseconds - offset)
            .multipliedReportingOverflow(by: SimulatedClock.unit)
        guard !overflow else { return nil }
        return start + (product + rate - 1) / rate
    }
}

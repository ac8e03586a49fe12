import RaftCore

/// The exponential average of a request rate over about five minutes, and how much the rate varies.
struct LoadAverage: Hashable, Sendable {
    /// The weight of each period of a `RateWindow`.
    private static let weight: Double = 1.0 / 40
    /// Four standard errors of the mean, in standard deviations of the periods.
    private static let margin: Double = 4 * (weight / 2).squareRoot()

    var mean: Double = 0
    var deviation: Double = 0

    /// The part of the mean that isn't chance. It is zero for a group that is busy for less than a
    /// sixth of the time, and equals the mean for a steady rate.
    var lowerBound: Double { max(0, mean - LoadAverage.margin * deviation) }

    fileprivate mutating func add(_ rate: Double) {
        let (weight, difference) = (LoadAverage.weight, rate - mean)
        mean += weight * difference
        deviation = ((1 - weight) * (deviation * deviation + weight * difference * difference))
            .squareRoot()
    }
}

/// Turns samples of a request rate, which come at any intervals, into means over equal periods.
struct RateWindow: Hashable, Sendable {
    /// An eighth of a minute.
    private static let period: Nanoseconds = .milliseconds(7_500)
    /// The most periods that one sample fills. Earlier ones have no weight left.
    private static let gapLimit: UInt64 = 400

    private(set) var average: LoadAverage
    private var lastMinute = SIMD8<UInt32>()
    private var periodCount: Int = 0
    private(set) var lastSample: Instant
    /// How much of the current period has passed, and what that adds to its mean.
    private var elapsed: UInt64 = 0
    private var partialMean: Double = 0

    init(at now: Instant, average: LoadAverage = LoadAverage()) {
        (lastSample, self.average) = (now, average)
    }

    /// The lowest mean of the last minute's periods; nil during the first minute.
    var sustained: UInt64? { periodCount < lastMinute.scalarCount ? nil : UInt64(lastMinute.min()) }

    /// Records the rate since the last sample.
    mutating func record(_ rate: Double, at now: Instant) {
        let period: UInt64 = RateWindow.period.rawValue
        var rest: UInt64 = min((now - lastSample).rawValue, RateWindow.gapLimit * period)
        lastSample = now
        while rest > 0 {
            let step: UInt64 = min(rest, period - elapsed)
            (rest, elapsed) = (rest - step, elapsed + step)
            partialMean += min(rate, Double(UInt32.max)) * Double(step) / Double(period)
            guard elapsed == period else { return }
            average.add(partialMean)
            lastMinute[periodCount % lastMinute.scalarCount] = UInt32(
                clamping: UInt64(partialMean + 0.5))
            (periodCount, elapsed, partialMean) = (periodCount + 1, 0, 0)
        }
    }
}

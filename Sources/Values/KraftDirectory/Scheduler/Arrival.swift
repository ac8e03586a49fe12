import RaftCore

/// Measures the rate at which a new replica receives data.
struct Arrival {
    private var began: Instant
    private var first: UInt64
    private var last: Instant
    private var count: UInt64

    init(_ count: UInt64, at now: Instant) {
        (began, first, last, self.count) = (now, count, now, count)
    }

    mutating func record(_ count: UInt64, at now: Instant) {
        // Another migration has begun meanwhile.
        if count < self.count { self = Arrival(count, at: now) }
        (last, self.count) = (now, count)
    }

    var bytesPerSecond: UInt64? {
        precondition(count >= first, "the bytes received fell from \(first) to \(count)")
        let milliseconds = (last - began).rawValue / 1_000_000
        return milliseconds > 0 ? (count - first) * 1_000 / milliseconds : nil
    }
}

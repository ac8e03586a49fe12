import KraftRouting
import RaftCore

/// What a node's replicas have served so far, by group. A counter that is zero may be missing.
package struct RequestCounts: Sendable {
    package var writes: [GroupName: UInt64] = [:]  // ordered: looked up only
    package var reads: [GroupName: UInt64] = [:]  // ordered: looked up only
    /// The requests whose keys were sampled, and those among them for the most frequent key.
    package var sampled: [GroupName: UInt64] = [:]  // ordered: looked up only
    package var hottest: [GroupName: UInt64] = [:]  // ordered: looked up only

    package init() {}
}

/// Derives the load of a node's replicas from their counters.
struct ReplicaRates: Sendable {
    private(set) var writes = CommandRates()
    private(set) var reads = CommandRates()
    private var sampled = CommandRates()
    private var hottest = CommandRates()
    private var windows: [GroupName: RateWindow] = [:]  // ordered: looked up only

    func requests(to group: GroupName) -> Double { (writes[group] ?? 0) + (reads[group] ?? 0) }

    /// Records the counters, and returns the loads for a `NodeHistory`.
    ///
    /// - Parameter groups: Ascending.
    mutating func observe(_ counts: RequestCounts, of groups: [GroupName], at now: Instant)
        -> [ReplicaLoad]
    {
        writes.look(counts.writes, at: now)
        reads.look(counts.reads, at: now)
        sampled.look(counts.sampled, at: now)
        hottest.look(counts.hottest, at: now)
        var busy: [GroupName: RateWindow] = [:]  // ordered: looked up only
        defer { windows = busy }
        return groups.compactMap { group in
            var window: RateWindow = windows[group] ?? RateWindow(at: now)
            let rate: Double = requests(to: group)
            guard rate >= 1 || window.average.mean >= 1 else { return nil }
            window.record(rate, at: now)
            busy[group] = window
            return ReplicaLoad(
                group: group, reads: UInt64(reads[group] ?? 0),
                sampled: UInt64(sampled[group] ?? 0),
                hottest: UInt64(hottest[group] ?? 0), average: window.average)
        }
    }
}

/// The commands per second of each group, between the last two samples.
package struct CommandRates: Sendable {
    private var counters: [GroupName: UInt64] = [:]  // ordered: looked up only
    private var earlier: [GroupName: UInt64] = [:]  // ordered: looked up only
    private var lastSample: Instant?
    private var span = Nanoseconds.zero

    /// A sample that follows the previous sample sooner is ignored, because its rate would be
    /// noise.
    private static let shortestSpan = Nanoseconds.milliseconds(200)

    package init() {}

    /// Records a sample: the number of commands that each group has applied so far.
    // ordered: looked up only
    package mutating func look(_ counters: [GroupName: UInt64], at now: Instant) {
        if let lastSample {
            guard now >= lastSample + CommandRates.shortestSpan else { return }
            span = now - lastSample
        }
        (earlier, self.counters, lastSample) = (self.counters, counters, now)
    }

    /// A group's rate. Nil until two samples include the group, and if its counter has fallen
    /// because the group was created again.
    package subscript(group: GroupName) -> Double? {
        guard let old = earlier[group], let new = counters[group], new >= old else { return nil }
        return Double(new - old) * 1e9 / Double(span.rawValue)
    }
}

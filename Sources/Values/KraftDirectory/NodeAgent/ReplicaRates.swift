import KraftRouting
import RaftCore

/// What a replica has served so far.
package struct ServedCounts: Equatable, Sendable {
    package var writes: UInt64 = 0
    package var reads: UInt64 = 0
    /// The requests whose keys were sampled, and those among them for the most frequent key.
    package var sampled: UInt64 = 0
    package var hottest: UInt64 = 0

    package init() {}
}

/// Derives the load of a node's replicas from their counters. A sample visits only the active replicas.
struct ReplicaRates: Sendable {
    private struct Counters {
        var latest: ServedCounts
        /// What the next sample compares with, and the last time when the replica had those counts.
        var base: ServedCounts
        var since: Instant
    }

    private struct Activity {
        var writes: Double = 0
        var reads: Double = 0
        var window: RateWindow
    }

    private var counters: [GroupName: Counters] = [:]  // ordered: looked up only
    private var activities: [GroupName: Activity] = [:]  // ordered: looked up only
    private var lastSample: Instant = .zero
    /// The replicas that have served something since the last sample, or had a load in it.
    private(set) var active = NameSet()
    /// For a `NodeHistory`.
    private(set) var loads: [ReplicaLoad] = []

    func writes(to group: GroupName) -> Double { activities[group]?.writes ?? 0 }
    func reads(of group: GroupName) -> Double { activities[group]?.reads ?? 0 }

    /// Records a replica's counters. Nil forgets the replica.
    mutating func record(_ counts: ServedCounts?, of group: GroupName, at now: Instant) {
        guard let counts else {
            counters[group] = nil
            return
        }
        var known: Counters = counters[group] ?? Counters(latest: counts, base: counts, since: now)
        known.latest = counts
        if counts == known.base { known.since = now } else { active.put(group) }
        counters[group] = known
    }

    /// Computes the rates since the last sample. The counters of all `active` replicas must be current.
    mutating func sample(at now: Instant) {
        guard now > lastSample else { return }
        loads = active.compactMap { sample($0, at: now) }
        active = NameSet(loads.map(\.group))
        lastSample = now
    }

    private mutating func sample(_ group: GroupName, at now: Instant) -> ReplicaLoad? {
        var activity: Activity =
            activities.removeValue(forKey: group) ?? Activity(window: RateWindow(at: now))
        guard let known = counters[group] else { return nil }
        counters[group] = Counters(latest: known.latest, base: known.latest, since: now)
        // A counter falls if its group was created again.
        func rate(_ counter: (ServedCounts) -> UInt64, since start: Instant) -> Double {
            max(0, Double(counter(known.latest)) - Double(counter(known.base))) * 1e9
                / Double((now - start).rawValue)
        }
        activity.writes = rate(\.writes, since: lastSample)
        // A write is seen in the next round, but local reads may have gone on since the last patrol.
        activity.reads = rate(\.reads, since: min(lastSample, known.since))
        guard activity.writes + activity.reads >= 1 || activity.window.average.mean >= 1 else {
            return nil
        }
        activity.window.record(activity.writes + activity.reads, at: now)
        activities[group] = activity
        return ReplicaLoad(
            group: group, reads: UInt64(activity.reads),
            sampled: UInt64(rate(\.sampled, since: lastSample)),
            hottest: UInt64(rate(\.hottest, since: lastSample)), average: activity.window.average)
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

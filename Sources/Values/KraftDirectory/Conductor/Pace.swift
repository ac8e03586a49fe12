import RaftCore

/// How long a node waits between two rounds of its `Conductor`.
///
/// That is a second, and one more for each thousand groups, since a round has to look at all of them. A node with so
/// many takes glances in between: it looks sooner when leaders move, and more rarely while nothing happens.
package struct Pace: Sendable {
    /// What can be seen of a node without looking at each group.
    package struct Glance: Sendable {
        var groupCount = 0
        var ledCount = 0
        var entryCount: UInt64 = 0
        let living: [NodeID]
        let missesPeer: Bool

        package init(living: [NodeID], missesPeer: Bool) {
            (self.living, self.missesPeer) = (living, missesPeer)
        }

        /// Counts one of the node's loops.
        /// - `entries`: appended to its log since it has started.
        package mutating func add(groups: Int, led: Int, entries: UInt64) {
            groupCount += groups
            ledCount += led
            entryCount += entries
        }
    }

    private enum Activity: Comparable {
        case quiet, busy, moved
    }

    private static let groupsPerSecond = 1_000
    private static let quietFactor: UInt64 = 4

    private var lastRound: Instant?
    private var extraSeconds: UInt64 = 0
    /// Since the last round.
    private var activity = Activity.quiet
    private var glance: Glance?
    /// Of how many groups each node has told the directory's leader here.
    // ordered: looked up only
    private var toldCounts: [NodeID: Int] = [:]

    var needsGlances: Bool { extraSeconds > 0 }

    /// - `isUrgent`: a quarter of the usual pause is enough.
    /// - `mayRest`: news of the directory reaches this node without a round.
    func isDue(at now: Instant, isUrgent: Bool, mayRest: Bool) -> Bool {
        guard let lastRound else { return true }
        let usual = Nanoseconds.seconds(1 + extraSeconds)
        if isUrgent || activity == .moved && needsGlances {
            return now >= lastRound + Nanoseconds(usual.rawValue / 4)
        }
        let longest = Nanoseconds.seconds(1 + extraSeconds * Pace.quietFactor)
        return now >= lastRound + (activity == .quiet && mayRest ? longest : usual)
    }

    mutating func beginRound(groupCount: Int, at now: Instant) {
        (lastRound, activity) = (now, .quiet)
        extraSeconds = UInt64(groupCount / Pace.groupsPerSecond)
    }

    mutating func take(_ next: Glance) {
        defer { glance = next }
        guard let glance, glance.groupCount == next.groupCount, glance.ledCount == next.ledCount,
            glance.living == next.living
        else {
            activity = .moved
            return
        }
        if glance.entryCount != next.entryCount || next.missesPeer {
            activity = max(activity, .busy)
        }
    }

    mutating func take(reportOf node: NodeID, groupCount: Int) {
        let isSame = toldCounts.updateValue(groupCount, forKey: node) == groupCount
        activity = max(activity, isSame ? .busy : .moved)
    }
}

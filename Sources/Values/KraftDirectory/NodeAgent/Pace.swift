import RaftCore

/// Decides how long a node waits between two rounds of its node agent (`NodeAgent`). In a round,
/// the node reports its groups to the cluster's directory and learns what has changed there.
///
/// The usual interval is one second, plus one second for each thousand groups, because a round
/// visits every group. A node with a thousand groups or more also checks a cheap summary between
/// rounds. It starts a round sooner when leaders move, and later while nothing happens.
///
/// A program waits while its keyspace is created, and that takes several rounds of several nodes.
/// So after each sign of such a creation, rounds follow at once, and then less and less often.
package struct Pace: Sendable {
    /// A summary of a node that is cheap to compute, because it visits no group.
    package struct NodeSummary: Sendable {
        var groupCount = 0
        var ledCount = 0
        var entryCount: UInt64 = 0
        let living: [NodeID]
        let missesPeer: Bool

        package init(living: [NodeID], missesPeer: Bool) {
            (self.living, self.missesPeer) = (living, missesPeer)
        }

        /// Adds the figures of one of the node's event loops.
        ///
        /// - `entries`: the entries appended to the loop's log since it started.
        package mutating func add(groups: Int, led: Int, entries: UInt64) {
            groupCount += groups
            ledCount += led
            entryCount += entries
        }
    }

    /// What the summaries show. `busy`: entries are appended, or a peer is missing. `moved`: the
    /// number of groups, the number of led groups, or the set of live peers has changed.
    private enum Activity: Comparable {
        case quiet, busy, moved
    }

    private static let groupsPerSecond = 1_000
    /// While the node is idle, the extra seconds are multiplied by this factor.
    private static let quietFactor: UInt64 = 4

    /// After a sign of a creation, each pause is the time since that sign divided by this.
    private static let slowdown: UInt64 = 8
    private static let shortestPause: Nanoseconds = .milliseconds(1)

    /// When the node last saw that the creation of a keyspace has begun or advanced.
    var lastCreationStep: Instant?
    private var lastRound: Instant?
    /// The seconds that the node's number of groups adds to the interval.
    private var extraSeconds: UInt64 = 0
    /// The strongest activity seen since the last round.
    private var activity = Activity.quiet
    private var summary: NodeSummary?
    /// On the directory's leader, the number of groups in each node's last report.
    // ordered: looked up only
    private var reportedGroupCounts: [NodeID: Int] = [:]

    var needsSummaries: Bool { extraSeconds > 0 }

    /// Whether the next round should begin.
    ///
    /// - `isUrgent`: wait only a quarter of the usual interval.
    /// - `mayRest`: the node learns of changes to the directory without a round, so it may wait
    ///   longer while it is idle.
    func isDue(at now: Instant, isUrgent: Bool, mayRest: Bool) -> Bool {
        guard let lastRound, creationPause(at: now) == nil else { return true }
        let usual = Nanoseconds.seconds(1 + extraSeconds)
        if isUrgent || activity == .moved && needsSummaries {
            return now >= lastRound + Nanoseconds(usual.rawValue / 4)
        }
        let longest = Nanoseconds.seconds(1 + extraSeconds * Pace.quietFactor)
        return now >= lastRound + (activity == .quiet && mayRest ? longest : usual)
    }

    /// The pause between two rounds while a keyspace is being created. Nil once it has grown to a
    /// whole tick.
    func creationPause(at now: Instant) -> Nanoseconds? {
        guard let lastCreationStep else { return nil }
        let pause: Nanoseconds = Nanoseconds((now - lastCreationStep).rawValue / Pace.slowdown)
        return pause < NodeAgent.tick ? max(pause, Pace.shortestPause) : nil
    }

    mutating func beginRound(groupCount: Int, at now: Instant) {
        (lastRound, activity) = (now, .quiet)
        extraSeconds = UInt64(groupCount / Pace.groupsPerSecond)
    }

    /// Compares a summary with the previous summary, and raises `activity` accordingly.
    mutating func take(_ next: NodeSummary) {
        defer { summary = next }
        guard let summary, summary.groupCount == next.groupCount, summary.ledCount == next.ledCount,
            summary.living == next.living
        else {
            activity = .moved
            return
        }
        if summary.entryCount != next.entryCount || next.missesPeer {
            activity = max(activity, .busy)
        }
    }

    /// On the directory's leader, counts another node's report as activity.
    mutating func take(reportOf node: NodeID, groupCount: Int) {
        let isSame = reportedGroupCounts.updateValue(groupCount, forKey: node) == groupCount
        activity = max(activity, isSame ? .busy : .moved)
    }
}

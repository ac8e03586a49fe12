import RaftCore

/// Decides how long a node waits between two rounds of its node agent (`NodeAgent`). In a round,
/// the node reports its groups to the cluster's directory and learns what has changed there.
///
/// The usual interval is one second, and up to three more if thousands of groups are active. Creating a
/// keyspace, moving a replica or splitting a group takes several rounds of several nodes. So after each
/// step of such work, rounds follow at once, and then less and less often.
struct Pace: Sendable {
    private static let groupsPerSecond: Int = 1_000
    private static let extraSecondsLimit: Int = 3

    /// When the node last saw that the creation of a keyspace has begun or advanced. A program waits for it.
    var lastCreationStep: Instant?
    /// When it last saw a step of other work.
    var lastStep: Instant?
    private var lastRound: Instant?
    private var extraSeconds: Int = 0

    /// Whether the next round should begin.
    ///
    /// - `isUrgent`: wait only a quarter of the usual interval.
    func isDue(at now: Instant, isUrgent: Bool) -> Bool {
        guard let lastRound, shortPause(at: now) == nil else { return true }
        return now >= lastRound + .milliseconds(UInt64(1 + extraSeconds) * (isUrgent ? 250 : 1_000))
    }

    /// The pause between two rounds after a step. Nil once it has grown to a whole tick.
    func shortPause(at now: Instant) -> Nanoseconds? {
        func pause(since step: Instant?, slowdown: UInt64, atLeast milliseconds: UInt64)
            -> Nanoseconds
        {
            step.map {
                max(Nanoseconds((now - $0).rawValue / slowdown), .milliseconds(milliseconds))
            } ?? NodeAgent.tick
        }
        let shortest: Nanoseconds = min(
            pause(since: lastCreationStep, slowdown: 8, atLeast: 1),
            pause(since: lastStep, slowdown: 2, atLeast: 40))
        return shortest < NodeAgent.tick ? shortest : nil
    }

    mutating func beginRound(activeCount: Int, at now: Instant) {
        // A node that founds a cluster listens before its first round. That time says nothing about the creation.
        if lastRound == nil, lastCreationStep != nil { lastCreationStep = now }
        lastRound = now
        extraSeconds = min(Pace.extraSecondsLimit, activeCount / Pace.groupsPerSecond)
    }
}

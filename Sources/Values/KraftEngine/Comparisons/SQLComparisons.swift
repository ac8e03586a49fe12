import KraftRouting
import RaftCore

/// What a node remembers for the comparisons of its SQL replicas: see `Engine+SQLComparisons`.
struct SQLComparisons {
    /// The last time that a group's replica on this node has differed from a majority.
    private struct Verdict {
        var time: Instant
        /// The group's previous replica here has differed too.
        var isRepeated: Bool
        var isFromOtherVersion: Bool
    }

    /// For how long after the versions have become equal each write is still compared.
    static let watchTime = Nanoseconds.seconds(600)
    /// How long a replica waits for its replacement if its predecessor has differed too.
    static let replacementPause = Nanoseconds.seconds(600)
    /// A leadership often changes because a node is about to stop, and a group needs all its other
    /// voters during a replacement. So a postponed replacement waits this long after such a change.
    static let leaderSettleTime = Nanoseconds.seconds(15)
    /// How long a replacement waits for its leader to compact the log.
    static let compactionTimeout = Nanoseconds.seconds(30)
    /// For how long a verdict is remembered.
    static let verdictLifetime = Nanoseconds.seconds(3_600)

    /// Nil until the node opens a SQL machine.
    var version: SQLiteVersion?
    /// Until then, writes are compared even if no node has another version.
    var watchEnd: Instant = .zero
    private var verdicts: [GroupID: Verdict] = [:]  // ordered: looked up only

    func differs(from other: SQLiteVersion?) -> Bool {
        version != nil && other != nil && version != other
    }

    /// - Parameter leaderVersion: The version of the group's leader.
    mutating func noteVerdict(on group: GroupID, leaderVersion: SQLiteVersion?, now: Instant) {
        verdicts = verdicts.filter { now < $0.value.time + SQLComparisons.verdictLifetime }
        verdicts[group] = Verdict(
            time: now, isRepeated: verdicts[group] != nil,
            isFromOtherVersion: differs(from: leaderVersion))
    }

    /// Whether a further copy of the leader's state would probably soon differ as well.
    func delaysReplacement(of group: GroupID, leaderVersion: SQLiteVersion?, now: Instant) -> Bool {
        guard let verdict = verdicts[group], verdict.isRepeated,
            now < verdict.time + SQLComparisons.replacementPause
        else { return false }
        return !verdict.isFromOtherVersion || leaderVersion != version
    }
}

import KraftEngine
import RaftCore

/// Checks the groups' clocks in a simulation (invariant I14). A group's clock is the time that its
/// leaders stamp on log entries, and state expires by it. Every replica sees the same time at the
/// same index, and the time never goes back.
///
/// As long as the wall clocks of more than half of the nodes are right, so are the groups' clocks:
/// - A group's clock is ahead of real time only by as much as the nodes' clocks run too fast.
/// - A command isn't applied at a time before it was proposed, except for a small error.
///
/// A wall clock that jumps therefore expires nothing. Only groups whose leader has reached too few
/// nodes since it started are excused from these two checks.
struct TimeOracle {
    /// The time by track (one incarnation of a group) and log index; zero where no replica has
    /// applied a command.
    private var tracks: [[GroupTime]] = []
    /// Groups whose clocks may stay ahead.
    private var excused: Set<Int> = []
    /// When each command was first proposed. Only used for look-ups, never iterated.
    private var proposals: [UInt64: GroupTime] = [:]
    /// How far ahead the clocks may be, in addition to an eighth of the time since the start.
    private static let margin = Duration.milliseconds(500)
    /// How far behind the clocks may be. A node's clock that is behind by more than a second is set
    /// forward when its wall clock is reported next.
    private static let lag = Duration.milliseconds(1_500)

    mutating func addTrack() { tracks.append([.zero]) }

    /// A command is proposed, perhaps not for the first time.
    mutating func propose(_ command: UInt64, now: GroupTime) {
        if proposals[command] == nil { proposals[command] = now }
    }

    /// The group is led by a node that can't know the time, or has taken over the clock of another
    /// group, which may have been ahead.
    mutating func excuse(_ track: Int) { excused.insert(track) }

    /// A replica applies something at `context`. The time at its previous entry was `previous`.
    ///
    /// - `command`: nil if the machine is only advanced.
    /// - `now`: the real time; nil while the clocks needn't follow it.
    mutating func see(
        _ track: Int, node: NodeID, _ context: ApplyContext, command: UInt64?, previous: GroupTime,
        now: GroupTime?, elapsed: Nanoseconds
    ) -> Finding? {
        let index = Int(context.index.rawValue)
        while tracks[track].count <= index { tracks[track].append(.zero) }
        guard context.time >= previous else {
            return (.time, "on node \(node) it falls from \(previous) to \(context.time)")
        }
        let known = tracks[track][index]
        guard known == .zero else {
            return known == context.time
                ? nil
                : (.time, "at \(context.index) it shows \(known), on node \(node) \(context.time)")
        }
        tracks[track][index] = context.time
        guard let now else {
            excused.insert(track)
            return nil
        }
        guard !excused.contains(track) else { return nil }
        let latest = now + .nanoseconds(Int64(elapsed.rawValue / 8)) + TimeOracle.margin
        guard context.time <= latest else {
            return (.time, "at \(context.index) it shows \(context.time), at \(now)")
        }
        guard let command, let proposed = proposals[command],
            context.time + TimeOracle.lag < proposed
        else { return nil }
        return (
            .time,
            "at \(context.index) it shows \(context.time), for a command proposed at \(proposed)"
        )
    }
}

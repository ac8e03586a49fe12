import RaftCore

/// A node's `ClusterClock` was set ahead while the node was running. Its monotonic clock says that
/// no time has passed, so the jump must not shorten any duration.
struct ClockJump {
    /// Smaller steps correct the drift of a monotonic clock, so their time has really passed.
    static let leastMilliseconds: UInt64 = 2_000
    /// How long a node remembers a jump. That leaves time for an election. It is bounded because a node
    /// that was suspended by itself sees a jump too, and would postpone each idle group that it leads later.
    static let lifetime: Nanoseconds = .seconds(60)

    /// What the clock showed after the jump.
    var end: GroupTime
    var milliseconds: UInt64
    var at: Instant
    /// The end and the total size of the jumps just before, which a group may not have followed yet.
    var earlier: (end: GroupTime, milliseconds: UInt64) = (.zero, 0)
}

// This module re-exports `GroupTime` from KraftBase and `LogIndex` from RaftCore. Swift doesn't
// export operators with the type that defines them, so they are repeated here, and in KraftTestKit.
// They are disfavored, so that they aren't ambiguous in a file that imports those modules as well.

extension GroupTime {
    @_disfavoredOverload
    public static func + (time: GroupTime, span: Duration) -> GroupTime { time.advanced(by: span) }
    @_disfavoredOverload
    public static func - (to: GroupTime, from: GroupTime) -> Duration { from.duration(to: to) }
}

extension LogIndex {
    @_disfavoredOverload
    public static func + (index: LogIndex, count: Int) -> LogIndex {
        LogIndex(index.rawValue + UInt64(count))
    }
    /// The number of entries from `from` to `to`. Traps if `from` is the later one.
    @_disfavoredOverload
    public static func - (to: LogIndex, from: LogIndex) -> Int { Int(to.rawValue - from.rawValue) }
}

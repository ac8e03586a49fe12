// This module re-exports `GroupTime`, a group's replicated clock, from KraftBase. Swift doesn't
// export operators with the type that defines them, so they are repeated here. They are disfavored,
// so that they aren't ambiguous in a file that imports KraftBase as well.

extension GroupTime {
    @_disfavoredOverload
    public static func + (time: GroupTime, span: Duration) -> GroupTime { time.advanced(by: span) }
    @_disfavoredOverload
    public static func - (to: GroupTime, from: GroupTime) -> Duration { from.duration(to: to) }
}

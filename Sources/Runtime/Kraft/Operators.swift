// Swift doesn't export operators with the type that defines them. Where KraftBase is imported as well,
// its own take precedence.

extension GroupTime {
    @_disfavoredOverload
    public static func + (time: GroupTime, span: Duration) -> GroupTime { time.advanced(by: span) }
    @_disfavoredOverload
    public static func - (to: GroupTime, from: GroupTime) -> Duration { from.duration(to: to) }
}

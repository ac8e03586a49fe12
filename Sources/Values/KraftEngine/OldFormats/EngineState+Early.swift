extension EngineState {
    /// The encoding of format 2. It has neither a clock nor key ranges.
    static let earlyVersion: UInt8 = 1

    /// The group's time in such a state. In format 2, only session entries had timestamps. A replica that
    /// applies those entries arrives at this time too.
    var earlyTime: GroupTime { GroupTime(milliseconds: sessions?.clock ?? 0) }
}

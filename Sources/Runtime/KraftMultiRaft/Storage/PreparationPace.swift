/// Paces the filling of the log's next segment file with zeros, for `LogFiles`.
///
/// Filling the file in one go would keep the log's own writes from the disk for tens of
/// milliseconds. So it is filled in slices, twice as fast as the log grows. The next segment is
/// then ready when the current one is half full. A minimum rate applies while the log is idle.
struct PreparationPace {
    /// The least that is written at a time.
    static let leastSliceBytes = 256 << 10
    static let leastBytesPerSecond = 32 << 20

    /// When the preparation began, in nanoseconds on the loop's clock.
    let begunAt: UInt64
    /// How much the log had written when the preparation began.
    let loggedBefore: Int
    var zeroedBytes = 0

    /// How much to write next: everything by which the preparation is behind, however long the loop
    /// was busy.
    func slice(logged: Int) -> Int {
        max(PreparationPace.leastSliceBytes, 2 * (logged - loggedBefore) - zeroedBytes)
    }

    /// When the next slice is due, given how much the log has written by now.
    func due(logged: Int) -> UInt64 {
        let ahead = zeroedBytes - 2 * (logged - loggedBefore)
        guard ahead > 0 else { return begunAt }
        let wait = UInt64(ahead) * 1_000_000_000 / UInt64(PreparationPace.leastBytesPerSecond)
        return begunAt + wait
    }
}

/// How long a write waits for a transaction's lock before it is proposed again. Each try is an entry in the
/// group's log, and the lock may stay for hours if the transaction's home has no majority.
struct LockPauses {
    private static let limitMilliseconds: UInt64 = 128
    private var milliseconds: UInt64 = 4

    /// The next pause: twice as long as the last one.
    mutating func next() -> UInt64 {
        defer { milliseconds = min(milliseconds * 2, LockPauses.limitMilliseconds) }
        return milliseconds
    }
}

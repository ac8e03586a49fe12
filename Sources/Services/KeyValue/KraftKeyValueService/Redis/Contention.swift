/// Decides whether a port's transactions queue on the leaders from their first attempt.
///
/// An attempt that doesn't queue is cheaper, but it takes keys that others are waiting for. Short
/// transactions could then starve a long pipeline.
struct Contention {
    /// Two locks within this many transactions mean contention.
    private static let window: Int = 8
    /// How many transactions queue after that.
    static let queuedCount: Int = 128

    private var windowLeft: Int = 0
    private var queuedLeft: Int = 0

    /// Counts a transaction, and returns whether it should queue.
    mutating func queuesNext() -> Bool {
        guard queuedLeft > 0 else {
            windowLeft = max(0, windowLeft - 1)
            return false
        }
        queuedLeft -= 1
        return true
    }

    mutating func noteLock() {
        if windowLeft > 0 { queuedLeft = Self.queuedCount }
        windowLeft = Self.window
    }
}

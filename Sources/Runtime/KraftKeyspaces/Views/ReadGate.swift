import Synchronization

/// Guards data that one thread writes and others read, without a lock. Readers pass only while the
/// gate is open. The writer may write once it has closed the gate and found it empty.
///
/// Neither side waits for longer than some microseconds, so a preempted thread holds nobody up. A
/// reader that can't pass, and a writer that finds a reader inside, must go another way.
package struct ReadGate: ~Copyable, Sendable {
    private static let openBit: Int = 1
    /// The gate is closed, and about to open again.
    private static let pausedBit: Int = 2
    /// The higher bits count the readers.
    private static let oneReader: Int = 4
    private static let spinLimit: (reader: Int, writer: Int) = (32_768, 4_096)

    private let state = Atomic<Int>(0)

    /// After true, `leave` must follow.
    func enter() -> Bool {
        for _ in 0..<Self.spinLimit.reader {
            let seen: Int = state.load(ordering: .relaxed)
            guard seen & Self.pausedBit == 0 else { continue }
            guard seen & Self.openBit != 0 else { return false }
            let (hasEntered, _): (Bool, Int) = state.weakCompareExchange(
                expected: seen, desired: seen + Self.oneReader, ordering: .acquiring)
            if hasEntered { return true }
        }
        return false
    }

    func leave() { state.subtract(Self.oneReader, ordering: .releasing) }

    /// Lets no further reader pass. Returns whether all readers have left.
    ///
    /// - Parameter isBrief: Whether `open` follows soon if they have.
    func close(isBrief: Bool = false) -> Bool {
        if isBrief { state.bitwiseOr(Self.pausedBit, ordering: .relaxed) }
        let before: Int = state.bitwiseAnd(~Self.openBit, ordering: .sequentiallyConsistent)
            .oldValue
        for _ in 0..<(before & Self.openBit == 0 ? 1 : Self.spinLimit.writer)
        where state.load(ordering: .acquiring) < Self.oneReader { return true }
        state.bitwiseAnd(~Self.pausedBit, ordering: .relaxed)
        return false
    }

    /// Requires that `close` has returned true.
    func open() { state.store(Self.openBit, ordering: .releasing) }
}

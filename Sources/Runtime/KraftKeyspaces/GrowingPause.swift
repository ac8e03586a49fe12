/// The pauses between the attempts of one request. Each is twice as long as the one before, up to a limit.
package struct GrowingPause {
    private static let limit: Duration = .milliseconds(100)
    private var next: Duration = .milliseconds(2)

    package init() {}

    /// The next pause; nil if it is too long.
    package mutating func next(within rest: Duration) -> Duration? {
        guard rest > next else { return nil }
        defer { next = min(next * 2, GrowingPause.limit) }
        return next
    }

    /// Waits before the next attempt. If there is no time for one, throws `failure`; if the task is
    /// cancelled, `cancelled`, unless an attempt may have taken effect.
    package mutating func wait(
        after failure: KraftError, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        guard let pause = next(within: deadline.timeLeft) else { throw failure }
        do { try await Environment.sleep(for: pause) } catch {
            guard failure.code != .outcomeUnknown else { throw failure }
            throw .cancelled(failure.group)
        }
    }
}

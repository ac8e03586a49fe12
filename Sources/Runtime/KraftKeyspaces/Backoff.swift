/// Exponential backoff between the attempts of one request. Each pause is twice as long as the
/// previous one, up to a limit.
///
/// Code on a loop asks for the `next` pause. Tasks use `retry` or `poll`.
package struct Backoff: Sendable {
    private var pause: Duration
    private let limit: Duration

    package init(from first: Duration = .milliseconds(2), upTo limit: Duration = .milliseconds(100))
    {
        (pause, self.limit) = (first, limit)
    }

    /// Pauses that don't grow.
    package init(every interval: Duration) { self.init(from: interval, upTo: interval) }

    package mutating func next() -> Duration {
        defer { pause = min(pause * 2, limit) }
        return pause
    }

    /// The next pause; nil if it would use up the time that is left.
    package mutating func next(within rest: Duration) -> Duration? { rest > pause ? next() : nil }
}

extension Backoff {
    /// How one attempt of `retry` has ended.
    package enum Outcome<Value> {
        case done(Value)
        /// Try again after a pause. The error is thrown if there is no time for that.
        case retry(after: KraftError)
        /// The attempt has made progress, so the next one follows at once, even after the deadline.
        case proceed
    }

    /// Repeats an attempt until it is done or throws. It is made at least once.
    ///
    /// - Parameter deadline: Nil for none.
    /// - Throws: The attempt's last error if the time is up. `cancelled` if the task is cancelled
    ///   during a pause, unless the last error is `outcomeUnknown`.
    package func retry<Value>(
        until deadline: ContinuousClock.Instant?,
        _ attempt: () async throws(KraftError) -> Outcome<Value>
    ) async throws(KraftError) -> Value {
        var backoff: Backoff = self
        while true {
            switch try await attempt() {
            case .done(let value): return value
            case .retry(let failure): try await backoff.wait(after: failure, deadline: deadline)
            case .proceed: continue
            }
        }
    }

    /// Checks a condition until it holds. Returns false if the deadline passes or the task is
    /// cancelled first. No check begins after that, not even the first one.
    @discardableResult
    package func poll<Failure: Error>(
        until deadline: ContinuousClock.Instant? = nil, _ isDone: () async throws(Failure) -> Bool
    ) async throws(Failure) -> Bool {
        var backoff: Backoff = self
        while deadline?.timeLeft != .zero, !Task.isCancelled {
            if try await isDone() { return true }
            try? await Environment.sleep(for: backoff.next())
        }
        return false
    }

    /// One pause of `retry`, with the same errors.
    package mutating func wait(
        after failure: KraftError, deadline: ContinuousClock.Instant?
    ) async throws(KraftError) {
        if let deadline, deadline.timeLeft <= pause { throw failure }
        do { try await Environment.sleep(for: next()) } catch {
            guard failure.code != .outcomeUnknown else { throw failure }
            throw .cancelled(failure.group)
        }
    }
}

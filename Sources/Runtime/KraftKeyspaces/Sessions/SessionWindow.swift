import Synchronization

/// Issues the sequence numbers of a `GroupSession` to concurrent tasks. While the window of
/// `SessionNumbers` is full, tasks wait in a FIFO queue. The queue's length is limited, and each
/// task waits only until its deadline.
package final class SessionWindow: Sendable {
    /// The most tasks that may wait for a number. Further tasks fail with `overloaded`.
    private static let waiterLimit = 1_024

    private struct Waiter {
        var id: UInt64
        var continuation: UnsafeContinuation<Result<UInt64, KraftError>, Never>
    }

    private struct State {
        var numbers = SessionNumbers()
        var waiters: [Waiter] = []
        var nextWaiter: UInt64 = 0
        /// Set once the window is closed. Then `waiters` is empty.
        var error: KraftError?

        /// Nil if the caller has to wait.
        mutating func takeAtOnce() -> Result<UInt64, KraftError>? {
            if let error { return .failure(error) }
            return waiters.isEmpty && numbers.hasRoom ? .success(numbers.take()) : nil
        }
    }

    private let state = Mutex(State())
    private let group: GroupName?

    /// - Parameter group: The group to name in errors. Nil if the session spans several groups.
    package init(group: GroupName?) { self.group = group }

    /// Returns the next number, and waits for room if necessary. Pass each number to `answered`
    /// later.
    ///
    /// - Throws: The error given to `close`. `overloaded` if the queue is full or the deadline
    ///   passes. `cancelled` if the task is cancelled while it waits.
    package func take(deadline: ContinuousClock.Instant) async throws(KraftError) -> UInt64 {
        if let atOnce = state.withLock({ $0.takeAtOnce() }) { return try atOnce.get() }
        let id = state.withLock { state in
            state.nextWaiter += 1
            return state.nextWaiter
        }
        var timeLimit: Task<Void, Never>?
        defer { timeLimit?.cancel() }
        return try await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                wait(Waiter(id: id, continuation: continuation))
                // A timer that began earlier could end before the waiter is in the queue.
                timeLimit = Environment.spawn { [self] in
                    try? await Environment.sleep(until: deadline)
                    giveUp(
                        id, KraftError(.overloaded, "the session's window is full", group: group))
                }
                // The task may have been cancelled before the waiter was in the queue.
                if Task.isCancelled { cancelled(id) }
            }
        } onCancel: {
            cancelled(id)
        }.get()
    }

    private func wait(_ waiter: Waiter) {
        let result = state.withLock { state -> Result<UInt64, KraftError>? in
            if let atOnce = state.takeAtOnce() { return atOnce }
            guard state.waiters.count < SessionWindow.waiterLimit else {
                return .failure(
                    KraftError(
                        .overloaded, "too many calls wait for the session's window", group: group))
            }
            state.waiters.append(waiter)
            return nil
        }
        if let result { waiter.continuation.resume(returning: result) }
    }

    private func cancelled(_ id: UInt64) {
        giveUp(id, .cancelled(group))
    }

    private func giveUp(_ id: UInt64, _ error: KraftError) {
        let waiter = state.withLock { state -> Waiter? in
            guard let index = state.waiters.firstIndex(where: { $0.id == id }) else { return nil }
            return state.waiters.remove(at: index)
        }
        waiter?.continuation.resume(returning: .failure(error))
    }

    /// The command with this number has ended, successfully or not, and won't be sent again.
    package func answered(_ sequence: UInt64) {
        let served = state.withLock { state -> [(Waiter, UInt64)] in
            state.numbers.giveBack(sequence)
            var served: [(Waiter, UInt64)] = []
            while !state.waiters.isEmpty, state.numbers.hasRoom {
                served.append((state.waiters.removeFirst(), state.numbers.take()))
            }
            return served
        }
        for (waiter, sequence) in served {
            waiter.continuation.resume(returning: .success(sequence))
        }
    }

    /// Makes `take` throw this error from now on, also for callers that are waiting.
    package func close(_ error: KraftError) {
        let waiters = state.withLock { state in
            if state.error == nil { state.error = error }
            defer { state.waiters = [] }
            return state.waiters
        }
        for waiter in waiters { waiter.continuation.resume(returning: .failure(error)) }
    }

    package var isClosed: Bool { state.withLock { $0.error != nil } }
}

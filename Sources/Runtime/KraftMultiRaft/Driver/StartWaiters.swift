import Synchronization

/// The callers that wait in `KraftMultiRaft.started` until the node has started.
///
/// A service may use the node while another task is still starting it. Each waiter gets the outcome
/// of the start through its own `AsyncStream`, so that cancelling its task ends its wait.
final class StartWaiters: Sendable {
    typealias Outcome = Result<RunningNode, KraftError>

    struct Waiter: Sendable {
        fileprivate let id: Int
        /// At most one result. Ends without one if the task is cancelled.
        let results: AsyncStream<Outcome>
    }

    private struct State {
        var next = 0
        var waiting: [Int: AsyncStream<Outcome>.Continuation] = [:]
    }

    private let state = Mutex(State())

    func add() -> Waiter {
        let (results, continuation) = AsyncStream<Outcome>.makeStream()
        return state.withLock { state in
            state.next += 1
            state.waiting[state.next] = continuation
            return Waiter(id: state.next, results: results)
        }
    }

    func remove(_ waiter: Waiter) {
        state.withLock { _ = $0.waiting.removeValue(forKey: waiter.id) }
    }

    /// Resumes all callers: a start has ended, or there won't be one.
    func end(_ outcome: Outcome) {
        let all = state.withLock { state in
            defer { state.waiting = [:] }
            return state.waiting.values
        }
        for continuation in all { continuation.yield(outcome) }
    }

    /// Fails one caller, because nobody has started the node in time.
    func end(_ waiter: Waiter, _ error: KraftError) {
        let one = state.withLock { $0.waiting.removeValue(forKey: waiter.id) }
        one?.yield(.failure(error))
    }
}

import KraftMultiRaft
import Synchronization

/// The part of one request that its connection may cancel. A request that never waits has no such
/// part, so a stop of the server lets it finish.
final class LongPoll: Sendable {
    /// Why a wait ends early.
    enum End {
        /// The client has gone, or has stopped sending.
        case clientGone
        /// The server stops or leaves its cluster. The client still gets an answer.
        case serverLeaving
    }

    private struct State {
        var end: End?
        var waits: Bool = false
        var cancel: (@Sendable () -> Void)?

        var isCancelled: Bool { end == .clientGone || end != nil && waits }
    }

    private let state = Mutex(State())
    private let isRead: Bool

    /// - Parameter isRead: Whether the request changes nothing.
    init(isRead: Bool) { self.isRead = isRead }

    /// Whether the request has begun to wait on purpose.
    var waits: Bool { state.withLock { $0.waits } }

    func end(_ end: End) {
        update { if $0.end != .clientGone { $0.end = end } }
    }

    /// Makes `task` the part that may be cancelled.
    func attach(_ task: Task<some Sendable, Never>, waits: Bool) {
        update {
            $0.cancel = { task.cancel() }
            if waits { $0.waits = true }
        }
    }

    private func update(_ change: (inout State) -> Void) {
        let cancel: (@Sendable () -> Void)? = state.withLock {
            change(&$0)
            return $0.isCancelled ? $0.cancel.take() : nil
        }
        cancel?()
    }

    /// Runs `body` in a task of its own, so that the caller can go on after its cancellation.
    func run<Value: Sendable>(waits: Bool, _ body: @escaping @Sendable () async -> Value) async
        -> Value
    {
        let task: Task<Value, Never> = Environment.spawn(staysInTrace: true, body)
        attach(task, waits: waits)
        return await task.value
    }

    /// See `ServerRequest.longPoll(for:_:)`.
    func run<Value: Sendable>(
        for wanted: Duration, _ body: @escaping @Sendable (Duration) async throws -> Value
    ) async throws -> Value {
        let wait: Duration = state.withLock { $0.end == nil } ? wanted : .zero
        if wait == .zero, isRead { return try await body(.zero) }
        let result: Result<Value, any Error> = await run(waits: wait != .zero) {
            do { return .success(try await body(wait)) } catch { return .failure(error) }
        }
        guard case .failure(let error) = result, wait != .zero,
            (error as? KraftError)?.code != .outcomeUnknown,
            state.withLock({ $0.end == .serverLeaving })
        else { return try result.get() }
        return try await body(.zero)
    }
}

extension ServerRequest {
    /// Runs the part of a handler that may wait. `body` gets the time to wait, and is cancelled if
    /// the client goes, so that it can give back what it has taken for the client.
    ///
    /// If the server stops, a `body` that waits is cancelled too. If it then throws, it runs again
    /// without a wait. So the client gets the same answer as if its wait were over.
    ///
    /// A request that waits has no latency sample, and a full port may close its connection.
    package func longPoll<Value: Sendable>(
        for wait: Duration, _ body: @escaping @Sendable (Duration) async throws -> Value
    ) async throws -> Value {
        guard let poll else { return try await body(wait) }
        return try await poll.run(for: wait, body)
    }
}

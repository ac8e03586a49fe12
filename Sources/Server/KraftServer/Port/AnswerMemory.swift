import KraftMultiRaft
import Synchronization

/// Limits the memory for the answers of the HTTP port, so that large reads and slow clients can't
/// exhaust the node's memory.
///
/// Two things count against one limit. A handler calls `reserving` while it builds a large answer,
/// and `HTTPConnection` reports with `changeUnread` what its client hasn't read yet.
package final class AnswerMemory: Sendable {
    /// Shorter answers always fit.
    static let freeBytes: Int = 16 << 10

    package let limitBytes: Int
    /// The reserved bytes plus the unread bytes.
    private let usedBytes: Atomic<Int> = Atomic(0)
    private let unreadBytes: Atomic<Int> = Atomic(0)

    package init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// Whether there is no room for another long answer until clients read theirs.
    var isFull: Bool { unreadBytes.load(ordering: .relaxed) >= limitBytes }

    var refusal: KraftError {
        KraftError(
            .overloaded,
            "the answers to all clients take too much memory: the limit is \(limitBytes) bytes")
    }

    func changeUnread(by byteCount: Int) {
        unreadBytes.add(byteCount, ordering: .relaxed)
        change(by: byteCount)
    }

    private func change(by byteCount: Int) { usedBytes.add(byteCount, ordering: .relaxed) }

    /// Runs `body` as soon as the port is below its limit. Throws `overloaded` if it isn't before
    /// the deadline.
    ///
    /// - Parameter byteCount: The most that `body` allocates.
    package func reserving<Value>(
        _ byteCount: Int, until deadline: ContinuousClock.Instant, _ body: () async throws -> Value
    ) async throws -> Value {
        try await Backoff(upTo: .milliseconds(16)).retry(until: deadline) {
            () -> Backoff.Outcome<Void> in
            guard usedBytes.add(byteCount, ordering: .relaxed).oldValue >= limitBytes else {
                return .done(())
            }
            change(by: -byteCount)
            return .retry(after: refusal)
        }
        defer { change(by: -byteCount) }
        return try await body()
    }
}

extension ServerRequest {
    /// Runs `body` once the port has memory for it. `byteCount` is the most that `body` allocates
    /// while it builds the answer.
    package func reserving<Value>(_ byteCount: Int, _ body: () async throws -> Value) async throws
        -> Value
    {
        guard let memory else { return try await body() }
        return try await memory.reserving(byteCount, until: deadline, body)
    }
}

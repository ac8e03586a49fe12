import Synchronization

/// Passes the chunks of a byte stream, such as an HTTP body, from an event loop to one task, with
/// backpressure. It doesn't limit its own size: the result of `push` tells the loop when to stop
/// reading, and `whenDrained` when to resume.
///
/// `@unchecked Sendable`: the closure is set before the queue is shared.
package final class PartQueue: @unchecked Sendable, AsyncSequence {
    package typealias Element = [UInt8]

    /// The stream ended before it was complete.
    package struct Broken: Error, CustomStringConvertible {
        package var description: String
        package init(_ description: String) { self.description = description }
    }

    private struct State {
        var parts: [[UInt8]] = []
        var byteCount = 0
        var end: Result<Void, Broken>?
        var waiter: CheckedContinuation<Void, Never>?
        var isPaused = false
    }

    private let limitBytes: Int
    private let state = Mutex(State())
    /// Can be called from any thread.
    private let whenDrained: @Sendable () -> Void

    package init(limitBytes: Int = 1 << 20, whenDrained: @escaping @Sendable () -> Void) {
        (self.limitBytes, self.whenDrained) = (limitBytes, whenDrained)
    }

    /// Returns false if the sender should wait for `whenDrained`.
    package func push(_ part: [UInt8]) -> Bool {
        let (waiter, hasRoom) = state.withLock { state in
            state.parts.append(part)
            state.byteCount += part.count
            if state.byteCount >= limitBytes { state.isPaused = true }
            defer { state.waiter = nil }
            return (state.waiter, !state.isPaused)
        }
        waiter?.resume()
        return hasRoom
    }

    /// Ends the stream, with a `failure` if it was interrupted. Only the first call counts.
    package func finish(_ failure: Broken? = nil) {
        let waiter = state.withLock { state in
            if state.end == nil { state.end = failure.map { .failure($0) } ?? .success(()) }
            defer { state.waiter = nil }
            return state.waiter
        }
        waiter?.resume()
    }

    // MARK: The task

    package struct AsyncIterator: AsyncIteratorProtocol {
        let queue: PartQueue
        package func next() async throws -> [UInt8]? { try await queue.next() }
    }

    package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(queue: self) }

    private func next() async throws -> [UInt8]? {
        while true {
            // `found` is nil if the task must wait, and `.some(nil)` at the end of the stream.
            let (found, isDrained) = try state.withLock { state -> ([UInt8]??, Bool) in
                guard !state.parts.isEmpty else {
                    guard let end = state.end else { return (nil, false) }
                    try end.get()
                    return (.some(nil), false)
                }
                let part = state.parts.removeFirst()
                state.byteCount -= part.count
                let isDrained = state.isPaused && state.byteCount < limitBytes / 2
                if isDrained { state.isPaused = false }
                return (part, isDrained)
            }
            if isDrained { whenDrained() }
            if let found { return found }
            await wait()
        }
    }

    private func wait() async {
        await withCheckedContinuation { continuation in
            let hasUpdate = state.withLock { state in
                guard state.parts.isEmpty, state.end == nil else { return true }
                precondition(state.waiter == nil, "a stream is read by one task")
                state.waiter = continuation
                return false
            }
            if hasUpdate { continuation.resume() }
        }
    }
}

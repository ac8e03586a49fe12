import Dispatch
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Writes diagnostic log lines (not the Raft log) on a thread of its own, so that a slow reader of
/// the output can't block an event loop. The queue is bounded: lines that don't fit are dropped and
/// counted.
package final class LogQueue: Sendable {
    /// For the standard streams of the process.
    package static let shared: LogQueue = {
        // A forked child inherits this handler, but not the thread that writes.
        atexit { if getpid() == LogQueue.shared.process { LogQueue.shared.flush() } }
        return LogQueue(limitBytes: 1 << 20)
    }()

    private struct State {
        var waitingBytes: Int = 0
        var droppedCount: Int = 0
        /// The lines that were dropped since the last accepted line.
        var gapCount: Int = 0
    }

    private let limitBytes: Int
    private let process: pid_t = getpid()
    private let state: Mutex<State> = Mutex(State())
    private let writer: DispatchQueue = DispatchQueue(label: "kraft.log")

    package init(limitBytes: Int) { self.limitBytes = limitBytes }

    package var droppedCount: Int { state.withLock(\.droppedCount) }

    /// Queues a line, which `write` will write after all earlier lines. Drops it if the queue is
    /// full.
    ///
    /// - Parameter write: Gets the number of lines that were dropped right before this one.
    package func add(byteCount: Int, _ write: @escaping @Sendable (_ droppedBefore: Int) -> Void) {
        state.withLock { state in
            guard state.waitingBytes == 0 || state.waitingBytes + byteCount <= limitBytes else {
                state.droppedCount += 1
                state.gapCount += 1
                return
            }
            state.waitingBytes += byteCount
            writer.async { [self, gapCount = state.gapCount] in
                write(gapCount)
                self.state.withLock { $0.waitingBytes -= byteCount }
            }
            state.gapCount = 0
        }
    }

    /// Waits until all lines are written, but at most for a second.
    package func flush() {
        let done: DispatchSemaphore = DispatchSemaphore(value: 0)
        writer.async { done.signal() }
        _ = done.wait(timeout: .now() + .seconds(1))
    }
}

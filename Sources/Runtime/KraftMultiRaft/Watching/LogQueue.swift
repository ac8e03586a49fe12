import Dispatch
import Logging
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Writes log lines on a thread of its own, so that no loop waits for whoever reads them. Lines that
/// don't fit are dropped and counted.
package final class LogQueue: Sendable {
    /// For the standard streams of the process.
    package static let shared: LogQueue = {
        atexit { LogQueue.shared.flush() }
        return LogQueue(limitBytes: 1 << 20)
    }()

    private struct State {
        var waitingBytes: Int = 0
        var droppedCount: Int = 0
        /// Dropped since the last line that was taken.
        var gapCount: Int = 0
    }

    private let limitBytes: Int
    private let state: Mutex<State> = Mutex(State())
    private let writer: DispatchQueue = DispatchQueue(label: "kraft.log")

    package init(limitBytes: Int) { self.limitBytes = limitBytes }

    package var droppedCount: Int { state.withLock(\.droppedCount) }

    /// Calls `write` soon, after all earlier ones, unless too much waits.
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

extension LogEvent {
    /// The line that stands for dropped ones.
    package static func dropped(_ count: Int) -> LogEvent {
        LogEvent(
            level: .warning, message: "log lines were dropped, because nobody read them in time",
            metadata: ["count": "\(count)"], source: "Kraft", file: #fileID, function: #function,
            line: #line)
    }
}

/// Passes the events of swift-log's default handler through the `LogQueue`.
private struct QueuedLogHandler: LogHandler {
    /// About what an event takes while it waits.
    private static let eventSizeBytes: Int = 1_024

    var base: any LogHandler

    var logLevel: Logger.Level {
        get { base.logLevel }
        set { base.logLevel = newValue }
    }

    var metadata: Logger.Metadata {
        get { base.metadata }
        set { base.metadata = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { base[metadataKey: key] }
        set { base[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        LogQueue.shared.add(byteCount: QueuedLogHandler.eventSizeBytes) { [base] droppedCount in
            if droppedCount > 0 { base.log(event: .dropped(droppedCount)) }
            base.log(event: event)
        }
    }
}

extension Logger {
    /// The same logger, but it never waits for a standard stream. Other handlers are the program's choice.
    package var withoutWaiting: Logger {
        guard handler is StreamLogHandler else { return self }
        return Logger(label: label) { _ in QueuedLogHandler(base: handler) }
    }
}

import KraftLoop
import Logging

extension LogEvent {
    /// The warning that is logged in place of dropped lines.
    package static func dropped(_ count: Int) -> LogEvent {
        LogEvent(
            level: .warning, message: "log lines were dropped, because nobody read them in time",
            metadata: ["count": "\(count)"], source: "Kraft", file: #fileID, function: #function,
            line: #line)
    }
}

/// Wraps swift-log's default handler, so that logging never blocks an event loop.
///
/// That handler writes to a standard stream, and blocks if nobody reads the stream. This wrapper
/// passes each event to the `LogQueue`, which writes on its own thread and drops lines when it is
/// full.
private struct QueuedLogHandler: LogHandler {
    /// An estimate of a queued event's memory, which counts against the queue's limit.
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
    /// This logger with its default handler wrapped, so that it never waits for a standard stream.
    /// A handler that the program has chosen is left as it is.
    package var withoutWaiting: Logger {
        guard handler is StreamLogHandler else { return self }
        return Logger(label: label) { _ in QueuedLogHandler(base: handler) }
    }
}

import KraftLoop
import Logging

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

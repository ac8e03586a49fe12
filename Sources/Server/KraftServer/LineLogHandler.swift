import Foundation
import KraftBodies
import KraftLoop
import KraftMultiRaft
import Logging

/// Writes each log message as one line on standard error, whatever its texts contain.
///
/// A line that is logged within a trace has its `trace_id`.
///
/// Logging never blocks, even if nobody reads standard error. While 1 MiB of lines is unwritten,
/// further lines are dropped and counted.
///
/// ```swift
/// import Logging
///
/// var configuration = KraftConfiguration(node: 1, dataDirectory: "data", listen: "127.0.0.1:7001")
/// configuration.logger = Logger(label: "shop") { LineLogHandler(label: $0, format: .json) }
/// ```
public struct LineLogHandler: LogHandler {
    /// How a line is written.
    public struct Format: Hashable, Sendable {
        private let isJSON: Bool

        /// Time, level, label, `name=value` for the metadata, source and message.
        public static let text = Format(isJSON: false)
        /// An object with `time`, `level`, `logger`, `message` and the metadata.
        public static let json = Format(isJSON: true)
    }

    public var logLevel = Logger.Level.info
    public var metadata = Logger.Metadata()
    public var metadataProvider: Logger.MetadataProvider?
    private let label: String
    private let format: Format

    /// Creates a handler that writes each log event to standard error, as one line.
    public init(label: String, format: Format = .text) {
        (self.label, self.format) = (label, format)
    }

    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    public func log(event: LogEvent) {
        let text = line(event, at: Date()) + "\n"
        LogQueue.shared.add(byteCount: text.utf8.count + 256) { droppedCount in
            let gap = droppedCount > 0 ? line(.dropped(droppedCount), at: Date()) + "\n" : ""
            try? FileHandle.standardError.write(contentsOf: Data((gap + text).utf8))
        }
    }

    func line(_ event: LogEvent, at date: Date) -> String {
        let time = date.formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))
        var fields = metadata.merging(metadataProvider?.get() ?? [:]) { $1 }
            .merging(event.metadata ?? [:]) { $1 }.mapValues(\.description)
        if fields["trace_id"] == nil { fields["trace_id"] = TraceContext.current?.traceID }
        if let error = event.error { fields["error"] = "\(error)" }
        guard format == .json else {
            let pairs = fields.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }.joined()
            return "\(time) \(event.level) \(label):\(pairs) [\(event.source)] \(event.message)"
                .visible
        }
        let head = [
            ("time", time), ("level", event.level.rawValue), ("logger", label),
            ("message", event.message.description),
        ]
        let rest = fields.sorted { $0.key < $1.key }.map { name, value in
            (head.contains { $0.0 == name } ? "_" + name : name, value)
        }
        return JSON.object((head + rest).map { .init(name: $0.0, value: .string($0.1)) }).text
    }
}

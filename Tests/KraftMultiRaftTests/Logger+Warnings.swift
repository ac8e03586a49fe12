import Logging

extension Logger {
    /// A logger that passes each warning or error to `receive`.
    static func warnings(to receive: @escaping @Sendable (LogEvent) -> Void) -> Logger {
        Logger(label: "test") { _ in WarningHandler(receive: receive) }
    }
}

private struct WarningHandler: LogHandler {
    let receive: @Sendable (LogEvent) -> Void
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.warning

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { receive(event) }
}

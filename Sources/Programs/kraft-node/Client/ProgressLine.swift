import Foundation
import KraftMultiRaft
import Synchronization

/// The last line of a terminal, which shows how far long work is. Does nothing if standard error is no terminal.
enum ProgressLine {
    private static let isOnTerminal =
        isatty(STDERR_FILENO) == 1 && ProcessInfo.processInfo.environment["TERM"] != "dumb"
    private static let isShown = Atomic(false)

    static func show(_ text: String) {
        guard isOnTerminal else { return }
        isShown.store(true, ordering: .relaxed)
        write(
            "\r" + text.visible.prefix(Terminal.ofStandardOutput.size.columns - 1)
                + Terminal.eraseToEndOfLine)
    }

    static func end() { write(eraser(STDERR_FILENO)) }

    /// What to write to a stream before another line.
    static func eraser(_ stream: Int32) -> String {
        isatty(stream) == 1 && isShown.exchange(false, ordering: .relaxed)
            ? "\r" + Terminal.eraseToEndOfLine : ""
    }

    /// Shows `text` and the time so far, for as long as `work` takes.
    static func showing<Result>(
        _ text: @escaping @Sendable () async -> String, _ work: () async throws -> Result
    ) async rethrows -> Result {
        guard isOnTerminal else { return try await work() }
        let start = ContinuousClock.now
        let ticker = Task {
            while (try? await Task.sleep(for: .milliseconds(250))) != nil {
                let line = "\(await text()) (\((.now - start).components.seconds) s)"
                if !Task.isCancelled { show(line) }
            }
        }
        defer {
            ticker.cancel()
            end()
        }
        return try await work()
    }

    private static func write(_ text: String) {
        try? FileHandle.standardError.write(contentsOf: Data(text.utf8))
    }
}

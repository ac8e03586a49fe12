import Foundation
import KraftMultiRaft
import Synchronization

/// A status line at the bottom of the terminal, which a slow command overwrites to show its
/// progress. It goes to standard error, and is left out if that isn't a terminal.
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

    /// The control characters that erase the status line, or nothing if none is shown. Write them
    /// to the stream before any other output.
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

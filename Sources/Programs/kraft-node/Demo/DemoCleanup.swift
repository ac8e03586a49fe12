import Foundation
import Synchronization

/// Cleans up what must not outlive the demo: its processes, its folder, a hidden cursor. Used
/// however the demo ends, including from the signal queue.
final class DemoCleanup: Sendable {
    private struct Remains {
        var processes: Set<Int32> = []
        var directory: String?
        var hidesCursor = false
        var isDone = false
    }

    private let remains = Mutex(Remains())

    /// Returns false if the cleanup has begun. Then nothing may be started any more.
    func add(process: Int32) -> Bool {
        remains.withLock { remains in
            guard !remains.isDone else { return false }
            remains.processes.insert(process)
            return true
        }
    }

    func remove(process: Int32) { remains.withLock { _ = $0.processes.remove(process) } }
    func setHidesCursor() { remains.withLock { $0.hidesCursor = true } }

    /// Makes the folder for the nodes' data. Unless somebody has chosen it, `clean` removes it.
    func makeDirectory(_ chosen: String? = nil) throws -> String {
        let temporary = FileManager.default.temporaryDirectory
            .appendingPathComponent("kraft-demo-\(UUID().uuidString)").path
        if chosen == nil { remains.withLock { $0.directory = temporary } }
        let directory = chosen ?? temporary
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        return directory
    }

    /// Kills the running processes, waits for them to end and removes the folder. A second call
    /// does nothing.
    ///
    /// - `keepsData`: says where the folder is instead, because it may show what went wrong.
    func clean(keepsData: Bool = false) {
        let last = remains.withLock { remains in
            defer {
                remains = Remains()
                remains.isDone = true
            }
            return remains
        }
        for process in last.processes { kill(process, SIGKILL) }
        for process in last.processes { DemoCleanup.waitUntilGone(process) }
        if let directory = last.directory, FileManager.default.fileExists(atPath: directory) {
            if keepsData {
                complain("the nodes' data and logs are in \(directory)")
            } else {
                try? FileManager.default.removeItem(atPath: directory)
            }
        }
        if last.hidesCursor { output(Terminal.showCursor.utf8) }
    }

    /// Waits at most two seconds. The process object that started the process reaps it.
    private static func waitUntilGone(_ process: Int32) {
        for _ in 0..<200 {
            guard kill(process, 0) == 0 else { return }
            usleep(10_000)
        }
    }
}

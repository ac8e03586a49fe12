import Dispatch
import Foundation
import Synchronization

/// Owns what must not outlive a run of a test, benchmark or demo: its child processes and its data
/// folder. `LocalCluster` starts every process through it, so that `end` can kill them all, also
/// after Ctrl-C.
package final class Remains: Sendable {
    private struct State {
        var processes: [NodeProcess] = []
        var isOver = false
    }

    /// The folder for all data of the run.
    package let folder: String
    private let isTemporary: Bool
    /// Held during a cleanup, so that another thread waits until everything is gone.
    private let state = Mutex(State())
    /// Unsafe only to the compiler: set once to keep the sources alive, and never used again.
    nonisolated(unsafe) private var signals: [any DispatchSourceSignal] = []

    /// Makes a temporary folder whose name begins with `name`.
    package init(_ name: String, in parent: String = NSTemporaryDirectory()) throws {
        let path = URL(fileURLWithPath: parent).appendingPathComponent("\(name)-\(UUID())").path
        guard mkdir(path, 0o700) == 0 else {
            let reason = String(cString: strerror(errno))
            throw HarnessError(description: "could not make a folder in \(parent): \(reason)")
        }
        (folder, isTemporary) = (path, true)
    }

    /// Uses a folder that the user has chosen. It is never removed.
    package init(keeping folder: String) throws {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        (self.folder, isTemporary) = (folder, false)
    }

    /// Makes SIGINT, SIGTERM and SIGHUP clean up, call `lastWords`, and exit with status 130.
    package func endOnSignals(then lastWords: @escaping @Sendable () -> Void = {}) {
        signal(SIGPIPE, SIG_IGN)
        let queue = DispatchQueue(label: "kraft.signals")
        signals = [SIGINT, SIGTERM, SIGHUP].map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
            source.setEventHandler { [self] in
                end()
                lastWords()
                _exit(130)
            }
            source.activate()
            return source
        }
    }

    /// Starts a process, unless the run is over.
    package func start(_ process: () throws -> NodeProcess) throws -> NodeProcess {
        try state.withLock { state in
            guard !state.isOver else { throw CancellationError() }
            let started = try process()
            state.processes = state.processes.filter { $0.exitStatus == nil } + [started]
            return started
        }
    }

    /// Kills the running processes, and empties the folder if it is temporary. Further processes
    /// can be started afterwards.
    package func endProcesses() {
        state.withLock { state in
            destroy(&state.processes)
            let names =
                isTemporary ? try? FileManager.default.contentsOfDirectory(atPath: folder) : []
            for name in names ?? [] {
                try? FileManager.default.removeItem(atPath: "\(folder)/\(name)")
            }
        }
    }

    /// Kills all processes, and removes the folder if it is temporary. A second call does nothing.
    ///
    /// - `keepsData`: leaves the folder, because it may show what went wrong.
    package func end(keepsData: Bool = false) {
        state.withLock { state in
            guard !state.isOver else { return }
            state.isOver = true
            destroy(&state.processes)
            if isTemporary, !keepsData { try? FileManager.default.removeItem(atPath: folder) }
        }
    }

    private func destroy(_ processes: inout [NodeProcess]) {
        for process in processes { process.send(signal: SIGKILL) }
        for process in processes { process.destroy() }
        processes = []
    }
}

import Dispatch
import Foundation
import KraftBase
import Logging
import Synchronization

/// A value that is loaded from files, and reloaded when they change, so that certificates and
/// tokens can be rotated without a restart. If changed files can't be loaded, the earlier value
/// stays.
///
/// It polls the files and compares contents, not dates, so it also notices files that are swapped
/// by a symbolic link.
package final class WatchedFiles<Value: Sendable>: Sendable {
    /// Makes the value. It gets the files in the order of their paths, and the current value if
    /// any.
    package typealias Load = @Sendable ([WatchedFile], Value?) throws(KraftError) -> Value

    private struct State {
        var value: Value
        /// The files that `value` was loaded from.
        var inForce: [WatchedFile]
        /// What the last poll has read.
        var last: Result<[WatchedFile], KraftError>
        var loggedFailure: KraftError?
    }

    private let paths: [String]
    private let logger: Logger
    private let load: Load
    private let state: Mutex<State>
    /// A queue of its own, because a read may hang. Unsafe, but a source may be used from any
    /// thread.
    nonisolated(unsafe) private let timer = DispatchSource.makeTimerSource(
        queue: DispatchQueue(label: "kraft.files"))

    /// Throws what `load` throws, and `configuration` if a file can't be read.
    package init(_ paths: [String], logger: Logger, load: @escaping Load) throws(KraftError) {
        // A timer that was never started can't be released.
        timer.activate()
        let files = try paths.map(WatchedFile.init)
        state = Mutex(State(value: try load(files, nil), inForce: files, last: .success(files)))
        (self.paths, self.logger, self.load) = (paths, logger, load)
        guard !paths.isEmpty else { return }
        timer.setEventHandler { [weak self] in self?.reloadIfChanged() }
        timer.schedule(deadline: .now(), repeating: .milliseconds(400), leeway: .milliseconds(50))
    }

    deinit { timer.cancel() }

    package var value: Value { state.withLock { $0.value } }

    /// The file and the cause, while the files on disk are refused and earlier ones are in use.
    package var fault: String? {
        state.withLock { $0.loggedFailure }.map {
            "\($0.message); what was read earlier stays in force"
        }
    }

    private func reloadIfChanged() {
        let found = Result { () throws(KraftError) in try paths.map(WatchedFile.init) }
        let known = state.withLock { state in
            defer { state.last = found }
            if found == .success(state.inForce) { state.loggedFailure = nil }
            return state
        }
        // Wait until two polls agree, because the files may still be being written.
        guard found == known.last, found != .success(known.inForce) else { return }
        do throws(KraftError) {
            // Try refused files again at each poll: a certificate may not have been valid yet.
            let files = try found.get()
            let value = try load(files, known.value)
            state.withLock { ($0.value, $0.inForce, $0.loggedFailure) = (value, files, nil) }
            logger.notice("files were reloaded", metadata: ["files": "\(paths)"])
        } catch {
            guard error != known.loggedFailure else { return }
            state.withLock { $0.loggedFailure = error }
            logger.error(
                "changed files can't be used; the earlier ones stay in force",
                metadata: ["reason": "\(error.message)"])
        }
    }
}

/// The content of a file at one moment.
package struct WatchedFile: Equatable, Sendable {
    private static let sizeLimitBytes = 1 << 20

    let path: String
    package let bytes: [UInt8]

    init(_ path: String) throws(KraftError) {
        self.path = path
        // Non-blocking, so that a named pipe without a writer can't hang the call.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else {
            throw KraftError(.configuration, "\(path): \(String(cString: strerror(errno)))")
        }
        let handle = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        do {
            bytes = Array(try handle.read(upToCount: WatchedFile.sizeLimitBytes + 1) ?? Data())
        } catch {
            throw KraftError(.configuration, "\(path): is not a file that can be read")
        }
        guard bytes.count <= WatchedFile.sizeLimitBytes else { throw fault("is over 1 MiB") }
    }

    package func fault(_ words: String) -> KraftError {
        KraftError(.configuration, "\(path): \(words)")
    }
}

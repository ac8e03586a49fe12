import Dispatch
import Foundation
import KraftBase
import Logging
import Synchronization

/// A value that is loaded from files, and reloaded when they change, so that certificates and
/// tokens can be rotated without a restart. If changed files can't be loaded, the earlier value
/// stays, unless a `Salvage` replaces it.
///
/// It polls the files and compares contents, not dates, so it also notices files that are swapped
/// by a symbolic link.
package final class WatchedFiles<Value: Sendable>: Sendable {
    /// Makes the value. It gets the files in the order of their paths, and the current value if
    /// any.
    package typealias Load = @Sendable ([WatchedFile], Value?) throws(KraftError) -> Value
    /// Makes the value from files that stay refused, for a value that must not outlive its files.
    /// It gets no files if one can't be read.
    package typealias Salvage = @Sendable ([WatchedFile], Value) -> Value

    /// How many polls must find the same refused files before they are salvaged. That takes about
    /// three seconds, so that a file may be missing or empty while a program replaces it.
    private static var salvagePollCount: Int { 7 }

    private struct State {
        var value: Value
        /// The files that `value` was loaded from; nil if it was salvaged.
        var inForce: [WatchedFile]?
        /// What the last poll has read.
        var last: Result<[WatchedFile], KraftError>
        /// How many polls in a row have read that.
        var pollCount: Int = 1
        var loggedFailure: KraftError?
    }

    private let paths: [String]
    private let logger: Logger
    private let load: Load
    private let salvage: Salvage?
    private let state: Mutex<State>
    /// A queue of its own, because a read may hang. Unsafe, but a source may be used from any
    /// thread.
    nonisolated(unsafe) private let timer = DispatchSource.makeTimerSource(
        queue: DispatchQueue(label: "kraft.files"))

    /// Throws what `load` throws, and `configuration` if a file can't be read.
    package init(
        _ paths: [String], logger: Logger, load: @escaping Load, salvage: Salvage? = nil
    ) throws(KraftError) {
        // A timer that was never started can't be released.
        timer.activate()
        let files = try paths.map(WatchedFile.init)
        state = Mutex(State(value: try load(files, nil), inForce: files, last: .success(files)))
        (self.paths, self.logger, self.load, self.salvage) = (paths, logger, load, salvage)
        guard !paths.isEmpty else { return }
        timer.setEventHandler { [weak self] in self?.reloadIfChanged() }
        timer.schedule(deadline: .now(), repeating: .milliseconds(400), leeway: .milliseconds(50))
    }

    deinit { timer.cancel() }

    package var value: Value { state.withLock { $0.value } }

    /// The file and the cause, while the files on disk are refused.
    package var fault: String? {
        let consequence: String =
            salvage == nil ? "what was read earlier stays in force" : "only its valid lines count"
        return state.withLock { $0.loggedFailure }.map { "\($0.message); \(consequence)" }
    }

    private func reloadIfChanged() {
        let found = Result { () throws(KraftError) in try paths.map(WatchedFile.init) }
        let (known, isInForce): (State, Bool) = state.withLock { state in
            state.pollCount = found == state.last ? state.pollCount + 1 : 1
            state.last = found
            let isInForce: Bool = state.inForce.map { found == .success($0) } ?? false
            if isInForce { state.loggedFailure = nil }
            return (state, isInForce)
        }
        // Wait until two polls agree, because the files may still be being written.
        guard known.pollCount > 1, !isInForce else { return }
        do throws(KraftError) {
            // Try refused files again at each poll: a certificate may not have been valid yet.
            let files = try found.get()
            let value = try load(files, known.value)
            state.withLock { ($0.value, $0.inForce, $0.loggedFailure) = (value, files, nil) }
            logger.notice("files were reloaded", metadata: ["files": "\(paths)"])
        } catch {
            if let salvage, known.pollCount == Self.salvagePollCount, error.code != .overloaded {
                let value: Value = salvage((try? found.get()) ?? [], known.value)
                state.withLock { ($0.value, $0.inForce) = (value, nil) }
            }
            guard error != known.loggedFailure else { return }
            state.withLock { $0.loggedFailure = error }
            let consequence: String =
                salvage == nil ? "the earlier ones stay in force" : "only their valid lines count"
            logger.error(
                "changed files can't be used; \(consequence)",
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
            let number: Int32 = errno
            // A lack of descriptors says nothing about the file, and clients can cause it.
            let code: KraftError.Code =
                number == EMFILE || number == ENFILE ? .overloaded : .configuration
            throw KraftError(code, "\(path): \(String(cString: strerror(number)))")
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

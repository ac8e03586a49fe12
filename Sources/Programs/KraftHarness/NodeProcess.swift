import Foundation
import Synchronization

/// A child process of a test or tool, by default `kraft-node`. It collects the child's output,
/// sends it signals, and waits for its output or its exit. `LocalCluster` has one for each node.
package final class NodeProcess: Sendable {
    /// Where standard error goes.
    package enum Errors: Sendable {
        case memory
        case inherited
        /// To the end of this file.
        case file(String)
    }

    private struct Streams {
        var output: [UInt8] = []
        var errors: [UInt8] = []
        /// The number of streams that haven't ended yet.
        var openCount = 0
    }

    package let process: Process
    /// The child's standard input. It closes however the parent ends, and a node with
    /// `--die-with-stdin` then ends too.
    package let input: Pipe
    private let errorsGoTo: Errors
    private let streams = Mutex(Streams())
    private let knownStatus = Mutex<Int32?>(nil)
    /// Held while a process starts. Otherwise one child could inherit the pipes of another, which
    /// would then stay open until both have ended.
    private static let starting = Mutex(())

    /// The path of this process's own program.
    package static let ownExecutable =
        (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
        ?? Bundle.main.executablePath ?? CommandLine.arguments[0]

    /// The `kraft-node` that was built with this program.
    package static let executable = path(of: "kraft-node")

    /// Finds a program of the same build. A build puts its programs side by side, and beside the
    /// test bundle, which may be a folder. So this searches a few parent folders.
    private static func path(of program: String) -> String {
        guard !program.contains("/") else { return program }
        let starts = [ownExecutable, Bundle.main.bundlePath] + CommandLine.arguments.prefix(1)
        let paths = starts.flatMap { start in
            sequence(first: URL(fileURLWithPath: start)) { $0.deletingLastPathComponent() }
                .prefix(5).dropFirst().map { $0.appendingPathComponent(program).path }
        }
        return paths.first { path in
            var isFolder: ObjCBool = false
            return FileManager.default.fileExists(atPath: path, isDirectory: &isFolder)
                && !isFolder.boolValue
        } ?? paths[0]
    }

    /// Starts a program. It doesn't inherit this process's `KRAFT_…` variables.
    ///
    /// - `program`: a path, or the name of a program of the same build.
    /// - `openFiles`: the child's limit on open files. Nil inherits this process's limit.
    /// - `reader`: gets the standard output instead of `output`, and nil at its end.
    package init(
        _ arguments: [String], of program: String = "kraft-node",
        environment: [String: String] = [:], openFiles: Int? = nil, errors: Errors = .memory,
        reader: (@Sendable ([UInt8]?) -> Void)? = nil
    ) throws {
        let (process, path) = (Process(), NodeProcess.path(of: program))
        guard FileManager.default.isExecutableFile(atPath: path) else {
            throw HarnessError(description: "there is no program \(path): build it first")
        }
        let limit = openFiles.map { ["/bin/sh", "-c", #"ulimit -n \#($0) && exec "$0" "$@""#] }
        let words = (limit ?? []) + [path] + arguments
        process.executableURL = URL(fileURLWithPath: words[0])
        process.arguments = Array(words.dropFirst())
        process.environment = ProcessInfo.processInfo.environment
            .filter { !$0.key.hasPrefix("KRAFT_") }
            .merging(environment) { $1 }
        let (input, output) = try NodeProcess.starting.withLock { _ in
            let pipes = (Pipe(), Pipe())
            (process.standardInput, process.standardOutput) = pipes
            switch errors {
            case .memory: process.standardError = Pipe()
            case .inherited: break
            case .file(let path):
                let log = open(path, O_WRONLY | O_CREAT | O_APPEND, 0o666)
                guard log >= 0 else { throw HarnessError(description: "\(path) can't be written") }
                process.standardError = FileHandle(fileDescriptor: log, closeOnDealloc: true)
            }
            try process.run()
            return pipes
        }
        (self.process, self.input, errorsGoTo) = (process, input, errors)
        collect(output, reader) { $0.output += $1 }
        if let pipe = process.standardError as? Pipe { collect(pipe, nil) { $0.errors += $1 } }
    }

    private func collect(
        _ pipe: Pipe, _ reader: (@Sendable ([UInt8]?) -> Void)?,
        _ keep: @escaping @Sendable (inout Streams, [UInt8]) -> Void
    ) {
        streams.withLock { $0.openCount += 1 }
        Thread.detachNewThread { [weak self] in
            while let part = readSome(pipe.fileHandleForReading.fileDescriptor) {
                if let reader { reader(part) } else { self?.streams.withLock { keep(&$0, part) } }
            }
            reader?(nil)
            self?.streams.withLock { $0.openCount -= 1 }
        }
    }

    package var output: String { streams.withLock { String(decoding: $0.output, as: UTF8.self) } }
    package var errors: String {
        guard case .file(let path) = errorsGoTo else {
            return streams.withLock { String(decoding: $0.errors, as: UTF8.self) }
        }
        return String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
    }
    /// Whether all of the process's output has been collected.
    private var hasOutputEnded: Bool { streams.withLock { $0.openCount == 0 } }

    package var pid: Int32 { process.processIdentifier }

    /// Sends a signal. Does nothing once the process has ended, because its id may have been
    /// reused.
    package func send(signal: Int32) {
        if exitStatus == nil { kill(process.processIdentifier, signal) }
    }

    /// The exit status as a shell reports it, so above 128 for a signal. Nil while the process
    /// runs, and never again once it has been seen.
    package var exitStatus: Int32? {
        knownStatus.withLock { known in
            known = known ?? reportedStatus
            return known
        }
    }

    /// Foundation's `Process` notices an exit when a socket closes. Children that were started at
    /// the same moment may have inherited that socket, and keep it open. So this also asks the
    /// kernel. Neither has an answer in the moment between Foundation's reaping of the child and
    /// its storing of the status.
    private var reportedStatus: Int32? {
        var info = siginfo_t()
        let id = id_t(process.processIdentifier)
        guard process.isRunning else {
            return process.terminationStatus + (process.terminationReason == .exit ? 0 : 128)
        }
        guard waitid(P_PID, id, &info, WEXITED | WNOHANG | WNOWAIT) == 0, info.si_signo == SIGCHLD
        else { return nil }
        #if canImport(Glibc)
            let status = info._sifields._sigchld.si_status
        #elseif canImport(Musl)
            let status = info.__si_fields.__si_common.__second.__sigchld.si_status
        #else
            let status = info.si_status
        #endif
        return status + (Int(info.si_code) == Int(CLD_EXITED) ? 0 : 128)
    }

    /// Waits until the process has ended and its output has been collected, and returns the exit
    /// status. Throws after `limit`.
    package func waitForExit(_ limit: Duration = HangLimit.step) async throws -> Int32 {
        do {
            let status = try await eventually("the process to end", within: limit) { exitStatus }
            // The pipes stay open if other processes have inherited them, so wait only briefly.
            try? await waitFor("the end of its output", within: .seconds(10)) { hasOutputEnded }
            return status
        } catch let error as HarnessError {
            throw HarnessError(
                description: "\(error); it wrote: \((output + errors).suffix(2_000))")
        }
    }

    /// Kills the process and waits until it is gone.
    package func destroy() {
        send(signal: SIGKILL)
        let deadline = ContinuousClock.now + HangLimit.step
        while exitStatus == nil, ContinuousClock.now < deadline { usleep(1_000) }
    }

    /// Waits for a line of its standard output.
    package func line(
        startingWith start: String, _ limit: Duration = HangLimit.step
    ) async throws -> String {
        let deadline = ContinuousClock.now + limit
        while ContinuousClock.now < deadline {
            // Check for the end before reading the output, so that the last line isn't missed.
            let isOver = exitStatus != nil && hasOutputEnded
            let whole = output.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
            if let line = whole.first(where: { $0.hasPrefix(start) }) { return String(line) }
            guard !isOver else { break }
            try await Task.sleep(for: .milliseconds(10))
        }
        throw HarnessError(description: "no line '\(start)…'; errors: \(errors.suffix(2_000))")
    }
}

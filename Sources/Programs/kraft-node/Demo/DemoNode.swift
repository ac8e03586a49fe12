import Foundation
import Synchronization

/// One `kraft-node run` process of the demo, and what is needed to restart it.
final class DemoNode: Sendable {
    let id: Int
    private let arguments: [String]
    private let logPath: String
    private let cleanup: DemoCleanup
    private let state = Mutex(State())

    private struct State {
        var process: Process?
        /// Kept open. The node ends when it closes, so it can't outlive this process.
        var lifeline: Pipe?
        var addresses: Addresses?
    }

    private struct Addresses {
        var http: String
        var redis: String
    }

    struct StartFailure: Error, CustomStringConvertible { var description: String }

    init(id: Int, arguments: [String], logPath: String, cleanup: DemoCleanup) {
        self.id = id
        self.arguments = arguments
        self.logPath = logPath
        self.cleanup = cleanup
    }

    /// The URL of its HTTP port; nil while it isn't running.
    var url: String? { state.withLock { $0.addresses.map { "http://\($0.http)" } } }
    /// The address of its Redis port; nil while it isn't running.
    var redis: String? { state.withLock { $0.addresses?.redis } }
    var isRunning: Bool { url != nil }
    var processID: Int32? { state.withLock { $0.process?.processIdentifier } }

    /// `Process` learns from a socket that a process has ended. One that starts at the same moment can
    /// inherit that socket, and then `waitUntilExit` waits for it, too. So they start one by one.
    private static let starting = Mutex(())

    /// Starts the process and waits for its ready line.
    func start() async throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: DemoNode.executable)
        process.arguments = arguments
        let lifeline = Pipe()
        let announcements = Pipe()
        process.standardInput = lifeline
        process.standardOutput = announcements
        process.standardError = try log()
        let ended = Mutex(false)
        process.terminationHandler = { process in
            ended.withLock { $0 = true }
            self.cleanup.remove(process: process.processIdentifier)
            self.state.withLock { if $0.process === process { $0.addresses = nil } }
        }
        try DemoNode.starting.withLock { _ in try process.run() }
        guard cleanup.add(process: process.processIdentifier) else {
            kill(process.processIdentifier, SIGKILL)
            throw CancellationError()
        }
        // The process may have ended before it was added. Then its handler has already run, so
        // remove it here.
        if ended.withLock({ $0 }) { cleanup.remove(process: process.processIdentifier) }
        state.withLock { state in
            state.process = process
            state.lifeline = lifeline
        }
        let line = try await firstLine(announcements.fileHandleForReading)
        guard let http = DemoNode.address("http", inReadyLine: line),
            let redis = DemoNode.address("redis", inReadyLine: line)
        else {
            throw StartFailure(description: "node \(id) did not start; its log: \(logTail)")
        }
        state.withLock { $0.addresses = Addresses(http: http, redis: redis) }
    }

    /// Ends the process as a power failure would, without a chance to clean up.
    func kill9() {
        let process = state.withLock { state in
            state.addresses = nil
            return state.process
        }
        if let process { kill(process.processIdentifier, SIGKILL) }
        process?.waitUntilExit()
    }

    /// Ends the process as an operator would.
    func end() async {
        let process = state.withLock { state in
            state.addresses = nil
            return state.process
        }
        process?.terminate()
        for _ in 0..<DemoNode.endLimit where process?.isRunning == true {
            try? await Task.sleep(for: .milliseconds(10))
        }
        if process?.isRunning == true { kill9() }
    }

    /// How many hundredths of a second a node may take to end.
    private static let endLimit = 500

    /// - `port`: `http`, `peer` or `redis`.
    static func address(_ port: String, inReadyLine line: String) -> String? {
        guard line.hasPrefix("ready ") else { return nil }
        return line.split(separator: " ").first { $0.hasPrefix("\(port)=") }.map {
            String($0.dropFirst(port.count + 1))
        }
    }

    /// This executable.
    private static let executable =
        (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
        ?? CommandLine.arguments[0]

    // MARK: Streams

    private func log() throws -> FileHandle {
        if !FileManager.default.fileExists(atPath: logPath) {
            _ = FileManager.default.createFile(atPath: logPath, contents: nil)
        }
        let handle = try FileHandle(forWritingTo: URL(fileURLWithPath: logPath))
        try handle.seekToEnd()
        return handle
    }

    private var logTail: String {
        let data = FileManager.default.contents(atPath: logPath) ?? Data()
        return String(decoding: data.suffix(2_000), as: UTF8.self)
    }

    /// The first line of a stream, or everything up to its end if there is no full line.
    private func firstLine(_ handle: FileHandle) async throws -> String {
        await withCheckedContinuation { continuation in
            // On its own thread, because the read blocks until the node is up or has ended.
            Thread.detachNewThread {
                var line: [UInt8] = []
                while !line.contains(UInt8(ascii: "\n")), let part = readSome(handle) {
                    line += part
                }
                let text = String(decoding: line.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
                continuation.resume(returning: text)
            }
        }
    }
}

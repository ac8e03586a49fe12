import Foundation
import KraftHarness
import Synchronization

/// The parent's handle to one node's process.
final class BenchNode: Sendable {
    private static let timeLimit: Duration = .seconds(300)

    let id: UInt32
    private let process: NodeProcess
    private let (answers, mailbox) = AsyncThrowingStream<Answer, any Error>.makeStream()

    /// Starts this executable as a node.
    init(_ setup: NodeSetup, _ remains: Remains) throws {
        id = setup.node
        let argument = String(decoding: try JSONEncoder().encode(setup), as: UTF8.self)
        let held = Mutex(Data())
        process = try remains.start { [mailbox] in
            try NodeProcess(["node", argument], of: NodeProcess.ownExecutable, errors: .inherited) {
                part in
                guard let part else { return mailbox.finish() }
                held.withLock { held in
                    held += part
                    guard part.last == UInt8(ascii: "\n") else { return }
                    for line in exchange(&held, with: Data()).split(separator: UInt8(ascii: "\n")) {
                        if let answer = try? JSONDecoder().decode(Answer.self, from: line) {
                            mailbox.yield(answer)
                        }
                    }
                }
            }
        }
    }

    func kill() { process.send(signal: SIGKILL) }

    /// Sends an order and waits for its answer. Throws the error that the node reports.
    func ask(_ order: Order) async throws -> Answer {
        var line = try JSONEncoder().encode(order)
        line.append(UInt8(ascii: "\n"))
        do {
            try process.input.fileHandleForWriting.write(contentsOf: line)
        } catch {
            throw BenchFailure("node \(id) is gone")
        }
        return try await nextAnswer()
    }

    func nextAnswer() async throws -> Answer {
        let timeLimit = Task { [mailbox, id] in
            try await Task.sleep(for: BenchNode.timeLimit)
            mailbox.finish(throwing: BenchFailure("node \(id) did not answer in time"))
        }
        defer { timeLimit.cancel() }
        guard let answer = try await answers.first(where: { _ in true }) else {
            throw BenchFailure("the process of node \(id) ended")
        }
        if case .failed(let reason) = answer { throw BenchFailure("node \(id): \(reason)") }
        return answer
    }
}

import Foundation
import KraftHTTPClient
import Synchronization

/// Writers that use HTTP while something happens to the cluster. Each has keys of its own, so every
/// read has to see what its ledger says.
final class Load: Sendable {
    private let cluster: TestCluster
    private let writers: WriteLoad
    /// Acknowledged writes, for each place in the ledgers.
    private let written: WorkCounts

    private init(_ cluster: TestCluster, writers count: Int, readInterval: Int) {
        self.cluster = cluster
        written = WorkCounts(clients: 3 * count)
        let ledgers = (0..<count).map { writer in
            WriteLedger(values: 2, counters: 1) { "load/\(writer)/\($0 % 3)-\($0 / 3)" }
        }
        writers = WriteLoad(ledgers, .init(readInterval: readInterval)) { [written] _ in
            Load.wire { command in
                guard let node = cluster.running.randomElement() else { return .refused("UNSENT") }
                let reply = await Load.ask(
                    command, of: node, in: cluster, timeoutMilliseconds: 2_000)
                if command[0] != "GET", !reply.isError {
                    written.add(command[1].prefix { $0 != "-" })
                }
                return reply
            }
        }
    }

    /// Runs `body` while `writers` write through all nodes that run, and gives their books.
    ///
    /// - `readInterval`: a writer reads after so many writes.
    static func with(
        _ cluster: TestCluster, writers: Int, readInterval: Int = 5,
        _ body: (Load) async throws -> Void
    ) async throws -> Load {
        let load = Load(cluster, writers: writers, readInterval: readInterval)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { await load.writers.write() }
            defer { load.writers.stop() }
            try await body(load)
        }
        return load
    }

    var complaints: [String] { writers.tally.problems }
    var acknowledged: Int { writers.tally.acknowledged }
    var summary: String { writers.tally.summary }

    /// Waits until each key has taken `count` more writes.
    func waitForWrites(ofEachKey count: Int) async throws { try await written.waitForEach(count) }

    /// Reads everything back through each of the nodes, once the writers have ended.
    func readBack(from nodes: [Int]) async throws {
        for node in nodes {
            let found = await Readback.of(writers.books, through: [node], timeLimit: .zero) {
                [cluster] _ in
                Load.wire {
                    await Load.ask(
                        $0, of: node, in: cluster, timeoutMilliseconds: TestCluster.longTimeout)
                }
            }
            guard found.keys > 0 else { throw HarnessError(description: "no key to read back") }
            for example in found.examples { writers.tally.report(example) }
        }
    }

    // MARK: HTTP

    /// Blocks its thread while a task sends each command.
    private static func wire(_ ask: @escaping @Sendable ([String]) async -> RedisReply)
        -> CommandWire
    {
        { commands in
            let replies = Mutex([RedisReply]())
            let done = DispatchSemaphore(value: 0)
            Task {
                for command in commands {
                    let reply = await ask(command)
                    replies.withLock { $0.append(reply) }
                }
                done.signal()
            }
            done.wait()
            return replies.withLock { $0 }
        }
    }

    /// Sends `GET`, `SET` or `INCR` as the request that does the same.
    private static func ask(
        _ command: [String], of node: Int, in cluster: TestCluster, timeoutMilliseconds: Int
    ) async -> RedisReply {
        let method: HTTPMethod = ["GET": .get, "SET": .put][command[0]] ?? .post
        let path = command[1].replacing("/", with: "%2F") + (method == .post ? "/increment" : "")
        do {
            let answer = try await cluster.send(
                method, "/v1/kv/\(path)?timeout_ms=\(timeoutMilliseconds)", to: node,
                body: method == .put ? Array(command[2].utf8) : nil,
                limit: .milliseconds(2 * timeoutMilliseconds))
            switch answer.status {
            case 200..<300:
                let value = method == .get ? answer.text : answer["value"] ?? ""
                return method == .put ? .text("OK") : Int(value).map { .number($0) } ?? .text(value)
            // The ledger complains if this answers a write.
            case 404: return .missing
            case 504: return .outcomeUnknown
            default: return .refused("status-\(answer.status) \(answer.text)")
            }
        } catch {
            // Without a port or a connection, nothing was sent.
            let isUnsent = error is HarnessError || (error as? HTTPClientError)?.isNeverSent == true
            return isUnsent ? .refused("UNSENT") : .outcomeUnknown
        }
    }
}

import Foundation
import KraftBodies
import KraftHTTPClient
import KraftHarness
import Synchronization

/// The cluster of `kraft-node demo`: node processes on loopback, the write load on their Redis
/// ports, and helpers for HTTP requests. `Demo` and `Resize` run their scenarios on it.
final class DemoCluster: Sendable {
    private static let writersPerNode = 4

    let nodes: LocalCluster
    /// The nodes that the cluster begins with.
    let founders: [Int]
    /// The nodes that can join later.
    let newcomers: [Int]
    /// The nodes that clients use.
    private let clientTargets: Mutex<[Int]>

    /// - `newcomers`: how many nodes can join.
    /// - `settings`: further arguments of all nodes.
    init(options: DemoOptions, newcomers: Int = 1, settings: [String], _ remains: Remains) {
        nodes = LocalCluster(
            "demo", nodes: options.nodes + newcomers, founders: options.nodes,
            groups: options.groups,
            flags: ["--redis", "127.0.0.1:0", "--router", "consistent-hash"] + settings, remains)
        founders = Array(1...options.nodes)
        self.newcomers = (1...newcomers).map { options.nodes + $0 }
        clientTargets = Mutex(founders)
    }

    var running: [Int] { nodes.running.filter(nodes.isAlive) }

    func start(_ ids: [Int]) async throws {
        try await nodes.start(all: ids, program: NodeProcess.ownExecutable)
    }

    func end(_ id: Int) async { _ = try? await nodes.terminate(id, within: .seconds(5)) }

    // MARK: Clients

    /// Connects to the node at `index`, or to the next node while that node is down.
    func wire(from index: Int) -> CommandWire {
        RedisConnection.wire { [self] _ in
            nodes.redisPort(from: index, among: clientTargets.withLock { $0 })
        }
    }

    /// A few writers for each node. Half of their keys are counters.
    func load(_ pace: WriteLoad.Pace) -> WriteLoad {
        // A kept data folder may have the keys of an earlier run, so use a unique prefix.
        let run = String(UInt32.random(in: .min ... .max), radix: 16)
        let ledgers = (0..<founders.count * DemoCluster.writersPerNode).map { writer in
            WriteLedger(values: 4_096, counters: 4_096) { "demo/\(run)/\(writer)/\($0)" }
        }
        return WriteLoad(ledgers, pace) { self.wire(from: $0) }
    }

    func readBack(
        _ load: WriteLoad, progress: @escaping @Sendable (Int, Int) -> Void = { _, _ in }
    ) async -> Readback {
        await Readback.of(
            load.books, through: clientTargets.withLock { $0 }, timeLimit: Demo.timeLimit,
            wire: { [nodes] id in RedisConnection.wire { _ in try? nodes.port("redis", of: id) } },
            progress: progress)
    }

    func sendClients(to node: Int) { clientTargets.withLock { $0.append(node) } }
    func sendClientsAway(from node: Int) { clientTargets.withLock { $0.removeAll { $0 == node } } }

    // MARK: Requests

    /// Sends a request to a node. Nil if there is no answer.
    func ask(
        _ node: Int, _ method: HTTPMethod, _ path: String, body: String? = nil,
        timeout: Duration = .seconds(2)
    ) async -> (status: Int, body: Data)? {
        let answer = try? await nodes.send(
            method, path, to: node, body: body.map { Array($0.utf8) }, limit: timeout)
        return answer.map { ($0.status, Data($0.body)) }
    }

    /// Posts a request to one node after the other until it succeeds, and returns the answer. The
    /// request must be idempotent.
    @discardableResult
    func order(
        _ path: String, _ body: String, of nodes: [Int], timeout: Duration = .seconds(6),
        atMost timeLimit: Duration = Demo.timeLimit
    ) async throws -> Data {
        let deadline = ContinuousClock.now + timeLimit
        var answer = "no answer"
        for turn in 0... {
            let node = nodes[turn % nodes.count]
            if let (status, body) = await ask(node, .post, path, body: body, timeout: timeout) {
                if (200..<300).contains(status) { return body }
                answer = String(decoding: body, as: UTF8.self)
            }
            guard ContinuousClock.now < deadline else { break }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw HarnessError(description: "\(path): \(answer)")
    }

    /// Gets and decodes a node's JSON answer; nil on any failure.
    func read<Value: Decodable>(_: Value.Type, _ path: String, of node: Int) async -> Value? {
        // A killed node refuses at once, so only a slow one makes this wait.
        let answer = await ask(node, .get, path, timeout: Demo.timeLimit)
        guard let (status, body) = answer, status == 200 else { return nil }
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try? decoder.decode(Value.self, from: body)
    }

    /// The views that all running nodes have of their groups, taken at about the same time.
    func survey() async -> [Int: [GroupInfo]] {
        await withTaskGroup(of: (Int, [GroupInfo]?).self) { tasks in
            for node in running {
                tasks.addTask {
                    (node, await self.read([GroupInfo].self, "/v1/groups", of: node))
                }
            }
            var views: [Int: [GroupInfo]] = [:]
            for await (id, groups) in tasks { views[id] = groups }
            return views
        }
    }
}

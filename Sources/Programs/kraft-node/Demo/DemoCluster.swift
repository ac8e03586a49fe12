import Foundation
import KraftHTTPClient
import Synchronization

/// The demo's nodes, and the requests that it makes to them.
final class DemoCluster: Sendable {
    /// Those that start the cluster, then those that can join it.
    let nodes: [DemoNode]
    let founders: [DemoNode]
    let newcomers: [DemoNode]
    /// The nodes that clients use.
    private let places: Mutex<[DemoNode]>

    /// - `newcomers`: how many nodes can join.
    /// - `settings`: further arguments of all nodes.
    init(
        options: DemoOptions, newcomers: Int = 1, settings: [String], directory: String,
        cleanup: DemoCleanup
    ) {
        let ports = FreePorts.find(options.nodes + newcomers)
        let founding = ports.prefix(options.nodes)
        let peers = founding.enumerated().map { "\($0 + 1)=127.0.0.1:\($1)" }
        let seeds = founding.map { "127.0.0.1:\($0)" }
        let first = [
            "--peers", peers.joined(separator: ","), "--groups", "\(options.groups)",
            "--router", "consistent-hash",
        ]
        let others = ["--join", seeds.joined(separator: ",")]
        nodes = ports.enumerated().map { position, port in
            let id = position + 1
            var arguments = [
                "run", "--id", "\(id)", "--data-dir", "\(directory)/node-\(id)",
                "--listen", "127.0.0.1:\(port)", "--http", "127.0.0.1:0",
                "--redis", "127.0.0.1:0", "--cluster-id", "demo", "--die-with-stdin",
            ]
            arguments += settings
            arguments += id <= options.nodes ? first : others
            return DemoNode(
                id: id, arguments: arguments, logPath: "\(directory)/node-\(id).log",
                cleanup: cleanup)
        }
        founders = Array(nodes.prefix(options.nodes))
        self.newcomers = Array(nodes.suffix(newcomers))
        places = Mutex(founders)
    }

    var running: [DemoNode] { nodes.filter(\.isRunning) }

    // MARK: Clients

    /// The Redis port of a node by its place, or of the next one that is running; nil if none is.
    func redisAddress(from place: Int) -> String? {
        let nodes = places.withLock { $0 }
        return (0..<nodes.count).lazy.compactMap { nodes[(place + $0) % nodes.count].redis }.first
    }

    /// The node that has this Redis port, for people.
    func name(of address: String) -> String {
        nodes.first { $0.redis == address }.map { "node \($0.id)" } ?? address
    }

    func sendClients(to node: DemoNode) { places.withLock { $0.append(node) } }
    func sendClientsAway(from node: DemoNode) { places.withLock { $0.removeAll { $0 === node } } }

    // MARK: Requests

    func start(_ nodes: [DemoNode]) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for node in nodes { tasks.addTask { try await node.start() } }
            try await tasks.waitForAll()
        }
    }

    /// Sends a request to a node. Nil if there is no answer.
    func ask(
        _ node: DemoNode, _ method: HTTPMethod, _ path: String, body: String? = nil,
        timeout: Duration = .seconds(2)
    ) async -> (status: Int, body: Data)? {
        guard let url = node.url else { return nil }
        let request = HTTPClientRequest(
            method, url + path, body: body.map { .bytes(Array($0.utf8)) } ?? .none)
        let answer = try? await HTTPClient.shared.send(request, timeout: timeout)
        return answer.map { ($0.status, Data($0.body)) }
    }

    /// Sends a request to one node after the other until it has succeeded, and returns the answer.
    /// Repeating it must do no harm.
    @discardableResult
    func order(
        _ path: String, _ body: String, of nodes: [DemoNode], timeout: Duration = .seconds(6),
        atMost patience: Duration = Demo.patience
    ) async throws -> Data {
        let deadline = ContinuousClock.now + patience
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
        throw Demo.Failure(description: "\(path): \(answer)")
    }

    /// Throws if something takes too long.
    static func wait(
        _ what: String, atMost patience: Duration, every pause: Duration = .milliseconds(100),
        until isDone: () async -> Bool
    ) async throws {
        let deadline = ContinuousClock.now + patience
        while !(await isDone()) {
            guard ContinuousClock.now < deadline else {
                throw Demo.Failure(
                    description: "waited \(Words.span(patience)) in vain for \(what)")
            }
            try await Task.sleep(for: pause)
        }
    }

    /// A node's metric without labels; nil if there is no answer.
    func metric(_ name: String, of node: DemoNode) async -> UInt64? {
        guard let (status, body) = await ask(node, .get, "/metrics"), status == 200 else {
            return nil
        }
        let lines = String(decoding: body, as: UTF8.self).split(separator: "\n")
        return lines.first { $0.hasPrefix("\(name) ") }.flatMap {
            UInt64($0.dropFirst(name.count + 1))
        }
    }

    /// The JSON that a node answers; nil if it has none.
    func read<Value: Decodable>(_: Value.Type, _ path: String, of node: DemoNode) async -> Value? {
        guard let (status, body) = await ask(node, .get, path), status == 200 else { return nil }
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try? decoder.decode(Value.self, from: body)
    }

    /// The views that all running nodes have of their groups, taken at about the same time.
    func survey() async -> [Int: [GroupInfo]] {
        await withTaskGroup(of: (Int, [GroupInfo]?).self) { tasks in
            for node in running {
                tasks.addTask {
                    (node.id, await self.read([GroupInfo].self, "/v1/groups", of: node))
                }
            }
            var views: [Int: [GroupInfo]] = [:]
            for await (id, groups) in tasks { views[id] = groups }
            return views
        }
    }
}

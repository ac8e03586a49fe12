import Foundation
import KraftHTTPClient
import Synchronization

/// A cluster of real `kraft-node` processes on loopback, for the demo, the benchmarks and the
/// tests. It chooses the ports, builds the command lines, starts and kills nodes, and sends them
/// HTTP requests. The nodes are numbered from 1.
package final class LocalCluster: Sendable {
    private struct Node {
        var process: NodeProcess
        /// The node's ports by kind, from the "ready" line that it prints when it listens. Empty
        /// until then.
        var ports: [String: UInt16] = [:]
    }

    /// The peer port of each node. Node 1 is at index 0.
    package let ports: [UInt16]
    /// The number of nodes that found the cluster. The nodes with higher numbers join it.
    package let founders: Int
    package let groups: Int
    /// Further flags of every node.
    package let flags: [String]
    /// Owns the processes and their folder, and cleans them up.
    package let remains: Remains
    private let name: String
    private let folderPrefix: String
    private let errors: NodeProcess.Errors?
    private let fixedPorts: [[String: UInt16]]?
    private let nodes = Mutex([Int: Node]())

    /// Starts no node yet.
    ///
    /// - `name`: the cluster's id.
    /// - `fixesPorts`: each node has an HTTP and a Redis port that stay the same. Otherwise the
    ///   system picks the HTTP port at each start, and `flags` may ask for a Redis port.
    /// - `errors`: nil for a file beside each node's folder.
    package init(
        _ name: String, nodes count: Int, founders: Int? = nil, groups: Int, flags: [String],
        fixesPorts: Bool = false, errors: NodeProcess.Errors? = nil, folderPrefix: String = "node-",
        _ remains: Remains
    ) {
        let free = FreePorts.find(fixesPorts ? 3 * count : count)
        ports = Array(free.prefix(count))
        fixedPorts =
            fixesPorts
            ? (0..<count).map { ["http": free[count + $0], "redis": free[2 * count + $0]] } : nil
        (self.name, self.founders, self.groups, self.flags) = (
            name, founders ?? count, groups, flags
        )
        (self.errors, self.folderPrefix, self.remains) = (errors, folderPrefix, remains)
    }

    // MARK: Arguments

    package var directory: String { remains.folder }
    package func dataFolder(_ id: Int) -> String { "\(directory)/\(folderPrefix)\(id)" }
    package func logFile(_ id: Int) -> String { dataFolder(id) + ".log" }
    package func peerAddress(_ id: Int) -> String { "127.0.0.1:\(ports[id - 1])" }

    package func arguments(
        _ id: Int, clusterID: String? = nil, dataDirectory: String? = nil
    ) -> [String] {
        base(id, clusterID: clusterID, dataDirectory: dataDirectory)
            + (id <= founders ? founding(peerAddress) : joining(id))
    }

    /// A node's arguments, except those that say whether it founds or joins the cluster.
    package func base(_ id: Int, clusterID: String? = nil, dataDirectory: String? = nil) -> [String]
    {
        let fixed = fixedPorts?[id - 1]
        let redis = fixed?["redis"].map { ["--redis", "127.0.0.1:\($0)"] } ?? []
        return [
            "run", "--id", "\(id)", "--data-dir", dataDirectory ?? dataFolder(id),
            "--listen", peerAddress(id), "--http", "127.0.0.1:\(fixed?["http"] ?? 0)",
            "--cluster-id", clusterID ?? name, "--die-with-stdin",
        ] + redis + flags
    }

    /// The arguments with which a node founds the cluster.
    ///
    /// - `address`: returns the address at which the node reaches a founder.
    package func founding(_ address: (Int) -> String) -> [String] {
        let peers = (1...founders).map { "\($0)=\(address($0))" }
        return ["--peers", peers.joined(separator: ","), "--groups", "\(groups)"]
    }

    package func joining(_ id: Int) -> [String] {
        ["--join", (1...ports.count).filter { $0 != id }.map(peerAddress).joined(separator: ",")]
    }

    // MARK: Processes

    /// Starts a node without waiting for it.
    @discardableResult
    package func launch(
        _ id: Int, arguments: [String]? = nil, program: String = "kraft-node",
        environment: [String: String] = [:], openFiles: Int? = nil
    ) throws -> NodeProcess {
        let process = try remains.start {
            try NodeProcess(
                arguments ?? self.arguments(id), of: program, environment: environment,
                openFiles: openFiles, errors: errors ?? .file(logFile(id)))
        }
        nodes.withLock { $0[id] = Node(process: process) }
        return process
    }

    /// Starts a node and waits for its ready line.
    package func start(
        _ id: Int, arguments: [String]? = nil, program: String = "kraft-node",
        environment: [String: String] = [:], openFiles: Int? = nil
    ) async throws {
        let process = try launch(
            id, arguments: arguments, program: program, environment: environment,
            openFiles: openFiles)
        let line = try await process.line(startingWith: "ready ", HangLimit.step)
        nodes.withLock { $0[id]?.ports = LocalCluster.ports(inReadyLine: line) }
    }

    /// Starts these nodes side by side.
    package func start(
        all ids: [Int], program: String = "kraft-node",
        environment: @escaping @Sendable (Int) -> [String: String] = { _ in [:] }
    ) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for id in ids {
                tasks.addTask {
                    try await self.start(id, program: program, environment: environment(id))
                }
            }
            try await tasks.waitForAll()
        }
    }

    static func ports(inReadyLine line: String) -> [String: UInt16] {
        line.split(separator: " ").reduce(into: [:]) { ports, word in
            let parts = word.split { $0 == "=" || $0 == ":" }
            if parts.count > 2 { ports[String(parts[0])] = UInt16(parts[parts.count - 1]) }
        }
    }

    /// The nodes that were started and not ended by `kill9` or `terminate`.
    package var running: [Int] { nodes.withLock { $0.keys.sorted() } }

    /// Whether the node's process runs. Unlike `running`, it notices a node that has ended by
    /// itself.
    package func isAlive(_ id: Int) -> Bool { (try? process(id).exitStatus == nil) ?? false }

    package func process(_ id: Int) throws -> NodeProcess {
        guard let process = nodes.withLock({ $0[id]?.process }) else {
            throw HarnessError(description: "node \(id) doesn't run")
        }
        return process
    }

    /// Ends a node as a power failure would, without a chance to clean up.
    package func kill9(_ id: Int) throws {
        let process = try process(id)
        // Forget the ports first, so that clients stop coming. Forget the node only when its
        // process is gone, so that nobody restarts it while its folder is locked.
        nodes.withLock { $0[id]?.ports = [:] }
        process.destroy()
        forget(id, process)
    }

    /// Ends a node with SIGTERM, and returns its exit status. Throws if it has to be killed.
    package func terminate(_ id: Int, within limit: Duration = HangLimit.step) async throws -> Int32
    {
        let process = try process(id)
        defer {
            process.destroy()
            forget(id, process)
        }
        process.send(signal: SIGTERM)
        return try await process.waitForExit(limit)
    }

    private func forget(_ id: Int, _ process: NodeProcess) {
        nodes.withLock { if $0[id]?.process === process { $0[id] = nil } }
    }

    // MARK: Requests

    /// A node's port for clients.
    ///
    /// - `kind`: `http` or `redis`.
    package func port(_ kind: String, of id: Int) throws -> UInt16 {
        guard let port = fixedPorts?[id - 1][kind] ?? nodes.withLock({ $0[id]?.ports[kind] }) else {
            throw HarnessError(description: "node \(id) doesn't run, or has no \(kind) port")
        }
        return port
    }

    /// The Redis port of the node at `index` in `ids`, or of the next node that is alive.
    package func redisPort(from index: Int, among ids: [Int]) -> UInt16? {
        // Don't use `lazy`: it would evaluate the closure twice, and a node may die in between.
        ids.indices.map { ids[(index + $0) % ids.count] }
            .compactMap { self.isAlive($0) ? try? self.port("redis", of: $0) : nil }.first
    }

    package func url(_ id: Int) throws -> String { "http://127.0.0.1:\(try port("http", of: id))" }

    /// Throws a `HarnessError` if the node has no port, and an `HTTPClientError` otherwise.
    package func send(
        _ method: HTTPMethod, _ path: String, to id: Int, body: [UInt8]? = nil,
        headers: [(String, String)] = [], limit: Duration = HangLimit.step
    ) async throws -> HTTPClientAnswer {
        let request = HTTPClientRequest(
            method, try url(id) + path, fields: headers.map { (name: $0.0, value: $0.1) },
            body: body.map { .bytes($0) } ?? .none)
        return try await HTTPClient.shared.send(request, timeout: limit)
    }

    /// A metric without labels.
    package func metric(_ name: String, of id: Int) async throws -> Int {
        let lines = try await send(.get, "/metrics", to: id).text.split(separator: "\n")
        let value = lines.first { $0.hasPrefix(name + " ") }?.dropFirst(name.count + 1)
        guard let number = value.flatMap({ Int($0) }) else {
            throw HarnessError(description: "node \(id) has no metric \(name)")
        }
        return number
    }

    /// Waits until these nodes, or all that run, answer `/readyz` with 200.
    ///
    /// - `isExcused`: whether a node needn't be waited for any more.
    package func waitUntilReady(
        _ ids: [Int]? = nil, isExcused: (Int) -> Bool = { _ in false }
    ) async throws {
        for id in ids ?? running {
            var answer: HTTPClientAnswer?
            do {
                try await waitFor("node \(id) to be ready") {
                    answer = try? await send(.get, "/readyz", to: id, limit: .seconds(2))
                    return answer?.status == 200 || isExcused(id)
                }
            } catch let error as HarnessError {
                let log = (try? process(id).errors.suffix(1_000)) ?? ""
                throw HarnessError(
                    description: "\(error); the last answer was \(answer?.text ?? "none"); "
                        + "its log ends with: \(log)")
            }
        }
    }
}

extension HTTPClientAnswer {
    package var text: String { String(decoding: body, as: UTF8.self) }
}

import Foundation
import KraftConsole
import KraftHTTPClient
import Synchronization

/// `kraft-node` processes in their own folder, with a proxy between each pair of them.
final class ChaosCluster: Sendable {
    struct Trouble: Error, CustomStringConvertible { var description: String }

    /// The nodes are numbered from 1 to this.
    let count: Int
    /// How many of them begin the cluster. The others join it later.
    let founders: Int
    let network: ProxyNetwork
    let groups: Int
    private let leaseMilliseconds: Int
    /// More flags of `kraft-node run`.
    private let flags: [String]
    private let folder: URL
    private let peerPorts: [UInt16]
    private let httpPorts: [UInt16]
    private let redisPorts: [UInt16]
    private let running = Mutex<[Int: Running]>([:])
    /// Of the nodes that don't run `executable`.
    private let programs = Mutex<[Int: URL]>([:])
    private let roster: Mutex<Roster>

    private struct Running: @unchecked Sendable {
        var process: Process
        /// The node ends when this closes, whatever happens to this process.
        var lifeline: Pipe
    }

    private struct Roster {
        /// The nodes that belong to the cluster.
        var members: Set<Int>
        /// Those that didn't begin it, or came back with an empty folder. They are known by their own
        /// addresses.
        var joined: Set<Int> = []
    }

    /// - `founders`: how many nodes begin the cluster; all, if nil.
    init(
        nodes: Int, founders: Int? = nil, groups: Int, leaseMilliseconds: Int, flags: [String] = []
    ) throws {
        count = nodes
        self.founders = founders ?? nodes
        roster = Mutex(Roster(members: Set(1...self.founders)))
        self.groups = groups
        self.leaseMilliseconds = leaseMilliseconds
        self.flags = flags
        folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("kraft-chaos-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let ports = Loopback.freePorts(3 * nodes)
        peerPorts = Array(ports.prefix(nodes))
        httpPorts = Array(ports[nodes..<2 * nodes])
        redisPorts = Array(ports.suffix(nodes))
        network = try ProxyNetwork(peerPorts: peerPorts)
    }

    func url(_ node: Int) -> String { "http://127.0.0.1:\(httpPorts[node - 1])" }
    func redisPort(_ node: Int) -> UInt16 { redisPorts[node - 1] }
    func peerAddress(_ node: Int) -> String { "127.0.0.1:\(peerPorts[node - 1])" }

    /// The folder with all of a node's data.
    func dataFolder(_ node: Int) -> URL { folder.appendingPathComponent("node-\(node)") }
    /// For the tool's own files.
    var scratchFolder: URL { folder }
    func logFile(_ node: Int) -> URL { folder.appendingPathComponent("node-\(node).log") }

    func noteRejoined(_ node: Int) { roster.withLock { _ = $0.joined.insert(node) } }

    /// The exit code of a node that has ended by itself; nil while it is running.
    func exitCode(_ node: Int) -> Int32? {
        running.withLock { running in
            guard let process = running[node]?.process, !process.isRunning else { return nil }
            return process.exitCode
        }
    }

    func start() async throws {
        for node in members { try launch(node) }
        try await waitUntilReady()
    }

    /// The `kraft-node` that was built with this tool.
    static var executable: URL {
        URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath()
            .deletingLastPathComponent().appendingPathComponent("kraft-node")
    }

    func program(of node: Int) -> URL { programs.withLock { $0[node] } ?? ChaosCluster.executable }

    /// Sets the `kraft-node` with which a node is started from now on.
    func use(_ program: URL, on node: Int) { programs.withLock { $0[node] = program } }

    private func launch(_ node: Int) throws {
        let process = Process()
        process.executableURL = program(of: node)
        let peers = (1...founders).map { peer in
            let port = peer == node ? peerPorts[node - 1] : network.port(from: node, to: peer)
            return "\(peer)=127.0.0.1:\(port)"
        }
        let others = (1...count).filter { $0 != node }.map { peerAddress($0) }
        let entry =
            roster.withLock { $0.joined.contains(node) }
            ? ["--join", others.joined(separator: ",")]
            : ["--peers", peers.joined(separator: ","), "--groups", "\(groups)"]
        process.arguments =
            [
                "run", "--id", "\(node)", "--data-dir", dataFolder(node).path,
                "--listen", peerAddress(node), "--http", "127.0.0.1:\(httpPorts[node - 1])",
                "--redis", "127.0.0.1:\(redisPorts[node - 1])",
                "--cluster-id", "chaos", "--log-level", "warning", "--die-with-stdin",
            ] + entry + flags
        if leaseMilliseconds > 0 {
            process.arguments?.append(contentsOf: ["--lease-ms", "\(leaseMilliseconds)"])
        }
        process.environment = ProcessInfo.processInfo.environment
            .filter { !$0.key.hasPrefix("KRAFT_") }
        let lifeline = Pipe()
        process.standardInput = lifeline
        process.standardOutput = FileHandle.nullDevice
        let log = logFile(node)
        if !FileManager.default.fileExists(atPath: log.path) {
            _ = FileManager.default.createFile(atPath: log.path, contents: nil)
        }
        let handle = try FileHandle(forWritingTo: log)
        _ = try handle.seekToEnd()
        process.standardError = handle
        try process.run()
        running.withLock { $0[node] = Running(process: process, lifeline: lifeline) }
    }

    func waitUntilReady() async throws {
        let deadline = ContinuousClock.now + .seconds(30)
        for node in members {
            while isMember(node) {
                let request = HTTPClientRequest(.get, url(node) + "/readyz")
                let answer = try? await HTTPClient.shared.send(request, timeout: .seconds(2))
                if answer?.status == 200 { break }
                guard ContinuousClock.now < deadline else {
                    let reason = answer.map { String(decoding: $0.body, as: UTF8.self) }
                    throw await trouble(
                        waitingFor: "node \(node) to be ready; the last answer was "
                            + "\(reason ?? "none"); its log ends with: \(logTail(node))")
                }
                try await Task.sleep(for: .milliseconds(50))
            }
        }
    }

    func logTail(_ node: Int) -> String {
        String((try? String(contentsOf: logFile(node), encoding: .utf8))?.suffix(1_000) ?? "")
    }

    /// Sends a request to a node.
    func ask(
        _ method: HTTPMethod, _ path: String, of node: Int, body: String? = nil,
        fields: [(name: String, value: String)] = []
    ) async throws -> (status: Int, body: String) {
        let request = HTTPClientRequest(
            method, url(node) + path, fields: fields,
            body: body.map { .bytes(Array($0.utf8)) } ?? .none)
        let answer = try await HTTPClient.shared.send(request, timeout: .seconds(10))
        return (answer.status, String(decoding: answer.body, as: UTF8.self))
    }

    // MARK: Members

    /// The nodes that belong to the cluster now, ascending.
    var members: [Int] { roster.withLock { $0.members.sorted() } }
    func isMember(_ node: Int) -> Bool { roster.withLock { $0.members.contains(node) } }

    /// Starts a node with an empty folder, which joins the cluster.
    func admit(_ node: Int) throws {
        try? FileManager.default.removeItem(at: dataFolder(node))
        roster.withLock { roster in
            roster.members.insert(node)
            roster.joined.insert(node)
        }
        try launch(node)
    }

    /// Ends a node that has left the cluster.
    func dismiss(_ node: Int) {
        roster.withLock { _ = $0.members.remove(node) }
        kill(node)
    }

    // MARK: Faults and healing

    private func take(_ node: Int) -> Running? {
        running.withLock { $0.removeValue(forKey: node) }
    }

    func kill(_ node: Int) {
        guard let node = take(node) else { return }
        Foundation.kill(node.process.processIdentifier, SIGKILL)
        node.process.waitUntilExit()
    }

    func signal(_ node: Int, isStopped: Bool) {
        let process = running.withLock { $0[node]?.process.processIdentifier }
        guard let process else { return }
        Foundation.kill(process, isStopped ? SIGSTOP : SIGCONT)
    }

    /// Returns the node's exit code; nil if it wasn't started.
    @discardableResult
    func terminate(_ node: Int) async -> Int32? {
        guard let node = take(node) else { return nil }
        node.process.terminate()
        for _ in 0..<1_200 where node.process.isRunning {
            try? await Task.sleep(for: .milliseconds(10))
        }
        if node.process.isRunning { Foundation.kill(node.process.processIdentifier, SIGKILL) }
        node.process.waitUntilExit()
        return node.process.exitCode
    }

    func restart(_ node: Int) async {
        // It may have left the cluster meanwhile, and even have joined it again.
        guard isMember(node), !isRunning(node) else { return }
        do { try launch(node) } catch { say("chaos: node \(node) can't be started: \(error)") }
        if !isMember(node) { kill(node) }
    }

    private func isRunning(_ node: Int) -> Bool {
        running.withLock { $0[node]?.process.isRunning ?? false }
    }

    /// Heals all links, starts the nodes that are down, and waits until all are ready.
    func heal() async throws {
        network.heal()
        for node in members {
            signal(node, isStopped: false)
            if !isRunning(node) {
                _ = take(node)
                try launch(node)
            }
        }
        try await waitUntilReady()
    }

    /// Ends everything and removes the folder. May be called twice.
    func destroy() {
        for node in 1...count { kill(node) }
        network.close()
        try? FileManager.default.removeItem(at: folder)
    }
}

extension Process {
    /// As a shell reports it.
    fileprivate var exitCode: Int32 {
        terminationReason == .exit ? terminationStatus : 128 + terminationStatus
    }
}

extension ChaosCluster.Trouble {
    /// Nodes can answer and log any amount.
    private static let partLimit = 1_500

    /// For a run that gives up: what it has waited for, and how each node is.
    init(waitingFor what: String, _ states: [(node: Int, state: String)]) {
        var text = "gave up waiting for \(what.prefix(Self.partLimit))"
        for (node, state) in states {
            text += "\n  node \(node): \(state.prefix(Self.partLimit))"
        }
        self.init(description: text)
    }
}

import Foundation
import KraftHTTPClient
import KraftHarness
import Synchronization

/// `kraft-node` processes in their own folder, with a proxy between each pair of them.
final class ChaosCluster: Sendable {
    /// The nodes are numbered from 1 to this.
    let count: Int
    /// How many of them begin the cluster. The others join it later.
    let founders: Int
    let network: ProxyNetwork
    let groups: Int
    let nodes: LocalCluster
    /// Of the nodes that don't run the `kraft-node` that was built with this tool.
    private let programs = Mutex<[Int: String]>([:])
    private let environments = Mutex<[Int: [String: String]]>([:])
    private let roster: Mutex<Roster>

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
        let lease = leaseMilliseconds > 0 ? ["--lease-ms", "\(leaseMilliseconds)"] : []
        self.nodes = LocalCluster(
            "chaos", nodes: nodes, founders: founders, groups: groups,
            flags: ["--log-level", "warning"] + flags + lease, fixesPorts: true,
            try Remains("kraft-chaos"))
        self.nodes.remains.endOnSignals()
        network = try ProxyNetwork(peerPorts: self.nodes.ports)
    }

    /// The folder with all of a node's data.
    func dataFolder(_ node: Int) -> URL { URL(fileURLWithPath: nodes.dataFolder(node)) }
    /// For the tool's own files.
    var scratchFolder: URL { URL(fileURLWithPath: nodes.directory) }

    func noteRejoined(_ node: Int) { roster.withLock { _ = $0.joined.insert(node) } }

    /// The exit code of a node that has ended by itself; nil while it is running.
    func exitCode(_ node: Int) -> Int32? { try? nodes.process(node).exitStatus }

    func start() async throws {
        for node in members { try launch(node) }
        try await waitUntilReady()
    }

    func program(of node: Int) -> String {
        programs.withLock { $0[node] } ?? NodeProcess.executable
    }

    /// Sets the `kraft-node` with which a node is started from now on.
    func use(_ program: String, on node: Int) { programs.withLock { $0[node] = program } }

    /// For the node's later starts.
    func set(_ environment: [String: String], asEnvironmentOf node: Int) {
        environments.withLock { $0[node] = environment }
    }

    private func launch(_ node: Int) throws {
        let entry =
            roster.withLock { $0.joined.contains(node) }
            ? nodes.joining(node)
            : nodes.founding { peer in
                peer == node
                    ? nodes.peerAddress(node) : "127.0.0.1:\(network.port(from: node, to: peer))"
            }
        try nodes.launch(
            node, arguments: nodes.base(node) + entry, program: program(of: node),
            environment: environments.withLock { $0[node] ?? [:] })
    }

    func waitUntilReady() async throws {
        do {
            try await nodes.waitUntilReady(members) { !isMember($0) }
        } catch {
            throw await failure(waitingFor: "the nodes: \(error)")
        }
    }

    /// Sends a request to a node.
    func ask(
        _ method: HTTPMethod, _ path: String, of node: Int, body: String? = nil
    ) async throws -> (status: Int, body: String) {
        let answer = try await nodes.send(
            method, path, to: node, body: body.map { Array($0.utf8) }, limit: .seconds(10))
        return (answer.status, answer.text)
    }

    /// To a node's Redis port.
    func wire(to node: Int) -> CommandWire {
        RedisConnection.wire { [nodes] _ in try? nodes.port("redis", of: node) }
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

    func kill(_ node: Int) { try? nodes.kill9(node) }

    func signal(_ node: Int, isStopped: Bool) {
        try? nodes.process(node).send(signal: isStopped ? SIGSTOP : SIGCONT)
    }

    /// Returns the node's exit code; nil if it wasn't started, or had to be killed.
    @discardableResult
    func terminate(_ node: Int) async -> Int32? {
        try? await nodes.terminate(node, within: .seconds(12))
    }

    func restart(_ node: Int) async {
        // It may have left the cluster meanwhile, and even have joined it again.
        guard isMember(node), !nodes.isAlive(node) else { return }
        do { try launch(node) } catch { say("chaos: node \(node) can't be started: \(error)") }
        if !isMember(node) { kill(node) }
    }

    /// Heals all links, starts the nodes that are down, and waits until all are ready.
    func heal() async throws {
        network.heal()
        for node in members {
            signal(node, isStopped: false)
            if !nodes.isAlive(node) { try launch(node) }
        }
        try await waitUntilReady()
    }

    /// Ends everything and removes the folder. May be called twice.
    func destroy() {
        nodes.remains.end()
        network.close()
    }
}

extension HarnessError {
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

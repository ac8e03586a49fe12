import Foundation
import KraftHarness

/// Nodes on loopback, each in its own process.
struct BenchCluster: Sendable {
    private(set) var nodes: [BenchNode]
    private var setups: [NodeSetup]
    private let remains: Remains

    /// Starts the nodes. Returns when all of them listen.
    ///
    /// - `loops`: the number per node, including the shared one.
    /// - `farDelayMilliseconds`: puts the last node into another datacenter, this far away in each
    ///   direction. Placement is then automatic.
    static func start(
        in folder: String, nodes count: Int = 3, loops: Int = 1, leaseMilliseconds: Int = 0,
        gatherMicroseconds: Int = 0, farDelayMilliseconds: Int? = nil, datacenter: String? = nil,
        _ remains: Remains
    ) async throws -> BenchCluster {
        // Grouped by loop, then by node.
        let ports = FreePorts.find(count * loops)
        var peers = (0..<loops).map { loop in
            Dictionary(
                uniqueKeysWithValues: (0..<count).map {
                    (UInt32($0 + 1), "127.0.0.1:\(ports[loop * count + $0])")
                })
        }
        let listens: [UInt32: String] = peers[0]
        if let delay: Int = farDelayMilliseconds {
            // The node with the lower id dials, so all links of the last node pass this proxy.
            let proxy: UInt16 = try DelayProxy.start(to: ports[count - 1], delayMilliseconds: delay)
            peers[0][UInt32(count)] = "127.0.0.1:\(proxy)"
        }
        let setups = listens.sorted { $0.key < $1.key }.map { id, address in
            var setup = NodeSetup(
                node: id, dataDirectory: "\(folder)/node-\(id)", listen: address, peers: peers[0],
                leaseMilliseconds: leaseMilliseconds, gatherMicroseconds: gatherMicroseconds)
            setup.datacenter = datacenter
            if farDelayMilliseconds != nil {
                // Placement spreads voters over datacenters, so each near node has its own.
                setup.datacenter = id == count ? FarNode.datacenter : "near-\(id)"
            }
            for (place, name) in adapters(loops).enumerated() {
                guard let name, let listen = peers[place][id] else { continue }
                setup.adapters.append(
                    AdapterSetup(name: name, listen: listen, peers: peers[place]))
            }
            return setup
        }
        let nodes = try setups.map { try BenchNode($0, remains) }
        for node in nodes { _ = try await node.nextAnswer() }
        return BenchCluster(nodes: nodes, setups: setups, remains: remains)
    }

    /// Starts a further node, which joins the cluster. Returns when it listens.
    mutating func grow(in folder: String) async throws {
        var setup: NodeSetup = setups[0]
        setup.node = UInt32(nodes.count + 1)
        setup.dataDirectory = "\(folder)/node-\(setup.node)"
        setup.listen = "127.0.0.1:\(FreePorts.find(1)[0])"
        setup.peers = [:]
        setup.join = setups.map(\.listen)
        setups.append(setup)
        nodes.append(try BenchNode(setup, remains))
        _ = try await nodes[nodes.count - 1].nextAnswer()
    }

    /// Ends the node at a place. Its folder stays.
    func stop(_ place: Int) async {
        // The node answers by exiting.
        _ = try? await nodes[place].ask(.quit)
    }

    /// Kills the node at a place, as a crash would. Its folder stays.
    func kill(_ place: Int) { nodes[place].kill() }

    /// Starts a stopped node again. Returns when it listens.
    mutating func restart(_ place: Int) async throws {
        nodes[place] = try BenchNode(setups[place], remains)
        _ = try await nodes[place].nextAnswer()
    }

    /// Sends each node its order at the same time. The answers are in the nodes' order.
    func ask(_ order: (_ place: Int) -> Order) async throws -> [Answer] {
        let orders = nodes.indices.map(order)
        return try await withThrowingTaskGroup(of: (Int, Answer).self) { tasks in
            for place in nodes.indices {
                tasks.addTask { (place, try await nodes[place].ask(orders[place])) }
            }
            var answers: [Int: Answer] = [:]
            for try await (place, answer) in tasks { answers[place] = answer }
            return nodes.indices.compactMap { answers[$0] }
        }
    }

    func ask(_ order: Order) async throws -> [Answer] { try await ask { _ in order } }

    func marks(isStart: Bool) async throws -> [Mark] {
        try await ask(.mark(isStart: isStart)).map { answer in
            guard case .mark(let mark) = answer else { throw BenchFailure("no mark") }
            return mark
        }
    }

    /// The average memory of a node.
    func residentBytes() async throws -> Double {
        let marks = try await marks(isStart: false)
        return marks.reduce(0) { $0 + Double($1.usage.residentBytes) } / Double(nodes.count)
    }

    /// Stops all clients.
    func drain() async throws -> [ClientTally] {
        try await ask(.drain).flatMap { answer in
            guard case .drained(let tallies) = answer else { throw BenchFailure("no tallies") }
            return tallies
        }
    }

    /// The names of a node's loops; the shared one has none.
    static func adapters(_ loops: Int) -> [String?] {
        [nil] + (1..<loops).map { "loop-\($0 + 1)" }
    }

    /// Creates groups on all nodes, spread over their loops. Waits until each has one leader that
    /// all nodes know.
    func create(
        _ names: [String], _ machine: MachineSetup = .init(), loops: Int = 1
    ) async throws {
        for (place, adapter) in BenchCluster.adapters(loops).enumerated() {
            // Spread the groups that each node leads over all its loops, too.
            let share = names.enumerated().filter { $0.offset / nodes.count % loops == place }
            _ = try await ask(
                .create(groups: share.map(\.element), machine: machine, adapter: adapter))
        }
        try await awaitLeaders(names.count)
    }

    /// Waits until this many groups each have one leader that all nodes know.
    func awaitLeaders(_ count: Int) async throws {
        // A leader may be deposed while the other nodes are asked. Then ask again.
        for _ in 0..<100 {
            let leading = try await ask(.awaitLeaders).reduce(0) { sum, answer in
                guard case .leading(let groups) = answer else { return sum }
                return sum + groups
            }
            if leading == count { return }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw BenchFailure("some groups did not get a leader")
    }

    static func groupNames(_ count: Int) -> [String] {
        (0..<count).map { "bench-\($0)" }
    }
}

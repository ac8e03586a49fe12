import Foundation

/// Three `kraft-node` processes with durable logs, as operators start them.
struct ServerNodes: Sendable {
    private static let count = 3
    private static let patience: Duration = .seconds(30)

    /// Of the Redis interface, by node.
    let redisPorts: [UInt16]
    private let httpPorts: [UInt16]
    private let processes: [Int32]
    /// A node ends when its pipe closes, whatever happens to this process.
    private let lifelines: [Pipe]

    /// Returns when all nodes are ready.
    static func start(
        groups: Int, in folder: String, _ remains: Remains
    ) async throws -> ServerNodes {
        let executable =
            (BenchNode.executable as NSString).deletingLastPathComponent + "/kraft-node"
        guard FileManager.default.isExecutableFile(atPath: executable) else {
            throw BenchFailure("there is no \(executable): build kraft-node, too")
        }
        let ports = FreePorts.find(3 * count)
        let peers = (0..<count).map { "\($0 + 1)=127.0.0.1:\(ports[$0])" }.joined(separator: ",")
        var (processes, lifelines) = ([Int32](), [Pipe]())
        for place in 0..<count {
            let (process, lifeline) = (Process(), Pipe())
            process.executableURL = URL(fileURLWithPath: executable)
            process.arguments = [
                "run", "--id", "\(place + 1)", "--data-dir", "\(folder)/node-\(place + 1)",
                "--listen", "127.0.0.1:\(ports[place])",
                "--http", "127.0.0.1:\(ports[count + place])",
                "--redis", "127.0.0.1:\(ports[2 * count + place])", "--cluster-id", "bench",
                "--peers", peers, "--groups", "\(groups)", "--router", "range",
                "--placement", "manual", "--log-level", "warning", "--die-with-stdin",
            ]
            process.standardInput = lifeline
            process.standardOutput = FileHandle.nullDevice
            try remains.start(process)
            processes.append(process.processIdentifier)
            lifelines.append(lifeline)
        }
        let nodes = ServerNodes(
            redisPorts: Array(ports.suffix(count)), httpPorts: Array(ports[count..<2 * count]),
            processes: processes, lifelines: lifelines)
        try await nodes.wait("the nodes to be ready") {
            nodes.httpPorts.allSatisfy { nodes.get("/readyz", from: $0) != nil }
        }
        return nodes
    }

    private func wait(_ what: String, _ condition: () throws -> Bool) async throws {
        let deadline = ContinuousClock.now + ServerNodes.patience
        while try !condition() {
            guard ContinuousClock.now < deadline else {
                throw BenchFailure("waited in vain for \(what)")
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    private func get(_ path: String, from port: UInt16) -> Data? {
        try? PortConnection(port: port).get(path)
    }

    /// The CPU time that all nodes have used. 0 on systems other than Linux.
    var cpuMicroseconds: UInt64 {
        #if os(Linux)
            processes.reduce(0) { sum, process in
                var (clock, time) = (clockid_t(), timespec())
                guard clock_getcpuclockid(process, &clock) == 0, clock_gettime(clock, &time) == 0
                else { return sum }
                return sum + UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1_000
            }
        #else
            0
        #endif
    }

    // MARK: Groups

    private struct Sharding: Decodable {
        struct Share: Decodable { var start: String }
        var groups: [Share]
    }

    /// Some keys of each group.
    func keys(_ count: Int) throws -> [[String]] {
        guard let body = get("/v1/cluster/sharding", from: httpPorts[0]) else {
            throw BenchFailure("a node doesn't tell which keys its groups own")
        }
        return try JSONDecoder().decode(Sharding.self, from: body).groups.map { share in
            // The first group has no start. Its keys begin with 0.
            let start = share.start.isEmpty ? "0" : share.start
            return (0..<count).map { "\(start)-\($0)" }
        }
    }

    private struct Group: Decodable, Equatable {
        var name: String
        var digest: String?
    }

    /// Waits until each group has the same content on all nodes.
    func awaitEqualReplicas() async throws {
        try await wait("equal replicas") {
            let groups = try httpPorts.map { port in
                let body = get("/v1/groups", from: port) ?? Data("[]".utf8)
                return try JSONDecoder().decode([Group].self, from: body)
                    .sorted { $0.name < $1.name }
            }
            return !groups[0].isEmpty && groups.allSatisfy { $0 == groups[0] }
        }
    }
}

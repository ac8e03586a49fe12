import Foundation
import KraftHTTPClient
import KraftHarness

/// Three `kraft-node` processes with durable logs, as operators start them.
struct ServerNodes: Sendable {
    private static let ids = [1, 2, 3]

    /// Of the Redis interface, by node.
    let redisPorts: [UInt16]
    private let nodes: LocalCluster
    private let processes: [Int32]

    /// Returns when all nodes are ready.
    init(groups: Int, _ remains: Remains) async throws {
        let nodes = LocalCluster(
            "bench", nodes: ServerNodes.ids.count, groups: groups,
            flags: ["--router", "range", "--placement", "manual", "--log-level", "warning"],
            fixesPorts: true, errors: .inherited, remains)
        processes = try ServerNodes.ids.map { try nodes.launch($0).process.processIdentifier }
        redisPorts = try ServerNodes.ids.map { try nodes.port("redis", of: $0) }
        try await nodes.waitUntilReady()
        self.nodes = nodes
    }

    private func get(_ path: String, from id: Int) async -> Data? {
        let answer = try? await nodes.send(.get, path, to: id)
        return answer.flatMap { $0.status == 200 ? Data($0.body) : nil }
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
    func keys(_ count: Int) async throws -> [[String]] {
        guard let body = await get("/v1/cluster/sharding", from: 1) else {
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
        try await waitFor("equal replicas") {
            var groups: [[Group]] = []
            for id in ServerNodes.ids {
                let body = await get("/v1/groups", from: id) ?? Data("[]".utf8)
                groups.append(
                    try JSONDecoder().decode([Group].self, from: body).sorted { $0.name < $1.name })
            }
            return !groups[0].isEmpty && groups.allSatisfy { $0 == groups[0] }
        }
    }
}

import Foundation
import KraftHTTPClient
@_exported import KraftHarness
import KraftServer

/// An answer as a client sees it.
typealias Answer = HTTPClientAnswer

extension NodeProcess {
    typealias Problem = HarnessError
}

extension Answer {
    /// A field of a JSON object, `a.b` for one inside another.
    subscript(path: String) -> String? {
        var value = try? JSONSerialization.jsonObject(with: Data(body))
        for part in path.split(separator: ".") {
            value = (value as? [String: Any])?[String(part)]
        }
        return value.flatMap { $0 is NSNull ? nil : "\($0)" }
    }
}

/// A few real nodes on loopback, with a folder that goes when the test ends.
typealias TestCluster = LocalCluster

extension TestCluster {
    /// The timeout, in milliseconds, of requests that compute much or wait for a plan.
    static let longTimeout = 50_000
    static let longQuery = "?timeout_ms=\(longTimeout)"
    /// For tests that keep a node's loop busy, or count terms: a node that waits for a core must not
    /// count as dead.
    static let slowElections = ["--election-timeout-ms", "2000"]
    /// The timeout of the Redis port grows with the heartbeat interval, here from 2 s to 25 s.
    static let longRedisTimeout = [
        "--heartbeat-interval-ms", "3000", "--election-timeout-ms", "9000",
    ]

    /// Runs `body` with a cluster of which the given nodes (all founders, if nil) have been started;
    /// cleans up however it ends. Nothing moves by itself unless the flags say so.
    static func with(
        nodes: Int = 3, founders: Int? = nil, groups: Int = 4, flags: [String] = [],
        started: [Int]? = nil, _ body: (TestCluster) async throws -> Void
    ) async throws {
        let placement = flags.contains("--placement") ? [] : ["--placement", "manual"]
        let cluster = TestCluster(
            "test", nodes: nodes, founders: founders, groups: groups,
            flags: ["--log-level", "debug"] + placement + flags, errors: .memory, folderPrefix: "",
            try Remains("kraft-test"))
        defer { cluster.remains.end() }
        let ids = started ?? Array(1...cluster.founders)
        try await cluster.start(all: ids)
        if let first = ids.first, ids.count < cluster.founders {
            _ = try await cluster.send(.post, "/v1/cluster/init?timeout_ms=1000", to: first)
        }
        if ids.count * 2 > cluster.founders { try await cluster.waitUntilReady() }
        do { try await body(cluster) } catch let error as HarnessError {
            throw HarnessError(description: "\(error)\n\(await cluster.describeNodes())")
        }
    }

    /// What each running node says about the cluster and its groups, and the end of its log. The
    /// nodes and their logs are gone when a test has failed, so its error must carry this.
    private func describeNodes() async -> String {
        var lines: [String] = []
        for id in running {
            for path in ["/v1/cluster/explain", "/v1/groups"] {
                let answer = try? await send(.get, path, to: id, limit: .seconds(5))
                lines.append("node \(id), \(path): \(answer?.text.prefix(4_000) ?? "no answer")")
            }
            let log = (try? process(id).errors.suffix(4_000)) ?? ""
            lines.append("node \(id), the end of its log:\n\(log)")
        }
        return lines.joined(separator: "\n")
    }

    /// Runs a program with these arguments to its end. Kills it if that takes too long.
    static func command(
        _ arguments: [String], of program: String = "kraft-node",
        within limit: Duration = HangLimit.step
    ) async throws -> (status: Int32, output: String, errors: String) {
        let process = try NodeProcess(arguments, of: program)
        defer { process.destroy() }
        let status = try await process.waitForExit(limit)
        return (status, process.output, process.errors)
    }

    /// The arguments with which a node runs at another address.
    func elsewhere(_ id: Int) -> [String] {
        let (old, new) = ("127.0.0.1:\(ports[id - 1])", "127.0.0.1:\(FreePorts.find(1)[0])")
        return arguments(id).map { $0.replacingOccurrences(of: old, with: new) }
    }

    // MARK: Requests

    func put(_ key: String, _ value: String, to id: Int, query: String = "") async throws -> Answer
    {
        try await send(
            .put, "/v1/kv/\(PercentCoding.encode(key.utf8))\(query)", to: id,
            body: Array(value.utf8))
    }

    func get(_ key: String, from id: Int, query: String = "") async throws -> Answer {
        try await send(.get, "/v1/kv/\(PercentCoding.encode(key.utf8))\(query)", to: id)
    }

    func waitUntilHealthy() async throws {
        for id in running {
            _ = try await eventually("node \(id) to be healthy") {
                let health = try await self.send(.get, "/v1/health", to: id)
                return health["status"] == "healthy" ? true : nil
            }
        }
    }

    func httpPort(_ id: Int) throws -> UInt16 { try port("http", of: id) }
    func redisPort(_ id: Int) async throws -> UInt16 { try port("redis", of: id) }

    func group(_ name: String, on id: Int) async throws -> Answer {
        try await send(.get, "/v1/groups/\(name)", to: id)
    }

    /// The node that leads a group, as one node sees it.
    func leader(of group: String, seenFrom id: Int) async throws -> Int {
        try await eventually("a leader of \(group)") {
            try await self.group(group, on: id)["leader"].flatMap { Int($0) }
        }
    }

    /// Waits until all running nodes hold the same content of a group.
    func waitForEqualDigests() async throws {
        _ = try await eventually("equal digests") {
            for number in 0..<self.groups {
                var seen: Set<String> = []
                for id in self.running {
                    let group = try await self.group("kv-\(number)", on: id)
                    seen.insert("\(group["applied_index"] ?? "")/\(group["digest"] ?? "")")
                }
                guard seen.count == 1 else { return nil as Bool? }
            }
            return true
        }
    }
}

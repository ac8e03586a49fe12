import Foundation
import KraftConsole
import KraftHTTPClient

/// Compares what clients were told with what the groups hold, when nothing changes any more.
struct KeyspaceCheck {
    private static let patience: Duration = .seconds(60)
    private static let batch = 256

    let cluster: ChaosCluster
    /// The digest of a group without keys.
    let emptyDigest: String

    private struct Group: Decodable {
        var name: String
        var digest: String?
        var leader: Int?
    }

    /// A group's replica on one node.
    private struct Replica {
        var node: Int
        var digest: String?
        var keys: Int
    }

    private struct Plan: Decodable { var state: String }

    /// Called before anything is written.
    init(_ cluster: ChaosCluster) async throws {
        self.cluster = cluster
        let group = try await KeyspaceCheck.groups(of: 1, cluster).first
        guard let digest = group?.digest else {
            throw ChaosCluster.Trouble(description: "a new group has no digest")
        }
        emptyDigest = digest
    }

    private static func groups(of node: Int, _ cluster: ChaosCluster) async throws -> [Group] {
        let body = try await cluster.ask(.get, "/v1/groups", of: node).body
        return try JSONDecoder().decode([Group].self, from: Data(body.utf8))
            .sorted { $0.name < $1.name }
    }

    /// How many replicas each group must have.
    var copies: Int { cluster.founders }

    /// Waits until all nodes agree. Reports what is wrong at the end.
    ///
    /// - `existing`: how many keys there are.
    func settle(existing: Int, _ totals: CounterTotals) async throws {
        let (groups, keys) = try await settle()
        say("replicas: \(groups) groups with \(copies) equal ones each, \(keys) keys")
        if keys != existing {
            totals.report("\(existing) keys exist, but the groups hold \(keys)")
        }
    }

    /// Returns how many groups own keys, and how many keys there are.
    private func settle() async throws -> (groups: Int, keys: Int) {
        let deadline = ContinuousClock.now + KeyspaceCheck.patience
        while true {
            let problem: String
            do {
                return try await look()
            } catch {
                problem = "\(error)"
            }
            guard ContinuousClock.now < deadline else {
                throw ChaosCluster.Trouble(description: problem)
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    private func look() async throws -> (groups: Int, keys: Int) {
        func check(_ isRight: Bool, _ problem: @autoclosure () -> String) throws {
            guard isRight else { throw ChaosCluster.Trouble(description: problem()) }
        }
        var first: Sharding?
        var replicas: [String: [Replica]] = [:]
        for node in cluster.members {
            let plans = try await cluster.ask(.get, "/v1/plans", of: node).body
            let isIdle = try JSONDecoder().decode([Plan].self, from: Data(plans.utf8))
                .allSatisfy { $0.state != "running" }
            try check(isIdle, "node \(node) has plans that don't end: \(plans)")
            guard let sharding = await cluster.sharding(seenBy: node) else {
                throw ChaosCluster.Trouble(description: "node \(node) doesn't answer")
            }
            try check(sharding.isWhole, "node \(node) sees gaps between the groups: \(sharding)")
            try check(
                sharding.hasSameOwners(as: first ?? sharding),
                "nodes see different owners: \(first ?? sharding), \(node): \(sharding)")
            first = first ?? sharding
            for group in try await KeyspaceCheck.groups(of: node, cluster) {
                if let share = sharding.groups.first(where: { $0.name == group.name }) {
                    replicas[group.name, default: []].append(
                        Replica(node: node, digest: group.digest, keys: share.keys))
                } else {
                    // A replica that was away when its group went to other nodes has old keys, and no leader.
                    try check(
                        group.digest == emptyDigest || group.leader == nil,
                        "\(group.name) owns no keys, but has some on node \(node)")
                }
            }
        }
        var keys = 0
        let owners = first?.owners ?? []
        for owner in owners {
            let found = replicas[owner] ?? []
            try check(
                found.count == copies,
                "\(owner) is on the nodes \(found.map(\.node)), not on \(copies)")
            try check(
                found.allSatisfy { $0.digest != nil && $0.digest == found[0].digest },
                "the replicas of \(owner) differ: \(found)")
            keys += found[0].keys
        }
        return (owners.count, keys)
    }

    // MARK: Keys

    /// Reads all counters, and reports what is wrong. Returns how many exist.
    func read(_ books: [CounterBook], _ totals: CounterTotals) async throws -> Int {
        let counters = books.flatMap(\.counters)
        let replies = try await ask("GET", counters.map(\.name))
        var existing = 0
        for (counter, reply) in zip(counters, replies) {
            var value = 0
            if case .number(let number) = reply {
                value = number
                existing += 1
            }
            if let problem = counter.problem(value) { totals.report(problem) }
        }
        return existing
    }

    /// How many of these keys exist.
    func count(_ keys: [String]) async throws -> Int {
        try await ask("EXISTS", keys).reduce(0) { sum, reply in
            if case .number(let number) = reply { sum + number } else { sum }
        }
    }

    /// Asks the nodes in turn. Each key gets an answer.
    private func ask(_ command: String, _ keys: [String]) async throws -> [RedisSocket.Reply] {
        try await withCheckedThrowingContinuation { continuation in
            Thread.detachNewThread { [cluster] in
                continuation.resume(
                    with: Result { try KeyspaceCheck.ask(command, keys, of: cluster) })
            }
        }
    }

    private static func ask(
        _ command: String, _ keys: [String], of cluster: ChaosCluster
    ) throws -> [RedisSocket.Reply] {
        let nodes = cluster.members
        let sockets = nodes.compactMap { RedisSocket(port: cluster.redisPort($0)) }
        guard sockets.count == nodes.count else {
            throw ChaosCluster.Trouble(description: "a node's Redis port can't be reached")
        }
        // Nodes without any replica of a group learn a moment later that it was split.
        let deadline = ContinuousClock.now + patience
        var replies: [RedisSocket.Reply] = []
        for (number, start) in stride(from: 0, to: keys.count, by: batch).enumerated() {
            let part = Array(keys[start..<min(keys.count, start + batch)])
            while true {
                let answers = sockets[number % sockets.count].ask(command, part)
                guard answers.count == part.count else {
                    throw ChaosCluster.Trouble(description: "a node stopped answering \(command)")
                }
                guard let (key, reason) = refusal(part, answers) else {
                    replies += answers
                    break
                }
                guard ContinuousClock.now < deadline else {
                    throw ChaosCluster.Trouble(description: "\(key) can't be read: \(reason)")
                }
                Thread.sleep(forTimeInterval: 0.1)
            }
        }
        return replies
    }

    private static func refusal(
        _ keys: [String], _ answers: [RedisSocket.Reply]
    ) -> (key: String, reason: String)? {
        for (key, answer) in zip(keys, answers) {
            if case .refused(let reason) = answer { return (key, reason) }
        }
        return nil
    }
}

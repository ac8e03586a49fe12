import Foundation
import KraftHTTPClient
import KraftHarness

/// Compares what clients were told with what the groups hold, when nothing changes any more.
struct KeyspaceCheck {
    private static let timeLimit: Duration = .seconds(60)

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
            throw HarnessError(description: "a new group has no digest")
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
    func settle(existing: Int, _ totals: WriteTally) async throws {
        let (groups, keys) = try await settle()
        say("replicas: \(groups) groups with \(copies) equal ones each, \(keys) keys")
        if keys != existing {
            totals.report("\(existing) keys exist, but the groups hold \(keys)")
        }
    }

    /// Returns how many groups own keys, and how many keys there are.
    private func settle() async throws -> (groups: Int, keys: Int) {
        let deadline = ContinuousClock.now + KeyspaceCheck.timeLimit
        while true {
            let problem: String
            do {
                return try await look()
            } catch {
                problem = "\(error)"
            }
            guard ContinuousClock.now < deadline else {
                throw HarnessError(description: problem)
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    private func look() async throws -> (groups: Int, keys: Int) {
        func check(_ isRight: Bool, _ problem: @autoclosure () -> String) throws {
            guard isRight else { throw HarnessError(description: problem()) }
        }
        var first: Sharding?
        var replicas: [String: [Replica]] = [:]
        for node in cluster.members {
            let plans = try await cluster.ask(.get, "/v1/plans", of: node).body
            let isIdle = try JSONDecoder().decode([Plan].self, from: Data(plans.utf8))
                .allSatisfy { $0.state != "running" }
            try check(isIdle, "node \(node) has plans that don't end: \(plans)")
            guard let sharding = await cluster.sharding(seenBy: node) else {
                throw HarnessError(description: "node \(node) doesn't answer")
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
    func read(_ books: [WriteLedger], _ totals: WriteTally) async -> Int {
        // Nodes without any replica of a group learn a moment later that it was split.
        let found = await Readback.of(
            books, through: cluster.members, timeLimit: KeyspaceCheck.timeLimit
        ) { [cluster] in cluster.wire(to: $0) }
        for example in found.examples { totals.report(example) }
        return found.existing
    }

    /// How many of these keys exist.
    func count(_ keys: [String]) async throws -> Int {
        try await eventually("a count of \(keys.count) keys", within: KeyspaceCheck.timeLimit) {
            let replies = await onThread { [cluster] in
                cluster.wire(to: cluster.members[0])(keys.map { ["EXISTS", $0] }) ?? []
            }
            guard replies.count == keys.count, !replies.contains(where: \.isError) else {
                return nil
            }
            return replies.count { $0 == .number(1) }
        }
    }
}

import Foundation
import KraftHarness
import Synchronization

/// Upgrades a cluster node by node, as an operator would. On the way, groups are split, and the first node
/// goes back to the old program and forward again. At the end the old program must refuse the folders
/// if the format has changed, and otherwise still run on them.
final class UpgradeOperator: Sendable {
    /// For what nodes do in a moment.
    private static let timeLimit: Duration = .seconds(30)

    private let cluster: ChaosCluster
    private let old: String
    private let attempts: Attempts
    private let operations: Int
    private let deadline: ContinuousClock.Instant
    private let hasEnded = Atomic(false)

    /// - `operations`: how many of `attempts` are answered between two steps.
    init(
        cluster: ChaosCluster, old: String, attempts: Attempts, operations: Int,
        deadline: ContinuousClock.Instant
    ) {
        (self.cluster, self.old, self.attempts) = (cluster, old, attempts)
        (self.operations, self.deadline) = (operations, deadline)
    }

    var isDone: Bool { hasEnded.load(ordering: .relaxed) }

    func run() async throws {
        defer { hasEnded.store(true, ordering: .relaxed) }
        let (today, last) = (NodeProcess.executable, cluster.count)
        try await letClientsWork()
        for node in cluster.members {
            try await wait(for: "node \(node) to take a snapshot") {
                try await cluster.nodes.metric("kraft_snapshots_total", of: node) > 0
            }
        }
        try await restart(1, with: today, "is upgraded")
        let formats = try await learnFormats()
        try await check(formats, lagging: Array(2...last))
        try await split(into: "part-1", through: 1)
        for node in 2..<last { try await restart(node, with: today, "is upgraded") }
        try await check(formats, lagging: [last])
        try await split(into: "part-2", through: last)
        try await restart(1, with: old, "has gone back")
        try await check(formats, lagging: [1, last])
        try await restart(1, with: today, "is upgraded again")
        try await check(formats, lagging: [last])
        try await restart(last, with: today, "is upgraded")
        try await check(formats, lagging: [])
        guard formats.old != formats.today else {
            try await restart(1, with: old, "has gone back after all were upgraded")
            return try await check(formats, lagging: [1])
        }
        try await stop(1)
        try await expectRefusal(by: 1)
        try await start(1, with: today, "runs again")
    }

    // MARK: Steps

    private func restart(_ node: Int, with program: String, _ outcome: String) async throws {
        try await stop(node)
        try await start(node, with: program, outcome)
    }

    private func stop(_ node: Int) async throws {
        let code = await cluster.terminate(node)
        guard code == 0 else {
            throw HarnessError(
                description: "node \(node) ended with \(code ?? -1), not with 0: "
                    + cluster.words(of: node, from: 0).joined(separator: "\n").suffix(1_000))
        }
        try await letClientsWork()
    }

    private func start(_ node: Int, with program: String, _ outcome: String) async throws {
        let begin = ContinuousClock.now
        cluster.use(program, on: node)
        await cluster.restart(node)
        try await cluster.waitUntilReady()
        let took = Int((.now - begin) / .milliseconds(1))
        try await letClientsWork()
        let installed = try await cluster.nodes.metric("kraft_snapshots_installed_total", of: node)
        say("node \(node) \(outcome): ready after \(took) ms, got \(installed) snapshots")
    }

    private func expectRefusal(by node: Int) async throws {
        cluster.use(old, on: node)
        await cluster.restart(node)
        // Higher codes stand for signals, that is, for a crash.
        guard let code = await cluster.waitForExit(node, within: UpgradeOperator.timeLimit),
            (1..<128).contains(code)
        else {
            throw HarnessError(description: "the old program doesn't refuse node \(node)'s folder")
        }
        say("node \(node) can't go back any more, and ends with \(code): \(cluster.lastWord(node))")
    }

    /// Splits the group with the most keys.
    private func split(into name: String, through node: Int) async throws {
        let groups = await cluster.sharding(seenBy: node)?.groups
        guard let group = groups?.max(by: { $0.keys < $1.keys })?.name else {
            throw await cluster.failure(waitingFor: "node \(node) to list the groups")
        }
        let keys = KeyspaceOperator(cluster: cluster, changes: 1, seed: 0)
        var asked = node
        guard await keys.perform(.split(group, into: name), through: &asked) else {
            throw HarnessError(
                description: "\(group) wasn't split: \(keys.failure ?? keys.declined.joined())")
        }
        say("\(group) is split, through node \(asked)")
        try await letClientsWork()
    }

    // MARK: Formats

    /// The newest ones that the two programs read.
    private typealias Formats = (old: Int, today: Int)

    /// Called when only the first node is upgraded.
    private func learnFormats() async throws -> Formats {
        let seen = try await ClusterFormats(of: cluster, seenBy: 1)
        guard let old = seen.format(of: cluster.count), let today = seen.format(of: 1) else {
            throw HarnessError(description: "node 1 doesn't know all formats: \(seen)")
        }
        return (old, today)
    }

    /// All upgraded nodes must know who lags, and use today's format only if nobody does.
    private func check(_ formats: Formats, lagging: [Int]) async throws {
        let end = ContinuousClock.now + UpgradeOperator.timeLimit
        let upgraded = cluster.members.filter { !lagging.contains($0) }
        for node in upgraded {
            while true {
                let seen = try await ClusterFormats(of: cluster, seenBy: node)
                let isRight =
                    seen.format == (lagging.isEmpty ? formats.today : formats.old)
                    && lagging.allSatisfy { seen.format(of: $0) == formats.old }
                    && upgraded.allSatisfy { seen.format(of: $0) == formats.today }
                if isRight {
                    if node == upgraded.last { say("  \(seen)") }
                    break
                }
                guard .now < end else {
                    throw HarnessError(
                        description: "the nodes \(lagging) lag, but node \(node) says: \(seen)")
                }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    // MARK: Waiting

    private func letClientsWork() async throws {
        let goal = attempts.answered + operations
        try await wait(for: "\(operations) answers to clients") { attempts.answered >= goal }
    }

    private func wait(for what: String, until isReached: () async throws -> Bool) async throws {
        while try await !isReached() {
            guard .now < deadline else { throw await cluster.failure(waitingFor: what) }
            try await Task.sleep(for: .milliseconds(20))
        }
    }
}

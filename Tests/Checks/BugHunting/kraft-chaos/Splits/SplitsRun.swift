import ArgumentParser
import Foundation
import KraftHarness

/// Clients write while groups are split, merged and moved, and their leaders are killed. At the end each
/// acknowledged write must be there once, each key in one group, and each group on as many nodes as it should
/// be, with equal replicas.
struct SplitsRun {
    let cluster: ChaosCluster
    let seed: UInt64
    /// How many splits, and how many merges. Nil: at random, and nodes join and leave meanwhile.
    let changes: Int?
    /// Writes per second that all clients together aim at.
    let rate: Int
    /// The maximum number of acknowledged writes.
    let operations: Int
    let seconds: Int
    let historyPath: String

    private static let counterClients = 8
    private static let sessionClients = 2
    /// The whole history of a few keys is checked for linearizability, too.
    private static let historyClients = 2

    func run() async throws {
        let check = try await KeyspaceCheck(cluster)
        let load = counterLoad()
        let totals = load.tally
        let history = SpreadHistory(cluster: cluster, seed: seed)
        let keys = KeyspaceOperator(cluster: cluster, changes: changes, seed: seed)
        let roster = changes == nil ? RosterOperator(cluster: cluster, seed: seed) : nil
        let nemesis = LeaderNemesis(cluster: cluster, seed: seed)
        let begin = ContinuousClock.now
        let end = begin + .seconds(seconds)
        let isWanted: @Sendable () -> Bool = { [operations] in
            !keys.isDone && roster?.failure == nil && ContinuousClock.now < end
                && totals.acknowledged < operations
        }
        async let counting: Void = load.write(while: isWanted)
        async let sessions = together(SplitsRun.sessionClients) { [cluster] in
            await SessionClient(number: $0, cluster: cluster, totals: totals).run(while: isWanted)
        }
        await withDiscardingTaskGroup { tasks in
            for number in 0..<SplitsRun.historyClients {
                let client = history.client(number)
                tasks.addTask { await client.run { isWanted() && !history.book.isFull } }
            }
            tasks.addTask { await nemesis.run(until: end, whileTrue: isWanted) }
            tasks.addTask { await keys.run(while: isWanted) }
            tasks.addTask { await roster?.run(while: isWanted) }
            await showProgress(while: isWanted) {
                let nodes = roster.map { "\($0.summary); " } ?? ""
                return "\(totals.summary); \(keys.summary); \(nodes)\(nemesis.summary)"
            }
        }
        await counting
        let books = await sessions + load.books
        let took = ContinuousClock.now - begin
        say("keys: \(keys.summary)")
        for reason in keys.declined { say("  declined: \(reason)") }
        if let roster { say("nodes: \(roster.summary)") }
        say("faults: \(nemesis.summary)")
        let perSecond = Int(Double(totals.acknowledged) / (took / .seconds(1)))
        say("writes: \(perSecond)/s; \(totals.summary)")
        for failure in [keys.failure, roster?.failure] {
            if let failure { totals.report(failure) }
        }

        try await cluster.heal()
        let isLinearizable = try await history.check(
            reader: SplitsRun.historyClients, path: historyPath)
        try await compare(check, books, history, totals)
        for problem in totals.problems { say("WRONG: \(problem)") }
        let isRight = totals.problems.isEmpty && isLinearizable && totals.acknowledged > 0
        let name = roster == nil ? "splits" : "placement"
        let nodes = roster.map { "\($0.joinCount) joins, \($0.leaveCount) leaves, " } ?? ""
        say(
            "summary: chaos-\(name) \(totals.acknowledged) writes, \(keys.count(.split)) splits, "
                + "\(keys.count(.merge)) merges, \(keys.count(.move)) moves, \(nodes)"
                + "\(nemesis.total) kills, \(took.components.seconds) s: "
                + (isRight ? "linearizable, nothing lost or done twice" : "WRONG"))
        guard isRight else { throw ExitCode(1) }
    }

    private func compare(
        _ check: KeyspaceCheck, _ books: [WriteLedger], _ history: SpreadHistory,
        _ totals: WriteTally
    ) async throws {
        do {
            let existing = try await check.read(books, totals) + check.count(history.keys)
            try await check.settle(existing: existing, totals)
        } catch let failure as HarnessError {
            totals.report(failure.description)
        }
    }

    /// Clients that increment counters through the Redis ports, many at once.
    private func counterLoad() -> WriteLoad {
        let (counters, batch) = (256, 64)
        let ledgers = (0..<SplitsRun.counterClients).map { client in
            WriteLedger(counters: counters) { SpreadKey.name($0, of: "c\(client)") }
        }
        // With the limit, clients don't flood nodes that have just come back.
        let pace = WriteLoad.Pace(batch: batch, rate: rate, lagLimit: .seconds(5))
        return WriteLoad(ledgers, pace) { [cluster] client in
            // Each node gets requests for all groups.
            RedisConnection.wire { turn in
                cluster.nodes.redisPort(
                    from: client + turn * batch / counters, among: cluster.members)
            }
        }
    }
}

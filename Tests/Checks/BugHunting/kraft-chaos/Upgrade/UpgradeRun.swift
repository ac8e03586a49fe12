import ArgumentParser
import Foundation
import KraftHarness
import KraftTestKit

/// Clients write, read and move money while a cluster is upgraded node by node. At the end each acknowledged
/// write must be there once, the replicas must be equal, and clients in sessions must have seen no error.
struct UpgradeRun {
    let cluster: ChaosCluster
    /// The `kraft-node` with which the cluster begins.
    let old: String
    let seed: UInt64
    /// How many requests in sessions are answered between two steps.
    let operations: Int
    let seconds: Int
    let historyPath: String

    /// Groups take snapshots so often that a node which was away for a step needs one.
    static let nodeFlags = [
        "--router", "range", "--snapshot-entries", "100", "--log-segment-bytes", "8388608",
    ]

    private static let sessionClients = 4
    private static let historyClients = 4
    /// These use the Redis ports, which have no sessions.
    private static let bankClients = 2
    private static let banks = (0..<30).map(Bank.init)

    private let attempts = Attempts()
    private let increments = WriteTally()
    private let transactions = WriteTally()
    private let transfers = WriteTally()

    func run() async throws {
        for node in cluster.members { cluster.use(old, on: node) }
        try await cluster.start()
        let begin = ContinuousClock.now
        let check = try await KeyspaceCheck(cluster)
        let history = SpreadHistory(cluster: cluster, seed: seed)
        let upgrade = UpgradeOperator(
            cluster: cluster, old: old, attempts: attempts, operations: operations,
            deadline: begin + .seconds(seconds))
        let isWanted: @Sendable () -> Bool = { !upgrade.isDone }
        async let counters = together(UpgradeRun.sessionClients) { number in
            await SessionClient(
                number: number, cluster: cluster, totals: increments, attempts: attempts,
                transactions: transactions
            ).run(while: isWanted)
        }
        async let accounts = together(UpgradeRun.bankClients) {
            await bankClient($0).run(while: isWanted)
        }
        async let recorded: [Void] = together(UpgradeRun.historyClients) { number in
            guard let session = await ClientSession(cluster, attempts, while: isWanted) else {
                return
            }
            await history.client(number, session: session).run(while: isWanted)
        }
        let result: Result<Void, any Error>
        do { result = .success(try await upgrade.run()) } catch { result = .failure(error) }
        let (books, bankBooks, _) = await (counters, accounts, recorded)
        say("requests in sessions: \(attempts.summary)")
        for error in attempts.errors { say("ERROR: \(error)") }
        try result.get()
        say(
            "counters: \(increments.acknowledged) increments, "
                + "\(transactions.acknowledged) transactions")
        say("bank, over Redis and without sessions: \(transfers.summary)")

        var bank = bankBooks.reduce(into: BankBook()) { $0.add($1) }
        let isLinearizable = try await history.check(
            reader: UpgradeRun.historyClients, path: historyPath)
        let existing =
            try await check.read(books, increments) + check.count(history.keys)
            + bankClient(UpgradeRun.bankClients).audit(&bank)
        try await check.settle(existing: existing, increments)
        let order = SerializabilityReport(bank.committed)
        say("\(order)")
        try report(
            isOrdered: isLinearizable && order.verdict == .strictlySerializable,
            took: .now - begin)
    }

    private func bankClient(_ number: Int) -> BankClient {
        BankClient(
            number: number, seed: seed, banks: UpgradeRun.banks, cluster: cluster, totals: transfers
        )
    }

    private func report(isOrdered: Bool, took: Duration) throws {
        let problems = increments.problems + transfers.problems
        for problem in problems { say("WRONG: \(problem)") }
        let isIdle = [increments, transactions, transfers].contains { $0.acknowledged == 0 }
        if isIdle { say("WRONG: one kind of client got no answer at all") }
        let isRight = problems.isEmpty && isOrdered && !isIdle && attempts.errorCount == 0
        say(
            "summary: upgrade     \(attempts.answered + transfers.acknowledged) requests, "
                + "\(attempts.errorCount) errors, \(problems.count) lost or done twice, "
                + "\(took.components.seconds) s: "
                + (isRight ? "linearizable, all replicas equal" : "WRONG"))
        guard isRight else { throw ExitCode(1) }
    }
}

import ArgumentParser
import KraftHarness
import KraftTestKit

/// Clients move money between accounts in any groups, while nodes are killed and paused, links are cut, and groups
/// are split, merged and moved. At the end no money must have come or gone, each acknowledged transfer must be
/// there once, and there must be an order in which each transaction took effect at one instant.
struct BankRun {
    let cluster: ChaosCluster
    let seed: UInt64
    let clients: Int
    /// The maximum number of acknowledged transactions.
    let operations: Int
    let seconds: Int

    /// Enough accounts that groups can be split.
    private static let bankCount = 100
    /// A fault stops many clients for a while. Most of the time they should get on.
    private static let faultPauses = 500...4_000

    func run() async throws {
        let check = try await KeyspaceCheck(cluster)
        let totals = WriteTally()
        let banks = (0..<BankRun.bankCount).map(Bank.init)
        let keys = KeyspaceOperator(cluster: cluster, changes: nil, seed: seed)
        let nemesis = NodeNemesis(cluster: cluster, seed: seed, pauses: BankRun.faultPauses)
        let begin = ContinuousClock.now
        let end = begin + .seconds(seconds)
        let isWanted: @Sendable () -> Bool = { [operations] in
            keys.failure == nil && ContinuousClock.now < end && totals.acknowledged < operations
        }
        func makeClient(_ number: Int) -> BankClient {
            BankClient(number: number, seed: seed, banks: banks, cluster: cluster, totals: totals)
        }
        let tellers = (0..<clients).map(makeClient)
        async let books = together(clients) { await tellers[$0].run(while: isWanted) }
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await nemesis.run(until: end, whileTrue: isWanted) }
            tasks.addTask { await keys.run(while: isWanted) }
            await showProgress(while: isWanted) {
                "\(totals.summary); \(keys.summary); \(nemesis.total) faults"
            }
        }
        var book = await books.reduce(into: BankBook()) { $0.add($1) }
        let took = ContinuousClock.now - begin
        say("keys: \(keys.summary)")
        for reason in keys.declined { say("  declined: \(reason)") }
        say("faults: \(nemesis.summary)")
        let perSecond = Int(Double(totals.acknowledged) / (took / .seconds(1)))
        say("transactions: \(perSecond)/s; \(totals.summary)")
        if let failure = keys.failure { totals.report(failure) }

        try await cluster.heal()
        do {
            let existing = try await makeClient(clients).audit(&book)
            try await check.settle(existing: existing, totals)
        } catch let failure as HarnessError {
            totals.report(failure.description)
        }
        let order = SerializabilityReport(book.committed)
        say("\(order)")
        for problem in totals.problems { say("WRONG: \(problem)") }
        let isRight =
            totals.problems.isEmpty && order.verdict == .strictlySerializable
            && totals.acknowledged > 0
        say(
            "summary: chaos-bank  \(totals.acknowledged) transactions, \(keys.count(.split)) "
                + "splits, \(keys.count(.merge)) merges, \(keys.count(.move)) moves, "
                + "\(nemesis.total) faults, \(took.components.seconds) s: "
                + (isRight ? "strictly serializable, nothing lost or done twice" : "WRONG"))
        guard isRight else { throw ExitCode(1) }
    }
}

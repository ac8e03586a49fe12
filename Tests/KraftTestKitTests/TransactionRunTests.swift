import KraftSwarm
import Testing

@Suite struct TransactionRunTests {
    private static let count: UInt64 = isQuickRun ? 10 : 50

    @Test func `a bank keeps its total while groups change and coordinators are lost`() {
        var counts = Counts()
        for seed in 1...TransactionRunTests.count {
            let report = SeedReport.ofTransactions(seed: seed)
            counts += report.counts
            guard let violation = report.violations.first else { continue }
            Issue.record("seed \(seed): \(violation). Reproduce: kraft-sim --transactions \(seed)")
        }
        func sum(_ word: String) -> Int {
            counts.all.reduce(0) { $0 + ($1.name.contains(word) ? $1.count : 0) }
        }
        print(
            """
            summary: transactions \(TransactionRunTests.count) seeds, \(counts["committed"]) committed, \
            \(sum("lost")) coordinators lost, \(sum("killed")) leaders killed, \(counts["splits"]) splits, \
            \(counts["backups"]) backups
            """)
        #expect(counts["committed"] > 100 && sum("lost") > 0 && counts["splits"] > 0)
        #expect(counts["committed in sessions"] > 0 && counts["sent again"] > 0)
        #expect(counts["backups"] > 0 && counts["pieces restored"] > 0)
    }

    @Test func `queues follow their model, and each job is in one place`() {
        var counts = Counts()
        for seed in 1...TransactionRunTests.count / 2 {
            let report = SeedReport.ofQueues(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --queues \(seed)")
        }
        for name in ["enqueued in transactions", "refused to workers", "dead letters", "splits"] {
            #expect(counts[name] > 0, "\(name)")
        }
    }

    @Test func `the same seed gives the same run`() {
        let hashes = (0..<2).map { _ in SeedReport.ofTransactions(seed: 7).traceHash }
        #expect(hashes[0] == hashes[1])
    }
}

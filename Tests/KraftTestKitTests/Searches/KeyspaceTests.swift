import Foundation
import KraftTestKit
import Testing

/// Seeds of a keyspace whose groups are split under load and faults. `KRAFT_KEYSPACE_SEED` runs a single
/// one, and tells what happens in it.
@Suite struct KeyspaceTests {
    private static let count: UInt64 = SearchSize.choose(short: 4, usual: 20, full: 120)

    @Test func `groups that are split under faults are together what one group would be`() {
        let asked = ProcessInfo.processInfo.environment["KRAFT_KEYSPACE_SEED"].flatMap {
            UInt64($0)
        }
        if let asked {
            let report = KeyspaceRun(seed: asked) { print($0) }.run()
            #expect(report.violations.isEmpty)
            return
        }
        var coverage = Coverage()
        var (groups, acknowledged) = (0, 0)
        for seed in 1...KeyspaceTests.count {
            let report = KeyspaceRun(seed: seed).run()
            coverage += report.coverage
            groups += report.groupCount
            acknowledged += report.acknowledgedCount
            guard let violation = report.violations.first else { continue }
            Issue.record(
                """
                seed \(seed): \(violation)
                reproduce: KRAFT_KEYSPACE_SEED=\(seed) make test-all ONLY=KraftTestKitTests.Keyspace
                """)
        }
        print(
            """
            summary: keyspaces    \(KeyspaceTests.count) seeds, \(groups) groups in the end, \
            \(coverage[.groupsBorn]) first states, \(acknowledged) writes
            """)
        #expect(coverage[.groupsSplit] > 0 && coverage[.groupsBorn] > 0)
        #expect(coverage[.staleRoutes] > 0)
    }

    @Test func `groups on disk serve without a minority that dies during a split`() {
        var deadNodeCount = 0
        // `kraft-sim --machines` runs these seeds as keyspaces, too. Not all of them lose nodes.
        for seed in stride(from: UInt64(92), to: 152, by: 3)
        where deadNodeCount < (SearchSize.current == .short ? 1 : 6) {
            let report = KeyspaceRun(seed: seed, hasWorkers: true).run()
            deadNodeCount += report.deadNodeCount
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --machines \(seed)")
        }
        #expect(deadNodeCount > 0)
    }

    @Test func `the same seed gives the same run`() {
        let reports = (0..<2).map { _ in KeyspaceRun(seed: 7).run() }
        #expect(reports[0].traceHash == reports[1].traceHash)
    }
}

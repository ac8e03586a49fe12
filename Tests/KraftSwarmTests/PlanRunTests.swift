import KraftSwarm
import KraftTestKit
import Testing

@Suite struct PlanRunTests {
    private static let count: UInt64 = SearchSize.choose(short: 2, usual: 25, full: 50)

    @Test func `a cluster arranges itself although the directory's leader is killed at each step`()
    {
        var counts = Counts()
        // Few seeds delete a group, and 38 is one of them.
        for seed in [38] + (1..<PlanRunTests.count).map({ $0 < 38 ? $0 : $0 + 1 }) {
            let report = PlanRun(seed: seed).run()
            counts += report.counts
            guard let violation = report.violations.first else { continue }
            Issue.record("seed \(seed): \(violation). Reproduce: kraft-sim --plans \(seed)")
        }
        func sum(_ word: String) -> Int {
            counts.all.reduce(0) { $0 + ($1.name.contains(word) ? $1.count : 0) }
        }
        print(
            """
            summary: plans        \(PlanRunTests.count) seeds, \(sum(" done")) of \(sum(" begun")) plans \
            done, \(sum("killed")) times the directory's leader was killed
            """)
        #expect(sum(" done") > 0 && sum("killed") > 0)
        #expect(counts["nodes dead for good"] > 0 || SearchSize.current == .short)
        // The two seeds of a short search are too few for that.
        let kinds = ["split", "merge", "leave", "create", "createKeyspace", "deleteKeyspace"]
        let events = [
            "automatic splits", "automatic merges", "slices after the first", "disks emptied",
            "readmissions", "joins", "names used again", "deletions of groups",
            "keyspaces made again",
            "writes to the second keyspace",
        ]
        for event in kinds.map({ "\($0) done" }) + events where PlanRunTests.count > 2 {
            #expect(counts[event] > 0, "\(event)")
        }
    }

    @Test func `the same seed gives the same run`() {
        #expect(PlanRun(seed: 7).run().traceHash == PlanRun(seed: 7).run().traceHash)
    }
}

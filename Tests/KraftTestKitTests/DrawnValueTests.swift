import KraftSwarm
import KraftTestKit
import Testing

@Suite struct DrawnValueTests {
    @Test func `only a mistaken edit is refused, whatever the type of the records`() {
        for seed in 1...SearchSize.choose(short: 5, usual: 12, full: 500) as ClosedRange<UInt64> {
            let report = SeedReport.ofValues(seed: seed)
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --values \(seed)")
        }
    }
}

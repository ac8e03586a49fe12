import KraftSwarm
import KraftTestKit
import Testing

@Suite struct DrawnValueTests {
    @Test func `only a mistaken edit is refused, whatever the type of the records`() {
        for seed in 1...SearchSize.choose(short: 5, usual: 6, full: 500) as ClosedRange<UInt64> {
            let report = SeedReport.ofValues(seed: seed)
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --values \(seed)")
        }
    }

    /// A split's child halts; an optional gets a default; an early object has another number.
    @Test(.secondTier, arguments: [40, 112, 536] as [UInt64])
    func `rare edits are judged correctly`(seed: UInt64) {
        #expect(SeedReport.ofValues(seed: seed).violations.isEmpty)
    }
}

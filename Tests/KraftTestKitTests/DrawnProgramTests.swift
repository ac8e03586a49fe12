import KraftSwarm
import KraftTestKit
import Testing

@Suite struct DrawnProgramTests {
    @Test func `one dictionary explains all that a drawn program sees`() {
        var counts = Counts()
        for seed in 3...SearchSize.choose(short: 6, usual: 26, full: 500) as ClosedRange<UInt64> {
            let report = SeedReport.ofFootprints(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --footprints \(seed)")
        }
        for (name, count) in counts.all { #expect(count > 0, "\(name)") }
    }
}

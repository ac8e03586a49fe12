import KraftSwarm
import KraftTestKit
import Testing

@Suite struct DrawnClusterTests {
    @Test(.secondTier) func `placement spreads, repairs and comes to rest in any cluster`() {
        for seed in 1...SearchSize.choose(short: 2, usual: 5, full: 1_000) as ClosedRange<UInt64> {
            let report = SeedReport.ofClusters(seed: seed)
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --clusters \(seed)")
        }
    }

    @Test(.enabled(if: SearchSize.current == .full, "in the second tier"))
    func `a slow patrol finds a group that is only read among 5,000`() {
        #expect(SeedReport.ofClusters(seed: 1_799_219_293_000).violations.isEmpty)
    }

    @Test(.secondTier) func `whole nodes survive the loss of a datacenter`() {
        for seed in 1...SearchSize.choose(short: 1, usual: 1, full: 50) as ClosedRange<UInt64> {
            let report = SeedReport.ofZones(seed: seed)
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --zones \(seed)")
        }
    }
}

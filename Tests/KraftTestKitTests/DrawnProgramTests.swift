import KraftSwarm
import KraftTestKit
import Testing

@Suite struct DrawnProgramTests {
    @Test(.secondTier) func `one dictionary explains all that a drawn program sees`() {
        var counts = Counts()
        for seed in 1...SearchSize.choose(short: 4, usual: 4, full: 500) as ClosedRange<UInt64> {
            let report = SeedReport.ofFootprints(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --footprints \(seed)")
        }
        for (name, count) in counts.all { #expect(count > 0, "\(name)") }
    }

    @Test(.secondTier)
    func `each backup of a drawn program is one moment, and its deadlines run after a restore`() {
        var counts = Counts()
        for seed in 1...SearchSize.choose(short: 1, usual: 3, full: 300) as ClosedRange<UInt64> {
            let report = SeedReport.ofFootprints(seed: seed, takesBackups: true)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --backups \(seed)")
        }
        for name in ["closures over two keyspaces", "restores", "deadlines after restores"] {
            #expect(counts.all.contains { $0 == name && $1 > 0 }, "\(name)")
        }
    }

    @Test func `with a partition key, the layout doesn't show`() {
        var counts = Counts()
        for seed in 1...SearchSize.choose(short: 5, usual: 6, full: 3_000) as ClosedRange<UInt64> {
            let report = SeedReport.ofLayouts(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --layouts \(seed)")
        }
        // One seed in 25 ends with an unknown outcome, which shows nothing.
        for (name, count) in counts.all where name != "unknown outcomes" {
            #expect(count > 0, "\(name)")
        }
    }

    @Test(.secondTier)
    func `the layout doesn't show without a partition key, nor after a declaration in place`() {
        var counts = Counts()
        for seed in 1...SearchSize.choose(short: 5, usual: 10, full: 3_000) as ClosedRange<UInt64> {
            let report = SeedReport.ofPositions(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --positions \(seed)")
        }
        for name in ["refusals", "declarations in place", "refusals in divided partitions"] {
            #expect(counts.all.contains { $0 == name && $1 > 0 }, "\(name)")
        }
    }

    @Test(.secondTier) func `a declaration in place loses no write among faults`() {
        for seed in 1...SearchSize.choose(short: 1, usual: 1, full: 300) as ClosedRange<UInt64> {
            let report = SeedReport.ofDeclarations(seed: seed)
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --declarations \(seed)")
        }
    }

    @Test(.secondTier) func `one dictionary explains transactions that use their whole partitions`()
    {
        for seed in 1...SearchSize.choose(short: 2, usual: 2, full: 500) as ClosedRange<UInt64> {
            let report = SeedReport.ofPartitions(seed: seed)
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --partitions \(seed)")
        }
    }

    @Test(.secondTier) func `closures are strictly serializable, and end in a healthy cluster`() {
        var counts = Counts()
        for seed in 1...SearchSize.choose(short: 6, usual: 6, full: 1_000) as ClosedRange<UInt64> {
            let report = SeedReport.ofClosures(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --closures \(seed)")
        }
        for (name, count) in counts.all { #expect(count > 0, "\(name)") }
    }

    @Test(.secondTier) func `a crowded group is audited before its first command`() {
        #expect(SeedReport.ofFootprints(seed: 500).violations.isEmpty)
    }

    @Test(.secondTier) func `a client's scan doesn't wait for a group that was merged away`() {
        #expect(SeedReport.ofFootprints(seed: 818).violations.isEmpty)
    }

    @Test(.secondTier) func `a slow closure repeats a lost finish`() {
        #expect(SeedReport.ofFootprints(seed: 116).violations.isEmpty)
    }

    @Test(.secondTier) func `a closure whose first check was slow runs again`() {
        #expect(SeedReport.ofFootprints(seed: 135).violations.isEmpty)
    }

    @Test(.secondTier) func `a transaction doesn't starve on the locks of its own attempts`() {
        #expect(SeedReport.ofFootprints(seed: 265).violations.isEmpty)
    }

    @Test(.secondTier) func `a deadline doesn't wait for a hold on another group's key`() {
        #expect(SeedReport.ofFootprints(seed: 1_266).violations.isEmpty)
    }

    @Test(.secondTier) func `a closure outlives a merge of groups at different steps`() {
        #expect(SeedReport.ofLayouts(seed: 2_752).violations.isEmpty)
    }

    @Test(.secondTier) func `an error in SQL doesn't hide a write to another group`() {
        #expect(SeedReport.ofFootprints(seed: 1_084).violations.isEmpty)
    }
}

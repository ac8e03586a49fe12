import KraftTestKit

extension SeedReport {
    /// Machines on disk and off the loop: among all faults, or for every third seed in a keyspace whose groups are
    /// split and merged.
    package static func ofMachines(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        guard seed % 3 == 2 else {
            let report = SwarmRun(.drawnWithWorkers(from: seed), log: log).run()
            return SeedReport(
                report.violations, report.traceHash, report.coverage, report.workers,
                report.simulated)
        }
        let report = KeyspaceRun(seed: seed, hasWorkers: true, log: log).run()
        var result = SeedReport(
            report.violations, report.traceHash, report.coverage, report.workers, report.simulated)
        result.counts.count("nodes that stayed dead", report.deadNodeCount)
        return result
    }

    private init(
        _ violations: [Violation], _ hash: UInt64, _ coverage: Coverage, _ workers: WorkerCounts,
        _ simulated: Nanoseconds
    ) {
        var counts = Counts()
        counts.count("runs of commands", workers.runs)
        counts.count("persists", workers.persists)
        counts.count("copies", workers.copies)
        counts.count("reopenings", workers.reopenings)
        counts.count("failed machines", workers.failures)
        let others: [Coverage.Counter] = [
            .snapshotsInstalled, .replacementsDone, .sessionRepeats, .groupsBorn, .birthsRepeated,
            .partsTaken,
        ]
        for counter in others { counts.count("\(counter)", Int(coverage[counter])) }
        self.init(violations: violations, traceHash: hash, counts: counts, simulated: simulated)
    }
}

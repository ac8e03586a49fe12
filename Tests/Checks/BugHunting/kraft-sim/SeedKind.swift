import Foundation
import KraftHarness
import KraftSwarm
import KraftTestKit

/// Runs of one kind, for which a seed is all that there is to say. The raw value selects it on the command line.
enum SeedKind: String, CaseIterable {
    case swarm = "--swarm"
    case keyspaces = "--keyspace"
    case plans = "--plans"
    case transactions = "--transactions"
    case queues = "--queues"
    case machines = "--machines"
    case programs = "--programs"
    case routers = "--routers"
    case changes = "--changes"
    case locks = "--locks"
    case tables = "--tables"
    case store = "--store"
    case pipelines = "--pipelines"
    case steady = "--steady"
    case openings = "--openings"
    case deletions = "--deletions"
    case rebuilds = "--rebuilds"
    case versions = "--versions"
    case footprints = "--footprints"
    case backups = "--backups"
    case partitions = "--partitions"
    case layouts = "--layouts"
    case positions = "--positions"
    case declarations = "--declarations"
    case closures = "--closures"
    case values = "--values"
    case clusters = "--clusters"
    case zones = "--zones"
    case ageing = "--ageing"
    case families = "--families"
    case days = "--days"

    /// After so many failures it stops.
    private static let failureLimit = 5
    /// After so many seeds it says how far it is.
    private static let seedsPerLine: UInt64 = 500

    private func run(_ seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        TrapReporter.begin("kraft-sim \(rawValue) ", seed)
        return switch self {
        case .swarm: SeedReport(SwarmRun(.drawn(from: seed), log: log).run())
        case .keyspaces: SeedReport(KeyspaceRun(seed: seed, log: log).run())
        case .plans: PlanRun(seed: seed, log: log).run()
        case .transactions: .ofTransactions(seed: seed, log: log)
        case .queues: .ofQueues(seed: seed, log: log)
        case .machines: .ofMachines(seed: seed, log: log)
        case .programs: .ofPrograms(seed: seed, log: log)
        case .routers: .ofRouters(seed: seed, log: log)
        case .changes: .ofChanges(seed: seed, log: log)
        case .locks: .ofLocks(seed: seed, log: log)
        case .tables: .ofTables(seed: seed, log: log)
        case .store: .ofStore(seed: seed, log: log)
        case .pipelines: .ofPipelines(seed: seed, log: log)
        case .openings: .ofOpenings(seed: seed, log: log)
        case .deletions: .ofDeletions(seed: seed, log: log)
        case .rebuilds: .ofRebuilds(seed: seed, log: log)
        case .versions: .ofVersions(seed: seed, log: log)
        case .footprints: .ofFootprints(seed: seed, log: log)
        case .backups: .ofFootprints(seed: seed, takesBackups: true, log: log)
        case .partitions: .ofPartitions(seed: seed, log: log)
        case .layouts: .ofLayouts(seed: seed, log: log)
        case .positions: .ofPositions(seed: seed, log: log)
        case .declarations: .ofDeclarations(seed: seed, log: log)
        case .closures: .ofClosures(seed: seed, log: log)
        case .values: .ofValues(seed: seed, log: log)
        case .clusters: .ofClusters(seed: seed, log: log)
        case .zones: .ofZones(seed: seed, log: log)
        case .ageing: .ofAgeing(seed: seed, log: log)
        case .families: .ofFamilies(seed: seed, log: log)
        case .days: .ofDay(seed: seed, log: log)
        case .steady: .ofSteadyFaults(seed: seed, log: log)
        }
    }

    /// Runs seeds of all kinds from `first` on, and gives each kind the same share of the time. Returns the exit code.
    static func runAll(from first: UInt64, minutes: UInt64) -> Int32 {
        // One day would take the time of all the others.
        var totals = allCases.filter { $0 != .days }.map {
            (kind: $0, seeds: UInt64(0), took: Duration.zero, simulated: Duration.zero)
        }
        let end = ContinuousClock.now + .seconds(60 * minutes)
        var failureCount = 0
        while .now < end, failureCount < failureLimit,
            let next = totals.indices.min(by: { totals[$0].took < totals[$1].took })
        {
            let (kind, seed, start) = (
                totals[next].kind, first + totals[next].seeds, ContinuousClock.now
            )
            let report = kind.run(seed)
            if !kind.tell(seed, report) { failureCount += 1 }
            totals[next].seeds += 1
            totals[next].took += .now - start
            totals[next].simulated += .nanoseconds(report.simulated.rawValue)
        }
        for total in totals {
            say(
                "  \(total.kind.rawValue) \(first) \(total.seeds): \(hours(total.simulated)) simulated hours"
            )
        }
        let simulated = hours(totals.reduce(.zero) { $0 + $1.simulated })
        say(
            "\(totals.reduce(0) { $0 + $1.seeds }) seeds, \(simulated) simulated hours, \(failureCount) failed"
        )
        return failureCount == 0 ? 0 : 1
    }

    private static func hours(_ span: Duration) -> String {
        String(format: "%.2f", span / .seconds(3_600))
    }

    /// Runs one seed and prints what happens. Returns the exit code.
    func show(_ seed: UInt64) -> Int32 {
        let report = run(seed, log: say)
        for (name, count) in report.counts.all where count > 0 { say("  \(name): \(count)") }
        say("trace hash \(report.traceHash)")
        return tell(seed, report) ? 0 : 1
    }

    func run(from first: UInt64, count: UInt64) -> Int32 {
        var counts = Counts()
        var (seedCount, failureCount) = (UInt64(0), 0)
        for seed in first..<(first + count) where failureCount < SeedKind.failureLimit {
            let report = run(seed)
            counts += report.counts
            seedCount += 1
            if !report.violations.isEmpty {
                _ = tell(seed, report)
                failureCount += 1
            }
            if seedCount % SeedKind.seedsPerLine == 0 {
                say("\(seedCount) seeds, up to \(seed), \(failureCount) failed")
            }
        }
        for (name, count) in counts.all { say("  \(name): \(count)") }
        say("\(seedCount) seeds, \(failureCount) failed")
        return failureCount == 0 ? 0 : 1
    }

    /// Prints a line for each seed, to be compared with the lines of another build.
    func printTranscripts(from first: UInt64, count: UInt64) {
        for seed in first..<(first + count) {
            let transcript = Transcript()
            let report: SeedReport = Transcript.$current.withValue(transcript) { run(seed) }
            say("\(rawValue) \(seed): \(transcript), \(report.violations.count) violations")
        }
    }

    /// Prints what is wrong. Returns whether nothing is.
    private func tell(_ seed: UInt64, _ report: SeedReport) -> Bool {
        for violation in report.violations { say("VIOLATION \(violation)") }
        guard !report.violations.isEmpty else { return true }
        say("seed \(seed): FAILED; reproduce: kraft-sim \(rawValue) \(seed)")
        return false
    }
}

extension SeedReport {
    fileprivate init(_ report: KeyspaceRun.Report) {
        var counts = Counts()
        for counter in Coverage.ofSplits {
            counts.count("\(counter)", Int(report.coverage[counter]))
        }
        counts.count("writes", report.acknowledgedCount)
        self.init(
            violations: report.violations, traceHash: report.traceHash, counts: counts,
            simulated: report.simulated)
    }

    fileprivate init(_ report: SwarmRun.Report) {
        self.init(
            violations: report.violations, traceHash: report.traceHash, counts: Counts(),
            simulated: report.simulated)
    }
}

/// The combined results of many `SwarmRun`s (randomized simulations, one for each seed), as
/// `make soak` and the tests print them. `numbers` carries a summary from one process to another.
package struct SwarmSummary: Sendable {
    /// How many runs were added.
    package private(set) var seeds = 0
    /// How many seeds had a cluster of 5 nodes and 16 groups.
    package private(set) var standardSeeds = 0
    /// The simulated time of all runs together.
    package private(set) var simulatedNanoseconds: UInt64 = 0
    /// The counters of all runs, summed.
    package private(set) var coverage = Coverage()
    /// How often each fault was injected, by `Fault.rawValue`.
    package private(set) var injected = [UInt64](repeating: 0, count: Fault.allCases.count)
    /// How often a node was started without its log or its snapshots.
    package private(set) var partsEmptied = 0
    /// How often a node was started on an older copy of its data folder.
    package private(set) var foldersRolledBack = 0
    /// How many violations the runs have found.
    package private(set) var violations = 0

    /// Creates a summary of no runs.
    package init() {}

    /// Adds one run to the totals.
    package mutating func add(_ report: SwarmRun.Report) {
        seeds += 1
        if Plan.isStandardShape(report.plan.seed) { standardSeeds += 1 }
        simulatedNanoseconds += report.simulated.rawValue
        coverage += report.coverage
        for fault in Fault.allCases { injected[fault.rawValue] += report.injected[fault.rawValue] }
        partsEmptied += report.partsEmptied
        foldersRolledBack += report.foldersRolledBack
        if !report.isClean { violations += 1 }
    }

    /// Adds the totals of another summary, such as that of another process.
    package static func += (total: inout SwarmSummary, part: SwarmSummary) {
        total.seeds += part.seeds
        total.standardSeeds += part.standardSeeds
        total.simulatedNanoseconds += part.simulatedNanoseconds
        total.coverage += part.coverage
        for fault in Fault.allCases {
            total.injected[fault.rawValue] += part.injected[fault.rawValue]
        }
        total.partsEmptied += part.partsEmptied
        total.foldersRolledBack += part.foldersRolledBack
        total.violations += part.violations
    }

    /// Counts a seed whose process crashed as a violation. Nothing else is known about that seed.
    package mutating func addTrap() {
        seeds += 1
        violations += 1
    }

    /// The simulated time of all runs together, in hours.
    package var simulatedHours: Double { Double(simulatedNanoseconds) / 3.6e12 }

    /// Requests whose outcomes were compared with what really happened.
    package var operationsChecked: UInt64 {
        let ends: [Coverage.Counter] = [
            .acknowledged, .refused, .unknown, .overloaded, .staleRoutes, .readsAnswered,
            .readsRefused, .transfersDone, .sessionsOpened, .sessionTouches, .sessionsClosed,
        ]
        return ends.reduce(0) { $0 + coverage[$1] }
    }

    // MARK: Text

    /// One line per counter, then one per kind of fault.
    package var lines: [String] {
        coverage.lines
            + Fault.allCases.map { "fault \($0): \(injected[$0.rawValue])" }
            + ["parts emptied: \(partsEmptied)", "folders rolled back: \(foldersRolledBack)"]
    }

    /// The totals in one line.
    ///
    /// - Parameter cpuSeconds: The CPU time of all processes together.
    package func headline(cpuSeconds: Double) -> String {
        let perMinute = cpuSeconds > 0 ? simulatedHours / (cpuSeconds / 60) : 0
        return """
            \(seeds) seeds (\(standardSeeds) of 5 nodes and 16 groups), \
            \(SwarmSummary.text(simulatedHours)) simulated hours, \(injectedFaults) faults, \
            \(operationsChecked) operations checked, \(violations) violations; \
            \(SwarmSummary.text(perMinute)) simulated hours per CPU minute
            """
    }

    /// How many faults the runs have injected, of all kinds.
    package var injectedFaults: UInt64 { injected.reduce(0, +) }

    /// Two decimals, without Foundation.
    static func text(_ value: Double) -> String {
        let hundredths = UInt64(max(0, value) * 100 + 0.5)
        let fraction = hundredths % 100
        return "\(hundredths / 100).\(fraction < 10 ? "0" : "")\(fraction)"
    }

    // MARK: Passing between processes

    /// The summary as numbers.
    package var numbers: [UInt64] {
        [UInt64(seeds), UInt64(standardSeeds), simulatedNanoseconds, UInt64(violations)]
            + Coverage.Counter.allCases.map { coverage[$0] } + injected
            + [UInt64(partsEmptied), UInt64(foldersRolledBack)]
    }

    /// Nil if the numbers come from another build.
    package init?(numbers: [UInt64]) {
        let counters = Coverage.Counter.allCases
        guard numbers.count == 4 + counters.count + injected.count + 2 else { return nil }
        seeds = Int(numbers[0])
        standardSeeds = Int(numbers[1])
        simulatedNanoseconds = numbers[2]
        violations = Int(numbers[3])
        for counter in counters { coverage[counter] = numbers[4 + counter.rawValue] }
        injected = Array(numbers[(4 + counters.count)...].dropLast(2))
        partsEmptied = Int(numbers[numbers.count - 2])
        foldersRolledBack = Int(numbers[numbers.count - 1])
    }
}

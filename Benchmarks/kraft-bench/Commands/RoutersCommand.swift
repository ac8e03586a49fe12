import ArgumentParser
import KraftHarness

/// Options of the subcommands that measure a `PageStore`.
struct PageOptions: ParsableArguments {
    @Option(help: "Tasks that make calls.") var tasks: Int = 256
    @Option(help: "How often it is measured; medians are printed, with the extremes.")
    var runs: Int = 5

    func validate() throws {
        try require("--tasks", tasks, 1...65_536)
        try require("--runs", runs, 1...1_000)
    }
}

/// Measures `Keyspace.propose` with each router, beside that with ranges.
struct RoutersCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "routers",
        abstract: "Measures proposals to a keyspace with each router, beside those with ranges.",
        discussion: "Each run measures six keyspaces of 8 groups for --seconds each.")

    @OptionGroup var options: PageOptions
    @OptionGroup var common: CommonOptions

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        // Ranges are in the middle, so that they are measured soon before or after each other router.
        let stores: [PageStore] = [
            .hash, .consistentHash, .ranges, .prefix, .hashedFunction, .orderedFunction,
        ]
        let others: [PageStore] = stores.filter { $0 != .ranges }
        var report: RatioReport = RatioReport(
            title: "routers", cases: ["ranges", "this router"],
            rows: others.map {
                .init(name: "\($0.rawValue): writes/s", unit: .count, target: "≥ 0.9")
            }, machine: Machine(folder: folder))
        var pages: PageRun = try await PageRun(BenchCluster.start(in: folder, remains), stores)
        for run in 1...options.runs {
            progress("run \(run) of \(options.runs)")
            var rates: [PageStore: Double] = [:]
            for store in run % 2 == 0 ? stores.reversed() : stores {
                rates[store] = try await pages.rate(
                    of: PageLoad(store: store, tasks: options.tasks),
                    seconds: common.seconds ?? 1.5)
            }
            for (row, store) in others.enumerated() {
                report.rows[row].add(rates[.ranges] ?? 0, rates[store] ?? 0)
            }
        }
        try await pages.finish(&report)
        return report
    }
}

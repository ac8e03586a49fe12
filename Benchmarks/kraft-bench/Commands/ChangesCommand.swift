import ArgumentParser
import KraftHarness

/// Measures what readers of changes cost the writers of a keyspace.
struct ChangesCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "changes",
        abstract: "Measures writes beside readers of changes that stall or are idle, and without.",
        discussion:
            "Each run measures four loads for --seconds each. The readers are on the writers' node."
    )

    @Option(help: "How many readers follow all keys, and stall.") var stalled: Int = 100
    @Option(help: "How many readers wait for a key that nobody writes.") var idle: Int = 10_000
    @OptionGroup var options: PageOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--stalled", stalled, 1...10_000)
        try require("--idle", idle, 1...100_000)
    }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        var report: RatioReport = RatioReport(
            title: "changes", cases: ["without readers", "with them"],
            rows: [
                .init(name: "writes/s, \(stalled) stalled readers", unit: .count, target: "≥ 0.9"),
                .init(
                    name: "write p50, \(idle) idle readers", unit: .microseconds, target: "≤ 1.2"),
            ], machine: Machine(folder: folder))
        var pages: PageRun = try await PageRun(
            try await BenchCluster.start(in: folder, remains), [.hash])
        let loads: [PageLoad] = [
            PageLoad(store: .hash, tasks: options.tasks),
            PageLoad(store: .hash, tasks: options.tasks, readers: .stalled(count: stalled)),
            PageLoad(store: .hash, tasks: 16),
            PageLoad(store: .hash, tasks: 16, readers: .idle(count: idle)),
        ]
        for run in 1...options.runs {
            progress("run \(run) of \(options.runs)")
            var figures: [Double] = loads.map { _ in 0 }
            for index in run % 2 == 0 ? [1, 0, 3, 2] : [0, 1, 2, 3] {
                let meter: Meter = try await pages.measure(
                    [0: loads[index]], seconds: common.seconds ?? 1.5)
                figures[index] =
                    index < 2
                    ? meter.nodes.rate { $0.latencies.count }
                    : meter.nodes[0].latencies.percentile(50)
            }
            report.rows[0].add(figures[0], figures[1])
            report.rows[1].add(figures[2], figures[3])
        }
        try await pages.finish(&report)
        return report
    }
}

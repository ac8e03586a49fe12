import ArgumentParser
import KraftHarness

/// Measures writes over many groups and with real values, each beside small writes to few groups.
struct SpreadCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "spread",
        abstract: "Measures writes from 768 tasks over many groups, and with larger values.")

    @Option(help: "The groups over which deposits are spread.") var groups: Int = 1_024
    @Option(help: "Bytes of each of the 100,000 larger values.") var value: Int = 1_000
    @OptionGroup var series: SeriesOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--groups", groups, 1...4_096)
        try require("--value", value, 0...16_384)
    }

    func run() async throws { try await CommandRun.make(common, html: series.html, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        let loads: [(name: String, load: SpreadLoad)] = [
            ("\(Report.count(Double(groups))) groups", SpreadLoad(groupCount: groups)),
            ("values of \(Report.count(Double(value))) bytes", SpreadLoad(valueSizeBytes: value)),
        ]
        var report = RatioReport(
            title: "spread", cases: ["deposits, 8 groups", "this load"],
            rows: loads.flatMap {
                [
                    RatioReport.Row(name: "\($0.name): writes a second", unit: .count),
                    RatioReport.Row(name: "\($0.name): CPU of a write", unit: .microseconds),
                ]
            }, machine: Machine(folder: folder))

        func run(_ load: SpreadLoad) async throws -> RoutedRun.Result {
            let cluster: BenchCluster = try await BenchCluster.start(in: folder, remains)
            defer { remains.endProcesses() }
            _ = try await cluster.ask { .beginSpread(load, tasks: 256 * $0..<256 * ($0 + 1)) }
            try await Task.sleep(for: .seconds(1))
            let meter: Meter = try await Meter.measure(cluster, seconds: common.seconds ?? 3)
            report.note(meter)
            for tally in try await cluster.drain() where tally.refusedCount > 0 {
                report.check.problems.append("\(tally.refusedCount) writes have failed")
            }
            return RoutedRun.Result(meter)
        }
        for _ in 0..<series.runs {
            let plain: RoutedRun.Result = try await run(SpreadLoad())
            for (index, other) in loads.enumerated() {
                let result: RoutedRun.Result = try await run(other.load)
                report.rows[2 * index].add(plain.writesPerSecond, result.writesPerSecond)
                report.rows[2 * index + 1].add(
                    plain.cpuMicrosecondsPerWrite, result.cpuMicrosecondsPerWrite)
            }
        }
        return report
    }
}

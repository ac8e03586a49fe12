import ArgumentParser
import KraftHarness

/// Measures closures, reports, `readAll` and deadlines, each beside the same load without them.
struct DecisionsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "decisions",
        abstract: "Measures what closures, reports, readAll and records with deadlines cost.")

    @Option(help: "Records among which writes are measured. Transfers use a tenth.") var records:
        Int = 1_000_000
    @OptionGroup var series: SeriesOptions
    @OptionGroup var common: CommonOptions

    func validate() throws { try require("--records", records, 1_000...10_000_000) }

    func run() async throws { try await CommandRun.make(common, html: series.html, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        var report = RatioReport(
            title: "decisions", cases: ["without", "with"],
            rows: [
                .init(
                    name: "transfers a second, a closure that reads both", unit: .count,
                    target: "≥ 0.5"),
                .init(
                    name: "transfers a second, one report a second", unit: .count, target: "≥ 0.8"),
                .init(name: "CPU of a write, deadlines", unit: .microseconds, target: "≤ 1.3"),
                .init(name: "transfers a second, ten readAll a second", unit: .count),
            ], machine: Machine(folder: folder))
        let cluster: BenchCluster = try await BenchCluster.start(in: folder, remains)
        for (count, expires) in [(records / 10, false), (records, false), (records, true)] {
            _ = try await cluster.ask(
                .beginWallets(
                    .init(call: .write, walletCount: count, expires: expires, tasks: 0..<0),
                    fills: true))
        }
        func run(_ calls: WalletLoad.Call..., expires: Bool = false) async throws
            -> RoutedRun.Result
        {
            for call in calls {
                let tasks: Int = call == .write ? 768 : call == .report || call == .readAll ? 1 : 96
                _ = try await cluster.ask {
                    .beginWallets(
                        .init(
                            call: call, walletCount: call == .write ? records : records / 10,
                            expires: expires, tasks: tasks * $0 / 3..<tasks * ($0 + 1) / 3),
                        fills: false)
                }
            }
            try await Task.sleep(for: .milliseconds(500))
            let meter: Meter = try await Meter.measure(cluster, seconds: common.seconds ?? 3)
            report.note(meter)
            for tally in try await cluster.drain() where tally.refusedCount + tally.staleCount > 0 {
                report.check.problems.append(
                    "\(tally.refusedCount) calls have failed, and \(tally.staleCount) totals are wrong"
                )
            }
            return RoutedRun.Result(meter)
        }
        for _ in 0..<series.runs {
            let results: [RoutedRun.Result] = try await [
                run(.closure), run(.transfer), run(.transfer, .report), run(.write),
                run(.write, expires: true), run(.transfer, .readAll),
            ]
            report.rows[0].add(results[1].writesPerSecond, results[0].writesPerSecond)
            report.rows[1].add(results[1].writesPerSecond, results[2].writesPerSecond)
            report.rows[2].add(
                results[3].cpuMicrosecondsPerWrite, results[4].cpuMicrosecondsPerWrite)
            report.rows[3].add(results[1].writesPerSecond, results[5].writesPerSecond)
        }
        return report
    }
}

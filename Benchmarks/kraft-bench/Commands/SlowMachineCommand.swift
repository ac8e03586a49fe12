import ArgumentParser
import KraftHarness

/// Measures whether other groups notice a machine that waits on its worker.
struct SlowMachineCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "slow-machine",
        abstract: "Measures groups alone, and beside a machine that waits 5 ms in each command.")

    @Option(help: "Groups with little to do.") var groups = 255
    @Option(help: "Writes offered to all of these per second.") var rate = 2_550.0
    @Option(help: "Commands in flight to the slow machine.") var inFlight = 16
    @Option(help: "How often it is measured; medians are printed, with the extremes.") var runs = 5
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--groups", groups, 1...100_000)
        try require("--rate", rate, 0.1...1_000_000)
        try require("--in-flight", inFlight, 1...4_096)
        try require("--runs", runs, 1...1_000)
    }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        var report = RatioReport(
            title: "slow-machine", cases: ["alone", "beside the slow machine"],
            rows: [
                .init(name: "p99", unit: .microseconds, target: "≤ 2"),
                .init(name: "p50", unit: .microseconds),
            ], machine: Machine(folder: folder))
        let seconds = common.seconds ?? 3
        let plan = WritesPlan(
            WritesSettings(
                groups: groups, inFlight: 1, rate: rate, payloadSizeBytes: 128, seconds: seconds,
                warmupSeconds: 0), nodeCount: 3)
        let cluster = try await BenchCluster.start(in: folder, remains)
        try await cluster.create(plan.names)
        _ = try await cluster.ask(.openOnWorker(group: WorkerHost.slow))
        _ = try await cluster.ask {
            .lead(groups: plan.groups($0) + ($0 == 0 ? [WorkerHost.slow] : []))
        }

        var tallies: [ClientTally] = []
        for run in 1...runs {
            progress("run \(run) of \(runs)")
            var latencies: [Percentiles] = []
            // Each case comes first in half of the runs.
            for isBeside in run % 2 == 0 ? [true, false] : [false, true] {
                _ = try await cluster.ask { .begin(plan.workload($0)) }
                if isBeside {
                    _ = try await cluster.nodes[0].ask(
                        .beginOnWorker(group: WorkerHost.slow, tasks: inFlight))
                }
                try await Task.sleep(for: .seconds(0.5))
                let meter = try await Meter.measure(cluster, seconds: seconds)
                tallies += try await cluster.drain()
                report.note(meter)
                latencies.insert(
                    Percentiles(meter.nodes.latencies), at: isBeside ? latencies.count : 0)
            }
            report.rows[0].add(latencies[0].p99, latencies[1].p99)
            report.rows[1].add(latencies[0].p50, latencies[1].p50)
        }
        report.check = try await ResultCheck.make(
            cluster, names: plan.names + [WorkerHost.slow], tallies: tallies)
        if !tallies.contains(where: { $0.group == WorkerHost.slow && $0.acknowledged.count > 0 }) {
            report.check.problems.append("the slow machine got no command")
        }
        return report
    }
}

import ArgumentParser
import KraftHarness

/// Measures what a distant read replica gives its readers, and what it costs the writers.
struct ReadReplicaCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "read-replica",
        abstract: "Measures a group with a read replica on a far node, beside one without.",
        discussion: """
            Each run measures both groups for --seconds each: with writes, with writes and bounded \
            reads on the far node, and with only those reads.
            """)

    /// The index of the far node.
    private static let far: Int = 3
    /// Without a pause, quick reads would outnumber those that wait for the leader.
    private static let readPause: Duration = .milliseconds(10)

    @Option(help: "Milliseconds from the far node to the others, in each direction.")
    var delay: Int = 100
    @OptionGroup var options: PageOptions
    @OptionGroup var common: CommonOptions

    func validate() throws { try require("--delay", delay, 0...500) }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        var report: RatioReport = RatioReport(
            title: "read-replica", cases: ["without the replica", "with it"],
            rows: [
                .init(name: "writes/s", unit: .count, target: "≥ 0.95"),
                .init(name: "far read p50, writing", unit: .microseconds, target: "< 2 ms with it"),
                .init(name: "far read p50, idle", unit: .microseconds, target: "< 2 ms with it"),
            ], machine: Machine(folder: folder))
        let seconds: Double = common.seconds ?? 1.2
        let stores: [PageStore] = [.unreplicated, .replicated]
        let cluster: BenchCluster = try await BenchCluster.start(
            in: folder, nodes: 4, farDelayMilliseconds: delay, remains)
        var pages: PageRun = try await PageRun(cluster, stores)

        /// Returns the p50 of bounded reads on the far node.
        func read(_ store: PageStore, beside writes: PageLoad?) async throws -> Double {
            let far: Int = ReadReplicaCommand.far
            var loads: [Int: PageLoad] = [
                far: PageLoad(
                    store: store, call: .boundedGet, tasks: 1, pause: ReadReplicaCommand.readPause)
            ]
            loads[0] = writes
            // A read without the replica takes a round trip, so the period must hold several.
            let meter: Meter = try await pages.measure(
                loads, seconds: max(seconds, Double(delay) * 0.006))
            return meter.nodes[far].latencies.percentile(50)
        }

        for run in 1...options.runs {
            progress("run \(run) of \(options.runs)")
            var (rates, busy): ([Double], [Double]) = ([0, 0], [0, 0])
            // Each case comes first in half of the runs.
            let order: [Int] = run % 2 == 0 ? [1, 0] : [0, 1]
            let writes: [PageLoad] = stores.map { PageLoad(store: $0, tasks: options.tasks) }
            for index in order {
                rates[index] = try await pages.rate(of: writes[index], seconds: seconds)
            }
            for index in order {
                busy[index] = try await read(stores[index], beside: writes[index])
            }
            // After the bound, the replica can't rely on anything that came with the last write.
            let idleAt: ContinuousClock.Instant = .now + FarNode.bound + .milliseconds(2 * delay)
            let idleWithout: Double = try await read(.unreplicated, beside: nil)
            try await Task.sleep(until: idleAt)
            report.rows[0].add(rates[0], rates[1])
            report.rows[1].add(busy[0], busy[1])
            report.rows[2].add(idleWithout, try await read(.replicated, beside: nil))
            _ = try await cluster.nodes[0].ask(.checkFarNode)
        }
        try await pages.finish(&report)
        return report
    }
}

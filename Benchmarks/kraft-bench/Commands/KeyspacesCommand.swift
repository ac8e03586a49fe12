import ArgumentParser
import KraftHarness

/// Measures what a keyspace costs, and whether transactions slow down as its keys grow in number.
struct KeyspacesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keyspaces",
        abstract: "Measures a keyspace beside a plain group, and with many keys beside few.",
        discussion: "Each run measures four loads for --seconds each, on the same nodes.")

    @Option(help: "Tasks that propose. A quarter as many make transactions.") var tasks = 256
    @Option(help: "Keys of the small keyspace, and of the plain group.") var few = 3_000
    @Option(help: "Keys of the large keyspace.") var many = 300_000
    @Option(help: "How often it is measured; medians are printed, with the extremes.") var runs = 5
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--tasks", tasks, 4...65_536)
        try require("--few", few, 1...10_000_000)
        try require("--many", many, few...10_000_000)
        try require("--runs", runs, 1...1_000)
    }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> KeyspacesReport {
        let loads: [LedgerLoad] = [
            .init(group: LedgerLoad.plain, keyCount: few, tasks: tasks, isTransaction: false),
            .init(group: LedgerLoad.few, keyCount: few, tasks: tasks, isTransaction: false),
            .init(group: LedgerLoad.few, keyCount: few, tasks: tasks / 4, isTransaction: true),
            .init(group: LedgerLoad.many, keyCount: many, tasks: tasks / 4, isTransaction: true),
        ]
        progress("starting the nodes, and writing the keys")
        let cluster = try await BenchCluster.start(in: folder, remains)
        _ = try await cluster.ask(.openLedgers)
        let leader = cluster.nodes[0]
        _ = try await leader.ask(.lead(groups: LedgerLoad.groups))
        var tallies: [ClientTally] = []
        for load in loads where load.isTransaction {
            guard case .drained(let filled) = try await leader.ask(.fillLedger(load)) else {
                throw BenchFailure("no tallies")
            }
            tallies += filled
        }

        var report = KeyspacesReport(
            rows: loads.map { .init(load: $0) }, machine: Machine(folder: folder))
        for run in 1...runs {
            progress("run \(run) of \(runs)")
            // Each load of a pair comes first in half of the runs.
            for place in run % 2 == 0 ? [1, 0, 3, 2] : [0, 1, 2, 3] {
                _ = try await leader.ask(.beginLedger(loads[place]))
                try await Task.sleep(for: .seconds(0.3))
                let meter = try await Meter.measure(cluster, seconds: common.seconds ?? 2)
                tallies += try await cluster.drain()
                report.rows[place].runs.append(RoutedRun.Result(meter))
                report.percentUsedByOthers = max(
                    report.percentUsedByOthers, meter.percentUsedByOthers)
            }
        }
        progress("checking the result")
        report.check = try await ResultCheck.make(
            cluster, names: LedgerLoad.groups, tallies: tallies)
        return report
    }
}

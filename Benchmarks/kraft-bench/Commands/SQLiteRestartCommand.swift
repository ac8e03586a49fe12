import ArgumentParser
import Foundation
import KraftHarness
import KraftMultiRaft

/// Measures whether the restart and the memory of a node grow with its state on disk.
struct SQLiteRestartCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sqlite-restart",
        abstract: "Kills and restarts a node with a small state in SQLite, and with a large one.",
        discussion: """
            A restart lasts from the start of the process to its first linearizable read. Rows are \
            written again between the runs, so that the kills are spread evenly between two checkpoints.
            """)

    /// With its key and its share of a page.
    private static let rowSizeBytes = 1_024

    @Option(help: "The small state, in megabytes.") var smallMb = 200
    @Option(help: "The large state, in megabytes. Each of three nodes has it.") var largeMb = 2_000
    @Option(help: "How often it is measured; medians are printed, with the extremes.") var runs = 5
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--small-mb", smallMb, 1...1_000_000)
        try require("--large-mb", largeMb, smallMb...1_000_000)
        try require("--runs", runs, 1...1_000)
    }

    func run() async throws {
        try await CommandRun.make(common) { folder, remains in
            var report = RatioReport(
                title: "sqlite-restart", cases: ["\(smallMb) MB", "\(largeMb) MB"],
                rows: [
                    .init(name: "restart", unit: .microseconds, target: "≤ 1.5"),
                    .init(name: "memory after it", unit: .bytes, target: "≤ 1.5"),
                    .init(name: "memory of the leader", unit: .bytes, target: "≤ 1.5"),
                ], comparesMedians: true, machine: Machine(folder: folder))
            let small = try await measure(smallMb, "\(folder)/small", remains, &report)
            let large = try await measure(largeMb, "\(folder)/large", remains, &report)
            for (small, large) in zip(small, large) {
                for row in report.rows.indices { report.rows[row].add(small[row], large[row]) }
            }
            return report
        }
    }

    /// Returns the figures of each run, in the order of the report's rows.
    private func measure(
        _ megabytes: Int, _ folder: String, _ remains: Remains, _ report: inout RatioReport
    ) async throws -> [[Double]] {
        var cluster = try await BenchCluster.start(in: folder, remains)
        let (leader, victim) = (cluster.nodes[0], 2)
        _ = try await cluster.ask(.openOnWorker(group: WorkerHost.rows))
        _ = try await leader.ask(.lead(groups: [WorkerHost.rows]))
        let (rowCount, step) = (megabytes * 1_000_000 / Self.rowSizeBytes, 20_000)
        progress("writing \(megabytes) MB")
        for start in stride(from: 0, to: rowCount, by: step) {
            _ = try await leader.ask(.fillRows(start..<min(rowCount, start + step)))
            // A follower that fell far behind would get a snapshot.
            _ = try await cluster.ask(.readRow)
        }

        var figures: [[Double]] = []
        let share = SnapshotPolicy().sizeLimitBytes / BenchRows.largeSizeBytes / runs
        for run in 1...runs {
            progress("restart \(run) of \(runs)")
            let meter = try await Meter.measure(cluster) {
                _ = try await leader.ask(.fillRows(0..<min(rowCount, share)))
                _ = try await cluster.ask(.readRow)
            }
            report.note(meter)
            cluster.kill(victim)
            try await Task.sleep(for: .seconds(0.5))
            let start = ContinuousClock.now
            try await cluster.restart(victim)
            _ = try await cluster.nodes[victim].ask(.openOnWorker(group: WorkerHost.rows))
            _ = try await cluster.nodes[victim].ask(.readRow)
            let took = (.now - start) / .microseconds(1)
            let memory = try await cluster.marks(isStart: false).map(\.usage.residentBytes)
            figures.append([took, Double(memory[victim]), Double(memory[0])])
        }

        progress("checking the result")
        var written = ClientTally(group: WorkerHost.rows)
        for number in 0..<rowCount { written.acknowledged.add(UInt64(number)) }
        report.check.add(
            try await ResultCheck.make(cluster, names: [WorkerHost.rows], tallies: [written]))
        remains.endProcesses()
        try? FileManager.default.removeItem(atPath: folder)
        return figures
    }
}

import ArgumentParser
import CKraftSQLite
import KraftHarness

/// Measures replicated inserts beside those of one SQLite that is as durable.
struct SQLiteInsertsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sqlite-inserts",
        abstract: "Measures small inserts on three replicas, and in one SQLite that commits each.",
        discussion: "That SQLite is in WAL mode with synchronous=FULL, and gets the same rows.")

    @Option(help: "Inserts in flight to the replicas.") var inFlight = 256
    @Option(help: "How often it is measured; medians are printed, with the extremes.") var runs = 5
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--in-flight", inFlight, 1...4_096)
        try require("--runs", runs, 1...1_000)
    }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        var report = RatioReport(
            title: "sqlite-inserts", cases: ["one SQLite", "three replicas"],
            rows: [.init(name: "inserts a second", unit: .count, target: "≥ 10")],
            machine: Machine(folder: folder))
        let seconds = common.seconds ?? 5
        for run in 1...runs {
            progress("run \(run) of \(runs)")
            // Both begin with an empty table, because clients use the same numbers in each run.
            let alone = try insertAlone(into: "\(folder)/alone-\(run).sqlite", seconds: seconds)
            let cluster = try await BenchCluster.start(in: "\(folder)/run-\(run)", remains)
            _ = try await cluster.ask(.openOnWorker(group: WorkerHost.rows))
            _ = try await cluster.nodes[0].ask(.lead(groups: [WorkerHost.rows]))
            _ = try await cluster.ask(.readRow)
            _ = try await cluster.nodes[0].ask(
                .beginOnWorker(group: WorkerHost.rows, tasks: inFlight))
            try await Task.sleep(for: .seconds(0.5))
            let meter = try await Meter.measure(cluster, seconds: seconds)
            report.note(meter)
            report.rows[0].add(alone, meter.nodes.rate(\.latencies.count))
            report.check.add(
                try await ResultCheck.make(
                    cluster, names: [WorkerHost.rows], tallies: try await cluster.drain()))
            remains.endProcesses()
        }
        return report
    }

    /// Returns the inserts per second.
    private func insertAlone(into path: String, seconds: Double) throws -> Double {
        var (db, insert): (OpaquePointer?, OpaquePointer?)
        defer {
            sqlite3_finalize(insert)
            sqlite3_close(db)
        }
        func check(_ code: Int32) throws {
            guard code != SQLITE_OK, code != SQLITE_DONE else { return }
            throw BenchFailure("\(path): \(String(cString: sqlite3_errmsg(db)))")
        }
        try check(sqlite3_open(path, &db))
        let settings = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON"
        try check(sqlite3_exec(db, "\(settings); \(BenchRows.schema)", nil, nil, nil))
        try check(sqlite3_prepare_v2(db, BenchRows.insertion, -1, &insert, nil))
        let copied = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        let payload = [UInt8](repeating: 0x5A, count: BenchRows.smallSizeBytes)
        let start = ContinuousClock.now
        var count = 0
        repeat {
            let sequence = UInt64(count % inFlight) << 40 + UInt64(count / inFlight)
            try check(sqlite3_bind_text(insert, 1, BenchRows.key(sequence), -1, copied))
            try check(sqlite3_bind_int64(insert, 2, Int64(sequence)))
            try check(sqlite3_bind_blob(insert, 3, payload, Int32(payload.count), copied))
            try check(sqlite3_step(insert))
            try check(sqlite3_reset(insert))
            count += 1
        } while .now - start < .seconds(seconds)
        return Double(count) / ((.now - start) / .seconds(1))
    }
}

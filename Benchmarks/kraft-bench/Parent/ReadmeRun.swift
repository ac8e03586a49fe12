import KraftHarness

/// Measures each load on the README's state machine, and checks the balances on each node.
struct ReadmeRun {
    /// Each kind of call from two tasks on each node. Only the check of its result is of use.
    static let quick = ReadmeRun(
        loads: AccountLoad.Call.allCases.map { AccountLoad(call: $0, tasks: 6) },
        accountCount: 300, runs: 1, seconds: 0.1, warmupSeconds: 0)

    var loads: [AccountLoad]
    var accountCount: Int
    var runs: Int
    var seconds: Double
    var warmupSeconds: Double

    func measure(_ folder: String, _ remains: Remains) async throws -> ReadmeReport {
        var report = ReadmeReport(
            rows: loads.map { .init(load: $0.words) }, accountCount: accountCount,
            machine: Machine(folder: folder))
        for run in 1...runs {
            progress("the README's state machine, run \(run) of \(runs)")
            try await measure(try await BenchCluster.start(in: folder, remains), into: &report)
            remains.endProcesses()
        }
        return report
    }

    private func measure(_ cluster: BenchCluster, into report: inout ReadmeReport) async throws {
        _ = try await cluster.ask(.openAccounts(count: accountCount))
        _ = try await cluster.ask { .lead(groups: [Accounts.groups[$0]]) }
        guard case .drained(var writes) = try await cluster.nodes[0].ask(.fillAccounts) else {
            throw BenchFailure("no tallies")
        }
        // Reads come first, when every replica is known to have one unit in each account.
        report.check.problems += try await check(cluster, writes).problems
        for index in loads.indices where loads[index].call.isRead {
            let reads: [ClientTally] = try await measure(index, cluster, into: &report)
            report.check.add(reads: reads)
        }
        for index in loads.indices where !loads[index].call.isRead {
            let tallies: [ClientTally] = try await measure(index, cluster, into: &report)
            if tallies.allSatisfy({ $0.acknowledged == Checksum() }) {
                report.check.problems.append("\(loads[index].words): none was acknowledged")
            }
            writes += tallies
        }
        report.check.add(try await check(cluster, writes))
    }

    private func measure(
        _ index: Int, _ cluster: BenchCluster, into report: inout ReadmeReport
    ) async throws -> [ClientTally] {
        let load: AccountLoad = loads[index]
        _ = try await cluster.ask {
            .beginAccounts(load.call, tasks: load.taskNumbers(onNode: $0, of: cluster.nodes.count))
        }
        try await Task.sleep(for: .seconds(warmupSeconds))
        let meter: Meter = try await Meter.measure(cluster, seconds: seconds)
        report.rows[index].runs.append(RoutedRun.Result(meter))
        report.percentUsedByOthers = max(report.percentUsedByOthers, meter.percentUsedByOthers)
        return try await cluster.drain()
    }

    private func check(
        _ cluster: BenchCluster, _ writes: [ClientTally]
    ) async throws -> ResultCheck {
        try await ResultCheck.make(cluster, names: [Accounts.name], tallies: writes)
    }
}

import Foundation
import KraftHarness

/// Measures transactions over different numbers of groups, and plain writes, in turn, on the same nodes.
struct TransactionsRun {
    private static let warmupSeconds = 0.5
    private static let readBatch = 500

    /// What clients do during one measurement.
    struct Load: Codable, Sendable {
        /// Over how many groups each transaction goes. 0: plain writes of one key.
        var groups: Int
        /// Few keys, so that transactions are in each other's way.
        var isHot: Bool
    }

    struct Result: Codable, Sendable {
        var perSecond: Double
        var cpuMicroseconds: Double
        var latencyMicroseconds: Percentiles
    }

    private let settings: TransactionsSettings
    private let folder: String
    private let remains: Remains

    init(_ settings: TransactionsSettings, folder: String, _ remains: Remains) {
        (self.settings, self.folder, self.remains) = (settings, folder, remains)
    }

    func measure() async throws -> TransactionsReport {
        try await measure(
            [false, true].flatMap { isHot in
                ([0] + settings.groups).map { Load(groups: $0, isHot: isHot) }
            })
    }

    func measure(_ loads: [Load]) async throws -> TransactionsReport {
        progress("starting the nodes")
        var limits = LimitsProbe()
        try await limits.run(in: folder, seconds: settings.seconds / 4)
        let nodes = try await ServerNodes(groups: settings.groups.max() ?? 1, remains)
        let keys = try await nodes.keys(max(settings.spread, settings.hot))
        var report = TransactionsReport(
            settings: settings, loads: loads, results: loads.map { _ in [] },
            limits: limits.limits, machine: Machine(folder: folder))
        for run in 1...settings.runs {
            progress("run \(run) of \(settings.runs)")
            // Every other run goes the other way, so that nothing always comes after the same.
            for place in run % 2 == 1 ? Array(loads.indices) : loads.indices.reversed() {
                let result = try await measure(loads[place], nodes, keys, &report)
                report.results[place].append(result)
            }
        }
        progress("checking the result")
        try await check(nodes, keys, &report.check)
        remains.endProcesses()
        return report
    }

    private func measure(
        _ load: Load, _ nodes: ServerNodes, _ keys: [[String]], _ report: inout TransactionsReport
    ) async throws -> Result {
        let isPlain = load.groups == 0
        let draw = KeyDraw(
            keys: keys, groupCount: max(1, load.groups), keyCount: isPlain ? 1 : settings.keys,
            width: load.isHot ? settings.hot : settings.spread)
        let clients = TransactionClients(draw, isPlain: isPlain)
        clients.start(settings.clients, ports: nodes.redisPorts)
        try await Task.sleep(for: .seconds(TransactionsRun.warmupSeconds))

        let (machine, own) = (MachineLoad.current(), ProcessUsage.current().cpuMicroseconds)
        let (cpu, begun) = (nodes.cpuMicroseconds, monotonicClock())
        clients.begin()
        try await Task.sleep(for: .seconds(settings.seconds))
        let latencies = clients.latencies
        let seconds = Double(monotonicClock() - begun) / 1e9
        let cpuUsed = nodes.cpuMicroseconds - cpu
        let ownUsed = ProcessUsage.current().cpuMicroseconds - own
        report.percentUsedByOthers = max(
            report.percentUsedByOthers,
            MachineLoad.percentOfOthers(
                from: machine, to: .current(), ourMicroseconds: cpuUsed + ownUsed,
                cores: ProcessInfo.processInfo.activeProcessorCount))
        report.check.add(await clients.end())
        return Result(
            perSecond: Double(latencies.count) / seconds,
            cpuMicroseconds: Double(cpuUsed) / max(1, Double(latencies.count)),
            latencyMicroseconds: Percentiles(latencies))
    }

    /// Compares the sum of all keys with what clients were told, and the replicas with each other.
    private func check(
        _ nodes: ServerNodes, _ keys: [[String]], _ check: inout ResultCheck
    ) async throws {
        let connection = try RedisConnection(port: nodes.redisPorts[0])
        let all = keys.flatMap { $0 }
        var sum = 0
        for start in stride(from: 0, to: all.count, by: TransactionsRun.readBatch) {
            let end = min(all.count, start + TransactionsRun.readBatch)
            guard case .list(let values)? = connection.ask([["MGET"] + all[start..<end]]).first,
                values.count == end - start
            else { throw BenchFailure("keys can't be read") }
            for case .number(let number) in values { sum += number }
        }
        let told = Int(check.acknowledged)
        if !(told...told + Int(check.unknown)).contains(sum) {
            check.problems.append("\(told) increments acknowledged, but the sum is \(sum)")
        }
        if told == 0 { check.problems.append("nothing was acknowledged") }
        try await nodes.awaitEqualReplicas()
        check.replicas = nodes.redisPorts.count
    }
}

import Foundation
import KraftHarness

/// Measures the same load on plain groups and on groups of a keyspace, in turn, on the same nodes.
struct RoutedRun {
    private static let warmupSeconds = 0.3

    struct Result: Codable, Sendable {
        var writesPerSecond: Double
        var cpuMicrosecondsPerWrite: Double
        var latencyMicroseconds: Percentiles
        /// Nil if the nodes don't count their allocations.
        var allocationsPerWrite: Double?

        init(_ meter: Meter) {
            let latencies = meter.nodes.latencies
            writesPerSecond = meter.nodes.rate { $0.latencies.count }
            cpuMicrosecondsPerWrite =
                meter.nodes.total(\.cpuMicroseconds) / max(1, Double(latencies.count))
            latencyMicroseconds = Percentiles(latencies)
            let allocations: Double = meter.nodes.total(\.allocations)
            if allocations > 0 {
                allocationsPerWrite = allocations / max(1, Double(latencies.count))
            }
        }
    }

    private let settings: RoutedSettings
    private let folder: String
    private let remains: Remains

    init(_ settings: RoutedSettings, folder: String, _ remains: Remains) {
        (self.settings, self.folder, self.remains) = (settings, folder, remains)
    }

    func measure() async throws -> RoutedReport {
        progress("starting the nodes")
        let cluster = try await BenchCluster.start(in: folder, remains)
        let plain = BenchCluster.groupNames(settings.groups)
        let routed = plain.map { "routed-\($0)" }
        try await cluster.create(plain + routed)
        for names in [plain, routed] {
            _ = try await cluster.ask { .lead(groups: share(names, $0, cluster)) }
        }
        _ = try await cluster.ask { .own(groups: share(routed, $0, cluster)) }

        var report = RoutedReport(settings: settings, machine: Machine(folder: folder))
        var tallies: [ClientTally] = []
        for run in 1...settings.runs {
            progress("run \(run) of \(settings.runs)")
            // Each kind comes first in half of the runs.
            for isRouted in run % 2 == 0 ? [true, false] : [false, true] {
                let names = isRouted ? routed : plain
                let meter = try await measure(names, isRouted: isRouted, cluster, &tallies)
                if isRouted {
                    report.routed.append(Result(meter))
                } else {
                    report.plain.append(Result(meter))
                }
                report.percentUsedByOthers = max(
                    report.percentUsedByOthers, meter.percentUsedByOthers)
            }
        }
        progress("checking the result")
        report.check = try await ResultCheck.make(
            cluster, names: plain + routed, tallies: tallies)
        remains.endProcesses()
        return report
    }

    /// The groups that a node leads.
    private func share(_ names: [String], _ place: Int, _ cluster: BenchCluster) -> [String] {
        names.indices.filter { $0 % cluster.nodes.count == place }.map { names[$0] }
    }

    private func measure(
        _ names: [String], isRouted: Bool, _ cluster: BenchCluster, _ tallies: inout [ClientTally]
    ) async throws -> Meter {
        _ = try await cluster.ask { place in
            var workload = Workload(
                groups: share(names, place, cluster), inFlight: settings.inFlight,
                payloadSizeBytes: settings.payloadSizeBytes)
            workload.isRouted = isRouted
            return .begin(workload)
        }
        try await Task.sleep(for: .seconds(RoutedRun.warmupSeconds))
        let meter = try await Meter.measure(cluster, seconds: settings.seconds)
        tallies += try await cluster.drain()
        return meter
    }
}

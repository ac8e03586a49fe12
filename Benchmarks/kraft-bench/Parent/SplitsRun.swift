import Foundation
import KraftHarness

/// Fills a large group, then splits it and moves a part of its keys, while clients write.
struct SplitsRun {
    private static let fillStep = 1 << 14
    private static let timeLimit: Duration = .seconds(60)

    private let settings: SplitsSettings
    private let folder: String
    private let remains: Remains

    init(_ settings: SplitsSettings, folder: String, _ remains: Remains) {
        (self.settings, self.folder, self.remains) = (settings, folder, remains)
    }

    func measure() async throws -> SplitsReport {
        progress("starting the nodes")
        let cluster = try await BenchCluster.start(in: folder, remains)
        let leader = cluster.nodes[0]
        _ = try await cluster.ask(.keyspace(.open))
        _ = try await leader.ask(.lead(groups: [BenchKeyspace.large, BenchKeyspace.other]))
        _ = try await leader.ask(.keyspace(.own))
        let count = settings.valueCount
        for start in stride(from: 0, to: count, by: SplitsRun.fillStep) {
            progress("writing values: \(start * 100 / count) %")
            let numbers = start..<min(count, start + SplitsRun.fillStep)
            _ = try await leader.ask(
                .keyspace(.fill(numbers, valueSizeBytes: settings.valueSizeBytes)))
        }
        progress("waiting for snapshots")
        _ = try await cluster.ask(.keyspace(.snapshot))

        guard case .began(let start) = try await leader.ask(.keyspace(.write(settings))) else {
            throw BenchFailure("no clients")
        }
        func now() -> Double { Double(monotonicClock() - start) / 1e9 }
        func measure(_ order: KeyspaceOrder) async throws -> ClosedRange<Double> {
            try await Task.sleep(for: .seconds(settings.quietSeconds))
            let begin = now()
            _ = try await leader.ask(.keyspace(order))
            return begin...now()
        }
        progress("splitting the group")
        let split = try await measure(.split)
        progress("moving keys")
        // They are in the half that has stayed, with some keys on both sides.
        let moved = settings.moveSizeBytes / settings.valueSizeBytes
        let first = (count / 2 - moved) / 2
        let move = try await measure(.move(first..<first + moved))
        try await Task.sleep(for: .seconds(settings.quietSeconds))
        guard case .timeline(var timeline) = try await leader.ask(.keyspace(.end)) else {
            throw BenchFailure("no timeline")
        }
        progress("comparing the replicas")
        try await compare(cluster, &timeline.check)
        remains.endProcesses()
        return SplitsReport(
            settings: settings, timeline: timeline, split: split, move: move,
            machine: Machine(folder: folder))
    }

    /// Waits a limited time for all replicas to be equal.
    private func compare(_ cluster: BenchCluster, _ check: inout ResultCheck) async throws {
        check.replicas = cluster.nodes.count
        let deadline = ContinuousClock.now + SplitsRun.timeLimit
        while true {
            let digests = try await cluster.ask(.keyspace(.look)).map { answer in
                guard case .replicas(let replicas) = answer else {
                    throw BenchFailure("no replicas")
                }
                return replicas.map(\.digest)
            }
            if digests.allSatisfy({ $0 == digests[0] }) { return }
            guard ContinuousClock.now < deadline else {
                check.problems.append("the replicas differ")
                return
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}

import Foundation
import KraftBodies
import KraftHarness

/// Runs `kraft-node demo --resize`. It fills a cluster of local processes with data, doubles the
/// number of nodes and halves it again, while clients write at a steady rate. It prints the
/// duration, the moved bytes and the write latencies of each phase, and checks that no write was
/// lost.
final class Resize: Sendable {
    private let options: DemoOptions
    private let cluster: DemoCluster
    private let workload: WriteLoad
    private let screen: DemoScreen

    /// How long each step may take.
    private static let timeLimit = Duration.seconds(90)
    /// How long the cluster is watched before and after it grows.
    private static let restTime = Duration.seconds(5)
    private static let migrationsAtOnce = 16
    private static let writesPerSecond = 500
    /// The size of the data in all groups together.
    private static let dataSizeBytes = 64_000_000
    private static let valueSizeBytes = 4_000
    /// The number of values in one batch while the groups are filled.
    private static let batchCount = 64
    private static let fillerCount = 8

    init(options: DemoOptions, _ screen: DemoScreen, _ remains: Remains) {
        self.options = options
        let settings = [
            "--placement", "automatic",
            // So that even small groups have a snapshot, which is what new replicas get.
            "--snapshot-bytes", "\(128 << 10)",
        ]
        cluster = DemoCluster(
            options: options, newcomers: options.nodes, settings: settings, remains)
        workload = cluster.load(.init(rate: Resize.writesPerSecond))
        self.screen = screen
    }

    /// Returns whether every acknowledged write was there at the end.
    func run() async throws -> Bool {
        try await cluster.start(cluster.founders)
        try await cluster.order(
            "/v1/cluster/policy", #"{"migrations_at_once":\#(Resize.migrationsAtOnce)}"#,
            of: cluster.founders)
        try await fill()
        screen.say(
            "\(options.nodes) nodes, \(Words.many(options.groups, "group")) with "
                + "\(Words.size(UInt64(Resize.dataSizeBytes))), "
                + "\(Words.count(Resize.writesPerSecond)) writes a second")
        let phases = try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { await self.workload.write() }
            defer { workload.stop() }
            return try await measureAll()
        }
        for line in Resize.table(phases).lines { screen.say(line) }
        let readback = await cluster.readBack(workload)
        screen.say(
            "read back: \(Words.count(readback.right)) of \(Words.count(readback.keys)) keys right, "
                + "\(Words.count(readback.lost.count)) lost")
        for example in readback.examples { screen.say("  \(example)", .bad) }
        return readback.isClean
    }

    // MARK: Data

    private func fill() async throws {
        let value = String(repeating: "v", count: Resize.valueSizeBytes)
        let count = Resize.dataSizeBytes / Resize.valueSizeBytes
        let step = Resize.batchCount
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for filler in 0..<Resize.fillerCount {
                tasks.addTask {
                    let starts = stride(
                        from: filler * step, to: count, by: Resize.fillerCount * step)
                    for start in starts {
                        let keys = start..<min(start + step, count)
                        try await self.put(value, at: keys, through: filler)
                    }
                }
            }
            try await tasks.waitForAll()
        }
    }

    /// Repeats the writes until all have succeeded.
    private func put(_ value: String, at keys: Range<Int>, through index: Int) async throws {
        try await waitFor("the groups to take data", within: Resize.timeLimit, every: .seconds(0.1))
        {
            await onThread { [cluster] in
                cluster.wire(from: index)(keys.map { ["SET", "data/\($0)", value] })
            } == keys.map { _ in .text("OK") }
        }
    }

    // MARK: Phases

    /// The measurements of one phase, such as growing.
    struct Phase: Sendable {
        var name: String
        var span: Duration
        var movedBytes: UInt64
        var refusedCount: Int
        /// The writes' latencies, sorted.
        var delays: [Duration]

        /// A percentile of the latencies.
        func delay(_ percent: Int) -> Duration {
            guard !delays.isEmpty else { return .zero }
            return delays[max(0, (delays.count * percent + 99) / 100 - 1)]
        }
    }

    private func measureAll() async throws -> [Phase] {
        let (few, many) = (options.nodes, 2 * options.nodes)
        func rest() async throws { try await Task.sleep(for: Resize.restTime) }
        return [
            try await measure("\(few) nodes") { try await rest() },
            try await measure("\(few) to \(many)") { try await grow() },
            try await measure("\(many) nodes") { try await rest() },
            try await measure("\(many) to \(few)") { try await shrink() },
        ]
    }

    private func measure(_ name: String, _ body: () async throws -> Void) async throws -> Phase {
        let (before, refused) = (await receivedBytes(), workload.tally.counts.refused)
        _ = workload.takeDelays()
        let began = ContinuousClock.now
        try await body()
        let span = ContinuousClock.now - began
        let delays = workload.takeDelays().sorted()
        var moved: UInt64 = 0
        for (node, bytes) in await receivedBytes() {
            moved += bytes - min(bytes, before[node] ?? 0)
        }
        screen.say("  \(name): \(Words.span(span))", .dim)
        return Phase(
            name: name, span: span, movedBytes: moved,
            refusedCount: workload.tally.counts.refused - refused, delays: delays)
    }

    /// How many bytes of snapshots each running node has received.
    private func receivedBytes() async -> [Int: UInt64] {
        var bytes: [Int: UInt64] = [:]
        for node in cluster.running {
            let count = try? await cluster.nodes.metric(
                "kraft_snapshot_received_bytes_total", of: node)
            bytes[node] = count.map { UInt64($0) }
        }
        return bytes
    }

    /// Starts the joining nodes, and waits until replicas and leaders are spread over all nodes.
    private func grow() async throws {
        try await cluster.start(cluster.newcomers)
        let ids = cluster.newcomers.map { UInt32($0) }
        try await wait("the new nodes to get replicas") { node in
            let members = await cluster.read(
                [MemberInfo].self, "/v1/cluster/members", of: node)
            return ids.allSatisfy { id in
                members?.contains { $0.id == id && $0.replicas > 0 } ?? false
            }
        }
        // This plan ends when nothing is left that would improve the cluster.
        let answer = try await cluster.order(
            "/v1/cluster/rebalance", "{}", of: cluster.founders, atMost: Resize.timeLimit)
        let plan = try JSONDecoder().decode(PlanReference.self, from: answer).plan
        try await wait("replicas and leaders to be spread") { node in
            await cluster.read(PlanInfo.self, "/v1/plans/\(plan)", of: node)?.state == "done"
        }
    }

    /// Removes the nodes that joined, as `kraft-node member leave` does. All are drained first, so
    /// that no leaving node gets the replicas of another.
    private func shrink() async throws {
        for (path, timeout) in [
            ("/v1/cluster/drain", 6), ("/v1/cluster/leave?timeout_ms=10000", 12),
        ] {
            for node in cluster.newcomers {
                try await cluster.order(
                    path, #"{"node_id":\#(node)}"#, of: cluster.founders,
                    timeout: .seconds(timeout), atMost: Resize.timeLimit)
            }
        }
        for node in cluster.newcomers { await cluster.end(node) }
    }

    /// Polls a condition, which gets the id of the node to ask.
    private func wait(_ what: String, until isDone: (Int) async -> Bool) async throws {
        try await waitFor(what, within: Resize.timeLimit, every: .milliseconds(250)) {
            await isDone(cluster.founders[0])
        }
    }

    // MARK: Table

    static func table(_ phases: [Phase]) -> TextTable {
        var table = TextTable("", "took", "moved", "writes", "refused", "p50", "p99", "longest")
        for phase in phases {
            table.add(
                phase.name, Words.span(phase.span), Words.size(phase.movedBytes),
                Words.count(phase.delays.count), Words.count(phase.refusedCount),
                Words.span(phase.delay(50)), Words.span(phase.delay(99)),
                Words.span(phase.delay(100)))
        }
        return table
    }
}

import KraftKeyspaces
import KraftTestKit
import Synchronization
import Testing

/// Reads that are answered on the caller's thread.
@Suite struct ViewScenarios {
    private struct Counts: RecordStateMachine {
        var records = Records<Int>()

        static func key(of key: String) -> String { key }
        mutating func apply(_ key: String, at context: ApplyContext) -> Int {
            records[key, default: 0] += 1
            return records[key, default: 0]
        }
        func answer(_ key: String) -> Int { records[key] ?? 0 }
    }

    private static let levels: [ReadConsistency] = [.local, .lease, .bounded(.milliseconds(200))]

    /// Runs a test with leases, in which the key "a" has the count 1.
    private func run(
        seed: UInt64 = 1,
        _ test:
            @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Counts>, _ leader: NodeID)
            async throws -> Void
    ) throws {
        try SimulatedCluster.run(seed: seed) {
            $0.timing.leaseDuration = $0.timing.electionTimeout
        } _: { cluster in
            let space = try await cluster.keyspace("c", .range(borders: ["m"])) { Counts() }
            _ = try await space.onClient.propose("a", timeout: .seconds(30))
            await cluster.sleep(for: .seconds(2))
            try await test(cluster, space, try #require(cluster.simulation.leader(of: "c.1")))
        }
    }

    @Test(arguments: levels)
    func `a read needs no turn of the loop, and sees the node's own write`(level: ReadConsistency)
        throws
    {
        try run { cluster, space, leader in
            let counts = space.on(leader)
            #expect(try await counts.read("a", level) == 1)
            _ = try await counts.propose("a")
            #expect(try await counts.read("a", level) == 2)
            cluster.simulation.pause(leader, for: .milliseconds(20))
            let start = cluster.now
            #expect(try await counts.read("a", level) == 2 && cluster.now == start)
            cluster.crash(leader)
            await #expect(throws: KraftError.self) { try await counts.read("a", level) }
            cluster.restart(leader)
        }
    }

    @Test(arguments: levels.dropFirst())
    func `a leader whose loop hangs answers no fresh read once another has taken over`(
        level: ReadConsistency
    ) throws {
        try run { cluster, space, leader in
            let counts = space.on(leader)
            #expect(try await counts.read("a", level) == 1)
            cluster.simulation.pause(leader, for: .seconds(3))
            async let write = space.onClient.propose("a", timeout: .seconds(30))
            await cluster.sleep(for: .milliseconds(900))
            let start = cluster.now
            _ = try await counts.read("a", level, timeout: .seconds(30))
            #expect(cluster.now > start)
            #expect(try await write == 2)
        }
    }

    @Test func `a transfer of leadership ends lease reads from the view at once`() throws {
        try run { cluster, space, leader in
            let (counts, next) = (
                space.on(leader), try #require(cluster.nodes.first { $0 != leader })
            )
            #expect(try await counts.read("a", .lease) == 1)
            async let transfer: Void? = try? cluster.node(leader).transferLeadership(
                of: "c.1", to: next)
            await cluster.sleep(for: .microseconds(500))
            cluster.simulation.pause(leader, for: .milliseconds(20))
            let start = cluster.now
            #expect(try await counts.read("a", .lease) == 1 && cluster.now > start)
            await transfer
        }
    }

    private final class History: Sendable {
        /// When each count of a key was acknowledged or read.
        let seen = Mutex([(key: String, count: Int, time: Duration)]())

        func least(of key: String, at time: Duration) -> Int {
            seen.withLock { $0.filter { $0.key == key && $0.time <= time }.map(\.count).max() ?? 0 }
        }
    }

    @Test(arguments: UInt64(1)...6)
    func `reads are as fresh as they ask, beside faults, transactions, a split and a merge`(
        seed: UInt64
    ) throws {
        try run(seed: seed) { cluster, space, _ in
            let (history, keys, end) = (History(), ["a", "f", "z"], cluster.now + .seconds(3))
            for key in keys { _ = try await space.onClient.propose(key) }
            for node in cluster.nodes { _ = try await space.on(node).readAll("") }
            let readers = cluster.nodes.flatMap { node in Self.levels.map { (node, $0) } }
            await cluster.withFaults {
                async let moves: Void = {
                    guard let child = try? await cluster.split("c.1", at: "e") else { return }
                    try? await cluster.merge(child, into: "c.2")
                }()
                async let reads: [Void] = readers.mapAtOnce { node, level in
                    var (counts, isFirstProcess) = (space.on(node), true)
                    while cluster.now < end {
                        await cluster.sleep(for: .milliseconds(cluster.number(in: 1...10)))
                        let key = keys[cluster.number(in: 0...2)]
                        let since = cluster.now - .milliseconds(level == .lease ? 0 : 250)
                        let least =
                            level == .local
                            ? (isFirstProcess ? 1 : 0) : history.least(of: key, at: since)
                        guard let count = try? await counts.read(key, level) else {
                            (counts, isFirstProcess) = (space.on(node), false)
                            continue
                        }
                        #expect(count >= least, "\(level) read of \(key) on node \(node)")
                    }
                }
                while cluster.now < end {
                    let some = Array(keys.suffix(cluster.number(in: 1...3)))
                    for (key, count) in zip(
                        some, (try? await space.onAnyNode.transaction(some)) ?? [])
                    {
                        history.seen.withLock { $0.append((key, count, cluster.now)) }
                    }
                    await cluster.sleep(for: .milliseconds(20))
                }
                _ = await (moves, reads)
            }
        }
    }
}

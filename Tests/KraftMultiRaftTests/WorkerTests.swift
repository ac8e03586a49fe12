import Foundation
import Synchronization
import Testing

@testable import KraftMultiRaft

/// What a test shares with its state machines.
private final class Bench: Sendable {
    let gate = DispatchSemaphore(value: 0)
    let begunCount = Atomic(0)
    /// What the cache's file had at first, and the states that were tended.
    let notes = Mutex([[UInt8]]())
}

/// A query for "slow" waits until the test lets it go on.
private struct Sums: RecordStateMachine, CachingStateMachine {
    struct Add: Codable, BinaryCodable { var amount: Int }
    var records = Records<Int>()
    let bench: Bench

    static func key(of _: Add) -> String { "sum" }
    static func key(of _: String) -> String? { "sum" }
    static func isSlow(_ query: String) -> Bool { query == "slow" }

    mutating func apply(_ add: Add, at _: ApplyContext) -> Int {
        records["sum", default: 0] += add.amount
        return records["sum", default: 0]
    }

    func answer(_ query: String) -> Int {
        if query == "slow" {
            bench.begunCount.add(1, ordering: .relaxed)
            _ = bench.gate.wait(timeout: .now() + 30)
        }
        return records["sum", default: 0]
    }

    func tendCache(file: CacheFile) -> Duration? {
        let state = [UInt8(records["sum", default: 0])]
        if bench.notes.withLock({ $0.isEmpty }) {
            bench.notes.withLock { $0 = [file.read() ?? []] }
        }
        file.write { state.withUnsafeBytes($0) }
        bench.notes.withLock { $0.append(state) }
        return nil
    }
}

private struct Way: Sendable {
    let add: @Sendable () async throws -> Int
    let read: @Sendable (String) async throws -> Int
}

/// They share the process's workers.
@Suite(.serialized) struct WorkerTests {
    @Test func `a slow query sees the state of its read index, while writes go on`() async throws {
        try await TestCluster.with(nodes: 2) { cluster in
            let (nodes, bench) = (try await cluster.startAll(), Bench())
            let group = try await nodes[0].createGroup("plain", voters: [1]) { Sums(bench: bench) }
            var spaces: [Keyspace<Sums>] = []
            for node in nodes {
                spaces.append(
                    try await node.keyspace("sums", .hash(groups: 1), voters: [1]) {
                        Sums(bench: bench)
                    })
            }
            var ways = [
                Way(
                    add: { try await group.propose(.init(amount: 1)) },
                    read: { try await group.read($0) })
            ]
            for space in spaces {
                ways.append(
                    Way(
                        add: { try await space.propose(.init(amount: 1), timeout: .seconds(30)) },
                        read: { try await space.read($0, timeout: .seconds(30)) }))
            }
            for (place, way) in ways.enumerated() {
                let before = try await way.add()
                let slow = Task { try await way.read("slow") }
                try await eventually("the query to begin") {
                    bench.begunCount.load(ordering: .relaxed) > place
                }
                #expect(try await way.add() == before + 1)
                #expect(try await way.read("quick") == before + 1)
                bench.gate.signal()
                #expect(try await slow.value == before)
            }
        }
    }

    @Test func `only so many jobs wait for a worker`() async throws {
        let (workers, bench) = (Workers(width: 1, waitingLimit: 2), Bench())
        let job: Workers.Job = {
            bench.begunCount.add(1, ordering: .relaxed)
            bench.gate.wait()
        }
        #expect(workers.run(job))
        try await eventually("the first job") { bench.begunCount.load(ordering: .relaxed) == 1 }
        #expect((0..<3).map { _ in workers.run(job) } == [true, true, false])
        for _ in 0..<3 { bench.gate.signal() }
        try await eventually("the others") { bench.begunCount.load(ordering: .relaxed) == 3 }
    }

    @Test
    func
        `a cache follows its state, outlives a restart unless it is damaged, and goes with its group`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let path = try cluster.configuration(1).dataDirectory + "/caches/sums"
            for (round, found) in [[], [1], [UInt8]()].enumerated() {
                let (node, bench) = (try await cluster.start(1), Bench())
                let sum = try await node.createGroup("sums") { Sums(bench: bench) }.propose(
                    .init(amount: 1))
                try await eventually("the cache to follow") {
                    bench.notes.withLock { $0.count > 1 && $0.last == [UInt8(sum)] }
                }
                #expect(bench.notes.withLock { $0.first } == found)
                if round == 2 {
                    try await node.removeGroup("sums")
                    try await eventually("the file to go") {
                        !FileManager.default.fileExists(atPath: path)
                    }
                }
                await cluster.stop(1)
                if round == 1 {
                    try (Data([7]) + Data(contentsOf: URL(filePath: path)).dropFirst()).write(
                        to: URL(filePath: path))
                }
            }
        }
    }
}

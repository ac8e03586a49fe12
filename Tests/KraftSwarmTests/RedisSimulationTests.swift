import Foundation
import KraftEngine
import KraftTestKit
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

/// The store, with its edits as commands, as the Redis port proposes them.
private struct EditedStore: StateMachine, Sendable {
    struct Bytes: BinaryCodable {
        var bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }
        func encode(into writer: inout ByteWriter) { writer.write(raw: bytes) }
        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            bytes = Array(try reader.read(count: reader.remaining))
        }
    }

    private var store = KeyValueStore()

    static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        KeyValueStore.canDecode(command)
    }

    mutating func apply(_ command: Bytes, at context: ApplyContext) -> Bytes {
        var replies = ByteWriter()
        let isApplied = command.bytes.withUnsafeBytes {
            store.applyEdits($0, at: context, &replies)
        }
        precondition(isApplied, "a malformed command was committed")
        return Bytes(replies.bytes)
    }

    var nextDeadline: GroupTime? { store.nextDeadline }
    mutating func advance(at context: ApplyContext) { store.advance(at: context) }

    func answer(_ reads: [UInt8]) -> [UInt8] { answer(reads, at: .zero) }
    func answer(_ reads: [UInt8], at now: GroupTime) -> [UInt8] {
        reads.withUnsafeBytes {
            StoreReads.replies(to: $0, from: store, at: now, limit: RedisRun.replyLimitBytes).bytes
        }
    }

    func digest() -> UInt64 { store.digest() }
    func snapshot() -> StoreSnapshot { store.snapshot() }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        try store.restore(from: &pieces)
    }
}

/// A connection to the Redis port of a simulated node. Counts keys up, several at once.
private final class Counter {
    private static let keys = ["a", "b", "c", "d"]

    private let simulation: Simulation<EditedStore>
    private let node: NodeID
    private var stream = RedisServerStream()
    private var random: SeededRandom
    /// The keys whose answers are missing, in the order of their commands.
    private var asked: [String] = []
    /// The sums that were answered, by key.
    private(set) var sums: [String: [Int]] = [:]
    private var unknown: [String: Int] = [:]
    /// There were more answers than commands.
    private(set) var isConfused = false

    init(_ simulation: Simulation<EditedStore>, on node: NodeID, seed: UInt64) {
        (self.simulation, self.node) = (simulation, node)
        random = SeededRandom(seed: seed, stream: 7)
    }

    /// How many commands may have taken effect without an answer that says so.
    func unknownCount(of key: String) -> Int {
        unknown[key, default: 0] + asked.count { $0 == key }
    }

    static func group(of key: some Collection<UInt8>) -> Int { Int(key.first ?? 0) % 2 }

    func send() {
        guard asked.isEmpty else { return }
        // More commands could become a transaction, which `EditedStore` lacks.
        asked = (0..<random.number(in: 1...4)).map { _ in random.pick(Counter.keys) }
        for key in asked {
            Array("INCR \(key)\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        }
        advance()
    }

    private func advance() {
        while !stream.isRunning {
            let hasBegun = stream.next(
                route: { Counter.group(of: $0) },
                groups: { RedisGroups(numbers: [0, 1], mark: 1) },
                facts: { RedisFacts(time: .zero, connection: 1, information: []) })
            guard hasBegun else { break }
            for call in stream.calls.indices { propose(call) }
        }
        takeAnswers()
    }

    private func propose(_ call: Int) {
        let group = simulation.groupNames[stream.calls[call].group].string
        simulation.propose(on: node, group: group, .init(stream.calls[call].payload)) {
            [self] outcome in
            switch outcome {
            case .done(_, let reply):
                _ = reply.bytes.withUnsafeBytes { stream.complete(call: call, reply: $0) }
            case .refused: stream.fail(call: call, "ERR unavailable")
            case .unknown, .pending: stream.fail(call: call, "UNKNOWNOUTCOME")
            }
            if !stream.isRunning { advance() }
        }
    }

    private func takeAnswers() {
        let lines = String(decoding: stream.output, as: UTF8.self).split(separator: "\r\n")
        stream.output = []
        for line in lines {
            guard !asked.isEmpty else {
                isConfused = true
                return
            }
            let key = asked.removeFirst()
            if let sum = Int(line.dropFirst()), line.first == ":" {
                sums[key, default: []].append(sum)
            } else if line.hasPrefix("-UNKNOWNOUTCOME") {
                unknown[key, default: 0] += 1
            }
        }
    }
}

@Suite("Redis clients of simulated nodes")
struct RedisSimulationTests {
    @Test(
        "each acknowledged INCR counts once, whoever crashes",
        arguments: FuzzRounds(20, environment: ProcessInfo.processInfo.environment).seeds)
    func counters(seed: UInt64) {
        let simulation = Simulation(seed: seed, nodes: 3, groups: ["even", "odd"]) { _ in
            EditedStore()
        }
        simulation.run(for: .seconds(2))
        let clients = (0..<6).map { number in
            let node = simulation.nodeIDs[number % 3]
            return Counter(simulation, on: node, seed: seed * 10 + UInt64(number))
        }
        for round in 0..<60 {
            for client in clients { client.send() }
            if round == 10 { simulation.crash(simulation.leader(of: "odd") ?? 1) }
            if round == 25 { for node in simulation.nodeIDs { simulation.restart(node) } }
            if round == 35 { simulation.partition([2]) }
            if round == 50 { simulation.heal() }
            simulation.run(for: .milliseconds(100))
        }
        let isInStep = simulation.run(atMost: .seconds(30)) {
            simulation.isInStep("even") && simulation.isInStep("odd")
        }
        #expect(isInStep && simulation.violations.isEmpty)
        #expect(!clients.contains { $0.isConfused })
        for key in ["a", "b", "c", "d"] {
            let sums = clients.flatMap { $0.sums[key] ?? [] }
            let unknown = clients.reduce(0) { $0 + $1.unknownCount(of: key) }
            // Each INCR that took effect made another sum, and there are no others.
            #expect(!sums.isEmpty && Set(sums).count == sums.count, "\(key)")
            #expect((sums.max() ?? 0) <= sums.count + unknown, "\(key)")
        }
        simulation.close()
    }
}

import Foundation
import KraftHarness
import KraftMultiRaft
import Logging
import Synchronization
import Testing

typealias HangLimit = KraftHarness.HangLimit

/// A counter: adds numbers, answers the sum after each.
struct Counter: StateMachine {
    private(set) var sum: Int64 = 0
    private(set) var count = 0

    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
        sum &+= command
        count += 1
        return sum
    }

    enum Query: Sendable { case sum, count }
    func answer(_ query: Query) -> Int64 {
        switch query {
        case .sum: sum
        case .count: Int64(count)
        }
    }

    func digest() -> UInt64 { UInt64(bitPattern: sum) &* 0x9E37_79B9_7F4A_7C15 }
}

/// Small enough to be encoded as a whole.
extension Counter: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(sum)
        writer.write(Int64(count))
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        sum = try reader.read()
        count = Int(try reader.read(Int64.self))
    }
}

/// A state machine that holds one number, and answers with it.
protocol SumMachine: StateMachine, BinaryCodable {
    init()
    var sum: Int64 { get set }
}

extension SumMachine {
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init()
        sum = try reader.read()
    }

    func encode(into writer: inout ByteWriter) { writer.write(sum) }
    func answer(_ query: Bool) -> Int64 { sum }
}

/// Another state machine with the same commands.
struct LastValue: StateMachine, Sendable {
    private var last: Int64 = 0
    mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
        last = command
        return last
    }
    func answer(_ query: Bool) -> Int64 { last }
    func digest() -> UInt64 { UInt64(bitPattern: last) }
    func snapshot() -> EncodedSnapshot<Int64> { EncodedSnapshot(last) }
    mutating func restore(from pieces: inout SnapshotPieces) throws { last = try pieces.decode() }
}

/// Nodes of one cluster in this process, each with a folder and a port that stay over restarts.
final class TestCluster: Sendable {
    let folder: String
    let addresses: [NodeID: String]
    private let nodes = Mutex([NodeID: KraftMultiRaft]())

    init(nodes count: Int) async throws {
        folder = TestFolder.path(UUID().uuidString)
        try FileManager.default.createDirectory(
            atPath: folder, withIntermediateDirectories: true)
        addresses = try await TestCluster.freeAddresses(count)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    /// Ports that are free, from below those that the system gives to outgoing connections, and from
    /// which other tests start nodes (20,000 and above): nobody takes them by chance meanwhile.
    static func freeAddresses(_ count: Int) async throws -> [NodeID: String] {
        var addresses: [NodeID: String] = [:]
        for _ in 0..<10_000 where addresses.count < count {
            let port = try #require(nextPort(), "no free ports")
            guard let listener = Loopback.listen(on: UInt16(port)) else { continue }
            close(listener)
            addresses[NodeID(UInt32(addresses.count + 1))] = "127.0.0.1:\(port)"
        }
        try #require(addresses.count == count, "no free ports")
        return addresses
    }

    /// Suites run in processes of their own. Each takes blocks of ports, and claims a block by listening
    /// on its first port until the process ends.
    private static func nextPort() -> Int? {
        ownPorts.withLock { ports in
            let start = Int(ProcessInfo.processInfo.processIdentifier)
            for block in 0..<200 where ports.isEmpty {
                let first = 10_000 + (start + block) % 200 * 50
                if Loopback.listen(on: UInt16(first)) != nil { ports = (first + 1)..<(first + 50) }
            }
            return ports.popFirst()
        }
    }

    func configuration(_ node: NodeID) throws -> KraftConfiguration {
        try TestCluster.configuration(node, folder: folder, peers: addresses)
    }

    /// For a node in another process.
    static func configuration(
        _ node: NodeID, folder: String, peers: [NodeID: String]
    ) throws -> KraftConfiguration {
        var configuration = KraftConfiguration(
            node: node, dataDirectory: "\(folder)/\(node)",
            listen: try #require(peers[node]), peers: peers)
        configuration.logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        // Long enough for a busy machine: a leader lost by accident is an unknown outcome.
        configuration.timing.beatInterval = .milliseconds(50)
        configuration.timing.electionTimeout = .milliseconds(1_000)
        configuration.timing.electionSpread = .milliseconds(200)
        // All nodes of the process share one thread pool, where a write may wait for other tests' work.
        configuration.timing.diskSlowTimeout = .milliseconds(10_000)
        configuration.timing.diskStallTimeout = .milliseconds(20_000)
        configuration.log.segmentSizeBytes = 8 << 20
        configuration.requestTimeout = .seconds(20)
        return configuration
    }

    @discardableResult
    func start(
        _ node: NodeID, _ change: (inout KraftConfiguration) -> Void = { _ in }
    ) async throws -> KraftMultiRaft {
        var configuration = try configuration(node)
        change(&configuration)
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        nodes.withLock { $0[node] = kraft }
        return kraft
    }

    func startAll() async throws -> [KraftMultiRaft] {
        var all: [KraftMultiRaft] = []
        for node in addresses.keys.sorted() { all.append(try await start(node)) }
        return all
    }

    func stop(_ node: NodeID) async {
        await nodes.withLock { $0.removeValue(forKey: node) }?.shutdown()
    }

    /// Leaves a node's keyspaces as release 0.5.0 stores them.
    func removeDescriptions(of node: NodeID) throws {
        try FileManager.default.removeItem(atPath: "\(folder)/\(node)/keyspaces")
    }

    func stopAll() async {
        for node in addresses.keys.sorted() { await stop(node) }
    }

    /// A cluster that is stopped and cleaned up whatever the body does.
    static func with(
        nodes count: Int, _ body: (TestCluster) async throws -> Void
    ) async throws {
        let cluster = try await TestCluster(nodes: count)
        do {
            try await body(cluster)
        } catch {
            await cluster.stopAll()
            throw error
        }
        await cluster.stopAll()
    }
}

private let ownPorts = Mutex(0..<0)

/// Waits until something holds, by looking again and again; fails no sooner than `HangLimit.step`.
func eventually(
    _ what: String, sourceLocation: SourceLocation = #_sourceLocation,
    _ condition: () async throws -> Bool
) async throws {
    for _ in 0..<HangLimit.stepSeconds * 100 {
        if try await condition() { return }
        try await Task.sleep(for: .milliseconds(10))
    }
    Issue.record("never: \(what)", sourceLocation: sourceLocation)
    throw CancellationError()
}

/// The node that leads a group, in the eyes of one that knows.
func leader(of name: String, among nodes: [KraftMultiRaft]) async throws -> KraftMultiRaft {
    var found: KraftMultiRaft?
    try await eventually("\(name) has a leader") {
        for node in nodes where try await node.status(of: name).role == .leader { found = node }
        return found != nil
    }
    return try #require(found)
}

/// Waits until a node follows another leader than one that was stopped. What it forwards to that one
/// has an unknown outcome.
func awaitLeader(of name: String, on node: KraftMultiRaft, except stopped: NodeID) async throws {
    try await eventually("\(name) has a leader other than node \(stopped)") {
        let leader = try await node.status(of: name).leader
        return leader != .none && leader != stopped
    }
}

final class Flag: Sendable {
    private let value = Atomic(false)
    var isSet: Bool { value.load(ordering: .acquiring) }
    func set() { value.store(true, ordering: .releasing) }
}

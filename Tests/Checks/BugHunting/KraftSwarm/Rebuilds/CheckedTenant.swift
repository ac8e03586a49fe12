import KraftControl
import KraftTestKit

/// Remembers each key that it is given.
private struct Receipts: RecordStateMachine {
    var records = Records<Bool>()

    static func key(of key: String) -> String { key }

    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key] = true
        return true
    }

    func answer(_ key: String) -> Bool { records[key] != nil }
}

/// A keyspace that is created and deleted again and again, and the keys that it must and must not have.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class CheckedTenant: @unchecked Sendable {
    static let prefixes: [String] = ["b", "f", "k", "p", "t", "x"]

    let name: GroupName
    /// Nil while the keyspace doesn't exist.
    private var routing: KeyspaceRouting?
    private let copies: Int
    private let cluster: SimulatedCluster
    private var keyspaces: [NodeID: Keyspace<Receipts>] = [:]
    private var acknowledged: [String] = []
    private var deleted: [String] = []
    private var writeCount: Int = 0

    init(_ name: GroupName, copies: Int, in cluster: SimulatedCluster) {
        self.name = name
        self.copies = copies
        self.cluster = cluster
    }

    var exists: Bool { routing != nil }

    func create(_ routing: KeyspaceRouting, on nodes: [NodeID]) async throws {
        self.routing = routing
        await open(on: nodes)
        for _ in CheckedTenant.prefixes {
            try await write(through: nodes[0], timeout: .seconds(30))
        }
    }

    func delete(through node: NodeID) async throws {
        try await cluster.node(node).deleteKeyspace(name.string, timeout: .seconds(30))
            .wait(timeout: .seconds(60))
        routing = nil
        keyspaces = [:]
        deleted += acknowledged
        acknowledged = []
    }

    /// Opens the keyspace on those of these nodes that run, if it exists.
    func open(on nodes: [NodeID]) async {
        guard let routing else { return }
        _ = await nodes.filter(cluster.simulation.isRunning).mapAtOnce { [self] node in
            let process: SimulatedProcess = cluster.process(of: node)
            do throws(KraftError) {
                let opened: Keyspace<Receipts> = try await process.keyspace(
                    name.string, routing, copies: copies
                ) { Receipts() }
                if process.isRunning { keyspaces[node] = opened }
            } catch { cluster.simulation.note("node \(node) can't open \(name): \(error)") }
        }
    }

    func write(through node: NodeID, timeout: Duration) async throws {
        writeCount += 1
        let key: String =
            "\(CheckedTenant.prefixes[writeCount % CheckedTenant.prefixes.count])\(writeCount)"
        _ = try await keyspace(on: node).propose(key, timeout: timeout)
        acknowledged.append(key)
    }

    /// Reports a violation if the keyspace lacks an acknowledged key, or has one from before its deletion.
    func check(through node: NodeID, timeout: Duration) async throws {
        for (keys, isWanted) in [(acknowledged, true), (deleted, false)] {
            for key in keys
            where try await keyspace(on: node).read(key, timeout: timeout) != isWanted {
                let fault: String = isWanted ? "has lost" : "still has the deleted key"
                return cluster.simulation.report(
                    (.acknowledgement, "\(name) \(fault) \(key) on node \(node)"))
            }
        }
    }

    private func keyspace(on node: NodeID) throws(SimulationFailure) -> Keyspace<Receipts> {
        guard let keyspace = keyspaces[node] else {
            throw SimulationFailure("\(name) isn't open on node \(node)")
        }
        return keyspace
    }
}

import KraftMultiRaft
import Logging
import Synchronization
import Testing

/// A query that ends with a slash counts a prefix. `Kind` says whether a partition key is declared.
private struct Counts<Kind>: RecordStateMachine {
    var records = Records<Int>()

    static var partitionKey: PartitionKey {
        Kind.self == Declared.self ? .components(1, separator: "/") : .undeclared
    }
    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key, default: 0] += 1
        return true
    }
    func answer(_ key: String) -> Int {
        key.last == "/" ? records[prefix: key].count : records[key] ?? 0
    }
}

private enum Declared {}

@Suite(.hangLimit) struct KeyUseWarningTests {
    private static let keyspaces = Mutex([String]())

    @Test
    func `the log names a keyspace once, if its calls use several keys without a declaration`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) {
                $0.logger = .warnings { event in
                    guard event.message.description.contains("choosing-keys.md"),
                        let name = event.metadata?["keyspace"]
                    else { return }
                    Self.keyspaces.withLock { $0.append("\(name)") }
                }
            }
            func use<Kind>(_ name: String, _: Kind.Type, queries: [String]) async throws {
                let counts = try await kraft.keyspace(name, .range(borders: ["m"])) {
                    Counts<Kind>()
                }
                _ = try await counts.propose("ada/1")
                // The first read opens a view, which answers the others.
                for query in ["ada/1"] + queries { _ = try await counts.read(query, .local) }
            }
            try await use("single", Void.self, queries: ["zoe/1"])
            try await use("declared", Declared.self, queries: ["ada/"])
            try await use("lists", Void.self, queries: ["ada/", "zoe/", "ada/"])
            try await eventually("the node warns") { !Self.keyspaces.withLock { $0.isEmpty } }
            try await use("last", Void.self, queries: ["ada/"])
            try await eventually("it warns again") { Self.keyspaces.withLock { $0.last == "last" } }
            #expect(Self.keyspaces.withLock { $0 } == ["lists", "last"])
            #expect(await kraft.cluster.health().warnings.allSatisfy { !$0.contains("lists") })
        }
    }
}

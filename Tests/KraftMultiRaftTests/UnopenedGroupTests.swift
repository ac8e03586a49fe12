import KraftMultiRaft
import KraftSQLite
import Testing

private struct Names: SQLiteModel {
    static let schema: String = "CREATE TABLE t (k TEXT PRIMARY KEY) STRICT"
    static let keyColumns: [String: String] = ["t": "k"]

    static func key(of key: String) -> String { key }
    func apply(_ key: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute("INSERT OR IGNORE INTO t VALUES (?)", key)
    }
    func answer(_ key: String, in db: Database) -> Int { 0 }
}

@Suite(.hangLimit) struct UnopenedGroupTests {
    @Test func `health says that no program has opened the groups of a renamed keyspace`()
        async throws
    {
        func insert(into name: String, on kraft: KraftMultiRaft) async throws -> Int {
            try await kraft.keyspace(name, .range(borders: [])) { SQLiteMachine(Names()) }.propose(
                "ada")
        }
        try await TestCluster.with(nodes: 1) { cluster in
            #expect(try await insert(into: "users", on: cluster.start(1)) == 1)
            await cluster.stop(1)

            let kraft: KraftMultiRaft = try await cluster.start(1)
            func reasons() async -> [String] {
                await kraft.cluster.health().reasons.filter { $0.hasPrefix("group ") }
            }
            #expect(try await insert(into: "people", on: kraft) == 1)
            #expect(await reasons() == ["group users.1: no program has opened it on this node"])
            #expect(try await insert(into: "users", on: kraft) == 0)
            #expect(await reasons() == [])
        }
    }
}

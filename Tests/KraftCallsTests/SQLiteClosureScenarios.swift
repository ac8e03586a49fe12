import KraftCalls
import KraftControl
import KraftSQLite
import KraftTestKit
import Testing

/// A command gives a key thousands of rows, and a query reads them one by one.
private struct Series: SQLiteModel {
    static let schema: String = "CREATE TABLE t (k TEXT, n INTEGER, PRIMARY KEY (k, n)) STRICT"
    static let keyColumns: [String: String] = ["t": "k"]

    static func key(of key: String) -> String { key }
    static func key(of key: String) -> String? { key }

    func apply(_ key: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute(
            """
            WITH RECURSIVE up (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM up WHERE n < 6000)
            INSERT INTO t SELECT ?, n FROM up
            """, key)
    }

    func answer(_ key: String, in db: Database) throws -> Int {
        try db.rows("SELECT n FROM t WHERE k = ?", key, as: Int.self).count
    }
}

@Suite struct SQLiteClosureScenarios {
    @Test func `a closure reads thousands of rows`() throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let caller = try await cluster.keyspace("series", .range(borders: ["m"])) {
                SQLiteMachine(Series())
            }.on(1)
            _ = try await caller.propose("a")
            let count: Int = try await caller.transaction {
                let count: Int = try await $0.read("a", in: caller).get()
                try $0.add("z", to: caller)
                return count
            }
            #expect(count == 6_000)
        }
    }
}

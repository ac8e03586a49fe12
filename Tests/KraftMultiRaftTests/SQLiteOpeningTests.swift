import KraftMultiRaft
import KraftSQLite
import Logging
import Synchronization
import Testing

private let stepRuns = Mutex(0)
private let warned = Mutex([String]())

private struct Stamps: SQLiteModel {
    static let schema = "CREATE TABLE t (k TEXT PRIMARY KEY, at TEXT DEFAULT CURRENT_DATE) STRICT"
    static let keyColumns = ["t": "k"]
    static let migrations = ["a", "b"].map {
        SchemaMigration($0) { _ in stepRuns.withLock { $0 += 1 } }
    }

    static func key(of key: String) -> String { key }
    func apply(_ key: String, at context: ApplyContext, in db: Database) -> Int { 0 }
    func answer(_ key: String, in db: Database) -> Int { db.migrationCount }
}

private func recordSchemaWarning(_ event: LogEvent) {
    guard event.metadata?["reason"]?.description.contains("t.at") == true else { return }
    warned.withLock { $0.append(event.metadata?["name"]?.description ?? "") }
}

@Suite(.hangLimit) struct SQLiteOpeningTests {
    @Test func `opening runs each finished step once, and logs each warning once`() async throws {
        func open(on kraft: KraftMultiRaft) async throws -> Keyspace<SQLiteMachine<Stamps>> {
            try await kraft.keyspace("stamps", .range(borders: ["h", "p"])) {
                SQLiteMachine(Stamps())
            }
        }
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            _ = try await open(on: kraft)
            try await kraft.cluster.schemaPlan(of: "stamps").wait()
            for group in 1...3 { _ = try await kraft.snapshot(of: "stamps.\(group)") }
            await cluster.stop(1)

            stepRuns.withLock { $0 = 0 }
            kraft = try await cluster.start(1) {
                $0.logger = .warnings(to: recordSchemaWarning)
            }
            let stamps = try await open(on: kraft)
            for key in ["a", "i", "z"] { #expect(try await stamps.read(key).get() == 2) }
            #expect(stepRuns.withLock { $0 } == 2)
            for _ in 0..<2 { _ = try await kraft.createGroup("plain") { SQLiteMachine(Stamps()) } }
            #expect(warned.withLock { $0 } == ["stamps", "plain"])
        }
    }
}

import Kraft
import KraftCache
import KraftSQLite
import Testing

private protocol Release: Sendable { static var migrations: [SchemaMigration] { get } }
private enum Old: Release { static let migrations: [SchemaMigration] = [] }
private enum Broken: Release {
    static let migrations = [SchemaMigration("typo", sql: "ALTER TABLE stok ADD x")]
}
private enum New: Release {
    static let migrations = [
        SchemaMigration("small", sql: "ALTER TABLE stock ADD note CHECK (count < 100)")
    ]
}

private struct Stock<Version: Release>: SQLiteModel {
    static var schema: String {
        "CREATE TABLE stock (item TEXT PRIMARY KEY, count INTEGER CHECK (count >= 0)) WITHOUT ROWID"
    }
    static var keyColumns: [String: String] { ["stock": "item"] }
    static var migrations: [SchemaMigration] { Version.migrations }
    static var typeName: String { "Stock" }

    struct Change: Codable, BinaryCodable {
        var item: String, step: Int
        var row: String?
    }

    /// What this replica adds to each change.
    var error = 0

    static func key(of change: Change) -> String { change.item }

    /// Replies with the number of migrations.
    func apply(_ change: Change, at context: ApplyContext, in db: Database) throws -> Int {
        let item = change.row ?? change.item
        let count = try answer(item, in: db) + change.step + error
        try db.execute("REPLACE INTO stock (item, count) VALUES (?, ?)", item, count)
        try db.execute("DELETE FROM stock WHERE item = ? AND count = 0", item)
        return db.migrationCount
    }

    func answer(_ item: String, in db: Database) throws -> Int {
        try db.row("SELECT count FROM stock WHERE item = ?", item, as: Int.self) ?? 0
    }
}

/// What these features decide is tested in the simulator, by `kraft-sim --tables`.
@Suite(.hangLimit) struct SQLiteSchemaTests {
    private func open<Version>(_: Version.Type, on kraft: KraftMultiRaft, error: Int = 0)
        async throws(KraftError) -> Keyspace<SQLiteMachine<Stock<Version>>>
    {
        try await kraft.keyspace("stock", .range(borders: ["m"])) {
            SQLiteMachine(Stock(error: error))
        }
    }

    @Test func `a migration waits for all nodes, says why it fails, and shuts older programs out`()
        async throws
    {
        try await TestCluster.with(nodes: 2) { cluster in
            let nodes = try await cluster.startAll()
            let typo = await #expect(throws: KraftError.self) {
                try await open(Broken.self, on: nodes[0])
            }
            #expect(
                typo?.code == .configuration
                    && typo?.message.contains("no such table: stok") == true)
            let stock = try await open(New.self, on: nodes[0])
            _ = try await open(Old.self, on: nodes[1])
            #expect(
                try await stock.transaction([
                    .init(item: "axe", step: 1), .init(item: "saw", step: 100),
                ]) == [0, 0])
            let plan = try nodes[0].cluster.schemaPlan(of: "stock")
            #expect(
                try await plan.status().waitsFor == "node 2 to run a program with the step 'small'")

            await cluster.stop(2)
            let second = try await cluster.start(2)
            _ = try await open(New.self, on: second)
            let failure = await #expect(throws: KraftError.self) { try await plan.wait() }
            #expect(
                failure?.message.hasPrefix("group stock.2: the migration 'small' fails: CHECK")
                    == true)
            #expect(
                await second.cluster.plans().contains { $0.id == plan.id && $0.state == .failed })
            let reasons = await nodes[0].cluster.health().reasons + second.cluster.health().reasons
            #expect(reasons.contains { $0.contains("'small' fails") })
            let findings = try await nodes[0].cluster.explain().findings
            #expect(findings.contains { $0.code == .migrationFailed && $0.group == "stock.2" })
            #expect(try await stock.propose(.init(item: "saw", step: -1)) == 0)
            try await eventually("the plan is done") { try await plan.status().state == .done }
            #expect(try await stock.propose(.init(item: "saw", step: -1)) == 1)

            _ = try await second.snapshot(of: "stock.1")
            await cluster.stop(2)
            let downgraded = try await cluster.start(2)
            let tooOld = await #expect(throws: KraftError.self) {
                try await open(Old.self, on: downgraded)
            }
            #expect(tooOld?.message.contains("lacks some of its migrations") == true)
            #expect(try await open(New.self, on: downgraded).read("saw").get() == 98)
        }
    }

    @Test
    func `a transaction spans SQLite and the cache, refusals say why, and a feed has the keys`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let (stock, cache) = (
                try await open(Old.self, on: kraft),
                try await kraft.cache("sales", .hash(groups: 1))
            )
            _ = try await stock.propose(.init(item: "axe", step: 1))
            var feed = stock.changedKeys().makeAsyncIterator()
            var events: [String] = []
            func read(until count: Int) async throws {
                while events.count < count, let batch = try await feed.next() {
                    events += batch.events.map { "\($0)".replacing(/\(([a-z]+),.*/) { " \($0.1)" } }
                }
            }
            try await read(until: 3)
            try await cache.transaction { sale in
                sale.put("last", "axe")
                sale.add(.init(item: "axe", step: -1), to: stock)
            }
            try await read(until: 4)
            #expect(events == ["reset", "put axe", "synced", "delete axe"])
            #expect(try await cache.get("last", as: String.self) == "axe")

            let alone = await #expect(throws: KraftError.self) {
                try await stock.propose(.init(item: "axe", step: -1))
            }
            #expect(
                alone?.code == .badRequest
                    && alone?.message.hasSuffix("CHECK constraint failed: count >= 0") == true)
            let together = await #expect(throws: KraftError.self) {
                try await stock.transaction([
                    .init(item: "saw", step: 1), .init(item: "axe", step: -1),
                ])
            }
            #expect(
                together?.message == "commands[1] was refused: CHECK constraint failed: count >= 0")
            let stray = await #expect(throws: KraftError.self) {
                try await stock.transaction([
                    .init(item: "saw", step: 1), .init(item: "axe", step: 1, row: "bar"),
                ])
            }
            #expect(stray?.code == .conflict)
            #expect(stray?.message.contains(#"uses the key "bar""#) == true)
            for item in ["saw", "bar"] { #expect(try await stock.read(item).get() == 0) }
        }
    }

    @Test func `a replica on disk that differs is found`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var opened: [(kraft: KraftMultiRaft, stock: Keyspace<SQLiteMachine<Stock<Old>>>)] = []
            var nodes: [KraftMultiRaft] = []
            for id: NodeID in [1, 2, 3] {
                nodes.append(
                    try await cluster.start(id) { $0.timing.comparisonPause = .milliseconds(10) })
            }
            for kraft in nodes {
                opened.append(
                    (kraft, try await open(Old.self, on: kraft, error: kraft.node == 3 ? 1 : 0)))
            }
            try await eventually("the difference is found") { [opened] in
                _ = try? await opened[0].stock.propose(.init(item: "axe", step: 1))
                for (kraft, _) in opened
                where try await kraft.status(of: "stock.1").divergence?.nodes == [3] { return true }
                return false
            }
        }
    }
}

import KraftCalls
import KraftControl
import KraftKeyspaces
import KraftSQLite
import KraftTestKit
import Testing

/// A command stores its key and a query reads it. Either may count a range first.
private struct Lists: RecordStateMachine {
    struct Call: Codable, BinaryCodable {
        var key: String
        var start: String?
        var end: String?
        var readsOnlyLast = false
    }

    var records = Records<String>()

    static func key(of call: Call) -> String { call.key }
    static func key(of call: Call) -> String? { call.key.isEmpty ? nil : call.key }
    mutating func apply(_ call: Call, at context: ApplyContext) -> Int {
        defer { records[call.key] = String(repeating: "x", count: 200) }
        return answer(call)
    }
    func answer(_ call: Call) -> Int {
        guard let start = call.start else { return records[call.key] == nil ? 0 : 1 }
        let slice = call.end.map { records[from: start, before: $0] } ?? records[prefix: start]
        return call.readsOnlyLast ? slice.last.map { _ in 1 } ?? 0 : slice.count
    }
}

extension Lists.Call {
    fileprivate init(_ key: String, prefix: String? = nil) { self.init(key: key, start: prefix) }
}

/// A call is its key and a statement.
private struct Names: SQLiteModel {
    static let schema = "CREATE TABLE names (name TEXT PRIMARY KEY) WITHOUT ROWID"
    static let keyColumns = ["names": "name"]

    static func key(of call: [String]) -> String { call[0] }
    static func key(of call: [String]) -> String? { call[0] }
    func apply(_ call: [String], at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute(call[1])
    }
    func answer(_ call: [String], in db: Database) throws -> [String] {
        try db.rows(call[1], as: String.self)
    }
}

@Suite struct UndeclaredKeyScenarios {
    private static let missed = "may have missed records"
    private static let refused = "was refused because other groups"

    @Test func `every node names a keyspace once its calls may have missed records`() throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let rooms = try await cluster.keyspace("rooms", .range(borders: ["r/5"])) { Lists() }
            _ = try await rooms.on(1).propose(.init(key: "r/2", start: "r/1", end: "r/3"))
            _ = try await rooms.on(1).propose(.init("r/6"))
            _ = try await rooms.on(1).readAll(.init("", prefix: "r/"))
            let last = Lists.Call(key: "r/7", start: "r/", end: "r/7", readsOnlyLast: true)
            #expect(try await rooms.on(1).read(last) == 1)
            await cluster.expectWarning(nil, of: "rooms")

            #expect(try await rooms.on(1).propose(.init(key: "r/7", start: "r/2", end: "r/8")) == 1)
            await cluster.expectWarning(Self.missed, of: "rooms")
            let limited = await cluster.node(1).cluster.health(showsKeys: false).warnings.joined()
            #expect(limited.contains("choosing-keys.md") && !limited.contains("r/7"))
        }
    }

    @Test(arguments: [NodeID(1), 2, 3])
    func `a partial list is named, whichever replica answers it`(node: NodeID) throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let issues = try await cluster.keyspace("issues", KeyspaceRouting.hash(groups: 2)) {
                Lists()
            }.on(node)
            _ = try await issues.propose(.init("user/ada"))
            _ = try await issues.read(.init("user/ada"), .local)
            await cluster.expectWarning(nil, of: "issues")
            _ = try await issues.read(.init("user/ada", prefix: "issue/ada/"), .local)
            await cluster.expectWarning(Self.missed, of: "issues")
        }
    }

    @Test func `a list that a split has parted is named`() throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let ledger = try await cluster.keyspace("ledger", .range(borders: [])) { Lists() }.on(1)
            _ = await ledger.propose([.init("ada/1"), .init("ada/2")])
            try await cluster.split("ledger.1", at: "ada/2")
            await #expect(throws: KraftError.self) {
                try await ledger.read(.init("ada/2", prefix: "ada/"))
            }
            await cluster.expectWarning(Self.refused, of: "ledger")
        }
    }

    @Test func `unbound SQL and a row of another group are named`() throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let bank = try await cluster.keyspace("bank", .range(borders: ["m"])) {
                SQLiteMachine(Names())
            }.on(1)
            _ = try await bank.propose(["ada", "INSERT INTO names VALUES ('ada'), ('ada/1')"])
            await cluster.expectWarning(nil, of: "bank")
            _ = try? await bank.propose(["ada", "INSERT INTO names VALUES ('zoe')"])
            await cluster.expectWarning(Self.refused, of: "bank")
            let listed =
                #"SELECT name FROM names WHERE name IN (SELECT value FROM json_each('["zoe"]'))"#
            #expect(try await bank.read(["ada", listed]).get() == [])
            await cluster.expectWarning(Self.missed, of: "bank")
        }
    }

    @Test func `a write runs although other groups have all that it cleans up`() throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let notes = try await cluster.keyspace("notes", .range(borders: ["h", "p"])) { Lists() }
            for key in ["ada/1", "kim/1", "sam/1", "trash/1"] {
                #expect(try await notes.on(1).propose(.init(key, prefix: "trash/")) == 0)
            }
        }
    }

    @Test func `a forced split frees a group for automatic ones, and its refusals stay`() throws {
        let cluster = SimulatedCluster(try #require(.init(text: "1 nodes=3")), isPlaced: true)
        let result: Result<Void, any Error>? = cluster.run {
            let names = try await cluster.keyspace(
                "names", .range(borders: []), settings: KeyspaceSettings(splitSizeBytes: 2_048)
            ) { Lists() }.on(1)
            _ = try await names.read(.init("u", prefix: "u"))
            _ = await names.propose((10..<40).map { .init("user/\($0)") })
            await cluster.sleep(for: .seconds(5))
            #expect(names.groups.count == 1)
            try await cluster.node(1).cluster.split("names.1", at: "user/25", force: true).wait()
            for _ in 0..<30 where names.groups.count < 4 { await cluster.sleep(for: .seconds(1)) }
            #expect(names.owner(of: "user/10") != names.owner(of: "user/24"))
            #expect(names.owner(of: "user/25") != names.owner(of: "user/39"))
            let refusal = await #expect(throws: KraftError.self) {
                try await names.propose(.init(key: "user/25a", start: "user/20", end: "user/30"))
            }
            #expect(refusal?.code == .badRequest)
        }
        try #require(result, "\(cluster.simulation.violations)").get()
    }

    @Test func `expiries that a split has parted don't stop the others`() throws {
        try Tickets.run { cluster, tickets in
            let holds: [Tickets.Add] = (0..<300).map {
                .init(key: "a/\($0)", seconds: 1, expiry: .deleteAndCount(in: "z"))
            }
            _ = await tickets.on(1).propose(holds + [.init(key: "b", seconds: 2)])
            await cluster.sleep(for: .seconds(5))
            let numbers = try await tickets.on(2).read(["a/0", "b"]).map { try $0.get() }
            #expect(numbers == [1, 0])
            let warnings = await cluster.node(2).cluster.health().warnings
            #expect(warnings.contains { $0.contains(Self.refused) })
            let findings = try await cluster.node(2).cluster.explain().findings
            #expect(findings.count { $0.code == .noPartitionKey } == 1)
        }
    }
}

extension SimulatedCluster {
    /// Expects that each node is healthy, and has only this warning about the keyspace.
    fileprivate func expectWarning(
        _ text: String?, of keyspace: String, at location: SourceLocation = #_sourceLocation
    ) async {
        await sleep(for: .seconds(2))
        for id in nodes {
            let health: ClusterHealth = await node(id).cluster.health()
            let warnings: [String] = health.warnings.filter {
                $0.hasPrefix("keyspace \(keyspace) ")
            }
            #expect(health.verdict == .healthy, "\(health)", sourceLocation: location)
            #expect(
                warnings.map { $0.contains(text ?? "") } == (text == nil ? [] : [true]),
                "\(health)",
                sourceLocation: location)
        }
    }
}

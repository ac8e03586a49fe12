import KraftCalls
import KraftControl
import KraftSQLite
import KraftTestKit
import Testing

/// Numbers each tenant's issues with a counter, and keeps an index of their titles.
private struct Tracker: SQLiteModel {
    static let schema: String = """
        CREATE TABLE counters (k TEXT PRIMARY KEY, last INTEGER) WITHOUT ROWID;
        CREATE TABLE issues (k TEXT PRIMARY KEY, title TEXT) WITHOUT ROWID;
        CREATE TABLE titles (k TEXT PRIMARY KEY, number INTEGER) WITHOUT ROWID
        """
    static let keyColumns: [String: String] = ["counters": "k", "issues": "k", "titles": "k"]
    static let partitionKey = PartitionKey.components(1, separator: "/")

    struct Filing: Codable, BinaryCodable {
        var tenant: String
        var title: String
    }

    /// Counts the issues whose keys match a pattern.
    struct Count: Codable, BinaryCodable {
        var tenant: String
        var pattern: String?
    }

    static func key(of filing: Filing) -> String { "\(filing.tenant)/title/\(filing.title)" }
    static func key(of count: Count) -> String? { "\(count.tenant)/" }

    func apply(_ filing: Filing, at context: ApplyContext, in db: Database) throws -> Int {
        let number: Int =
            try db.row(
                "INSERT INTO counters VALUES (?, 1) ON CONFLICT DO UPDATE SET last = last + 1 RETURNING last",
                "\(filing.tenant)/counter", as: Int.self) ?? 0
        try db.execute(
            "INSERT INTO issues VALUES (?, ?)", "\(filing.tenant)/issue/\(number)", filing.title)
        try db.execute("INSERT INTO titles VALUES (?, ?)", Self.key(of: filing), number)
        return number
    }

    func answer(_ count: Count, in db: Database) throws -> Int {
        let pattern: String = count.pattern ?? "\(count.tenant)/*"
        return try db.row("SELECT count(*) FROM issues WHERE k GLOB ?", pattern, as: Int.self) ?? 0
    }
}

@Suite struct SQLitePartitionScenarios {
    private static let divisions: [KeyspaceRouting] = [
        .range(borders: []), .range(borders: ["m"]), .hash(groups: 4),
    ]

    private static func filings(_ title: String, for tenants: String...) -> [Tracker.Filing] {
        tenants.map { Tracker.Filing(tenant: $0, title: title) }
    }

    @Test(arguments: divisions)
    func `a transaction keeps a counter and an index, in one group and over two`(
        division: KeyspaceRouting
    ) throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let tracker = try await cluster.keyspace("issues", division) {
                SQLiteMachine(Tracker())
            }
            let caller = tracker.on(2)
            let first = Self.filings("a", for: "acme", "zeta") + Self.filings("b", for: "zeta")
            #expect(try await caller.transaction(first) == [1, 1, 2])
            // The second tenant has this title already.
            await #expect(throws: KraftError.self) {
                try await caller.transaction(Self.filings("b", for: "acme", "zeta"))
            }
            let numbers: [[Int]?] = await Array(0..<8).mapAtOnce {
                try? await tracker.onAnyNode.transaction(Self.filings("\($0)", for: "acme", "zeta"))
            }
            #expect(Set(numbers) == Set((2...9).map { [$0, $0 + 1] }))
            #expect(try await caller.read(.init(tenant: "acme")).get() == 9)
            #expect(try await caller.propose(.init(tenant: "zeta", title: "c")) == 11)
        }
    }

    @Test(arguments: divisions)
    func `reads and closures are bound to a partition, and readAll and report aren't`(
        division: KeyspaceRouting
    ) throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let caller = try await cluster.keyspace("issues", division) { SQLiteMachine(Tracker()) }
                .on(2)
            let all = Tracker.Count(tenant: "acme", pattern: "*")
            await #expect(throws: KraftError.self) { try await caller.read(all).get() }
            let winners: [Bool?] = await Array(0..<4).mapAtOnce { number in
                try? await caller.transaction {
                    guard try await $0.read(.init(tenant: "acme"), in: caller).get() < 2 else {
                        return false
                    }
                    for filing in Self.filings("\(number)", for: "acme", "zeta") {
                        try $0.add(filing, to: caller)
                    }
                    return true
                }
            }
            #expect(winners.count { $0 == true } == 2 && !winners.contains(nil))
            let error = await #expect(throws: KraftError.self) {
                try await caller.transaction { try await $0.read(all, in: caller).get() }
            }
            #expect(
                error?.code == .badRequest
                    && error?.message.contains(#"the table "issues""#) == true)
            for answers in [try await caller.readAll(all), try await caller.report(all)] {
                #expect(try answers.map { try $0.get() }.reduce(0, +) == 4)
            }
        }
    }
}

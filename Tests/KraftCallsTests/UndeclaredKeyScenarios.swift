import KraftKeyspaces
import KraftSQLite
import KraftTestKit
import Testing

/// A command stores its key and a query reads it. Either may count a range first.
private struct Lists: RecordStateMachine {
    struct Call: Codable, BinaryCodable {
        var key: String
        var start: String?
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
        return records[prefix: start].count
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
    @Test(arguments: [
        KeyspaceRouting.range(borders: []), .range(borders: ["r/5"]), .hash(groups: 1),
        .hash(groups: 4),
    ])
    func `a call that leaves its position is refused alike with any borders, by every replica`(
        routing: KeyspaceRouting
    ) throws {
        try SimulatedCluster.run(plan: Tickets.calm) { cluster in
            let rooms = try await cluster.keyspace("rooms", routing) { Lists() }
            #expect(try await rooms.on(1).propose(.init("r/6")) == 0)
            let list = Lists.Call("r/7", prefix: "r/")
            let line = #"`static let partitionKey = PartitionKey.components(1, separator: "/")`"#
            for caller in cluster.nodes.map(rooms.on) + [rooms.onClient] {
                await expectRefusal(naming: line) { try await caller.propose(list) }
                for mode in [ReadConsistency.linearizable, .local] {
                    // The first read opens the replica's view.
                    _ = try await caller.read(.init("r/7"), mode)
                    await expectRefusal(naming: line) { try await caller.read(list, mode) }
                }
            }
            #expect(try await rooms.on(2).readAll(list).reduce(0, +) == 1)

            let tagged = Lists.Call("{r}/7", prefix: "{r}/")
            guard routing == .hash(groups: 1) || routing == .hash(groups: 4) else {
                return await expectRefusal(naming: "no partition key") {
                    try await rooms.on(1).propose(tagged)
                }
            }
            #expect(try await [rooms.on(1).propose(tagged), rooms.on(2).read(tagged)] == [0, 1])
        }
    }

    @Test(arguments: [[], ["m"]])
    func `SQL that may use another key's row is refused alike with any borders`(borders: [String])
        throws
    {
        try SimulatedCluster.run(plan: Tickets.calm) { cluster in
            let bank = try await cluster.keyspace("bank", .range(borders: borders)) {
                SQLiteMachine(Names())
            }.on(1)
            #expect(try await bank.propose(["ada", "INSERT INTO names VALUES ('ada')"]) == 1)
            await expectRefusal(naming: #"writes the key "zoe""#) {
                try await bank.propose(["ada", "INSERT INTO names VALUES ('zoe')"])
            }
            let listed =
                #"SELECT name FROM names WHERE name IN (SELECT value FROM json_each('["zoe"]'))"#
            await expectRefusal(naming: "PartitionKey.wholeKeyspace") {
                try await bank.read(["ada", listed]).get()
            }
            #expect(
                try await bank.read(["ada", "SELECT name FROM names WHERE name = 'ada'"]).get() == [
                    "ada"
                ])
        }
    }

    private func expectRefusal(
        naming words: String, at location: SourceLocation = #_sourceLocation,
        by body: () async throws -> Any
    ) async {
        let error = await #expect(throws: KraftError.self, sourceLocation: location) {
            _ = try await body()
        }
        #expect(
            error?.code == .badRequest && error?.message.contains(words) == true, "\(error as Any)",
            sourceLocation: location)
    }
}

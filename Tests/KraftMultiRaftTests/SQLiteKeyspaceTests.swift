import KraftMultiRaft
import KraftSQLite
import Logging
import Synchronization
import Testing

/// Adds to the row of a name, and also to the row "total".
private struct Sums: SQLiteModel {
    static let schema = "CREATE TABLE sums (name TEXT PRIMARY KEY, amount INTEGER) WITHOUT ROWID"
    static let keyColumns = ["sums": "name"]
    static let partitionKey = PartitionKey.wholeKeyspace

    struct Addition: Codable, BinaryCodable {
        var name: String
        var amount: Int
        var sharedRow = "total"
    }

    static func key(of addition: Addition) -> String { addition.name }

    func apply(_ addition: Addition, at context: ApplyContext, in db: Database) throws -> Int {
        for name in [addition.name, addition.sharedRow] {
            try db.execute(
                "INSERT INTO sums VALUES (?1, ?2) ON CONFLICT DO UPDATE SET amount = amount + ?2",
                name, addition.amount)
        }
        return try answer("total", in: db)
    }

    func answer(_ name: String, in db: Database) throws -> Int {
        try db.row("SELECT amount FROM sums WHERE name = ?", name, as: Int.self) ?? 0
    }
}

/// The rows that a node has logged.
private final class LoggedRows: Sendable {
    private let rows = Mutex([String]())

    var logger: Logger {
        .warnings { [self] event in
            guard let row = event.metadata?["row"]?.description else { return }
            rows.withLock { $0.append(row) }
        }
    }
    var all: [String] { rows.withLock { $0 } }
}

@Suite("Keyspaces in SQLite", .hangLimit)
struct SQLiteKeyspaceTests {
    /// With the border, "ada" belongs to sums.1, and "sam" and "total" belong to sums.2.
    private func open(
        _ kraft: KraftMultiRaft, borders: [String] = ["m"]
    ) async throws -> Keyspace<SQLiteMachine<Sums>> {
        try await kraft.keyspace("sums", .range(borders: borders)) {
            SQLiteMachine(Sums())
        }
    }

    private func amounts(in sums: Keyspace<SQLiteMachine<Sums>>) async throws -> [Int] {
        var amounts: [Int] = []
        for name in ["ada", "sam", "total"] { amounts.append(try await sums.read(name).get()) }
        return amounts
    }

    @Test func `a row of another group is refused, also in a replay, until the groups are merged`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let sums = try await open(kraft)
            #expect(try await amounts(in: sums) == [0, 0, 0])
            let error = await #expect(throws: KraftError.self) {
                try await sums.propose(.init(name: "ada", amount: 100))
            }
            #expect(error?.code == .badRequest)
            #expect(error?.message.contains(#"table "sums""#) == true)
            #expect(try await amounts(in: sums) == [0, 0, 0])

            try await kraft.merge("sums.2", into: "sums.1").finished()
            #expect(try await sums.propose(.init(name: "sam", amount: 5)) == 5)
            #expect(try await sums.propose(.init(name: "ada", amount: 1)) == 6)
            await cluster.stop(1)
            let reopened = try await open(cluster.start(1))
            #expect(try await amounts(in: reopened) == [1, 5, 6])
        }
    }

    @Test func `a caller on any node learns why its own command was refused`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            var keyspaces: [Keyspace<SQLiteMachine<Sums>>] = []
            for node in nodes { keyspaces.append(try await open(node)) }
            let rows = ["total", "sum"]
            let additions = rows.map { Sums.Addition(name: "ada", amount: 1, sharedRow: $0) }
            for (node, sums) in zip(nodes, keyspaces) {
                #expect(try await amounts(in: sums) == [0, 0, 0])
                let error = await #expect(throws: KraftError.self) {
                    try await sums.propose(additions[0])
                }
                #expect(error?.message.contains(#"table "sums""#) == true)

                // A follower forwards these to the leader.
                let group = try node.group("sums.1", of: SQLiteMachine<Sums>.self)
                let results = await group.propose(additions, route: .first)
                for (row, result) in zip(rows, results) {
                    let refusal = #expect(throws: KraftError.self) { try result.get() }
                    let message = refusal?.message ?? ""
                    #expect(message.contains(#"writes the key "\#(row)""#), "\(message)")
                }
            }
        }
    }

    @Test func `a keyspace of one group may write any row`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let sums = try await open(cluster.start(1), borders: [])
            #expect(try await sums.propose(.init(name: "sam", amount: 5)) == 5)
            #expect(try await sums.propose(.init(name: "ada", amount: 1)) == 6)
        }
    }

    @Test
    func `groups that have the same row replay, merge and restart, and the log has both rows`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            // Outside a keyspace, nothing confines the groups.
            let plain = try await cluster.start(1)
            for (groupName, name, amount) in [("sums.1", "ada", 1), ("sums.2", "sam", 5)] {
                let group = try await plain.createGroup(groupName) { SQLiteMachine(Sums()) }
                for _ in 0..<2 { _ = try await group.propose(.init(name: name, amount: amount)) }
            }
            await cluster.stop(1)

            let logged = LoggedRows()
            let kraft = try await cluster.start(1) { $0.logger = logged.logger }
            let sums = try await open(kraft)
            #expect(try await amounts(in: sums) == [2, 10, 10])
            try await kraft.merge("sums.2", into: "sums.1").finished()
            #expect(try await amounts(in: sums) == [2, 10, 10])
            let row = try #require(logged.all.first)
            #expect(row.contains("('total', 2)") && row.contains("('total', 10)"))

            await cluster.stop(1)
            let reopened = try await open(cluster.start(1))
            #expect(try await reopened.propose(.init(name: "ada", amount: 1)) == 11)
        }
    }
}

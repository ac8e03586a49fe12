import KraftControl
import KraftSQLite
import KraftTestKit
import Testing

private enum Booking: Codable, BinaryCodable {
    case open(String)
    case add(String, Int)
    case cleanUp(near: String)

    struct Impossible: Error {}

    var key: String {
        switch self {
        case .open(let key), .add(let key, _), .cleanUp(let key): key
        }
    }
}

private struct RecordBooks: RecordStateMachine {
    static let migrations = [Migration("limit")]
    var records = Records<Int>()

    static func key(of booking: Booking) -> String { booking.key }
    mutating func apply(_ booking: Booking, at context: ApplyContext) throws -> Bool {
        switch booking {
        case .open(let key): records[key] = 0
        case .add(let key, let amount):
            records[key]? += amount
            if records[key] ?? .max > 1_000 { throw Booking.Impossible() }
        case .cleanUp: break
        }
        return context.hasMigrated(to: "limit")
    }
    func answer(_ key: String) -> Int { records[key] ?? 0 }
}

private struct SQLBooks: SQLiteModel {
    static let schema = "CREATE TABLE books (name TEXT PRIMARY KEY, sum INTEGER) WITHOUT ROWID"
    static let keyColumns = ["books": "name"]
    static let partitionKey = PartitionKey.components(1, separator: "/")

    static func key(of booking: Booking) -> String { booking.key }
    func apply(_ booking: Booking, at context: ApplyContext, in db: Database) throws -> Bool {
        switch booking {
        case .open(let key): try db.execute("REPLACE INTO books VALUES (?, 0)", key)
        case .add(let key, let amount):
            let count = try db.execute("UPDATE books SET sum = sum + ? WHERE name = ?", amount, key)
            if count == 0 { throw Booking.Impossible() }
        case .cleanUp: try db.execute("DELETE FROM books WHERE sum = 0 AND name GLOB 'sam/*'")
        }
        return true
    }
    func answer(_ key: String, in db: Database) throws -> Int {
        try db.row("SELECT sum FROM books WHERE name = ?", key, as: Int.self) ?? 0
    }
}

private func failure(_ body: () async throws -> some Any) async -> String {
    do { _ = try await body() } catch { return "\(error)" }
    return "it succeeds"
}

@Suite struct CommandRuleTests {
    @Test func `a cleanup waits for the rows that transfers have locked`() throws {
        try SimulatedCluster.run(plan: "2 nodes=3") { cluster in
            let books = try await cluster.keyspace("books", .range(borders: ["m"])) {
                SQLiteMachine(SQLBooks())
            }.on(1)
            _ = try await books.propose(.open("ada"))
            var committed = 0
            for number in 0..<12 {
                _ = try await books.propose(.open("sam/\(number)"))
                async let transfer = try? books.transaction([
                    .add("ada", -1), .add("sam/\(number)", 1),
                ])
                await cluster.sleep(for: .microseconds(300 * number))
                _ = try await books.propose(.cleanUp(near: "sam/"))
                let expected = await transfer == nil ? 0 : 1
                #expect(try await books.read("sam/\(number)").get() == expected)
                committed += expected
            }
            #expect(committed > 0)
        }
    }

    @Test func `a first command finds the steps taken, and an error refuses it or its transaction`()
        throws
    {
        try SimulatedCluster.run(plan: "3 nodes=3") { cluster in
            let keyspace = try await cluster.keyspace("books", .range(borders: ["m"])) {
                RecordBooks()
            }
            for key in ["ada", "sam"] { #expect(try await keyspace.on(1).propose(.open(key))) }
            for books in cluster.nodes.map(keyspace.on) + [keyspace.onClient] {
                let alone = await failure { try await books.propose(.add("sam", 5_000)) }
                let together = await failure {
                    try await books.transaction([.add("ada", 1), .add("sam", 5_000)])
                }
                #expect(alone.hasPrefix("bad_request") && alone.contains("Impossible"))
                #expect(together.contains("Impossible"))
                #expect(try await [books.read("ada"), books.read("sam")] == [0, 0])
            }
            try await cluster.node(1).cluster.schemaPlan(of: "books").wait(timeout: .seconds(60))
            for node in cluster.nodes {
                #expect(try await cluster.node(node).status(of: "books.1").snapshot != nil)
            }
        }
    }
}

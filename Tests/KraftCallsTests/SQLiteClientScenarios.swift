import KraftKeyspaces
import KraftSQLite
import KraftTestKit
import Testing

/// What a client knows of `Notes`.
private enum NotesSchema<Answer: Sendable>: KeyspaceSchema {
    typealias Command = [String]
    typealias Reply = Int
    typealias Query = String?

    static func key(of command: [String]) -> [UInt8] { Array(command[0].utf8) }
    static func key(of query: String?) -> [UInt8]? { query.map { Array($0.utf8) } }
}

@Suite struct SQLiteClientScenarios {
    @Test func `a client that expects a plain answer is told of SQLiteAnswer`() throws {
        try SimulatedCluster.run(plan: "1 nodes=1") { cluster in
            let client = try await cluster.keyspace("notes", .hash(groups: 1)) {
                SQLiteMachine(Notes<First>())
            }.onClient.onLoop
            let right = Keyspace<NotesSchema<SQLiteAnswer<String>>>(client.table, client.caller)
            let wrong = Keyspace<NotesSchema<String>>(client.table, client.caller)
            while try await right.propose(["a", "SELECT 1"]) == 0 {
                await cluster.sleep(for: .seconds(1))
            }
            _ = try await right.propose(["a", "INSERT INTO t VALUES ('a', 1)"])
            #expect(try await right.read("a").get() == "a=1")
            let errors = [
                await #expect(throws: KraftError.self) { try await wrong.read("a") },
                await #expect(throws: KraftError.self) { try await wrong.report(nil) },
            ]
            #expect(errors.allSatisfy { $0?.message.hasSuffix("is SQLiteAnswer<String>") == true })
        }
    }
}

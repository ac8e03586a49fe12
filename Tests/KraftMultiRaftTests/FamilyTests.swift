import KraftClient
import KraftMultiRaft
import KraftSQLite
import Testing

private struct Keyless: SQLiteModel {
    static let schema = "CREATE TABLE notes (text TEXT)"
    static let keyColumns = ["notes": "owner"]
    static func key(of command: String) -> String { command }
    func apply(_ command: String, at context: ApplyContext, in db: Database) -> Bool { true }
    func answer(_ query: String, in db: Database) -> Bool { true }
}

/// `FamilyScenarios` has what the simulator can show.
@Suite(.hangLimit) struct FamilyTests {
    @Test func `a client finds a tenant or hears that it is missing, and a bad schema fails early`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) {
                $0.placement = .automatic
                $0.clientListen = "127.0.0.1:0"
                $0.requestTimeout = HangLimit.step
            }
            let refusal = await #expect(throws: KraftError.self) {
                try await kraft.keyspaceFamily(prefix: "sql-") { SQLiteMachine(Keyless()) }
            }
            #expect(refusal?.code == .configuration)

            let tenants = try await kraft.keyspaceFamily(prefix: "tenant-") { Accounts() }
            let client = try KraftClient(
                seeds: [try #require(kraft.clientAddress)], requestTimeout: .seconds(86_400))
            let missing = await #expect(throws: KraftError.self) {
                try await client.keyspace("tenant-acme", of: Accounts.self)
            }
            #expect(missing?.code == .notFound)
            try await tenants.create("acme")
            _ = try await client.keyspace("tenant-acme", of: Accounts.self)
            client.close()
        }
    }
}

import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

@Suite struct OldFormatTests {
    private func failure(of step: String, at level: AuditLevel) throws -> String? {
        let schema = Schema(
            script: "CREATE TABLE t (k TEXT PRIMARY KEY, v) WITHOUT ROWID", keyColumns: ["t": "k"],
            migrations: [SchemaMigration("s", sql: step)])
        return try Scripted.$chosen.withValue(schema) {
            let machine = SQLiteMachine(owning: KeyPart(allOf: .key), at: level)
            for key in ["a", "b"] {
                _ = try machine.execute([key, "INSERT INTO t VALUES ('\(key)', 1)"])
            }
            return machine.migrate(to: 1, sparing: []).failure
        }
    }

    @Test func `a step of format 7 may use the database temp`() throws {
        let step: String = "CREATE TABLE temp.u (k)"
        #expect(try failure(of: step, at: .footprints) == nil)
        #expect(try failure(of: step, at: .current)?.contains("temp isn't replicated") == true)
    }

    @Test func `a step of format 5 checks the default only in the first row`() throws {
        let step: String =
            "ALTER TABLE t ADD x TEXT DEFAULT true; UPDATE t SET x = 'y' WHERE k = 'a'"
        #expect(try failure(of: step, at: .off) == nil)
    }

    @Test func `a machine outside a keyspace compares keys by their bytes`() throws {
        let schema = Schema(
            script: """
                CREATE TABLE t (k TEXT COLLATE NOCASE, PRIMARY KEY (k COLLATE BINARY)) WITHOUT ROWID
                """,
            keyColumns: ["t": "k"], migrations: [])
        let high = try #require(KeyPart(.key, from: "b".keyBytes))
        try Scripted.$chosen.withValue(schema) {
            let machine = SQLiteMachine(Scripted())
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('A'), ('Z'), ('a'), ('z')"])
            #expect(machine.split(off: high).keys() == ["z"])
        }
    }
}

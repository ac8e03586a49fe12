import KraftMachines
import KraftRouting
import KraftSQLite

protocol SchemaHistory: Sendable { static var steps: [SchemaMigration] { get } }

/// Runs one statement about a key. Its reply is the step of that key's rows.
struct Notes<Steps: SchemaHistory>: SQLiteModel {
    static var schema: String { "CREATE TABLE t (k TEXT PRIMARY KEY, v) WITHOUT ROWID" }
    static var keyColumns: [String: String] { ["t": "k"] }
    static var migrations: [SchemaMigration] { Steps.steps }
    static var partitionKey: PartitionKey { .wholeKeyspace }

    static func key(of command: [String]) -> String { command[0] }
    static func key(of query: String?) -> String? { query }

    func apply(_ command: [String], at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute(command[1])
        return db.migrationCount
    }

    func answer(_ key: String?, in db: Database) throws -> String {
        let value = try db.hasMigrated(to: "double") ? "w" : "v"
        let limit = key == nil ? "? IS NULL" : "k = ?"
        let sql = "SELECT k || '=' || \(value) FROM t WHERE \(limit) ORDER BY k"
        return try db.rows(sql, key, as: String.self).joined(separator: " ")
    }
}

enum First: SchemaHistory {
    static let steps = [
        SchemaMigration("double", sql: "ALTER TABLE t RENAME v TO w; UPDATE t SET w = 2 * w")
    ]
}

enum Second: SchemaHistory {
    static let steps =
        First.steps + [SchemaMigration("positive", sql: "ALTER TABLE t ADD x CHECK (w > 0)")]
}

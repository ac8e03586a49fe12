import KraftSQLite
import KraftTestKit

/// Runs `Script`s in SQL.
struct ScriptedTables: SQLiteModel {
    static let schema: String =
        "CREATE TABLE numbers (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID"
    static let keyColumns: [String: String] = ["numbers": "name"]
    static let migrations: [SchemaMigration] = [
        SchemaMigration("note", sql: "ALTER TABLE numbers ADD COLUMN note TEXT")
    ]

    let clock: ScriptClock

    static func key(of script: Script) -> String { script.key ?? "" }
    static func key(of script: Script) -> String? { script.key }

    func apply(_ script: Script, at context: ApplyContext, in db: Database) throws -> Observations {
        clock.noteRun(of: script)
        return try answer(script, in: db)
    }

    func answer(_ script: Script, in db: Database) throws -> Observations {
        var store = TableStore(db: db)
        return try script.run(on: &store)
    }
}

extension SQLiteMachine: ScriptedMachine where Model == ScriptedTables {
    static func observations(in answer: Answer) throws(KraftError) -> Observations {
        try answer.get()
    }
}

private struct TableStore: ScriptStore {
    let db: Database

    func value(of key: String) throws -> Int? {
        try db.row("SELECT value FROM numbers WHERE name = ?", key, as: Int.self)
    }

    func values(withPrefix prefix: String) throws -> [String: Int] {
        let all: String = "SELECT name, value FROM numbers"
        // A prefix ends in "/", and "0" is the next character.
        let rows: [(String, Int)] =
            try prefix.isEmpty
            ? db.rows(all, as: (String, Int).self)
            : db.rows(
                all + " WHERE name >= ? AND name < ?", prefix, "\(prefix.dropLast())0",
                as: (String, Int).self)
        return Dictionary(uniqueKeysWithValues: rows)
    }

    func set(_ key: String, to value: Int?) throws {
        if let value {
            try db.execute(
                "INSERT INTO numbers (name, value) VALUES (?1, ?2) ON CONFLICT DO UPDATE SET value = ?2",
                key, value)
        } else {
            try db.execute("DELETE FROM numbers WHERE name = ?", key)
        }
    }

    func schedule(_ script: Script, after milliseconds: Int) {
        preconditionFailure("SQL has no deadlines")
    }
}

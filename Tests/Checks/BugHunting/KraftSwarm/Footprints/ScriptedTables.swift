import KraftSQLite
import KraftTestKit

private enum Tables {
    /// Triggers and a cascade keep `copies` equal to `numbers`.
    static let schema: String = """
        CREATE TABLE numbers (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
        CREATE TABLE copies (
            name TEXT PRIMARY KEY REFERENCES numbers ON DELETE CASCADE, copy INTEGER) STRICT;
        CREATE INDEX by_copy ON copies (copy);
        CREATE VIEW pairs AS SELECT name, copy AS value FROM numbers JOIN copies USING (name);
        CREATE TRIGGER inserting AFTER INSERT ON numbers BEGIN
            INSERT INTO copies VALUES (new.name, new.value);
        END;
        CREATE TRIGGER updating AFTER UPDATE ON numbers WHEN old.value <> new.value BEGIN
            UPDATE copies SET copy = new.value WHERE name = old.name;
        END;
        CREATE TRIGGER assigning INSTEAD OF INSERT ON pairs BEGIN
            DELETE FROM numbers WHERE name = new.name;
            INSERT INTO numbers (name, value) SELECT new.name, new.value WHERE new.value NOT NULL;
        END
        """
    static let keyColumns: [String: String] = ["numbers": "name", "copies": "name"]
    static let migrations: [SchemaMigration] = [
        SchemaMigration("note", sql: "ALTER TABLE numbers ADD COLUMN note TEXT")
    ]
}

/// A model that runs `Script`s.
protocol ScriptedModel: SQLiteModel
where Command == Script, Reply == Observations, Query == Script, Answer == Observations {
    init(clock: ScriptClock)
}

/// Runs `Script`s in SQL.
struct ScriptedTables<Keys: DeclaredKeys>: ScriptedModel {
    static var schema: String { Tables.schema }
    static var keyColumns: [String: String] { Tables.keyColumns }
    static var migrations: [SchemaMigration] { Tables.migrations }
    static var partitionKey: PartitionKey { Keys.partitionKey }
    static var typeName: String { "ScriptedTables" }

    let clock: ScriptClock

    static func key(of script: Script) -> String { script.key ?? "" }
    static func key(of script: Script) -> String? { script.key }

    func apply(_ script: Script, at context: ApplyContext, in db: Database) throws -> Observations {
        clock.noteRun(of: script)
        return try answer(script, in: db)
    }

    func answer(_ script: Script, in db: Database) throws -> Observations {
        var store = TableStore(db: db, form: script.id)
        return try script.run(on: &store)
    }
}

extension SQLiteMachine: ScriptedMachine where Model: ScriptedModel {
    var pendingDeadlines: [Int] { [] }

    static func make(deadlinePrefixes _: [String], clock: ScriptClock) -> SQLiteMachine {
        SQLiteMachine(Model(clock: clock))
    }

    static func observations(in answer: Answer) throws(KraftError) -> Observations {
        try answer.get()
    }
}

private struct TableStore: ScriptStore {
    let db: Database
    /// Chooses among statements that have the same effect.
    let form: Int

    private func pick(_ statements: String...) -> String { statements[form % statements.count] }

    func value(of key: String) throws -> Int? {
        let sql: String = pick(
            "SELECT value FROM numbers WHERE name = ?",
            "SELECT value FROM pairs WHERE name IN (lower(?))",
            "SELECT (SELECT copy FROM copies WHERE name = n.name) FROM numbers n WHERE :key = name",
            "SELECT copy FROM copies INDEXED BY by_copy WHERE copy >= 0 AND name = ?",
            "WITH wanted (name) AS (VALUES (?)) SELECT value FROM wanted NATURAL JOIN numbers")
        return try db.row(sql, key, as: Int.self)
    }

    func values(withPrefix prefix: String) throws -> [String: Int] {
        let all: String = pick("SELECT name, value FROM numbers", "SELECT * FROM pairs")
        // A prefix ends in "/", and "0" is the next character.
        let condition: String = pick(
            "name >= ? AND name < ?", "?2 > name AND name >= ?1", "name GLOB ? || '*' AND name <> ?"
        )
        let rows: [(String, Int)] =
            try prefix.isEmpty
            ? db.rows(all, as: (String, Int).self)
            : db.rows(
                "\(all) WHERE \(condition)", prefix, "\(prefix.dropLast())0", as: (String, Int).self
            )
        return Dictionary(uniqueKeysWithValues: rows)
    }

    func values(from start: String, before end: String?) throws -> [String: Int] {
        let sql: String = "SELECT name, value FROM \(pick("numbers", "pairs")) WHERE name >= ?"
        let rows: [(String, Int)] =
            try end.map { try db.rows("\(sql) AND name < ?", start, $0, as: (String, Int).self) }
            ?? db.rows(sql, start, as: (String, Int).self)
        return Dictionary(uniqueKeysWithValues: rows)
    }

    func count() throws -> Int { try db.row("SELECT count(*) FROM numbers", as: Int.self) ?? 0 }

    func set(_ key: String, to value: Int?) throws {
        let insertion: String = "INTO numbers (name, value) VALUES (?1, ?2)"
        switch (form % 4, value) {
        case (0, _): try db.execute("INSERT INTO pairs VALUES (?, ?)", key, value)
        case (1, nil):
            try db.execute(
                "DELETE FROM numbers WHERE name IN (SELECT name FROM copies WHERE name = ?)", key)
        case (_, nil): try db.execute("DELETE FROM numbers WHERE name = ?", key)
        case (1, _): try db.execute("REPLACE \(insertion)", key, value)
        case (2, _):
            try db.execute(
                "INSERT \(insertion) ON CONFLICT DO UPDATE SET value = ?2 WHERE value <> ?2", key,
                value)
        default:
            do { try db.execute("INSERT \(insertion)", key, value) } catch let error
                as DatabaseError where error.isConstraintViolation
            {
                try db.execute("UPDATE numbers SET value = ? WHERE name = ?", value, key)
            }
        }
    }

    func schedule(_ script: Script, after milliseconds: Int) {
        preconditionFailure("SQL has no deadlines")
    }
}

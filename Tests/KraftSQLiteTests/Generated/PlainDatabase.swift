import CKraftSQLite

/// One SQLite database in memory, used without any of Kraft's code.
final class PlainDatabase {
    struct Failure: Error { let message: String }

    private var handle: OpaquePointer?
    private var failure: Failure { Failure(message: String(cString: sqlite3_errmsg(handle))) }

    init() throws {
        guard sqlite3_open(":memory:", &handle) == SQLITE_OK else { throw failure }
    }

    deinit { sqlite3_close(handle) }

    /// Returns how many rows the last statement has changed.
    func execute(_ sql: String) throws -> Int {
        guard sqlite3_exec(handle, sql, nil, nil, nil) == SQLITE_OK else { throw failure }
        return Int(sqlite3_changes(handle))
    }

    /// Like `execute`, with an empty `BEFORE INSERT` trigger on each of these tables. SQLite then checks
    /// the types of a `STRICT` table before `OR IGNORE` skips a row.
    func execute(_ sql: String, checkingTypesFirstIn tables: [String]) throws -> Int {
        for (number, table) in tables.enumerated() {
            _ = try execute(
                "CREATE TEMP TRIGGER early\(number) BEFORE INSERT ON \(table.quoted) BEGIN SELECT 1; END"
            )
        }
        let result = Result { try execute(sql) }
        for number in tables.indices { _ = try execute("DROP TRIGGER temp.early\(number)") }
        return try result.get()
    }

    /// Changes the schema, without the actions of foreign keys.
    func migrate(_ sql: String) throws {
        _ = try execute("PRAGMA foreign_keys = OFF; \(sql); PRAGMA foreign_keys = ON")
    }

    func texts(_ sql: String) throws -> [String] {
        var (statement, texts): (OpaquePointer?, [String]) = (nil, [])
        guard sqlite3_prepare_v2(handle, sql, -1, &statement, nil) == SQLITE_OK else {
            throw failure
        }
        while sqlite3_step(statement) == SQLITE_ROW {
            texts.append(String(cString: sqlite3_column_text(statement, 0)))
        }
        guard sqlite3_finalize(statement) == SQLITE_OK else { throw failure }
        return texts
    }
}

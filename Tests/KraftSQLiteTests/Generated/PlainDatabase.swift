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

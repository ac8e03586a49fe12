import CKraftSQLite

/// Triggers that refuse an insertion when `AUTOINCREMENT` has no number left. SQLite would report a
/// full disk and end the transaction, on every replica.
///
/// Only the helper tables of a migration can have `AUTOINCREMENT`. The step must drop them, which
/// drops their guards too.
enum SequenceGuards {
    private static let prefix: String = "kraft sequence guard "

    static func mayBeNeeded(by sql: UnsafePointer<CChar>) -> Bool {
        sqlite3_strlike("%autoincrement%", sql, 0) == 0
    }

    /// Gives a guard to each table that lacks one.
    static func add(in db: Database) throws {
        let unguarded: [(String, String)] = try db.rows(
            """
            SELECT name, sql FROM sqlite_schema WHERE type = 'table'
            AND name NOT IN (SELECT tbl_name FROM sqlite_schema WHERE name GLOB '\(prefix)*')
            """, as: (String, String).self)
        for (table, sql) in unguarded where SQLTokens.of(sql).contains("AUTOINCREMENT") {
            guard let key = try Layout.primaryKey(of: table, in: db).first else { continue }
            let id: String = SQLTokens.quoted(key)
            // The step may rename the table, so the guard looks its name up.
            let name = "\(prefix)\(try db.row("PRAGMA schema_version", as: Int.self) ?? 0)"
            // An id that is yet to be chosen reads as -1, so an explicit -1 is refused too.
            try db.connection.run(
                script: """
                    CREATE TRIGGER "\(name)" BEFORE INSERT ON \(SQLTokens.quoted(table))
                    WHEN new.\(id) = -1 AND (
                        EXISTS (SELECT 1 FROM \(SQLTokens.quoted(table)) WHERE \(id) = \(Int64.max))
                        OR EXISTS (SELECT 1 FROM sqlite_sequence WHERE seq = \(Int64.max)
                            AND name = (SELECT tbl_name FROM sqlite_schema WHERE name = '\(name)')))
                    BEGIN SELECT RAISE(ABORT, 'AUTOINCREMENT has no number left'); END
                    """)
        }
    }
}

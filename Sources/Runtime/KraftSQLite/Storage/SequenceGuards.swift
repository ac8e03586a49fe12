import CKraftSQLite

/// Triggers that make the end of `AUTOINCREMENT` an error of its statement. SQLite reports it as a full
/// disk and ends the transaction, on every replica.
///
/// A trigger that may abort gives the statement a journal, so that SQLite undoes only the statement.
/// The trigger also shows this value the table's numbers, by which it tells the two causes apart.
///
/// Only the helper tables of a migration can have `AUTOINCREMENT`. The step must drop them, which
/// drops their guards too.
struct SequenceGuards {
    static let reason: String = "AUTOINCREMENT has no number left"
    private static let prefix: String = "kraft sequence guard "
    /// The authorizer denies the prefix `kraft_` to a model's statements.
    private static let function: String = "kraft sequence"
    /// No statement inserts enough rows to get from a lower number to the last one.
    private static let nearEnd: Int64 = .max - 1 << 40

    private var isNearEnd: Bool = false
    private var wantsNumber: Bool = false

    /// Whether the running statement has last asked for a number, and there may be none.
    var explainsFullDisk: Bool { isNearEnd && wantsNumber }

    static func mayBeNeeded(by sql: UnsafePointer<CChar>) -> Bool {
        sqlite3_strlike("%autoincrement%", sql, 0) == 0
    }

    static func defineFunction(on connection: Connection) throws {
        try connection.define(function, flags: SQLITE_INNOCUOUS) { call, count, values in
            let numbers: [Int64] = (0..<Int(count)).map { sqlite3_value_int64(values?[$0]) }
            let connection: Connection = .of(call)
            if numbers.contains(where: { $0 >= SequenceGuards.nearEnd }) {
                connection.sequenceGuards.isNearEnd = true
            }
            // An id that is yet to be chosen reads as -1.
            connection.sequenceGuards.wantsNumber = numbers.first == -1
        }
    }

    /// Gives a guard to each table that lacks one.
    static func add(in db: Database) throws {
        for database in ["main", "temp"] {
            let unguarded: [(String, String)] = try db.rows(
                """
                SELECT name, sql FROM \(database).sqlite_schema WHERE type = 'table' AND name NOT IN (
                    SELECT tbl_name FROM \(database).sqlite_schema WHERE name GLOB '\(prefix)*')
                """, as: (String, String).self)
            for (table, sql) in unguarded where SQLTokens.of(sql).contains("AUTOINCREMENT") {
                try add(to: table, of: database, in: db)
            }
        }
    }

    private static func add(to table: String, of database: String, in db: Database) throws {
        let keys: String = "SELECT name FROM pragma_table_info(?, ?) WHERE pk"
        guard let key = try db.row(keys, table, database, as: String.self) else { return }
        let (id, target): (String, String) = (SQLTokens.quoted(key), SQLTokens.quoted(table))
        let version: Int = try db.row("PRAGMA \(database).schema_version", as: Int.self) ?? 0
        let name: String = "\(prefix)\(version)"
        let highest: String = "(SELECT max(\(id)) FROM \(target))"
        // The step may rename the table, so the guard looks its name up.
        let sequence: String = """
            (SELECT max(seq) FROM sqlite_sequence
            WHERE name = (SELECT tbl_name FROM \(database).sqlite_schema WHERE name = '\(name)'))
            """
        // A guard that refuses by itself refuses an explicit -1 too.
        let refuses: Bool = db.connection.guardsSequences && database == "main"
        try db.connection.run(
            script: """
                CREATE TRIGGER \(database)."\(name)" BEFORE INSERT ON \(target) BEGIN
                SELECT "\(function)"(new.\(id), \(highest), \(sequence));
                SELECT RAISE(ABORT, '\(reason)')
                WHERE \(refuses ? 1 : 0) AND new.\(id) = -1 AND \(Int64.max) IN (\(highest), \(sequence));
                END
                """)
    }
}

// The schema of a `SQLiteModel`, and the rules that it must follow. Each row belongs to the key in
// its table's *key column*, and groups split and merge by key. So no constraint may span rows of
// different keys. `Store` checks this whenever it opens a database.

/// Reads the tables from a database, and checks that their rows can be divided by key and merged
/// again.
struct Layout {
    let db: Database
    let keyColumns: [String: String]

    /// The layout after a migration, in which each primary key begins with its table's key column.
    static func inferred(from db: Database) throws -> Layout {
        let found: [(String, String?)] = try db.rows(
            """
            SELECT list.name, (SELECT name FROM pragma_table_xinfo(list.name) WHERE pk = 1)
            FROM sqlite_schema AS list WHERE type = 'table' AND name NOT GLOB 'sqlite_*'
            AND name NOT IN ('kraft_checkpoint', 'kraft_waiting') ORDER BY name
            """, as: (String, String?).self)
        var keyColumns: [String: String] = [:]
        for (table, key) in found {
            guard !table.lowercased().hasPrefix("kraft_") else {
                throw DatabaseError("the name \(table) is reserved")
            }
            guard let key else {
                throw DatabaseError("table \(table) needs a primary key that begins with its key")
            }
            keyColumns[table] = key
        }
        return Layout(db: db, keyColumns: keyColumns)
    }

    /// Returns the model's tables, ordered by name. Throws if one breaks a rule.
    func tables() throws -> [Table] {
        let listed = try db.rows(
            """
            SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table'
            AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'kraft_*' ORDER BY name
            """, as: (String, Bool).self)
        return try listed.map { name, isWithoutRowID in
            guard let key = keyColumns[name] else {
                throw DatabaseError("table \(name) is missing in keyColumns")
            }
            let columns = try columns(of: name, key: key)
            try checkUniqueIndexes(of: name, key: key)
            if !isWithoutRowID { try checkRowIDs(of: name) }
            try checkForeignKeys(of: name, key: key, among: listed.map(\.0))
            let primaryKey: [String] = try Layout.primaryKey(of: name, in: db)
            var table = Table(
                name: name, key: key, columns: columns, primaryKey: primaryKey,
                hasRowIDs: !isWithoutRowID)
            table.primaryIndex = try primaryIndex(of: name)
            return table
        }
    }

    private func primaryIndex(of table: String) throws -> [Table.IndexedColumn] {
        try db.rows(
            """
            SELECT part.name, part.coll, part.cid,
                EXISTS (SELECT 1 FROM pragma_table_xinfo(?1) WHERE hidden = 2 AND cid < part.cid)
            FROM pragma_index_list(?1) AS list, pragma_index_xinfo(list.name) AS part
            WHERE list.origin = 'pk' AND part.key ORDER BY part.seqno
            """, table, as: (String, String, Int, Bool).self
        ).map {
            Table.IndexedColumn(
                name: SQLTokens.quoted($0), collation: SQLTokens.quoted($1), number: Int32($2),
                followsVirtualColumn: $3)
        }
    }

    static func primaryKey(of table: String, in db: Database) throws -> [String] {
        try db.rows(
            "SELECT name FROM pragma_table_xinfo(?) WHERE pk > 0 ORDER BY pk", table,
            as: String.self)
    }

    /// The error for a primary key that begins with another column.
    static func misplacedKey(_ key: String, of table: String, in db: Database) throws
        -> DatabaseError
    {
        let columns: [String] = try [key] + primaryKey(of: table, in: db).filter { $0 != key }
        return DatabaseError(
            "the primary key of \(table) must begin with its key column \(key), which keyColumns "
                + "names: write PRIMARY KEY (\(columns.joined(separator: ", ")))")
    }

    /// Why a key can't have this declared type; nil if it can. The tests are SQLite's rules for a
    /// column's affinity, in their order.
    private static func fault(ofKeyType type: String) -> String? {
        if type == "TEXT" || type == "BLOB" { return nil }
        if type.contains("INT") {
            return "keys are routed by their bytes. Store the number as TEXT, or begin the primary "
                + "key with the column that holds the command's key"
        }
        if ["CHAR", "CLOB", "TEXT"].contains(where: { type.contains($0) }) { return nil }
        if type.isEmpty || type == "ANY" || type.contains("BLOB") {
            return "write TEXT for String keys, and BLOB for bytes"
        }
        return "SQLite treats that type as numeric, and would store the key '007' as 7. Write TEXT"
    }

    private func columns(of table: String, key: String) throws -> [String] {
        let columns = try db.rows(
            "SELECT name, upper(type), pk FROM pragma_table_xinfo(?) WHERE hidden = 0 ORDER BY cid",
            table, as: (String, String, Int).self)
        guard let (_, type, primaryKeyPosition) = columns.first(where: { $0.0 == key }) else {
            throw DatabaseError("table \(table) has no column \(key), which keyColumns names")
        }
        if let fault = Layout.fault(ofKeyType: type) {
            throw DatabaseError(
                "the key column \(table).\(key) must be TEXT or BLOB, not "
                    + "\(type.isEmpty ? "untyped" : type): \(fault)")
        }
        guard primaryKeyPosition == 1 else { throw try Layout.misplacedKey(key, of: table, in: db) }
        return columns.map(\.0)
    }

    /// Checks that the rows of a table with row ids are told apart by their primary key alone.
    private func checkRowIDs(of table: String) throws {
        let nullable: String = #"SELECT name FROM pragma_table_info(?) WHERE pk AND NOT "notnull""#
        if let column = try db.row(nullable, table, as: String.self) {
            throw DatabaseError(
                "SQLite allows NULL in the primary key of \(table): declare \(table).\(column) "
                    + "NOT NULL, or the table STRICT or WITHOUT ROWID")
        }
        let names: [String] = try db.rows(
            "SELECT upper(name) FROM pragma_table_xinfo(?)", table, as: String.self)
        try Restrictions.checkRowIDs(in: names.flatMap { [",", SQLTokens.quoted($0)] })
        let suspects: String = """
            SELECT sql FROM sqlite_schema
            WHERE sql LIKE '%oid%' OR replace(sql, 'WITHOUT ROWID', '') LIKE '%rowid%'
            """
        try db.forEachRow(suspects, as: String.self) {
            try Restrictions.checkRowIDs(in: SQLTokens.of($0))
        }
    }

    private func checkUniqueIndexes(of table: String, key: String) throws {
        let faulty = try db.row(
            """
            SELECT list.name FROM pragma_index_list(?1) AS list WHERE list."unique" AND NOT EXISTS (
                SELECT 1 FROM pragma_index_xinfo(list.name) AS part
                WHERE part.key AND part.name = ?2 AND upper(part.coll) = 'BINARY')
            """, table, key, as: String.self)
        guard let faulty else { return }
        let columns: [String] = try db.rows(
            "SELECT ifnull(name, '<expression>') FROM pragma_index_info(?) ORDER BY seqno", faulty,
            as: String.self)
        let list: String = columns.joined(separator: ", ")
        let name: String = faulty.hasPrefix("sqlite_") ? "" : " \(faulty)"
        let remedy: String =
            columns.contains(key)
            ? "Give \(key) the collation BINARY, and normalize keys before you propose them"
            : "Write UNIQUE (\(key), \(list)), or make the value the key of a table of its own"
        throw DatabaseError(
            "the unique index\(name) on \(table) (\(list)) must include the exact key "
                + "\(table).\(key): a group can't see the rows of other keys. \(remedy)")
    }

    private func checkForeignKeys(of table: String, key: String, among tables: [String]) throws {
        let pairs = try db.rows(
            #"SELECT id, seq, "table", "from", "to" FROM pragma_foreign_key_list(?)"#, table,
            as: (Int, Int, String, String, String?).self)
        for (_, _, parent, from, _) in pairs
        where !tables.contains(where: { $0.lowercased() == parent.lowercased() }) {
            throw DatabaseError(
                "the foreign key on \(table).\(from) refers to \(parent), which is no table: "
                    + "name one of \(tables.joined(separator: ", "))")
        }
        let sound = pairs.filter { _, position, parent, from, to in
            let parentKey = keyColumns.first { $0.key.lowercased() == parent.lowercased() }?.value
            // A foreign key that names no columns refers to the primary key, which begins with the
            // key column.
            return from == key && parentKey != nil
                && (to.map { $0.lowercased() == parentKey?.lowercased() } ?? (position == 0))
        }.map(\.0)
        guard let faulty = pairs.first(where: { !sound.contains($0.0) }) else { return }
        let others: [String] = pairs.filter { $0.0 == faulty.0 && $0.3 != key }.map(\.3)
        throw DatabaseError(
            """
            the foreign key from \(table) to \(faulty.2) must join their key columns: a group can't see \
            the rows of other keys. Write FOREIGN KEY (\(([key] + others).joined(separator: ", "))) \
            REFERENCES \(faulty.2) if both rows have the same key, and remove it otherwise
            """)
    }
}

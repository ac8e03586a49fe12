import CKraftSQLite

/// The tables and views of a database, as `KeyAnalysis` needs them. All names are in upper case.
struct Catalog {
    struct TableColumns {
        var names: [String] = []
        /// The columns whose collation isn't `BINARY`.
        var collated: [String] = []
        var key: String?

        func columns(as alias: String, key variable: KeyGraph.Variable) -> [NameScope.Column] {
            names.map { name in
                let isExactKey: Bool = name == key && !collated.contains(name)
                return NameScope.Column(
                    name: name, variable: isExactKey ? variable : nil, table: alias)
            }
        }
    }

    private(set) var tables: [String: TableColumns] = [:]
    private(set) var views: [String: NameScope.NamedSelect] = [:]

    init(_ connection: Connection) throws {
        let columns: [(String, String, Int)] = try connection.database.rows(
            """
            SELECT list.name, info.name, pk FROM sqlite_schema AS list, pragma_table_xinfo(list.name) AS info
            WHERE list.type = 'table' ORDER BY cid
            """, as: (String, String, Int).self)
        for (table, column, primaryKeyPosition) in columns {
            var collation: UnsafePointer<CChar>?
            try connection.check(
                sqlite3_table_column_metadata(
                    connection.handle, "main", table, column, nil, &collation, nil, nil, nil))
            let name: String = SQLNode.folded(column)
            var found: TableColumns = tables[SQLNode.folded(table)] ?? TableColumns()
            found.names.append(name)
            if sqlite3_stricmp(collation, "BINARY") != 0 { found.collated.append(name) }
            if primaryKeyPosition == 1 { found.key = name }
            tables[SQLNode.folded(table)] = found
        }
        for sql in try connection.database.rows(
            "SELECT sql FROM sqlite_schema WHERE type = 'view'", as: String.self)
        {
            // SQLite stores each view as CREATE VIEW and its name.
            guard var nodes = try? SQLNodeParser.parse(sql).dropFirst(2),
                let view = try? NameScope.NamedSelect(&nodes)
            else { continue }
            views[view.name] = view
        }
    }

    /// Whether a column of a table or view may have a collation.
    func mayCollate(_ column: String, of table: String) -> Bool {
        if let found = tables[table] { return found.collated.contains(column) }
        return tables.values.contains { !$0.collated.isEmpty }
            || views.values.contains { $0.body.containsAtAnyDepth { $0 == .word("COLLATE") } }
    }
}

import CKraftSQLite

/// How a message names a table and its key column.
struct TableLabel {
    var name: String = ""
    var key: String = ""
}

/// The tables and views of a database, as `KeyAnalysis` needs them. All names are in upper case.
struct Catalog {
    struct TableColumns {
        var names: [String] = []
        /// The columns whose collation isn't `BINARY`.
        var collated: [String] = []
        var key: String?
        /// The table and its key column as the schema spells them.
        var label = TableLabel()

        func columns(as alias: String, key variable: KeyGraph.Variable) -> [NameScope.Column] {
            names.map { name in
                let isExactKey: Bool = name == key && !collated.contains(name)
                return NameScope.Column(
                    name: name, variable: isExactKey ? variable : nil, table: alias, isStored: true)
            }
        }
    }

    /// Whether SQL is simplified, and gets the corrections that would change old entries.
    let isExact: Bool
    private(set) var tables: [String: TableColumns] = [:]
    private(set) var views: [String: NameScope.NamedSelect] = [:]

    init(_ connection: Connection, isExact: Bool) throws {
        self.isExact = isExact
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
            if primaryKeyPosition == 1 {
                found.key = name
                found.label = TableLabel(name: table, key: column)
            }
            tables[SQLNode.folded(table)] = found
        }
        for sql in try connection.database.rows(
            "SELECT sql FROM sqlite_schema WHERE type = 'view'", as: String.self)
        {
            // SQLite stores each view as CREATE VIEW and its name.
            guard var nodes = try? parse(sql).dropFirst(2),
                let view = try? NameScope.NamedSelect(&nodes)
            else { continue }
            views[view.name] = view
        }
    }

    func parse(_ sql: String, parameterCount: Int = 0) throws -> SQLNodes {
        try SQLNodeParser.parse(sql, parameterCount: parameterCount, simplifying: isExact)
    }

    /// The first table that some SQL seems to use, also through views. It serves only messages.
    func firstTable(in sql: String, visited: Set<String> = []) -> TableLabel? {
        let text = SQLText(sql)
        let names: [String] = text.indices.map { SQLNode.folded(text.name(at: $0)) }
        if let table = names.lazy.compactMap({ tables[$0] }).first { return table.label }
        guard
            let view = names.lazy.filter({ !visited.contains($0) }).compactMap({ views[$0] }).first
        else { return nil }
        return firstTable(in: view.body.sql, visited: visited.union([view.name]))
    }

    /// Whether a column of a table or view may have a collation.
    func mayCollate(_ column: String, of table: String) -> Bool {
        if let found = tables[table] { return found.collated.contains(column) }
        return tables.values.contains { !$0.collated.isEmpty }
            || views.values.contains { $0.body.containsAtAnyDepth { $0 == .word("COLLATE") } }
    }
}

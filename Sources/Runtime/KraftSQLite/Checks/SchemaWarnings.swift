import CKraftSQLite

/// Finds the parts of a schema that SQLite creates without complaint, and that fail in use.
struct SchemaWarnings {
    private typealias Object = (type: String, name: String, table: String, sql: SQLText)

    /// An empty database, which is of no use afterwards.
    let store: Store
    private var db: Database { store.db }

    func all() throws -> [String] {
        let objects: [Object] = try db.rows(
            """
            SELECT type, name, tbl_name, sql FROM sqlite_schema
            WHERE sql NOT NULL AND tbl_name NOT GLOB 'kraft_*' ORDER BY tbl_name, name
            """, as: (String, String, String, String).self
        ).map { ($0, $1, $2, SQLText($3)) }
        var found: [String] = try varyingCalls(in: objects) + defaults()
        for table in store.modelTables {
            found += try foreignKeys(of: table.plainName)
        }
        // Otherwise a wrong foreign key would be blamed on triggers too.
        try store.connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, false)
        for view in objects where view.type == "view" {
            let sql: String = "SELECT * FROM \(SQLTokens.quoted(view.name))"
            guard let error = try failure(as: .query, { _ = try store.connection.prepare(sql) })
            else { continue }
            found.append("the view \(view.name) can't be read (\(error)): correct or drop it")
        }
        return try found + triggers(objects.filter { $0.type == "trigger" })
    }

    /// Why `body` fails. Errors of the disk or of memory are thrown.
    private func failure(as caller: Restrictions.Caller = .kraft, _ body: () throws -> Void) throws
        -> String?
    {
        guard case .failure(let error) = try store.run(as: caller, { _ in try body() }) else {
            return nil
        }
        return DatabaseError.words(for: error)
    }

    // MARK: Columns

    private func varyingCalls(in objects: [Object]) -> [String] {
        var columns: Set<String> = []
        var parts: [(subject: String, sql: SQLText)] = []
        for (type, name, table, sql) in objects {
            guard type == "table" else {
                parts.append(("the \(type) \(name)" + (type == "view" ? "" : " on \(table)"), sql))
                continue
            }
            for item in sql.list(from: 0) {
                if ["CHECK", "CONSTRAINT", "PRIMARY", "UNIQUE", "FOREIGN"].contains(item[0]) {
                    parts.append(("\(item.spelling) of the table \(name)", item))
                } else {
                    columns.insert(item.name(at: 0).lowercased())
                    parts.append(("the column \(name).\(item.name(at: 0))", item))
                }
            }
        }
        return parts.compactMap { VaryingCall(in: $1, columns: columns)?.warning(about: $0) }
    }

    /// Inserts each default into a table of its own, if it may call a function or miss its type.
    private func defaults() throws -> [String] {
        try db.rows(
            """
            SELECT group_concat(list.name || '.' || info.name, ', '),
                iif(list.strict, info.type, 'ANY'), info.dflt_value
            FROM pragma_table_list AS list,
                pragma_table_info(iif(list.type = 'table', list.name, '')) AS info
            WHERE info.dflt_value NOT NULL AND (list.strict OR instr(info.dflt_value, '('))
            GROUP BY 2, 3 ORDER BY 1
            """, as: (String, String, String).self
        ).compactMap { columns, type, value in
            guard VaryingCall(in: SQLText(value), columns: []) == nil else { return nil }
            func create(_ value: String) throws {
                try store.connection.run(
                    script: "CREATE TABLE kraft_probe (value \(type) DEFAULT \(value)) STRICT")
            }
            try db.execute("DROP TABLE IF EXISTS kraft_probe")
            do {
                // SQLite reports an expression without its parentheses. A bare word must have none.
                if try failure({ try create("(\(value)\n)") }) != nil { try create(value) }
                try store.connection.run(script: "INSERT INTO kraft_probe DEFAULT VALUES")
                return nil
            } catch let error as DatabaseError where error.isDeterministic {
                return "the default \(value) of \(columns) "
                    + (error.isConstraintViolation
                        ? "doesn't fit a STRICT table, so an INSERT that needs it fails: write a default of the type \(type)"
                        : "fails (\(error)): write a constant, or pass a value from the command")
            }
        }
    }

    // MARK: Foreign keys and triggers

    private func foreignKeys(of table: String) throws -> [String] {
        let keys: [ForeignKey] = try ForeignKey.all(of: table, in: db)
        var found: [String] = []
        let check: String = "PRAGMA foreign_key_check(\(SQLTokens.quoted(table)))"
        if !keys.isEmpty, let error = try failure({ try store.connection.run(script: check) }) {
            found.append(
                "writes to \(table) fail (\(error)): \(keys.map(\.text).joined(separator: " and ")) "
                    + "must name all columns of the parent's primary key, or of a UNIQUE constraint"
            )
        }
        return found
    }

    /// SQLite looks up the names in a trigger only when it prepares a statement that fires it.
    private func triggers(_ triggers: [Object]) throws -> [String] {
        var found: [String] = []
        var fired: [String: (event: String, triggers: [String])] = [:]
        for (_, name, table, sql) in triggers {
            // A view that can't be read has no columns, and has a warning already.
            let query: String = "SELECT lower(name), hidden FROM pragma_table_xinfo(?)"
            guard let columns = try? db.rows(query, table, as: (String, Bool).self),
                let start = sql.triggerEvent
            else { continue }
            let statement: String = SchemaWarnings.statement(
                sql[start], on: table, columns: columns.filter { !$1 }.map(\.0))
            fired[statement, default: ("\(sql[start]) on \(table)", [])].triggers.append(name)
        }
        for (sql, (event, names)) in fired.sorted(by: { $0.key < $1.key }) {
            guard let error = try failure(as: .command, { _ = try store.connection.prepare(sql) })
            else { continue }
            found.append(
                "\(event) fails (\(error)): correct the trigger \(names.joined(separator: " or ")), "
                    + "or a view or trigger that it uses")
        }
        return found
    }

    /// A statement that fires all of a table's triggers for an event.
    private static func statement(_ event: String, on table: String, columns: [String]) -> String {
        let name: String = SQLTokens.quoted(table)
        let values: String = columns.map { _ in "?" }.joined(separator: ",")
        return switch event {
        case "INSERT": "INSERT INTO \(name) VALUES (\(values))"
        case "DELETE": "DELETE FROM \(name)"
        default:
            "UPDATE \(name) SET (\(columns.map(SQLTokens.quoted).joined(separator: ","))) = (\(values))"
        }
    }
}

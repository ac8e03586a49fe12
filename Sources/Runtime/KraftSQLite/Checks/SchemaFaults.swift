/// Finds the parts of a schema that SQLite accepts, and that then do harm without any error. No new keyspace
/// or group may have one, and no migration may add one. It only reads the store.
struct SchemaFaults {
    let store: Store
    private var db: Database { store.db }

    func all() throws -> [String] {
        try store.modelTables.flatMap { try collation(of: $0) + actions(of: $0.plainName) }
            + idleTriggers() + partialIndexes()
    }

    private func collation(of table: Table) throws -> [String] {
        let name: String = table.plainName
        guard !store.schema.isWholeKeyspace,
            let (key, collation) = try store.keyCollation(of: table)
        else { return [] }
        return [
            "the key column \(name).\(key) has the collation \(collation), so WHERE \(key) = ? also "
                + "matches other keys while they are in the same group: remove COLLATE \(collation), "
                + "and normalize keys before you propose them"
        ]
    }

    /// `Layout` has checked that each foreign key includes the key column.
    private func actions(of table: String) throws -> [String] {
        try ForeignKey.all(of: table, in: db).flatMap { key in
            [("DELETE", key.onDelete), ("UPDATE", key.onUpdate)].filter { $1.hasPrefix("SET") }
                .map { event, action in
                    "ON \(event) \(action) of \(key.text) overwrites the key column too, which fails or "
                        + "takes the row from its key: write ON \(event) CASCADE, or drop the action "
                        + "and set the other columns in the command"
                }
        }
    }

    /// SQLite never looks up the names after `UPDATE OF`.
    private func idleTriggers() throws -> [String] {
        let triggers: [(String, String, String)] = try db.rows(
            """
            SELECT name, tbl_name, sql FROM sqlite_schema
            WHERE type = 'trigger' AND tbl_name NOT GLOB 'kraft_*' ORDER BY tbl_name, name
            """, as: (String, String, String).self)
        var found: [String] = []
        for (name, table, text) in triggers {
            let sql = SQLText(text)
            // A view that can't be read has no columns.
            guard let start = sql.triggerEvent, sql[start + 1] == "OF",
                let listed = sql.part(start + 2..<Int.max).split(at: "ON").first,
                let columns = try? db.rows(
                    "SELECT name FROM pragma_table_xinfo(?)", table, as: String.self)
            else { continue }
            for item in listed.split(at: ",") where item.indices.count == 1 {
                let column: String = item.name(at: 0)
                if columns.contains(where: { $0.lowercased() == column.lowercased() }) { continue }
                found.append(
                    "the trigger \(name) waits for updates of \(table).\(column), which is no column: correct the name"
                )
            }
        }
        return found
    }

    /// See `JSONInputs`.
    private func partialIndexes() throws -> [String] {
        try ComputedTable.all(in: db).filter { !$0.name.hasPrefix("kraft_") }.flatMap { table in
            table.indexes.compactMap { index in
                index.conditionInputs.first.map {
                    "the WHERE of the index \(index.name) puts \(table.name).\($0) into JSON, which can "
                        + "leave entries that stop a replica: build no JSON there, or write json(\($0))"
                }
            }
        }
    }
}

/// A foreign key, as messages name it.
struct ForeignKey {
    let text: String
    let onDelete: String
    let onUpdate: String

    static func all(of table: String, in db: Database) throws -> [ForeignKey] {
        try db.rows(
            """
            SELECT ?1 || ' (' || group_concat("from", ', ') || ') REFERENCES ' || "table"
                || ifnull(' (' || group_concat("to", ', ') || ')', ''), on_delete, on_update
            FROM pragma_foreign_key_list(?1) GROUP BY id
            """, table, as: (String, String, String).self
        ).map { ForeignKey(text: $0, onDelete: $1, onUpdate: $2) }
    }
}

extension SQLText {
    /// The index of the event in a trigger's definition.
    var triggerEvent: Int? { indices.first { ["INSERT", "UPDATE", "DELETE"].contains(self[$0]) } }
}

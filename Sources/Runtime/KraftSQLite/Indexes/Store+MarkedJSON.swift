import CKraftSQLite

/// Prevents the stale values that `JSONInputs` describes.
extension Store {
    /// `SQLITE_SUBTYPE`, which old headers lack.
    private static let readsSubtypes: Int32 = 0x10_0000

    /// The statements with which a trigger refuses a marked value in its row.
    func markChecks(for table: Table) throws -> String {
        let inputs: [String] =
            try computedTables().first { $0.name == table.plainName }?.writtenJSONInputs ?? []
        return inputs.map {
            "; SELECT kraft_check_mark(new.\(SQLTokens.quoted($0)), \(table.nameLiteral))"
        }.joined()
    }

    func defineMarkCheck() throws {
        try connection.define("kraft_check_mark", flags: Store.readsSubtypes) { call, _, values in
            let connection: Connection = .of(call)
            // A commit repeats its commands without an audit, and mustn't be refused.
            guard sqlite3_value_subtype(values?[0]) != 0, connection.refusesMarkedJSON,
                connection.restrictions.caller == .command, connection.restrictions.audit != nil
            else { return }
            let table: String = sqlite3_value_text(values?[1]).map { String(cString: $0) } ?? ""
            let reason: String =
                "an index or stored column of \(table) puts a column into JSON, and would treat the "
                + "result of a JSON function differently once it is stored: write a plain text, "
                + "such as json(?) || ''"
            sqlite3_result_error(call, reason, -1)
        }
    }

    /// Whether any row may have been written with a mark.
    func holdsJSONInputs(_ table: ComputedTable) throws -> Bool {
        let name: String = SQLTokens.quoted(table.name)
        return try db.row("SELECT 1 FROM \(name) WHERE \(table.jsonRows)", as: Int.self) != nil
    }

    /// Repairs the values that a step may have left stale.
    func repairJSONInputs() throws {
        for table in try computedTables() where !table.jsonInputs.isEmpty { try repair(table) }
    }
}

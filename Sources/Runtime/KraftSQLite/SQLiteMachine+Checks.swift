import KraftMachines

/// Checks a model before it gets any rows.
extension SQLiteMachine {
    /// Checks the model's schema, and runs all its migrations on an empty database. Creating a keyspace
    /// or a group makes the same check, but leaves a table in `temp` to the step's rehearsal.
    ///
    /// - Throws: A `DatabaseError` if the schema or a migration is invalid, or breaks a rule of
    ///   `SQLiteModel.schema`.
    public static func checkSchema() throws { _ = try schemaWarnings() }

    /// Describes the parts of the model that are accepted but will fail in use, such as
    /// `DEFAULT CURRENT_TIMESTAMP`, and what to write instead. It judges the schema after the last
    /// migration. Opening a keyspace or a group logs the same warnings.
    ///
    /// - Returns: An empty list for a sound model.
    /// - Throws: What `checkSchema()` throws.
    public static func schemaWarnings() throws -> [String] {
        let findings: SchemaFindings = try ModelCheck(schema: schema, refusesTemp: true).run(
            with: [])
        if let fault = findings.faults.first { throw DatabaseError(fault) }
        return findings.warnings
    }

    @discardableResult
    package static func check(folders: [String]) throws -> SchemaFindings {
        try ModelCheck(schema: schema).run(with: folders.map(StateFolder.init))
    }
}

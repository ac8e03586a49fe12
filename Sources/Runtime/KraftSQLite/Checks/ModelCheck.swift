import KraftMachines

/// Tries a model's schema and migrations on empty databases.
struct ModelCheck {
    private static let cacheSizeBytes: Int = 1 << 20

    let schema: Schema
    /// Whether a step that uses the database `temp` is refused. A node that has no groups yet can't know
    /// whether others have taken the step, and must then still open the keyspace.
    var refusesTemp: Bool = false

    /// Throws if the model breaks a rule that no stored group can have broken.
    ///
    /// - Parameter folders: Stored groups, whose steps this program must know. They have checked the
    ///   steps that they have taken, so here those only build the tables.
    func run(with folders: [StateFolder]) throws -> SchemaFindings {
        let steps: [Int] = try folders.map { try Store.check($0, knows: schema) }
        let finished: StateFolder? = zip(folders, steps).first {
            $1 > 0 && $1 == schema.migrations.count
        }?.0
        try checkNames()
        let store = try Store(schema, at: .temporary, cacheSizeBytes: Self.cacheSizeBytes)
        let first: Set<String> = Set(store.modelTables.map { $0.plainName.lowercased() })
        try checkSteps(after: steps.max() ?? 0)
        let history = try StepHistory(migrating: store, like: finished)
        let created: Set<String> = first.union(history.createdTables)
        let unknown: [String] = schema.keyColumns.keys.filter { !created.contains($0.lowercased()) }
        if let name = unknown.min() {
            throw DatabaseError(
                "keyColumns names \(name), which is no table of the schema or of a migration")
        }
        for table in store.modelTables where schema.isPartitioned {
            guard let (key, collation) = try store.keyCollation(of: table) else { continue }
            throw DatabaseError(
                "the key column \(table.plainName).\(key) has the collation \(collation), so a condition "
                    + "on it would match keys of other partitions: give it the collation BINARY")
        }
        let keys: [String] = try store.modelTables.compactMap {
            try checkKey(of: $0, isAdded: !first.contains($0.plainName.lowercased()), in: store.db)
        }
        return SchemaFindings(
            faults: try SchemaFaults(store: store).all(),
            warnings: try history.warnings + keys + SchemaWarnings(store: store).all())
    }

    private func checkNames() throws {
        var earlier: Set<String> = []
        for migration in schema.migrations {
            if let replaced = migration.replacedName, !earlier.contains(replaced) {
                throw DatabaseError(
                    "the migration '\(migration.name)' replaces '\(replaced)', which must stay in "
                        + "the list before it")
            }
            guard earlier.insert(migration.name).inserted else {
                throw DatabaseError("two migrations have the name '\(migration.name)'")
            }
        }
    }

    private func checkSteps(after taken: Int) throws {
        guard taken < schema.migrations.count else { return }
        let store = try Store(
            schema, at: .temporary, step: taken, cacheSizeBytes: Self.cacheSizeBytes)
        for step in taken..<schema.migrations.count {
            let isKept: Bool = schema.path(to: schema.migrations.count).contains(step)
            let rules = StepRules(refusesTemp: refusesTemp && isKept)
            if let failure = try store.advance(to: step + 1, sparing: [], by: rules) {
                throw DatabaseError(failure)
            }
        }
    }

    /// After a migration, rows are routed by the first column of their primary key. Throws if the
    /// model names another column for an added table, and returns a warning if it seems to mean one.
    private func checkKey(of table: Table, isAdded: Bool, in db: Database) throws -> String? {
        func isNamed(_ column: String, _ name: String) -> Bool {
            column.lowercased() == SQLTokens.quoted(name).lowercased()
        }
        let name: String = table.plainName
        let named: String? = schema.keyColumns.first { isNamed(table.name, $0.key) }?.value
        let expected: [String] = named.map { [$0] } ?? schema.keyColumns.values.sorted()
        guard !expected.contains(where: { isNamed(table.key, $0) }) else { return nil }
        if isAdded, let named { throw try Layout.misplacedKey(named, of: name, in: db) }
        // A foreign key joins key columns, so it confirms the key.
        guard
            let meant = expected.first(where: { key in table.columns.contains { isNamed($0, key) } }
            ),
            try db.row("SELECT 1 FROM pragma_foreign_key_list(?)", name, as: Int.self) == nil
        else { return nil }
        return "the rows of \(name) belong to the key in \(table.key), the first column of their "
            + "primary key, and not to \(name).\(meant): begin the primary key with \(meant)"
            + (isAdded
                ? ", or confirm the key by adding \(table.name): \(table.key) to keyColumns" : "")
    }
}

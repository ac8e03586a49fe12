/// One named step in the history of a `SQLiteModel`'s schema. A step that any group has taken
/// stays in the list as it is. If it fails in other groups, append a step that is `replacing` it.
///
/// A step may create, alter and drop tables, indexes, views and triggers, and change rows. It runs on
/// each group's rows separately, so it must treat each key by itself and leave keys as they are. The
/// schema must follow the rules of `SQLiteModel.schema` afterwards. A table's key column is then the
/// first column of its primary key. Foreign keys are checked at the end, and their actions don't run.
public struct SchemaMigration: Sendable {
    /// What `Database.hasMigrated(to:)` and messages call the step.
    public let name: String
    /// Empty for a step that is a closure.
    let script: String
    let body: @Sendable (Database) throws -> Void
    private(set) var replacedName: String?

    /// Creates a step from SQL statements.
    public init(_ name: String, sql: String) {
        (self.name, script) = (name, sql)
        body = { db in
            try db.connection.restrictions.check(statement: sql)
            try db.connection.run(migration: sql)
        }
    }

    /// Creates a step from code, which must be as deterministic as a command. If it throws, the group
    /// keeps its schema.
    public init(_ name: String, _ body: @escaping @Sendable (Database) throws -> Void) {
        (self.name, script, self.body) = (name, "", body)
    }

    /// Returns this step as the correction of an earlier step that only some groups could take.
    ///
    /// Rows that haven't taken the earlier step take this one in its place. The other rows keep their
    /// values, and get this step's types, defaults, constraints, indexes and triggers. So both steps must
    /// leave the same tables and columns.
    public func replacing(_ earlier: String) -> SchemaMigration {
        var step: SchemaMigration = self
        step.replacedName = earlier
        return step
    }

    /// Whether a statement of the script is likely to write rows. It only saves time to know.
    var seemsToWrite: Bool {
        SQLTokens.of(script).split(separator: ";").contains {
            ["INSERT", "REPLACE", "UPDATE", "DELETE", "WITH"].contains($0.first)
        }
    }
}

extension Database {
    /// How many of the model's migrations these rows have taken.
    public var migrationCount: Int { connection.migrations.count }

    /// Whether these rows have taken the migration with this name.
    ///
    /// - Throws: A `DatabaseError` if the model has no such migration.
    public func hasMigrated(to name: String) throws -> Bool {
        guard let index = connection.migrations.names.firstIndex(of: name) else {
            throw DatabaseError("the model has no migration '\(name)'")
        }
        return index < migrationCount
    }
}

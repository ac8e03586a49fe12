import CKraftSQLite
import KraftMachines

/// Takes a database through the steps of its schema. A step either happens as a whole, or fails for a
/// reason that every replica has too. Only errors of the disk or of memory are thrown.
extension Store {
    /// The step of a database that has tables. Throws if this program doesn't know its schema.
    static func step(in db: Database, among fingerprints: [Int64], path: String) throws -> Int {
        let stored: Int64? = try db.row(
            "SELECT schema FROM kraft_checkpoint WHERE schema IS NOT NULL", as: Int64.self)
        var latest: Int = 0
        if try db.row("SELECT 1 FROM sqlite_schema WHERE name = 'kraft_waiting'", as: Int.self)
            != nil
        {
            latest = try db.row("SELECT ifnull(max(step), 0) FROM kraft_waiting", as: Int.self) ?? 0
        }
        guard let step = stored.flatMap(fingerprints.firstIndex), latest < fingerprints.count else {
            throw DatabaseError(
                """
                \(path) has another schema than this program. Either the program lacks some of its \
                migrations, or the schema or a migration was edited: run the one that made it. To correct \
                a step that some groups have taken, keep it and append one with .replacing("its name")
                """, code: SQLITE_MISMATCH)
        }
        return step
    }

    /// Throws if a folder has a schema that this program doesn't know. Other faults, such as damage,
    /// show when the folder is opened. Returns the folder's step, or 0 if it has none that can be read.
    static func check(_ folder: StateFolder, knows schema: Schema) throws -> Int {
        guard folder.hasDatabase else { return 0 }
        do {
            let reader: Connection = try Connection(reading: folder)
            return try step(
                in: reader.database, among: schema.fingerprints, path: folder.databasePath)
        } catch let error as DatabaseError {
            if error.code == SQLITE_MISMATCH { throw error }
            return 0
        }
    }

    /// Why a step could run out of room on this node; nil if there is enough. It may rewrite all pages,
    /// keep their old content for a rollback, and sort all rows.
    func lackOfRoom() throws -> String? {
        guard case .folder(let folder) = location else { return nil }
        let needed: Int = 3 * (try size().byteCount)
        guard StateFolder.freeBytes(at: folder.path) ?? .max < needed else { return nil }
        return "a migration needs \(needed) free bytes in \(folder.path)"
    }

    /// A temporary database without rows. It is kept, because making one runs all earlier steps.
    func scratch(at step: Int) throws -> Store {
        if let kept = scratches[step], kept.step == step {
            try kept.deleteRows(in: nil)
            kept.connection.restrictions.changes.removeAll()
            return kept
        }
        let made: Store =
            try scratches.removeValue(forKey: step - 1) ?? makeTemporary(at: step)
        if made.step != step { try made.empty(at: step) }
        made.connection.restrictions.changes.removeAll()
        if scratches.count >= 3 { scratches = [:] }
        scratches[step] = made
        return made
    }

    func makeTemporary(at step: Int) throws -> Store {
        try Store(
            schema, at: .temporary, step: step, cacheSizeBytes: 256 << 10,
            scratchFolder: scratchFolder)
    }

    /// Deletes all rows, and gives the tables the schema of a step.
    func empty(at target: Int) throws {
        try deleteRows(in: nil)
        guard target != step else { return }
        try rebuild(along: schema.path(to: target), as: target)
    }

    /// Gives the tables the schema to which a path of migrations leads. If the path doesn't continue
    /// the present one, this drops the tables with all their rows.
    private func rebuild(along path: [Int], as target: Int) throws {
        var taken: [Int] = schema.path(to: step)
        connection.restrictions.hidesRowIDs = false
        if !path.starts(with: taken) {
            try dropTables()
            try schema.create(in: connection)
            taken = []
        }
        try run(path.dropFirst(taken.count), reaching: target)
    }

    private func dropTables() throws {
        let objects: [(String, String)] = try db.rows(
            """
            SELECT type, name FROM sqlite_schema WHERE type IN ('view', 'table')
            AND name NOT GLOB 'kraft_*' AND name NOT GLOB 'sqlite_*'
            """, as: (String, String).self)
        try movingRows {
            for (type, name) in objects {
                try connection.run(script: "DROP \(type) \(SQLTokens.quoted(name))")
            }
        }
    }

    /// The statements that create a folder's tables as they are; nil if it can't be read.
    static func definitions(in folder: StateFolder) -> [String]? {
        try? Connection(reading: folder).database.rows(
            "SELECT sql FROM sqlite_schema WHERE sql NOT NULL AND name NOT GLOB 'kraft_*' ORDER BY rowid",
            as: String.self)
    }

    /// Gives a database without rows the definitions that a folder has at a step. False if SQLite
    /// refuses them, which changes nothing.
    func adopt(_ definitions: [String], at target: Int) throws -> Bool {
        let result: Result<Void, any Error> = try atomically(isKept: true) {
            try dropTables()
            for sql in definitions { try connection.run(script: sql) }
            try run([], reaching: target)
        }
        return (try? result.get()) != nil
    }

    /// Runs the migrations with these indexes, and throws if one fails.
    ///
    /// - Returns: Whether they have written or dropped rows.
    @discardableResult
    func run(_ indexes: ArraySlice<Int>, reaching target: Int) throws -> Bool {
        let before: Int64 = sqlite3_total_changes64(connection.handle)
        connection.restrictions.hasDroppedTable = false
        let result: Result<Void, any Error> = try retryingAtStaleIndex(changesSchema: true) {
            // A table is rebuilt by dropping it, which must not cascade.
            try connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, false)
            return try run(as: .migration) { db in
                for index in indexes {
                    connection.migrations.count = schema.place(of: index)
                    try schema.migrations[index].body(db)
                }
            }
        }
        try connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, true)
        try result.get()
        let hasWritten: Bool = sqlite3_total_changes64(connection.handle) != before
        try db.execute(
            "UPDATE kraft_checkpoint SET schema = ? WHERE schema IS NOT NULL", fingerprints[target])
        try readLayout(at: target)
        return hasWritten || connection.restrictions.hasDroppedTable
    }

    /// Takes the steps up to `target`, until one fails. Returns the reason then.
    ///
    /// - Parameter locked: The keys whose rows keep their step.
    func advance(to target: Int, sparing locked: [[UInt8]], by rules: StepRules) throws -> String? {
        while step < target {
            let next: Int = steps.step(after: step, towards: target)
            let migration: SchemaMigration = schema.migrations[next - 1]
            func attempt(listsKeys: Bool) throws -> Result<Void, any Error> {
                try atomically(isKept: true) {
                    try setAside(locked)
                    try check(by: rules, listsKeys: listsKeys) { try take(next) }
                }
            }
            var result: Result<Void, any Error> = try attempt(
                listsKeys: rules.keepsKeys && migration.seemsToWrite)
            if case .failure(is StepRules.KeysNotListed) = result {
                result = try attempt(listsKeys: true)
            }
            guard case .failure(let error) = result else { continue }
            let key: [UInt8]? = rules.namesKey ? try key(failing: next, by: rules) : nil
            return "the migration '\(migration.name)' fails: \(DatabaseError.words(for: error))"
                + (key.map { ", on the rows of the key \(KeyAudit.quoted($0))" } ?? "")
        }
        return nil
    }

    /// Returns whether rows were written or dropped.
    private func take(_ next: Int) throws -> Bool {
        let (taken, path): ([Int], [Int]) = (schema.path(to: step), schema.path(to: next))
        let hasParted: Bool = !path.starts(with: taken)
        if hasParted { try convert(to: Array(path.prefix(taken.count))) }
        return try run(path.dropFirst(taken.count), reaching: next) || hasParted
    }

    /// Moves rows that have taken a replaced step into the tables that its replacement makes.
    private func convert(to path: [Int]) throws {
        let copy: Store = try makeTemporary(at: 0)
        try copy.rebuild(along: path, as: step)
        guard copy.modelTables.map(\.insertion) == modelTables.map(\.insertion) else {
            throw DatabaseError(
                "it must leave the same tables and columns as the step that it replaces: "
                    + "change those in a further step")
        }
        try copy.insertValidRows(RowCursor(connection, modelTables))
        try rebuild(along: path, as: step)
        try insertValidRows(RowCursor(copy.connection, copy.modelTables))
    }

    /// Runs `body`, which may change the schema. Undoes it if it throws, or unless `isKept`.
    func atomically<Value>(isKept: Bool, _ body: () throws -> Value) throws
        -> Result<Value, any Error>
    {
        try setKeyTriggers(false)
        let before: Int = step
        try db.execute("SAVEPOINT migration")
        let result: Result<Value, any Error> = Result(catching: body)
        var isUndone: Bool = !isKept
        if case .failure(let error) = result {
            if (error as? DatabaseError)?.isDeterministic == false { throw error }
            isUndone = true
        }
        if isUndone {
            try db.execute("ROLLBACK TO migration")
            try readLayout(at: before)
        }
        try db.execute("RELEASE migration")
        return result
    }
}

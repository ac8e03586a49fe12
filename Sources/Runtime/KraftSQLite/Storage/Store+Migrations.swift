import CSQLite
import KraftRouting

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
                migrations, or the schema or a migration was edited: run the one that made it
                """, code: SQLITE_MISMATCH)
        }
        return step
    }

    /// Throws if a folder has a schema that this program doesn't know. Other faults, such as damage,
    /// show when the folder is opened.
    static func check(_ folder: StateFolder, knows schema: Schema) throws {
        guard folder.hasDatabase else { return }
        do {
            let reader: Connection = try Connection(path: folder.databasePath, isReadOnly: true)
            _ = try step(in: reader.database, among: schema.fingerprints, path: folder.databasePath)
        } catch let error as DatabaseError {
            if error.code == SQLITE_MISMATCH { throw error }
        }
    }

    /// Why a step could run out of room on this node; nil if there is enough. It may rewrite all pages,
    /// and sort all rows.
    func lackOfRoom() throws -> String? {
        guard case .folder(let folder) = location else { return nil }
        let needed: Int = 2 * (try size().byteCount)
        let short: String? = [folder.path, ScratchFiles.folder].first {
            StateFolder.freeBytes(at: $0) ?? .max < needed
        }
        return short.map { "a migration needs \(needed) free bytes in \($0)" }
    }

    /// A temporary database without rows. It is kept, because making one runs all earlier steps.
    func scratch(at step: Int) throws -> Store {
        if let kept = scratches[step], kept.step == step {
            try kept.deleteRows(in: nil)
            kept.connection.restrictions.changes.removeAll()
            return kept
        }
        let made: Store = try Store(schema, at: .temporary, step: step, cacheSizeBytes: 256 << 10)
        if scratches.count >= 3 { scratches = [:] }
        scratches[step] = made
        return made
    }

    /// Deletes all rows, and gives the tables the schema of a step.
    func empty(at target: Int) throws {
        try deleteRows(in: nil)
        guard target != step else { return }
        if target < step {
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
            try schema.create(in: connection)
            try record(step: 0)
        }
        while step < target { try runNextStep() }
        try readLayout(at: step)
    }

    private func record(step: Int) throws {
        try db.execute(
            "UPDATE kraft_checkpoint SET schema = ? WHERE schema IS NOT NULL", fingerprints[step])
        connection.migrations.count = step
    }

    /// Runs the model's next migration, and throws if it fails. `readLayout` must follow.
    ///
    /// - Returns: Whether it has written or dropped rows.
    @discardableResult
    func runNextStep() throws -> Bool {
        let before: Int64 = sqlite3_total_changes64(connection.handle)
        connection.restrictions.hasDroppedTable = false
        // A table is rebuilt by dropping it, which must not cascade.
        try connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, false)
        let result: Result<Void, any Error> = try run(as: .migration, schema.migrations[step].body)
        try connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, true)
        try result.get()
        let hasWritten: Bool = sqlite3_total_changes64(connection.handle) != before
        try record(step: step + 1)
        return hasWritten || connection.restrictions.hasDroppedTable
    }

    /// Takes the steps up to `target`, until one fails. Returns the reason then.
    ///
    /// - Parameter locked: The keys whose rows keep their step.
    /// - Parameter owned: The keys that may have rows afterwards; nil for all.
    func advance(to target: Int, sparing locked: [[UInt8]], within owned: KeyPart?) throws
        -> String?
    {
        while step < target {
            let name: String = schema.migrations[step].name
            let result: Result<Void, any Error> = try atomically(isKept: true) {
                try setAside(locked)
                let computed: [String] = try virtualColumns()
                let hasWritten: Bool = try runNextStep()
                try readLayout(at: step)
                let empty: Store = try scratch(at: step)
                guard try empty.size().keyCount == 0 else {
                    throw DatabaseError("it inserts rows that every group would have")
                }
                // A replica that restores a snapshot runs the steps without rows.
                guard try definitions() == empty.definitions() else {
                    throw DatabaseError("the schema that it makes depends on the rows")
                }
                if hasWritten { try checkRows(within: owned) }
                try checkCopies(
                    in: empty, of: try virtualColumns().filter { !computed.contains($0) })
            }
            if case .failure(let error) = result {
                return "the migration '\(name)' fails: \(DatabaseError.words(for: error))"
            }
        }
        return nil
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

    /// The schema, without comments and spacing.
    private func definitions() throws -> [[String]] {
        try db.rows(
            "SELECT sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY lower(name), type",
            as: String.self
        ).map(SQLTokens.of)
    }

    /// For each column that is computed when it is read, a query that computes it for all rows.
    private func virtualColumns() throws -> [String] {
        try db.rows(
            """
            SELECT list.name, info.name FROM sqlite_schema AS list, pragma_table_xinfo(list.name) AS info
            WHERE list.type = 'table' AND info.hidden = 2 ORDER BY 1, 2
            """, as: (String, String).self
        ).map { "SELECT count(\(SQLTokens.quoted($1))) FROM \(SQLTokens.quoted($0))" }
    }

    /// Checks that splits and snapshots can copy the rows. SQLite adds a column without looking at
    /// them, although an insertion may refuse or convert its default, or fail to compute it.
    private func checkCopies(in empty: Store, of virtualColumns: [String]) throws {
        for query in virtualColumns { try db.execute(query) }
        for (number, table) in modelTables.enumerated() {
            let order: String = table.primaryKey.joined(separator: ",")
            let first: [RowRange] = [
                RowRange(table: number, condition: "1 ORDER BY \(order) LIMIT 1")
            ]
            let original: RowCursor = RowCursor(connection, modelTables, ranges: first)
            guard try original.advance() else { continue }
            try empty.movingRows { try original.row.bytes.withUnsafeBytes(empty.insert) }
            let copy: RowCursor = RowCursor(empty.connection, modelTables, ranges: first)
            guard try copy.advance(), copy.row.bytes == original.row.bytes else {
                throw DatabaseError(
                    "a default in the table \(table.name) hasn't the type of its column")
            }
        }
    }

    private func checkRows(within owned: KeyPart?) throws {
        let orphans: String = "SELECT \"table\" FROM pragma_foreign_key_check ORDER BY 1"
        if let table = try db.row(orphans, as: String.self) {
            throw DatabaseError("FOREIGN KEY constraint failed: \(table)", code: SQLITE_CONSTRAINT)
        }
        guard let owned, owned != KeyPart(allOf: owned.placement) else { return }
        connection.restrictions.part = owned
        for table in modelTables {
            let strays: String =
                "SELECT 1 FROM \(table.name) WHERE NOT kraft_is_in_part(\(table.key))"
            guard try db.row(strays, as: Int.self) == nil else {
                throw DatabaseError(
                    "the table \(table.name) has a row whose key another group owns")
            }
        }
    }
}

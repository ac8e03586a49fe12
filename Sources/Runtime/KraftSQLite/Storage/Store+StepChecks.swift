import CKraftSQLite
import KraftMachines
import KraftRouting

/// What a step must fulfil. The defaults ask the least. `EntryRules` has those of an entry.
struct StepRules {
    /// A step has written rows, and must run again so that its keys can be checked.
    struct KeysNotListed: Error {}

    /// The keys that may have rows afterwards; nil for all.
    var owned: KeyPart?
    /// Whether only keys that have rows before the step may have rows after it.
    var keepsKeys: Bool = false
    /// Whether defaults are checked in rows that the step hasn't written, beside others that it has.
    var checksAllDefaults: Bool = false
    /// Whether `SequenceGuards` refuse an insertion themselves, and loops end before a deletion.
    var guardsSequences: Bool = false
    /// Whether a step may not create anything in the database `temp`.
    var refusesTemp: Bool = false
    /// Whether stale values are repaired after a step. See `JSONInputs`.
    var repairsJSON: Bool = false
    /// See `Store.absorbRows`.
    var keepsDuplicates: Bool = false
    /// Whether a failure is traced to a key.
    var namesKey: Bool = false
}

/// Checks that a step leaves rows that splits, merges and snapshots can move.
extension Store {
    /// One search for a failing key tries this many keys at a time, and ends after this many bytes.
    private static let (searchedKeyCount, searchLimitBytes): (Int, Int) = (4_096, 32 << 20)

    /// Runs a step, which returns whether it has written rows, and throws if it breaks a rule.
    ///
    /// - Parameter listsKeys: Whether to note all keys first, which takes a scan.
    func check(by rules: StepRules, listsKeys: Bool, _ takeStep: () throws -> Bool) throws {
        let computed: [String] = try virtualColumns()
        if listsKeys { try listKeys() }
        connection.guardsSequences = rules.guardsSequences
        connection.restrictions.refusesTemp = rules.refusesTemp
        defer { (connection.guardsSequences, connection.restrictions.refusesTemp) = (false, false) }
        let hasWritten: Bool = try takeStep()
        if hasWritten, rules.keepsKeys, !listsKeys { throw StepRules.KeysNotListed() }
        let empty: Store = try scratch(at: step)
        guard try empty.size().keyCount == 0 else {
            throw DatabaseError("it inserts rows that every group would have")
        }
        // A replica that restores a snapshot runs the steps without rows.
        guard try definitions() == empty.definitions() else {
            throw DatabaseError("the schema that it makes depends on the rows")
        }
        if listsKeys { try checkListedKeys() }
        if hasWritten, rules.repairsJSON { try repairJSONInputs() }
        if hasWritten { try checkRows(within: rules.owned) }
        for query in try virtualColumns() where !computed.contains(query) { try db.execute(query) }
        for (number, table) in modelTables.enumerated() {
            let kinds: [String] =
                hasWritten && rules.checksAllDefaults ? try kindsOfDefaults(in: table) : []
            for kind in ["1"] + kinds {
                try checkCopy(ofFirstRowIn: number, where: kind, in: empty)
            }
        }
    }

    /// The schema, without comments and spacing.
    func definitions() throws -> [[String]] {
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

    /// A condition for each type of value in each column that has a default.
    private func kindsOfDefaults(in table: Table) throws -> [String] {
        try db.rows(
            "SELECT name FROM pragma_table_info(?) WHERE dflt_value NOT NULL ORDER BY cid",
            table.plainName, as: String.self
        ).flatMap { column -> [String] in
            let type: String = "typeof(\(SQLTokens.quoted(column)))"
            let found: [String] = try db.rows(
                "SELECT DISTINCT \(type) FROM \(table.name)", as: String.self)
            return found.sorted().map { "\(type) = '\($0)'" }
        }
    }

    /// SQLite adds a column without looking at the rows, although an insertion may refuse or convert
    /// its default.
    private func checkCopy(ofFirstRowIn number: Int, where condition: String, in empty: Store)
        throws
    {
        let table: Table = modelTables[number]
        let order: String = table.primaryKey.joined(separator: ",")
        func first(in store: Store) -> RowCursor {
            let range = RowRange(table: number, condition: "\(condition) ORDER BY \(order) LIMIT 1")
            return RowCursor(store.connection, modelTables, ranges: [range])
        }
        let original: RowCursor = first(in: self)
        try empty.deleteRows(in: nil, of: [table])
        try empty.insertValidRows(original)
        let copy: RowCursor = first(in: empty)
        _ = try copy.advance()
        guard copy.row.bytes == original.row.bytes else {
            throw DatabaseError(
                "a default in the table \(table.name) hasn't the type of its column")
        }
    }

    private func listKeys() throws {
        try db.execute("CREATE TEMP TABLE kraft_keys (key BLOB PRIMARY KEY) WITHOUT ROWID")
        for table in modelTables {
            try db.execute(
                "INSERT OR IGNORE INTO kraft_keys SELECT \(table.keyBytes) FROM \(table.name)")
        }
    }

    private func checkListedKeys() throws {
        for table in modelTables {
            let added: String =
                "SELECT \(table.keyBytes) FROM \(table.name) WHERE \(table.keyBytes) NOT IN kraft_keys"
            guard let key = try db.row(added, as: [UInt8].self) else { continue }
            throw DatabaseError(
                "rows must stay with their key, but it puts \(KeyAudit.quoted(key)) into "
                    + "\(table.name).\(table.key), the first column of the primary key")
        }
        try db.execute("DROP TABLE temp.kraft_keys")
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

    // MARK: Failures

    /// A key on whose rows a step fails. SQLite's errors name no row, so this tries the step on copies
    /// of ever fewer keys. In a large group it may give up, and goes on from there at the next call.
    func key(failing next: Int, by rules: StepRules) throws -> [UInt8]? {
        let trial: Store = try makeTemporary(at: step)
        var (rules, copiedBytes): (StepRules, Int) = (rules, 0)
        rules.namesKey = false
        func fails(_ keys: ArraySlice<[UInt8]>) throws -> Bool {
            guard let first = keys.first, let last = keys.last else { return false }
            let part: KeyPart =
                KeyPart(.key, from: first, to: last + [0]) ?? .init(only: Array(keys))
            return try trial.atomically(isKept: false) {
                try trial.copyRows(from: self, in: part)
                copiedBytes += try trial.size().byteCount
                return try trial.advance(to: next, sparing: [], by: rules) != nil
            }.get()
        }
        var hasSeenStart: Bool = false
        while copiedBytes < Store.searchLimitBytes, !hasSeenStart || !suspectedKey.isEmpty {
            hasSeenStart = hasSeenStart || suspectedKey.isEmpty
            var keys: ArraySlice<[UInt8]> = []
            // The runs begin short, because a key may have many rows.
            for count in sequence(first: 1, next: { min(2 * $0, Store.searchedKeyCount) }) {
                keys = try self.keys(from: suspectedKey, limit: count)[...]
                if try fails(keys) { break }
                suspectedKey = keys.last.map { $0 + [0] } ?? []
                keys = []
                if suspectedKey.isEmpty || copiedBytes >= Store.searchLimitBytes { break }
            }
            while keys.count > 1 {
                let half: ArraySlice<[UInt8]> = keys.prefix(keys.count / 2)
                keys = try fails(half) ? half : keys.dropFirst(half.count)
            }
            guard let key = keys.first else { continue }
            suspectedKey = key
            return try fails(keys) ? key : nil
        }
        return nil
    }

    private func keys(from start: [UInt8], limit: Int) throws -> [[UInt8]] {
        var keys: [[UInt8]] = []
        try visitKeys(from: start) { key in
            keys.append(Array(key))
            return keys.count < limit
        }
        return keys
    }
}

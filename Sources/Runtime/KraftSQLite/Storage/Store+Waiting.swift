import CKraftSQLite
import KraftMachines
import KraftRouting

/// Keeps the rows of keys that are at another step than the tables. Such a key *waits*: a transaction
/// had locked it when its group migrated, or it has moved in and a step fails on its rows or on those
/// of its group. A merge can't be refused once it is applied, so the rows must have a place.
///
/// They are encoded as in `RowCursor`, in a table that is copied, hashed and divided like any other.
/// An empty row marks a key that may have no rows. A command or query about such a key
/// runs in a temporary database of that key's step.
extension Store {
    static let waitingTableDefinition: String = """
        CREATE TABLE IF NOT EXISTS kraft_waiting (
            key BLOB, row BLOB, step INTEGER NOT NULL, PRIMARY KEY (key, row)) WITHOUT ROWID
        """
    static var waitingTable: Table {
        Table(
            name: "kraft_waiting", key: "key", columns: ["key", "row", "step"],
            primaryKey: ["key", "row"])
    }

    /// The step of a key that waits; nil for any other key.
    func waitingStep(of key: @autoclosure () -> [UInt8]) throws -> Int? {
        guard !schema.migrations.isEmpty else { return nil }
        return try db.row("SELECT step FROM kraft_waiting WHERE key = ?", key(), as: Int.self)
    }

    func waitingSteps() throws -> [Int] {
        guard !schema.migrations.isEmpty else { return [] }
        return try db.rows("SELECT DISTINCT step FROM kraft_waiting ORDER BY step", as: Int.self)
    }

    func hasWaitingKeys() throws -> Bool {
        guard !schema.migrations.isEmpty else { return false }
        return try db.row("SELECT 1 FROM kraft_waiting", as: Int.self) != nil
    }

    /// Runs the model's code for a key. Throws if that names other keys whose rows it can't see, because
    /// those keys or its own wait.
    func refusingHiddenRows<Value>(for key: @autoclosure () -> [UInt8]?, _ body: () throws -> Value)
        throws -> Value
    {
        guard !schema.migrations.isEmpty else { return try body() }
        let result: Result<Value, any Error> = Result(catching: body)
        guard let named = FootprintRecorder.current?.pointee.namedKeys, !named.isEmpty,
            let key = key()
        else { return try result.get() }
        let sql: String = "SELECT key FROM kraft_waiting WHERE key >= ? AND key < ? ORDER BY key"
        try connection.asKraft {
            guard try hasWaitingKeys() else { return }
            for keys in [KeyInterval(key: key)] + named {
                guard let waiting = try db.row(sql, keys.start, keys.end, as: [UInt8].self) else {
                    continue
                }
                throw DatabaseError(
                    "the key \(KeyAudit.quoted(waiting)) can't be used with other keys until its migration is done"
                )
            }
        }
        return try result.get()
    }

    /// Lets these keys of the tables wait at the present step.
    func setAside(_ keys: [[UInt8]]) throws {
        guard !keys.isEmpty else { return }
        let part: KeyPart = KeyPart(only: keys)
        try addWaiting(from: self, in: part, marking: keys)
        try deleteRows(in: part, of: modelTables)
    }

    /// Copies rows from a database's tables, and lets them wait at its step.
    ///
    /// - Parameter part: Nil for all rows.
    func addWaiting(from source: Store, in part: KeyPart?, marking locked: [[UInt8]] = []) throws {
        let insertion: String = "INSERT OR IGNORE INTO kraft_waiting VALUES (?, ?, ?)"
        for key in locked where try waitingStep(of: key) ?? source.step == source.step {
            try db.execute(insertion, key, [UInt8](), source.step)
        }
        let cursor: RowCursor = RowCursor(source.connection, source.modelTables, in: part)
        var count: UInt64 = 0
        while try cursor.advance() {
            var row: [UInt8] = cursor.row.bytes
            if source.connection.restrictions.hidesRowIDs {
                row = Store.orderMark + KeyPart.position(of: count) + row
                count += 1
            }
            try db.execute(insertion, try cursor.key(), row, source.step)
        }
    }

    /// Begins the rows of a schema with row ids. Eight bytes follow that keep the rows in their order.
    private static let orderMark: [UInt8] = [0xFF, 0xFF]

    private func insert(waiting row: [UInt8]) throws {
        guard !row.isEmpty else { return }
        try row.dropFirst(row.starts(with: Store.orderMark) ? 10 : 0).withUnsafeBytes(insert)
    }

    /// Copies all rows of a database of another step, and lets them wait.
    func absorbAsWaiting(_ source: Store, marking locked: [[UInt8]]) throws {
        try source.db.forEachRow("SELECT * FROM kraft_waiting", as: ([UInt8], [UInt8], Int).self) {
            try db.execute("INSERT OR IGNORE INTO kraft_waiting VALUES (?, ?, ?)", $0, $1, $2)
        }
        try addWaiting(from: source, in: nil, marking: locked)
    }

    /// Runs `body` on a database that has the rows of one waiting key, and stores what it has changed.
    func withWaitingRows<Value>(of key: [UInt8], at step: Int, _ body: (Store) throws -> Value)
        throws
        -> Value
    {
        let rows: String = "FROM kraft_waiting WHERE key = ? AND length(row) > 0"
        let scratch: Store = try scratch(at: step)
        try scratch.setKeyCollation(connection.restrictions.collatesKeys)
        try scratch.setNotesReads(notesReads, bindsCommands: connection.bindsCommands)
        try scratch.movingRows {
            try db.forEachRow("SELECT row \(rows) ORDER BY row", key, as: [UInt8].self) { row in
                try scratch.insert(waiting: row)
            }
        }
        let value: Value = try body(scratch)
        guard !scratch.connection.restrictions.changes.keys.isEmpty else { return value }
        try db.execute("DELETE \(rows)", key)
        // The key waits on without rows, so that a transaction's next command has the same step.
        try addWaiting(from: scratch, in: nil, marking: [key])
        key.withUnsafeBytes { connection.restrictions.changes.add($0, isDeletion: true) }
        return value
    }

    /// Migrates the waiting keys of a part, and moves their rows into the tables.
    ///
    /// - Parameter replaced: See `absorbRows`.
    /// - Returns: Whether any key has stopped waiting, and why others can't.
    func admitWaiting(
        in part: KeyPart, by rules: StepRules, replaced: (String, String) -> Void = { _, _ in }
    )
        throws -> (hasAdmitted: Bool, failure: String?)
    {
        var outcome: (hasAdmitted: Bool, failure: String?) = (false, nil)
        let rows: String = "FROM kraft_waiting WHERE step = ? AND kraft_is_in_part(key)"
        connection.restrictions.part = part
        for earlier in try waitingSteps() where earlier <= step {
            let scratch: Store = try scratch(at: earlier)
            // The rollback keeps the scratch database at its step.
            let failure: String? = try scratch.atomically(isKept: false) {
                try scratch.movingRows {
                    try db.forEachRow(
                        "SELECT row \(rows) ORDER BY key, row", earlier, as: [UInt8].self
                    ) { row in
                        try scratch.insert(waiting: row)
                    }
                }
                let keeps: Bool = try rules.keepsDuplicates || scratch.hasDuplicates()
                let failure: String? = try scratch.advance(to: step, sparing: [], by: rules)
                if failure == nil {
                    try absorbRows(from: scratch, keepsDuplicates: keeps, replaced: replaced)
                }
                return failure
            }.get()
            if let failure {
                outcome.failure = "some keys keep their schema, because \(failure)"
            } else if try db.execute("DELETE \(rows)", earlier) > 0 {
                outcome.hasAdmitted = true
            }
        }
        return outcome
    }
}

import CKraftSQLite

/// Keeps the replica running when one SQLite can't find an index entry that it has written itself.
///
/// SQLite computes an entry from the values that a statement writes, and searches it by the values that
/// are stored. The two can differ: see `JSONInputs`. A `REAL` in a generated column has the same effect
/// in some versions.
extension Store {
    /// `SQLITE_CORRUPT_INDEX`, which Swift doesn't import.
    private static let staleCode: Int32 = SQLITE_CORRUPT | 3 << 8

    /// Runs `body`. If that misses an entry, this undoes it, rebuilds the stale indexes and runs it again.
    /// The result is thus that of a replica without stale entries. Throws if the file may be damaged.
    ///
    /// - Parameter changesSchema: Whether `body` may create a computed index itself.
    func retryingAtStaleIndex<Value>(
        changesSchema: Bool = false, _ body: () throws -> Result<Value, any Error>
    ) throws -> Result<Value, any Error> {
        guard try changesSchema || !computedTables().isEmpty else { return try body() }
        if let result = try undoingAtStaleIndex(body) { return result }
        try repairOwnEntries()
        if let result = try undoingAtStaleIndex(body) { return result }
        // The indexes were sound, so `body` has written the entry itself, as on every replica.
        return .failure(
            DatabaseError(
                "a row can't be changed right after it was written, because an index computes another "
                    + "value from the stored row: write JSON as a plain text, such as json(?) || ''"
            ))
    }

    /// Nil if `body` was undone.
    private func undoingAtStaleIndex<Value>(_ body: () throws -> Value) throws -> Value? {
        let restrictions: Restrictions = connection.restrictions
        let (written, changeCount) = (restrictions.written, restrictions.changes.keys.count)
        let before: Int = step
        try db.execute("SAVEPOINT stale")
        var value: Value?
        do { value = try body() } catch let error as DatabaseError
            where error.code == Store.staleCode && connection.isInTransaction
        {
            connection.forgetFailure()
            try db.execute("ROLLBACK TO stale")
            (restrictions.written, connection.migrations.count) = (written, before)
            restrictions.changes.undo(after: changeCount)
        }
        try db.execute("RELEASE stale")
        return value
    }

    /// Checks all tables. An index that differs from its table counts as damage, unless the written
    /// values explain the difference or a copy of the rows shows one too.
    private func repairOwnEntries() throws {
        let computed: [ComputedTable] = try ComputedTable.all(in: db)
        let indexes: [ComputedTable.Index] = computed.flatMap(\.indexes)
        var stale: [String: Set<Int>] = [:]
        for name in try db.rows(
            "SELECT name FROM sqlite_schema WHERE type = 'table'", as: String.self)
        { stale[name] = try staleEntries(of: name, besides: indexes) }
        for table in computed {
            guard let positions = stale[table.name], !positions.isEmpty else { continue }
            if try !writtenValuesExplain(positions, in: table) {
                let copy: Store = try makeTemporary(at: step)
                try copy.copyRows(from: self)
                let copied: Set<Int> = try copy.staleEntries(of: table.name, besides: indexes)
                if try copy.rows(at: copied, in: table, allMeet: table.jsonRows) {
                    throw DatabaseError(
                        "\(table.name) is damaged: it differs from its index", code: Store.staleCode
                    )
                }
            }
            try reindex(table)
        }
    }

    /// Whether each of these rows may have been written with other values than it has stored.
    ///
    /// Marked JSON is one such value. The other is a whole number from a generated `REAL` column, which
    /// SQLite 3.40 indexes as `2.0` and stores as `2`. A statement can copy it into any table.
    private func writtenValuesExplain(_ positions: Set<Int>, in table: ComputedTable) throws -> Bool
    {
        let generatesFractions: Bool =
            try db.row(
                """
                SELECT 1 FROM sqlite_schema AS list,
                    pragma_table_xinfo(iif(list.type = 'table', list.name, '')) AS c
                WHERE hidden > 1 AND (c.type LIKE '%REAL%' OR c.type LIKE '%FLOA%' OR c.type LIKE '%DOUB%')
                """, as: Int.self) != nil
        guard generatesFractions || !table.jsonInputs.isEmpty else { return false }
        // If such a value changes the condition of a partial index, the number of entries is wrong too.
        let isPartial: Bool = table.indexes.contains { $0.condition != nil }
        return try rows(
            at: isPartial ? positions.subtracting([0]) : positions, in: table,
            allMeet: table.jsonRows + (generatesFractions ? " OR \(table.integerRows)" : ""))
    }

    /// - Parameter positions: See `staleEntries`.
    private func rows(at positions: Set<Int>, in table: ComputedTable, allMeet condition: String)
        throws -> Bool
    {
        // A table without row ids ignores `NOT INDEXED`.
        var order: String = "NOT INDEXED"
        if modelTables.contains(where: { $0.plainName == table.name && !$0.hasRowIDs }),
            let index = try db.row(
                "SELECT name FROM pragma_index_list(?) WHERE origin = 'pk'", table.name,
                as: String.self)
        {
            order = "INDEXED BY \(SQLTokens.quoted(index))"
        }
        var (position, count): (Int, Int) = (0, 0)
        try db.forEachRow(
            "SELECT \(condition) FROM \(SQLTokens.quoted(table.name)) \(order)", as: Bool.self
        ) { isMet in
            position += 1
            if isMet, positions.contains(position) { count += 1 }
        }
        return count == positions.count
    }
}

import CKraftSQLite
import KraftMachines
import KraftRouting

/// Copies, deletes, hashes and samples rows.
extension Store {
    /// Runs `body` with triggers and foreign keys off. Rows that move have had their effects
    /// already.
    func movingRows(_ body: () throws -> Void) throws {
        func enable(_ isOn: Bool) throws {
            try connection.set(SQLITE_DBCONFIG_ENABLE_TRIGGER, isOn)
            try connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, isOn)
        }
        try enable(false)
        let result = Result(catching: body)
        try liftedRules.restore(on: connection)
        try enable(true)
        try result.get()
    }

    /// Like `movingRows`, for a `body` that deletes. It may run twice.
    func removingRows(_ body: () throws -> Void) throws {
        try retryingAtStaleIndex { .success(try movingRows(body)) }.get()
    }

    /// Inserts a row that another database holds, even if it breaks one of the `LiftedRules`. Call this
    /// inside `movingRows`.
    func insert(_ row: UnsafeRawBufferPointer) throws { try insert(row, keepsDuplicates: true) }

    func insert(_ row: UnsafeRawBufferPointer, keepsDuplicates: Bool) throws {
        do { try RowCursor.insert(row, into: tables, on: connection) } catch let error
            as DatabaseError
        {
            let table: Table = try RowCursor.table(of: row, among: tables)
            guard try lift(causeOf: error, in: table, keepsDuplicates: keepsDuplicates) else {
                throw error
            }
            try insert(row, keepsDuplicates: keepsDuplicates)
        }
    }

    /// Lifts the rule that a row has broken, until `movingRows` ends. Returns false if that can't help.
    func lift(causeOf error: DatabaseError, in table: Table, keepsDuplicates: Bool) throws -> Bool {
        guard error.code == LiftedRules.uniqueCode else {
            return try liftedRules.lift(causeOf: error, in: table, on: connection)
        }
        guard keepsDuplicates,
            let computed = try computedTables().first(where: { $0.name == table.plainName })
        else { return false }
        return try liftedRules.liftUniqueness(of: computed, on: connection)
    }

    /// Inserts rows, and throws if one breaks a rule of its table.
    func insertValidRows(_ cursor: RowCursor) throws {
        try movingRows {
            while try cursor.advance() {
                try cursor.row.bytes.withUnsafeBytes {
                    try RowCursor.insert($0, into: tables, on: connection)
                }
            }
        }
    }

    /// - Parameter part: Nil for all rows.
    func copyRows(from other: Store, in part: KeyPart? = nil) throws {
        let cursor = RowCursor(other.connection, other.tables, in: part)
        try movingRows {
            while try cursor.advance() { try cursor.row.bytes.withUnsafeBytes(insert) }
        }
    }

    /// - Parameter part: Nil for all rows.
    /// - Parameter tables: Nil for all tables.
    func deleteRows(in part: KeyPart?, of tables: [Table]? = nil) throws {
        let tables: [Table] = tables ?? self.tables
        try setKeyTriggers(false)
        if let part { connection.restrictions.part = part }
        try removingRows {
            guard let part else {
                for table in tables { try db.execute("DELETE FROM \(table.name)") }
                return
            }
            for range in RowRange.all(of: part, in: tables, on: connection) {
                let start = "DELETE FROM \(tables[range.table].name)"
                _ = try connection.step(range.statement(start, on: connection))
            }
        }
    }

    func digest() throws -> UInt64 { try RowCursor(connection, tables).digest(at: step) }

    /// Samples the part's keys in one scan, to find where to split it. Each point stands for a run
    /// of rows. When there are too many points, neighbours are merged and the run length doubles.
    func sample(of part: KeyPart) throws -> KeySample {
        let cursor = RowCursor(connection, tables, in: part)
        var points: [(key: [UInt8], byteCount: Int)] = []
        var (runLength, rowCount) = (1, 0)
        while try cursor.advance() {
            if rowCount % runLength == 0 {
                if points.count == KeySample.limit * 2 {
                    points = stride(from: 0, to: points.count, by: 2).map {
                        (points[$0].key, points[$0].byteCount + points[$0 + 1].byteCount)
                    }
                    runLength *= 2
                }
                points.append((try cursor.key(), 0))
            }
            points[points.count - 1].byteCount += cursor.row.count
            rowCount += 1
        }
        return KeySample(of: part) { add in
            for point in points { point.key.withUnsafeBytes { add($0, point.byteCount) } }
        }
    }
}

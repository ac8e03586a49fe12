/// Up to format 7, rows that move in replace those that are equal in a computed unique index. They don't if
/// the giver had such rows before the entry migrated it. Release 0.7.0 halts in that case, so no replica has
/// applied the entry in another way.
extension Store {
    /// Whether rows are equal in a computed unique index. It copies them all to find out.
    func hasDuplicates() throws -> Bool {
        guard try !computedTables().isEmpty else { return false }
        let (copy, cursor) = (try makeTemporary(at: step), RowCursor(connection, tables))
        do {
            try copy.movingRows {
                while try cursor.advance() {
                    try cursor.row.bytes.withUnsafeBytes {
                        try copy.insert($0, keepsDuplicates: false)
                    }
                }
            }
        } catch let error as DatabaseError where error.isConstraintViolation { return true }
        return false
    }
}

/// A table of the model. Its name and columns are quoted for SQL.
struct Table {
    let name: String
    let plainName: String
    /// Row ids differ between replicas, but their order doesn't: see `RowCursor`.
    let hasRowIDs: Bool
    let key: String
    /// The key column, and then the others. Generated columns are left out.
    let columns: [String]
    let primaryKey: [String]
    /// An `INSERT` with one parameter for each of `columns`.
    let insertion: String

    init(
        name: String, key: String, columns: [String], primaryKey: [String], hasRowIDs: Bool = false
    ) {
        (plainName, self.hasRowIDs) = (name, hasRowIDs)
        self.primaryKey = primaryKey.map(SQLTokens.quoted)
        (self.name, self.key) = (SQLTokens.quoted(name), SQLTokens.quoted(key))
        // The key comes first, so that a reader of rows finds it.
        self.columns = [self.key] + columns.filter { $0 != key }.map(SQLTokens.quoted)
        insertion = """
            INSERT OR ABORT INTO \(self.name) (\(self.columns.joined(separator: ","))) \
            VALUES (\(columns.map { _ in "?" }.joined(separator: ",")))
            """
    }

    /// `name` as a text in SQL.
    var nameLiteral: String { "'\(name.replacing("'", with: "''"))'" }
    /// The key column for comparisons, whatever collation it declares.
    var exactKey: String { "\(key) COLLATE BINARY" }
    /// An expression for the bytes by which a row is routed. Those of a number are its digits.
    var keyBytes: String { "CAST(\(key) AS BLOB)" }
}

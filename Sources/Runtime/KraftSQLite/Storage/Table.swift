/// A table of the model. Its name and columns are quoted for SQL.
struct Table {
    /// A column of the index that the primary key has.
    struct IndexedColumn {
        let name: String
        let collation: String
        /// Its position among all columns, including the generated ones.
        let number: Int32
        let followsVirtualColumn: Bool
    }

    let name: String
    let plainName: String
    /// Row ids differ between replicas, but their order doesn't: see `RowCursor`.
    let hasRowIDs: Bool
    let key: String
    /// The key column, and then the others. Generated columns are left out.
    let columns: [String]
    let primaryKey: [String]
    /// Empty for Kraft's own tables.
    var primaryIndex: [IndexedColumn] = []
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

    /// A condition that finds one row by its exact primary key. It names the index's collations too,
    /// because SQLite would otherwise scan all rows of the key.
    ///
    /// - Parameter parameters: The column that each parameter stands for.
    func conditionOnPrimaryKey(among parameters: [String]) -> String {
        zip(1..., parameters).flatMap { number, name in
            primaryIndex.filter { $0.name == name }.map {
                "\(name) = ?\(number) COLLATE \($0.collation) AND \(name) = ?\(number) COLLATE BINARY"
            }
        }.joined(separator: " AND ")
    }

    /// `name` as a text in SQL.
    var nameLiteral: String { "'\(name.replacing("'", with: "''"))'" }
    /// The key column for comparisons, whatever collation it declares.
    var exactKey: String { "\(key) COLLATE BINARY" }
    /// An expression for the bytes by which a row is routed. Those of a number are its digits.
    var keyBytes: String { "CAST(\(key) AS BLOB)" }
}

/// The columns and common tables that names can mean at one place in a statement.
struct NameScope {
    struct Column {
        /// Nil if only SQLite knows the name.
        var name: String?
        /// Nil unless the column holds keys or constants, and compares them by their bytes.
        var variable: KeyGraph.Variable?
        var table: String?
        /// Whether `*` leaves it out.
        var isHidden: Bool = false
        /// Whether it is a table's own column, and not that of a view or subquery.
        var isStored: Bool = false
    }

    /// A view, or a common table of `WITH`.
    struct NamedSelect {
        var name: String
        var columnNames: [String]?
        var body: SQLNodes
        /// How many of the scope's `commonTables` the body can use.
        var visibleCount: Int = 0
        /// Set inside the table's own body.
        var recursiveColumns: [Column]?

        /// Removes `name (columns) AS` from the nodes. The rest is the body.
        init(_ nodes: inout SQLNodes) throws {
            name = try nodes.popName()
            columnNames = try nodes.popGroup()?.items.map { item in
                var item: SQLNodes = item
                return try item.popName()
            }
            guard nodes.skip("AS") else { throw UnknownSQL() }
            body = nodes
        }
    }

    /// SQLite searches the last level first.
    var levels: [[Column]] = []
    var commonTables: [NamedSelect] = []

    func adding(_ columns: [Column]) -> NameScope {
        NameScope(levels: levels + [columns], commonTables: commonTables)
    }

    /// Nil unless the nodes are just a column's name, and it is certain which column they mean.
    func column(_ nodes: SQLNodes) -> Column? {
        if let inner = nodes.inner { return column(inner) }
        if nodes.first == .schemaPrefix {
            // SQLite looks past a subquery that has the table's name.
            return column(nodes.dropFirst()).flatMap { $0.isStored ? $0 : nil }
        }
        let isQualified: Bool = nodes.count == 3 && nodes.dropFirst().first == .symbol(".")
        guard nodes.count == 1 || isQualified, let name = nodes.last?.name,
            let table = nodes.first?.name, nodes != [.word("NULL")]
        else { return nil }
        for level in levels.reversed() {
            let columns: [Column] = level.filter { !isQualified || $0.table == table }
            if let found = columns.first(where: { $0.name == name }) { return found }
            if columns.contains(where: { $0.name == nil }) { return nil }
        }
        return nil
    }

    /// Removes a `WITH` clause from the nodes, and adds its tables.
    mutating func readCommonTables(_ nodes: inout SQLNodes) throws {
        guard nodes.skip("WITH") else { return }
        nodes.skip("RECURSIVE")
        let start: Int = commonTables.count
        repeat {
            var table = try NamedSelect(&nodes)
            while nodes.skip("NOT", "MATERIALIZED") {}
            table.body = nodes.popGroup() ?? []
            commonTables.append(table)
        } while nodes.skip(",")
        for index in start..<commonTables.count {
            commonTables[index].visibleCount = commonTables.count
        }
    }
}

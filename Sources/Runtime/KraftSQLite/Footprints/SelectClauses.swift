/// The clauses of one `SELECT`, without `WITH`, `UNION` and the like.
struct SelectClauses {
    static let aggregates: [String] = [
        "AVG", "COUNT", "GROUP_CONCAT", "JSON_GROUP_ARRAY", "JSON_GROUP_OBJECT",
        "JSONB_GROUP_ARRAY", "JSONB_GROUP_OBJECT", "MAX", "MEDIAN", "MIN", "PERCENTILE",
        "PERCENTILE_CONT", "PERCENTILE_DISC", "STRING_AGG", "SUM", "TOTAL",
    ]
    private static let keywords: [String] = ["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT"]

    let results: [(expression: SQLNodes, alias: String?)]
    let from: SQLNodes
    let condition: SQLNodes
    /// Nil unless the statement aggregates rows.
    let grouping: [SQLNodes]?
    /// All clauses except `FROM`.
    let expressions: SQLNodes

    init(_ nodes: SQLNodes) throws {
        var rest: SQLNodes = nodes
        guard rest.skip("SELECT") else { throw UnknownSQL() }
        rest.skip("DISTINCT", "ALL")
        // WINDOW may also be a name.
        let window: Int? = rest.indices.dropLast(3).first {
            rest[$0] == .word("WINDOW") && rest[$0 + 2] == .word("AS")
                && rest[$0 + 3].children != nil
        }
        if let window { rest[window] = .word("ORDER") }
        let list: SQLNodes = rest.pop(before: Self.keywords)
        results = list.items.map(Self.result)
        from = rest.skip("FROM") ? rest.pop(before: Self.keywords) : []
        expressions = list + rest
        condition = rest.skip("WHERE") ? rest.pop(before: Self.keywords) : []
        if rest.skip("GROUP") {
            grouping = rest.pop(before: Self.keywords).dropFirst().items
        } else {
            grouping = Self.hasAggregate(list + rest) ? [] : nil
        }
    }

    private static func result(_ nodes: SQLNodes) -> (expression: SQLNodes, alias: String?) {
        guard let alias = nodes.last, let previous = nodes.dropLast().last,
            !previous.expectsOperand, !alias.isOne(of: ["ISNULL", "NOTNULL"])
        else { return (nodes, nil) }
        let expression: SQLNodes = nodes.dropLast(previous == .word("AS") ? 2 : 1)
        if case .literal(let text) = alias, text.first == "'" {
            return (expression, SQLNode.folded(String(text.dropFirst().dropLast())))
        }
        return alias.name == nil ? (nodes, nil) : (expression, alias.name)
    }

    /// Whether an aggregate names only columns of outer selects. SQLite then aggregates the rows of such a
    /// select, whose own text doesn't show that.
    func aggregatesRows(of outer: NameScope, insteadOf sources: [NameScope.Column]) -> Bool {
        let own = NameScope(levels: [sources])
        return Self.aggregateArguments(in: expressions).contains { arguments in
            let names: [SQLNodes] = Self.names(in: arguments)
            return names.allSatisfy { own.column($0) == nil }
                && names.contains { outer.column($0) != nil }
        }
    }

    /// The arguments and the `FILTER` of each aggregate outside subqueries.
    private static func aggregateArguments(in nodes: SQLNodes) -> [SQLNodes] {
        nodes.indices.flatMap { index -> [SQLNodes] in
            guard let inner = nodes[index].children, !inner.isSelect else { return [] }
            let function: String = nodes[..<index].last?.name ?? ""
            let isScalar: Bool = ["MIN", "MAX"].contains(function) && inner.items.count > 1
            guard aggregates.contains(function), !isScalar else {
                return aggregateArguments(in: inner)
            }
            var rest: SQLNodes = nodes[(index + 1)...]
            return [inner + (rest.skip("FILTER") ? rest.prefix(1) : [])]
        }
    }

    /// Each `column` and `table.column`, at any depth.
    private static func names(in nodes: SQLNodes) -> [SQLNodes] {
        var rest: SQLNodes = nodes
        var found: [SQLNodes] = []
        while let node = rest.first {
            let name: SQLNodes = rest.prefix(rest.dropFirst().first == .symbol(".") ? 3 : 1)
            found += node.children.map(names) ?? [name]
            rest.removeFirst(name.count)
        }
        return found
    }

    private static func hasAggregate(_ nodes: SQLNodes) -> Bool {
        zip([.symbol(",")] + nodes, nodes).contains { previous, node in
            guard let inner = node.children, !inner.contains(.word("FROM")) else { return false }
            return aggregates.contains(previous.name ?? "") || hasAggregate(inner)
        }
    }
}

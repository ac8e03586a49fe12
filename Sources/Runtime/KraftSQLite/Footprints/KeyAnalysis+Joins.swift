/// Analyses `FROM` clauses.
extension KeyAnalysis {
    private static let joinWords: [String] = [
        "NATURAL", "LEFT", "RIGHT", "FULL", "OUTER", "INNER", "CROSS",
    ]
    /// Those of `json_each` and `json_tree`.
    private static let jsonColumns: [Column] =
        ["KEY", "VALUE", "TYPE", "ATOM", "ID", "PARENT", "FULLKEY", "PATH"].map { Column(name: $0) }
        + [Column(isHidden: true)]

    /// Returns the columns of all sources.
    mutating func visit(from nodes: SQLNodes, _ outer: NameScope) throws -> [Column] {
        var rest: SQLNodes = nodes
        var columns: [Column] = []
        var conditions: [(nodes: SQLNodes, limited: [Column])] = []
        var kind: [SQLNode] = []
        while !rest.isEmpty {
            var join: SQLNodes = rest.pop(before: [",", "JOIN"])
            let nextKind: [SQLNode] = rest.popFirst() == .word("JOIN") ? Self.popKind(&join) : []
            guard !kind.contains(where: { $0.isOne(of: ["RIGHT", "FULL"]) }) else {
                throw UnknownSQL()
            }
            // The condition of a left join filters only its right side.
            let isLeft: Bool = kind.contains(.word("LEFT"))
            var added: [Column] = try visit(source: join.pop(before: ["ON", "USING"]), outer)
            var shared: [String?] = []
            if kind.contains(.word("NATURAL")) { shared = (columns + added).map(\.name) }
            if join.skip("USING") { shared = join.popGroup()?.items.map(\.first?.name) ?? [] }
            guard !shared.contains(nil) else { throw UnknownSQL() }
            for index in added.indices where shared.contains(added[index].name) {
                guard let match = columns.first(where: { $0.name == added[index].name }) else {
                    continue
                }
                added[index].isHidden = true
                guard let left = match.variable, let right = added[index].variable else { continue }
                graph.add(KeyGraph.Limit(variable: right, terms: [.variable(left)]))
                if !isLeft { graph.add(KeyGraph.Limit(variable: left, terms: [.variable(right)])) }
            }
            columns += added
            if join.skip("ON") { conditions.append((join, isLeft ? added : columns)) }
            kind = nextKind
        }
        for (condition, limited) in conditions {
            try limit(limited, by: condition, outer.adding(columns))
            try visit(subqueriesIn: condition, outer.adding(columns))
        }
        return columns
    }

    /// Removes the words before `JOIN`, such as `LEFT`, which may also be the names of columns.
    private static func popKind(_ nodes: inout SQLNodes) -> [SQLNode] {
        var words: [SQLNode] = []
        while nodes.last?.isOne(of: joinWords) == true,
            nodes.dropLast().last?.expectsOperand == false
        {
            words.append(nodes.removeLast())
        }
        return words
    }

    /// Returns the columns of a table, view or subquery, which may have an alias.
    mutating func visit(source nodes: SQLNodes, _ scope: NameScope) throws -> [Column] {
        var rest: SQLNodes = nodes
        var alias: String?
        var columns: [Column]
        if let select = rest.popGroup() {
            columns = try visit(select: select, scope)
        } else {
            (alias, columns) = try visit(table: &rest, scope)
        }
        rest = rest.pop(before: ["INDEXED", "NOT"])
        if rest.skip("AS") || !rest.isEmpty { alias = try rest.popName() }
        guard rest.isEmpty else { throw UnknownSQL() }
        try check(alias: alias)
        for index in columns.indices { columns[index].table = alias }
        return columns
    }

    /// Removes the name of a table, view, common table or function from the nodes.
    mutating func visit(table nodes: inout SQLNodes, _ scope: NameScope) throws -> (
        name: String?, columns: [Column]
    ) {
        let isQualified: Bool = nodes.dropFirst().first == .symbol(".")
        let name: String = try nodes.popName()
        if !isQualified, let index = scope.commonTables.lastIndex(where: { $0.name == name }) {
            return (name, try visit(commonTable: index, scope))
        }
        if let table = catalog.tables[name] {
            return (name, table.columns(as: name, key: graph.addTable(table.label)))
        }
        if let view = catalog.views[name] {
            return (name, try Self.renamed(visit(select: view.body, NameScope()), view.columnNames))
        }
        guard ["JSON_EACH", "JSON_TREE"].contains(name), let arguments = nodes.popGroup() else {
            throw UnknownSQL()
        }
        try visit(subqueriesIn: arguments, NameScope(commonTables: scope.commonTables))
        return (name, Self.jsonColumns)
    }

    private mutating func visit(commonTable index: Int, _ outer: NameScope) throws -> [Column] {
        let table: NameScope.NamedSelect = outer.commonTables[index]
        if let columns = table.recursiveColumns { return columns }
        var scope = NameScope(commonTables: Array(outer.commonTables.prefix(table.visibleCount)))
        guard let union = table.body.firstIndex(of: .word("UNION")),
            table.body[union...].containsAtAnyDepth({ $0.name == table.name })
        else { return try Self.renamed(visit(select: table.body, scope), table.columnNames) }
        let first: [Column] = try Self.renamed(
            visit(select: table.body[..<union], scope), table.columnNames)
        let variables: [KeyGraph.Variable] = first.map { _ in graph.addVariable() }
        scope.commonTables[index].recursiveColumns = zip(first, variables).map {
            Column(name: $0.name, variable: $1)
        }
        let arms: [Arm] = try visit(armsOf: table.body, scope)
        for variable in variables { graph.removeLimits(of: variable) }
        for (position, variable) in variables.enumerated() {
            let inputs: [KeyGraph.Variable] = arms.compactMap { $0.columns[position].variable }
            if inputs.count == arms.count { limit(recursive: variable, to: inputs) }
        }
        return try Self.renamed(combine(arms, passesLimits: false), table.columnNames)
    }

    /// Limits a column of a recursive table by what its arms put there.
    private mutating func limit(
        recursive variable: KeyGraph.Variable, to inputs: [KeyGraph.Variable]
    ) {
        if catalog.isExact {
            // An arm that only carries the column into the next round adds no values.
            let carried: Set<KeyGraph.Variable> = graph.variables(within: variable)
            let terms: [KeyGraph.Term] = inputs.filter { !carried.contains($0) }.map {
                .variable($0)
            }
            graph.add(KeyGraph.Limit(variable: variable, terms: terms))
        } else if inputs.allSatisfy(graph.isTable) {
            // Each round takes the column from a table's key, so its values are in the footprint already.
            graph.add(KeyGraph.Limit(variable: variable, terms: []))
        }
    }

    private static func renamed(_ columns: [Column], _ names: [String]?) throws -> [Column] {
        guard let names else { return columns }
        guard names.count == columns.count else { throw UnknownSQL() }
        return zip(names, columns).map { Column(name: $0, variable: $1.variable) }
    }
}

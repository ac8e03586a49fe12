/// Finds the keys whose rows a statement may read. A table without a known limit counts as a scan,
/// or is refused if the model declares a partition key.
///
/// It reads the text and not the query plan, so its results don't depend on indexes or on the version
/// of SQLite. They are part of the format. `ReadTriggers` notes inserted keys and what triggers read.
/// Foreign keys and unique indexes stay within a key.
struct KeyAnalysis {
    typealias Column = NameScope.Column

    /// Views and common tables are analysed at each use, so the work needs limits.
    private static let selectLimit: Int = 1_000
    private static let depthLimit: Int = 20

    let catalog: Catalog
    private let isInTrigger: Bool
    var graph = KeyGraph()
    private var selectCount: Int = 0
    private var depth: Int = 0

    private init(_ catalog: Catalog, isInTrigger: Bool) {
        self.catalog = catalog
        self.isInTrigger = isInTrigger
    }

    static func plan(of sql: String, parameterCount: Int, in catalog: Catalog) -> KeyPlan {
        guard let nodes = try? catalog.parse(sql, parameterCount: parameterCount) else {
            return KeyPlan(notUnderstanding: sql, table: catalog.firstTable(in: sql))
        }
        return plan(of: nodes, from: sql, in: catalog)
    }

    static func plan(
        of statements: SQLNodes, from source: String, in catalog: Catalog, isInTrigger: Bool = false
    ) -> KeyPlan {
        var analysis = KeyAnalysis(catalog, isInTrigger: isInTrigger)
        do {
            for nodes in statements.split(separator: .symbol(";")) {
                try analysis.visit(statement: nodes)
            }
        } catch {
            return KeyPlan(notUnderstanding: source, table: catalog.firstTable(in: statements.sql))
        }
        return analysis.graph.plan(of: source)
    }

    /// In a trigger, `new.column` has been replaced by a parameter, so it must mean the trigger's row.
    func check(alias: String?) throws {
        if isInTrigger, alias == "NEW" || alias == "OLD" { throw UnknownSQL() }
    }

    // MARK: Writes

    private mutating func visit(statement: SQLNodes) throws {
        var rest: SQLNodes = statement
        var scope = NameScope()
        try scope.readCommonTables(&rest)
        guard !rest.isSelect else { return try visit(subqueriesIn: [.group(rest)], scope) }
        let isInsertion: Bool = rest.skip("INSERT", "REPLACE")
        guard isInsertion || rest.skip("UPDATE", "DELETE") else { throw UnknownSQL() }
        if rest.skip("OR") { rest = rest.dropFirst() }
        rest.skip("INTO", "FROM")
        guard !isInsertion else { return try visit(insertion: rest, scope) }
        let ends: [String] = ["SET", "FROM", "WHERE", "RETURNING", "ORDER", "LIMIT"]
        var columns: [Column] = try visit(source: rest.pop(before: ends), NameScope())
        let assignments: SQLNodes = rest.skip("SET") ? rest.pop(before: ends) : []
        if rest.skip("FROM") { columns += try visit(from: rest.pop(before: ends), scope) }
        scope = scope.adding(columns)
        try visit(subqueriesIn: assignments + rest, scope)
        if rest.skip("WHERE") { try limit(columns, by: rest.pop(before: ends), scope) }
    }

    private mutating func visit(insertion: SQLNodes, _ scope: NameScope) throws {
        var rest: SQLNodes = insertion
        let name: String = try rest.popName()
        let alias: String = try rest.skip("AS") ? rest.popName() : name
        try check(alias: alias)
        _ = rest.popGroup()
        let end: Int =
            rest.indices.first { index in
                var next: SQLNodes = rest[index...]
                return next.skip("RETURNING")
                    || next.skip("ON") && next.skip("CONFLICT")
                        && (next.skip("DO") || next.popGroup() != nil)
            } ?? rest.endIndex
        if !rest.skip("DEFAULT") { _ = try visit(select: rest[..<end], scope) }
        // The row that an upsert finds has the inserted key.
        let key: KeyGraph.Variable = graph.addVariable(limitedTo: [])
        let columns: [Column] = [alias, "EXCLUDED"].flatMap {
            catalog.tables[name]?.columns(as: $0, key: key) ?? []
        }
        try visit(subqueriesIn: rest[end...], scope.adding(columns))
    }

    // MARK: Queries

    mutating func visit(subqueriesIn nodes: SQLNodes, _ scope: NameScope) throws {
        var rest: SQLNodes = nodes
        while let node = rest.popFirst() {
            if let inner = node.children, inner.isSelect {
                _ = try visit(select: inner, scope)
            } else if let inner = node.children {
                try visit(subqueriesIn: inner, scope)
            } else if node == .word("IN"), rest.first?.children == nil, rest.first?.parameter == nil
            {
                _ = try visit(table: &rest, scope)
            }
        }
    }

    /// Returns the result's columns. Their limits reach the tables if that can't change other rows.
    mutating func visit(select nodes: SQLNodes, _ scope: NameScope) throws -> [Column] {
        let arms: [Arm] = try visit(armsOf: nodes, scope)
        return combine(arms, passesLimits: !nodes.contains(.word("LIMIT")))
    }

    /// One of the selects that `UNION` and the like combine.
    struct Arm {
        var columns: [Column]
        /// The variables whose rows may be filtered before the select instead of after it.
        var filterable: [KeyGraph.Variable] = []
    }

    /// Returns at least one arm. All arms have the same number of columns.
    mutating func visit(armsOf nodes: SQLNodes, _ scope: NameScope) throws -> [Arm] {
        selectCount += 1
        depth += 1
        defer { depth -= 1 }
        guard selectCount <= Self.selectLimit, depth <= Self.depthLimit else { throw UnknownSQL() }
        var (rest, scope): (SQLNodes, NameScope) = (nodes, scope)
        try scope.readCommonTables(&rest)
        var arms: [Arm] = []
        for var part in rest.split(whereSeparator: {
            $0.isOne(of: ["UNION", "EXCEPT", "INTERSECT"])
        }) {
            part.skip("ALL")
            guard part.skip("VALUES") else {
                arms.append(try visit(SelectClauses(part), scope))
                continue
            }
            try visit(subqueriesIn: part, scope)
            for row in part.compactMap(\.children) {
                arms.append(Arm(columns: row.items.map { Column(variable: constant($0)) }))
            }
        }
        guard let first = arms.first, arms.allSatisfy({ $0.columns.count == first.columns.count })
        else { throw UnknownSQL() }
        return arms
    }

    mutating func combine(_ arms: [Arm], passesLimits: Bool) -> [Column] {
        arms[0].columns.enumerated().map { index, column in
            let inputs: [KeyGraph.Variable] = arms.compactMap { $0.columns[index].variable }
            guard inputs.count == arms.count else { return Column(name: column.name) }
            let output: KeyGraph.Variable = graph.addVariable(
                limitedTo: inputs.map { .variable($0) })
            for (arm, input) in zip(arms, inputs)
            where passesLimits && arm.filterable.contains(input) {
                graph.add(KeyGraph.Limit(variable: input, terms: [.variable(output)]))
            }
            return Column(name: column.name, variable: output)
        }
    }

    private mutating func visit(_ select: SelectClauses, _ outer: NameScope) throws -> Arm {
        // An alias hides the columns of outer selects.
        let aliases: [Column] = select.results.compactMap(\.alias).map { Column(name: $0) }
        let sources: [Column] = try visit(from: select.from, outer.adding(aliases))
        let scope: NameScope = outer.adding(aliases).adding(sources)
        if catalog.isExact, select.aggregatesRows(of: outer, insteadOf: sources) {
            throw UnknownSQL()
        }
        try limit(sources, by: select.condition, scope)
        try visit(subqueriesIn: select.expressions, scope)
        let columns: [Column] = try select.results.flatMap { expression, alias -> [Column] in
            if expression == [.symbol("*")] { return sources.filter { !$0.isHidden } }
            if expression.last == .symbol("*") {
                guard let table = expression.first?.name else { throw UnknownSQL() }
                return sources.filter { $0.table == table && ($0.name != nil || !$0.isHidden) }
            }
            let source: Column? = scope.column(expression)
            return [
                Column(
                    name: alias ?? source?.name, variable: source?.variable ?? constant(expression))
            ]
        }
        let partitions: [[SQLNodes]] =
            (select.grouping.map { [$0] } ?? []) + Self.partitions(in: select.expressions)
        let filterable: [KeyGraph.Variable] = sources.compactMap(\.variable).filter { variable in
            partitions.allSatisfy { $0.contains { scope.column($0)?.variable == variable } }
        }
        return Arm(columns: columns, filterable: filterable)
    }

    /// The `PARTITION BY` of each window function. It is empty if the window is named or has none.
    private static func partitions(in nodes: SQLNodes) -> [[SQLNodes]] {
        zip([.symbol(",")] + nodes, nodes).flatMap { previous, node -> [[SQLNodes]] in
            var inner: SQLNodes = node.children ?? []
            guard previous == .word("OVER") else {
                return inner.isSelect ? [] : partitions(in: inner)
            }
            return [inner.skip("PARTITION") ? inner.pop(before: ["ORDER"]).dropFirst().items : []]
        }
    }

    private mutating func constant(_ nodes: SQLNodes) -> KeyGraph.Variable? {
        KeyPattern.Operand(nodes).map { graph.addVariable(limitedTo: [.pattern(.key($0))]) }
    }
}

/// Analyses `WHERE` and `ON`. A part of a condition that isn't understood limits nothing.
extension KeyAnalysis {
    private typealias Limit = KeyGraph.Limit

    private struct Inequality {
        var variable: KeyGraph.Variable
        var bound: KeyPattern.Bound
        var isLower: Bool
    }

    private static let comparisons: [String] = [
        "=", "==", "<", "<=", ">", ">=", "IS", "IN", "BETWEEN", "GLOB", "LIKE",
    ]

    /// Adds what a condition says about the columns whose rows it filters.
    mutating func limit(_ columns: [Column], by condition: SQLNodes, _ scope: NameScope) throws {
        for limit in try limits(in: condition, scope)
        where columns.contains(where: { $0.variable == limit.variable }) {
            graph.add(limit)
        }
    }

    private mutating func limits(in condition: SQLNodes, _ scope: NameScope) throws -> [Limit] {
        Self.union(
            try condition.split(separator: .word("OR")).map { try limits(inConjunction: $0, scope) }
        )
    }

    /// The limits that hold if any of the alternatives does.
    private static func union(_ alternatives: [[Limit]]) -> [Limit] {
        guard alternatives.count > 1 else { return alternatives.first ?? [] }
        return unionOfFirstLimits(alternatives.map { $0.filter { $0.serves(.firstLimit) } })
            + unionOfAllLimits(alternatives.map { $0.filter { $0.serves(.intersection) } })
    }

    private static func unionOfAllLimits(_ alternatives: [[Limit]]) -> [Limit] {
        alternatives[0].map(\.variable).distinct.map { variable in
            let terms: [KeyGraph.Term] = alternatives.map {
                .each($0.filter { $0.variable == variable }.map(\.terms))
            }
            return Limit(variable: variable, terms: terms, solver: .intersection)
        }
    }

    private static func unionOfFirstLimits(_ alternatives: [[Limit]]) -> [Limit] {
        (alternatives.first ?? []).compactMap { limit in
            let others: [Limit] = alternatives.dropFirst().compactMap {
                $0.first { $0.variable == limit.variable }
            }
            guard others.count == alternatives.count - 1 else { return nil }
            return Limit(
                variable: limit.variable, terms: limit.terms + others.flatMap(\.terms),
                solver: .firstLimit)
        }
    }

    private static func conjuncts(of nodes: SQLNodes) -> [SQLNodes] {
        var parts: [SQLNodes] = [[]]
        var openBetweens: Int = 0
        for node in nodes {
            if node == .word("AND"), openBetweens == 0 {
                parts.append([])
                continue
            }
            openBetweens += node == .word("BETWEEN") ? 1 : node == .word("AND") ? -1 : 0
            parts[parts.count - 1].append(node)
        }
        return parts
    }

    private mutating func limits(inConjunction nodes: SQLNodes, _ scope: NameScope) throws
        -> [Limit]
    {
        var found: [Limit] = []
        var inequalities: [Inequality] = []
        func compare(_ low: SQLNodes, _ high: SQLNodes, isInclusive: Bool) {
            for (column, value, isLower) in [(high, low, true), (low, high, false)] {
                guard let variable = scope.column(column)?.variable,
                    let operand = KeyPattern.Operand(value)
                else { continue }
                let bound = KeyPattern.Bound(operand: operand, isInclusive: isInclusive)
                inequalities.append(Inequality(variable: variable, bound: bound, isLower: isLower))
            }
        }
        for var right in Self.conjuncts(of: nodes) {
            let left: SQLNodes = right.pop(before: Self.comparisons)
            let comparison: SQLNode? = right.popFirst()
            switch comparison {
            case nil:
                guard let inner = left.inner, !inner.isSelect, inner.first != .word("CASE") else {
                    continue
                }
                found += try limits(in: inner, scope)
            case .symbol("="), .symbol("=="):
                found +=
                    try limits(of: left, equalTo: right, scope)
                    + limits(of: right, equalTo: left, scope)
            case .word("IN"):
                if right.count == 1, let number = right.first?.parameter,
                    let variable = scope.column(left)?.variable
                {
                    found.append(Limit(variable: variable, terms: [.pattern(.list(number))]))
                }
                guard let list = right.inner else { continue }
                let values: [SQLNodes] = list.isSelect ? [right] : list.items
                found += Self.union(try values.map { try limits(of: left, equalTo: $0, scope) })
            case .symbol("<"), .symbol("<="):
                compare(left, right, isInclusive: comparison == .symbol("<="))
            case .symbol(">"), .symbol(">="):
                compare(right, left, isInclusive: comparison == .symbol(">="))
            case .word("BETWEEN"):
                let low: SQLNodes = right.pop(before: ["AND"])
                guard KeyPattern.Operand(right.dropFirst()) != nil else { continue }
                compare(low, left, isInclusive: true)
                compare(left, right.dropFirst(), isInclusive: true)
            default:
                guard let variable = scope.column(left)?.variable,
                    let value = KeyPattern.Operand(right)
                else { continue }
                let pattern: KeyPattern =
                    switch comparison {
                    case .word("IS"): .keyUnlessNull(value)
                    case .word("GLOB"): .glob(value)
                    default: .like(value)
                    }
                found.append(Limit(variable: variable, terms: [.pattern(pattern)]))
            }
        }
        return found + Self.limits(from: inequalities)
    }

    /// A first limit needs both bounds, while an intersection can use each by itself.
    private static func limits(from inequalities: [Inequality]) -> [Limit] {
        let ranges: [Limit] = inequalities.filter(\.isLower).compactMap { low in
            inequalities.first { !$0.isLower && $0.variable == low.variable }.map {
                let range: KeyPattern = .range(low.bound, $0.bound)
                return Limit(variable: low.variable, terms: [.pattern(range)], solver: .firstLimit)
            }
        }
        return ranges
            + inequalities.map {
                let half: KeyPattern = $0.isLower ? .atLeast($0.bound.operand) : .upTo($0.bound)
                return Limit(variable: $0.variable, terms: [.pattern(half)], solver: .intersection)
            }
    }

    /// Both sides may be rows of several values.
    private mutating func limits(of left: SQLNodes, equalTo right: SQLNodes, _ scope: NameScope)
        throws -> [Limit]
    {
        guard left.inner?.isSelect != true else { return [] }
        let variables: [KeyGraph.Variable?] = (left.inner?.items ?? [left]).map {
            scope.column($0)?.variable
        }
        guard variables.contains(where: { $0 != nil }) else { return [] }
        let terms: [KeyGraph.Term?]
        if let select = right.inner, select.isSelect {
            terms = try visit(select: select, scope).map { $0.variable.map { .variable($0) } }
        } else {
            terms = (right.inner?.items ?? [right]).map { value in
                if let variable = scope.column(value)?.variable { return .variable(variable) }
                return KeyPattern.Operand(value).map { .pattern(.key($0)) }
            }
        }
        guard terms.count == variables.count else { return [] }
        return zip(variables, terms).compactMap { variable, term in
            guard let variable, let term else { return nil }
            return Limit(variable: variable, terms: [term])
        }
    }
}

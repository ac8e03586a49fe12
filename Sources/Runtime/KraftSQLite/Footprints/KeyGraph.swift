/// What a statement's conditions say about its key columns.
///
/// Each use of a table has a *variable* for its key column. A *limit* of a variable is a union of
/// terms, and says that rows with other values have no effect on the statement. So any one limit is
/// sound, and so is the intersection of them all.
struct KeyGraph {
    typealias Variable = Int

    enum Term {
        case pattern(KeyPattern)
        case variable(Variable)
        /// The intersection of these unions.
        case each([[Term]])
    }

    /// The two ways to find the keys of a table.
    enum Solver {
        /// Takes one limit of each variable, and needs no arguments. It is part of the format.
        case firstLimit
        /// Intersects all limits, once the arguments are known. See `KeyPlan`.
        case intersection
    }

    struct Limit {
        var variable: Variable
        /// Empty if the variable's values are in the footprint for another reason.
        var terms: [Term]
        /// Nil if both solvers use the limit.
        var solver: Solver?

        func serves(_ solver: Solver) -> Bool { (self.solver ?? solver) == solver }
    }

    private var limits: [Limit] = []
    private var variableCount: Int = 0
    private var tables: [(variable: Variable, label: TableLabel)] = []

    mutating func addVariable(limitedTo terms: [Term]? = nil) -> Variable {
        variableCount += 1
        if let terms { add(Limit(variable: variableCount, terms: terms)) }
        return variableCount
    }

    mutating func addTable(_ label: TableLabel) -> Variable {
        let variable: Variable = addVariable()
        tables.append((variable, label))
        return variable
    }

    func isTable(_ variable: Variable) -> Bool { tables.contains { $0.variable == variable } }

    mutating func add(_ limit: Limit) { limits.append(limit) }

    mutating func removeLimits(of variable: Variable) {
        limits.removeAll { $0.variable == variable }
    }

    /// This variable, and those that can have only its values.
    func variables(within outer: Variable) -> Set<Variable> {
        var found: Set<Variable> = [outer]
        func isWithin(_ term: Term) -> Bool {
            if case .variable(let other) = term { found.contains(other) } else { false }
        }
        while let limit = limits.first(where: {
            !found.contains($0.variable) && $0.terms.allSatisfy(isWithin)
        }) { found.insert(limit.variable) }
        return found
    }

    /// - Parameter source: See `KeyPlan.source`.
    func plan(of source: String) -> KeyPlan {
        let solved: [Variable: [KeyPattern]] = firstLimits()
        let uses: [KeyPlan.TableUse] = tables.map {
            KeyPlan.TableUse(
                table: $0.label, variable: $0.variable, patterns: solved[$0.variable] ?? [.all])
        }
        return KeyPlan(source: source, uses: uses, limits: limitsOfTables())
    }

    /// One limit of each variable that has any. Single keys are preferred.
    private func firstLimits() -> [Variable: [KeyPattern]] {
        var solved: [Variable: [KeyPattern]] = [:]
        for allowsRanges in [false, true] {
            var count: Int = -1
            while count < solved.count {
                count = solved.count
                for limit in limits where solved[limit.variable] == nil && limit.serves(.firstLimit)
                {
                    let parts: [[KeyPattern]] = limit.terms.compactMap { term in
                        switch term {
                        case .pattern(let keys): allowsRanges || keys.namesKeys ? [keys] : nil
                        case .variable(let other): solved[other]
                        case .each: nil
                        }
                    }
                    guard parts.count == limit.terms.count else { continue }
                    solved[limit.variable] = parts.joined().distinct
                }
            }
        }
        return solved
    }

    /// The limits to intersect. Those on which no table depends are left out.
    private func limitsOfTables() -> [Limit] {
        let usable: [Variable: [Limit]] = Dictionary(
            grouping: limits.filter { $0.serves(.intersection) }, by: \.variable)
        var pending: [Variable] = tables.map(\.variable)
        var seen: Set<Variable> = []
        var needed: [Limit] = []
        while let variable = pending.popLast() {
            guard seen.insert(variable).inserted, let own = usable[variable] else { continue }
            needed += own
            for case .variable(let other) in own.flatMap(\.terms).leaves { pending.append(other) }
        }
        // A variable comes after most of those that limit it.
        return needed.reversed()
    }
}

extension [KeyGraph.Term] {
    /// The patterns and variables, at any depth.
    var leaves: [KeyGraph.Term] {
        flatMap { term -> [KeyGraph.Term] in
            if case .each(let unions) = term { unions.flatMap(\.leaves) } else { [term] }
        }
    }
}

extension Sequence where Element: Hashable {
    /// The elements in their order, without repeats.
    var distinct: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}

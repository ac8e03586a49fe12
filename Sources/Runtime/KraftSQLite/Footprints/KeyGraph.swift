/// What a statement's conditions say about its key columns.
///
/// Each use of a table has a *variable* for its key column. A *limit* of a variable is a union of
/// terms, and says that rows with other values have no effect on the statement.
struct KeyGraph {
    typealias Variable = Int

    enum Term {
        case pattern(KeyPattern)
        case variable(Variable)
    }

    struct Limit {
        var variable: Variable
        /// Empty if the variable's values are in the footprint for another reason.
        var terms: [Term]
    }

    private var limits: [Limit] = []
    private var variableCount: Int = 0
    private var tables: [Variable] = []

    mutating func addVariable(limitedTo terms: [Term]? = nil) -> Variable {
        variableCount += 1
        if let terms { add(Limit(variable: variableCount, terms: terms)) }
        return variableCount
    }

    mutating func addTable() -> Variable {
        tables.append(addVariable())
        return variableCount
    }

    func isTable(_ variable: Variable) -> Bool { tables.contains(variable) }

    mutating func add(_ limit: Limit) { limits.append(limit) }

    mutating func removeLimits(of variable: Variable) {
        limits.removeAll { $0.variable == variable }
    }

    /// The keys of all tables. Any limit of a variable is sound, and single keys are preferred.
    func patterns() -> [KeyPattern] {
        var solved: [Variable: [KeyPattern]] = [:]
        for allowsRanges in [false, true] {
            var count: Int = -1
            while count < solved.count {
                count = solved.count
                for limit in limits where solved[limit.variable] == nil {
                    let parts: [[KeyPattern]] = limit.terms.compactMap { term in
                        switch term {
                        case .pattern(let keys): allowsRanges || keys.isOneKey ? [keys] : nil
                        case .variable(let other): solved[other]
                        }
                    }
                    if parts.count == limit.terms.count { solved[limit.variable] = union(parts) }
                }
            }
        }
        return union(tables.map { solved[$0] ?? [.all] })
    }

    private func union(_ parts: [[KeyPattern]]) -> [KeyPattern] {
        var seen: Set<KeyPattern> = []
        return parts.joined().filter { seen.insert($0).inserted }
    }
}

import KraftMachines

/// What `KeyAnalysis` has found in a statement or a trigger. It is kept with the prepared statement, so
/// that each run only has to put its arguments in.
struct KeyPlan {
    struct TableUse {
        /// Nil if the SQL isn't understood, and seems to name no table.
        var table: TableLabel?
        var variable: KeyGraph.Variable
        /// The keys by the use's first limit.
        var patterns: [KeyPattern]
    }

    /// A limit passes at least one join or subquery in each round. Any number of rounds is sound.
    private static let roundLimit: Int = 128

    /// The SQL, for messages.
    let source: String
    let uses: [TableUse]
    /// The keys of all uses, by their first limits.
    let patterns: [KeyPattern]
    /// Whether `intersectedKeys` may find fewer keys than `patterns` has.
    let hasSeveralPatterns: Bool
    private(set) var isUnderstood: Bool = true
    private let limits: [KeyGraph.Limit]

    init(source: String, uses: [TableUse], limits: [KeyGraph.Limit]) {
        self.source = source
        self.uses = uses
        self.limits = limits
        patterns = uses.flatMap(\.patterns).distinct
        var all: Set<KeyPattern> = []
        for case .pattern(let pattern) in limits.flatMap(\.terms).leaves { all.insert(pattern) }
        hasSeveralPatterns = all.count > 1
    }

    /// The plan of SQL that may use any row.
    init(notUnderstanding source: String, table: TableLabel?) {
        self.init(
            source: source, uses: [TableUse(table: table, variable: 0, patterns: [.all])],
            limits: [])
        isUnderstood = false
    }

    /// For each of `uses`, the keys that all of its limits allow.
    func intersectedKeys(_ evaluate: (KeyPattern) -> ColumnValues) -> [KeySet] {
        var variables: [KeyGraph.Variable: ColumnValues] = [:]
        var evaluated: [KeyPattern: ColumnValues] = [:]
        func values(of term: KeyGraph.Term) -> ColumnValues {
            switch term {
            case .variable(let variable): return variables[variable] ?? .all
            case .each(let unions): return unions.reduce(.all) { $0.intersection(union(of: $1)) }
            case .pattern(let pattern):
                let found: ColumnValues = evaluated[pattern] ?? evaluate(pattern)
                evaluated[pattern] = found
                return found
            }
        }
        func union(of terms: [KeyGraph.Term]) -> ColumnValues {
            ColumnValues(unionOf: terms.map(values))
        }
        for _ in 0..<Self.roundLimit {
            let earlier: [KeyGraph.Variable: ColumnValues] = variables
            for limit in limits {
                let allowed: ColumnValues = union(of: limit.terms)
                variables[limit.variable] =
                    variables[limit.variable]?.intersection(allowed) ?? allowed
            }
            if variables == earlier { break }
        }
        return uses.map { (variables[$0.variable] ?? .all).keys }
    }
}

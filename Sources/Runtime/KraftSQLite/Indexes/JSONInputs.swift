/// Finds the columns that expressions put into JSON as they are, such as `v` in `json_array(v)`.
///
/// The result of `json(?)` is a text with a mark, which SQLite calls a subtype. `json_array` embeds a
/// marked text, and quotes any other. A row that is being written still has the mark, and a stored
/// row doesn't. So an index on such an expression gets an entry that SQLite can't find again.
struct JSONInputs {
    /// Functions that may return one of their arguments.
    private static let choices: [String] = [
        "COALESCE", "IFNULL", "NULLIF", "IIF", "IF", "MIN", "MAX", "LIKELY", "UNLIKELY",
        "LIKELIHOOD", "CAST",
    ]

    private let names: Set<String>
    private var formulas: [String: SQLNodes] = [:]

    init(columns: [String]) { names = Set(columns.map(SQLNode.folded)) }

    /// Lets a generated column stand for its formula.
    mutating func define(_ column: String, as formula: String) {
        formulas[SQLNode.folded(column)] = (try? SQLNodeParser.parse(formula)) ?? []
    }

    /// The names are in upper case, and sorted.
    func columns(in expressions: [String]) -> [String] {
        var (found, visited): (Set<String>, [Bool: Set<String>]) = ([], [:])
        func walk(_ nodes: SQLNodes, isEmbedded: Bool) {
            for index in nodes.indices {
                let function: String? =
                    nodes[..<index].last.flatMap { $0.expectsOperand ? nil : $0.name }
                let start: Int = function == nil ? index : index - 1
                let isKept: Bool = isEmbedded && Self.isResult(start...index, in: nodes)
                if let items = nodes[index].children?.items {
                    let isChoice: Bool = function.map(Self.choices.contains) ?? true
                    for (position, item) in items.enumerated() {
                        walk(
                            item,
                            isEmbedded: isChoice ? isKept : Self.embeds(function, position))
                    }
                } else if let name = nodes[index].name, names.contains(name) {
                    if let formula = formulas[name] {
                        guard visited[isKept, default: []].insert(name).inserted else { continue }
                        walk(formula, isEmbedded: isKept)
                    } else if isKept {
                        found.insert(name)
                    }
                }
            }
        }
        for sql in expressions { walk((try? SQLNodeParser.parse(sql)) ?? [], isEmbedded: false) }
        return found.sorted()
    }

    /// Whether an operand may be the value of its whole expression, because no operator takes it.
    private static func isResult(_ operand: ClosedRange<Int>, in nodes: SQLNodes) -> Bool {
        var before: SQLNodes = nodes[..<operand.lowerBound]
        while before.last == .symbol("+") { before.removeLast() }
        let next: SQLNode? = nodes[operand.upperBound...].dropFirst().first
        return before.last?.isOne(of: ["THEN", "ELSE"]) != false
            && next?.isOne(of: ["WHEN", "ELSE", "END", "COLLATE", "AS"]) != false
    }

    /// Whether a function looks at the mark of the argument at this position.
    private static func embeds(_ function: String?, _ position: Int) -> Bool {
        switch function?.replacing("JSONB_", with: "JSON_") {
        case "JSON_ARRAY", "JSON_QUOTE", "SUBTYPE": true
        case "JSON_OBJECT": position % 2 == 1
        case "JSON_SET", "JSON_INSERT", "JSON_REPLACE", "JSON_ARRAY_INSERT":
            position > 0 && position % 2 == 0
        default: false
        }
    }
}

/// SQL has many spellings of one condition, and programs that generate SQL use most of them. With a partition
/// key, a spelling that `KeyAnalysis` doesn't know would be refused. So the parser reduces them to those that
/// it knows. The nodes are only analysed: SQLite runs the statement as it was written.
extension SQLNode {
    /// Stands for the `main.` of `main.table.column`.
    static var schemaPrefix: SQLNode { .symbol("MAIN.") }
}

extension SQLNodes {
    /// Appends a node, and simplifies the spelling that ends with it.
    mutating func append(simplifying node: SQLNode) {
        if ends(with: .word("IS"), .word("NOT"), .symbol("DISTINCT FROM")) { removeLast(2) }
        switch node {
        case .word("NULL"): append(.literal("NULL"))
        case .word(let name) where node.isOne(of: ["LIKE", "GLOB"]) && expectsName:
            append(.quoted(name))
        // The analysis follows only columns and values that compare by their bytes anyway.
        case _ where node.name == "BINARY" && last == .word("COLLATE"): removeLast()
        case .symbol(".") where dropLast().last == node && dropLast(2).last?.name == "MAIN":
            replaceSubrange(endIndex - 3..<endIndex - 1, with: [.schemaPrefix])
            append(node)
        case .group(let inner) where last == .word("CAST"): append(.group(inner.castToAffinity))
        case .group([]) where last == .word("IN"): append(.group([.literal("NULL")]))
        // Without its frame, a window function looks like a constant.
        case .group([]) where last == .word("OVER"):
            append(.group([.word("RANGE"), .word("UNBOUNDED"), .word("PRECEDING")]))
        default: append(node)
        }
    }

    private func ends(with nodes: SQLNode...) -> Bool { suffix(nodes.count).elementsEqual(nodes) }

    /// Whether `LIKE` or `GLOB` would be a name here, because no operand precedes it.
    private var expectsName: Bool {
        guard let previous = dropLast(last == .word("NOT") ? 1 : 0).last else { return true }
        return previous.expectsOperand
            || previous.isOne(of: [
                "SELECT", "DISTINCT", "ALL", "AS", "FROM", "JOIN", "ON", "WHERE", "HAVING", "LIMIT",
                "INTO", "UPDATE", "SET", "RETURNING",
            ])
    }

    /// The inside of a `CAST`, with its type replaced by the type's affinity.
    private var castToAffinity: SQLNodes {
        guard let position = lastIndex(of: .word("AS")) else { return self }
        let type: String = SQLNode.folded(self[(position + 1)...].sql)
        // These are SQLite's rules, in their order.
        let rules: [(part: String, affinity: String)] = [
            ("INT", "INTEGER"), ("CHAR", "TEXT"), ("CLOB", "TEXT"), ("TEXT", "TEXT"),
            ("BLOB", "BLOB"),
        ]
        let affinity: String = rules.first { type.contains($0.part) }?.affinity ?? "NUMERIC"
        return self[...position] + [.word(affinity)]
    }
}

/// A token of SQL that SQLite has accepted, or the tokens inside parentheses or a `CASE`.
enum SQLNode: Equatable {
    /// A keyword or a name, in upper case.
    case word(String)
    /// A name in upper case, without its quotes.
    case quoted(String)
    /// A text, a blob or a number, as it was written.
    case literal(String)
    /// The first parameter is 1.
    case parameter(Int)
    case symbol(String)
    case group(SQLNodes)

    var name: String? {
        switch self {
        case .word(let name), .quoted(let name): name
        default: nil
        }
    }

    var children: SQLNodes? { if case .group(let nodes) = self { nodes } else { nil } }

    var parameter: Int? { if case .parameter(let number) = self { number } else { nil } }

    /// Whether this is one of these keywords or symbols.
    func isOne(of texts: [String]) -> Bool {
        switch self {
        case .word(let text), .symbol(let text): texts.contains(text)
        default: false
        }
    }

    /// Whether an operand must follow, so that the next word is neither an alias nor the keyword `END`.
    var expectsOperand: Bool {
        if case .symbol = self { return true }
        return isOne(of: [
            "CASE", "WHEN", "THEN", "ELSE", "AND", "OR", "NOT", "IS", "IN", "BETWEEN", "LIKE",
            "GLOB", "ESCAPE", "COLLATE",
        ])
    }

    /// SQLite ignores the case of ASCII letters only.
    static func folded(_ name: String) -> String {
        String(decoding: name.utf8.map { (97...122).contains($0) ? $0 - 32 : $0 }, as: UTF8.self)
    }
}

typealias SQLNodes = ArraySlice<SQLNode>

/// SQL that the analysis doesn't understand. It may use any row.
struct UnknownSQL: Error {}

extension SQLNodes {
    var isSelect: Bool { first?.isOne(of: ["SELECT", "WITH", "VALUES"]) == true }
    /// The items of a list with commas.
    var items: [SQLNodes] { split(separator: .symbol(",")) }
    /// What is inside, if this is just one pair of parentheses.
    var inner: SQLNodes? { count == 1 ? first?.children : nil }

    var sql: String {
        map { node -> String in
            switch node {
            case .word(let text), .literal(let text), .symbol(let text): text
            case .quoted(let name): SQLTokens.quoted(name)
            case .parameter(let number): "?\(number)"
            case .group(let nodes): "(\(nodes.sql))"
            }
        }.joined(separator: " ")
    }

    /// Removes the first node if it is one of these keywords or symbols.
    @discardableResult
    mutating func skip(_ texts: String...) -> Bool {
        first?.isOne(of: texts) == true && popFirst() != nil
    }

    /// Removes and returns the nodes before the first of these keywords or symbols.
    mutating func pop(before texts: [String]) -> SQLNodes {
        let start: SQLNodes = prefix { !$0.isOne(of: texts) }
        removeFirst(start.count)
        return start
    }

    mutating func popGroup() -> SQLNodes? { first?.children == nil ? nil : popFirst()?.children }

    /// Removes a name, and any `main.` before it.
    mutating func popName() throws -> String {
        guard let name = popFirst()?.name else { throw UnknownSQL() }
        return try skip(".") ? popName() : name
    }

    func containsAtAnyDepth(_ matches: (SQLNode) -> Bool) -> Bool {
        contains { matches($0) || $0.children?.containsAtAnyDepth(matches) == true }
    }
}

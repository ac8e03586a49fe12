/// Turns SQL into `SQLNode`s, and numbers its parameters as SQLite does.
struct SQLNodeParser {
    private static let depthLimit: Int = 40
    private static let operators: [String] = [
        "||", "<=", ">=", "==", "!=", "<>", "<<", ">>", "->", "->>",
    ]

    private let simplifies: Bool
    private var tokens: ArraySlice<String> = []
    private var parameterCount: Int = 0
    private var namedParameters: [[UInt8]: Int] = [:]

    /// - Parameter simplifying: See `append(simplifying:)`.
    static func parse(_ sql: String, parameterCount: Int = 0, simplifying: Bool = false) throws
        -> SQLNodes
    {
        var parser = SQLNodeParser(sql, simplifies: simplifying)
        let nodes: SQLNodes = try parser.nodes(upTo: nil, depth: 0)
        guard parser.parameterCount == parameterCount else { throw UnknownSQL() }
        return nodes
    }

    private init(_ sql: String, simplifies: Bool) {
        self.simplifies = simplifies
        let bytes = Array(sql.utf8.prefix { $0 != 0 })
        var end: Int?
        for (_, range) in SQLTokens.withRanges(of: String(decoding: bytes, as: UTF8.self)) {
            let token = String(decoding: bytes[range], as: UTF8.self)
            if end == range.lowerBound, let last = tokens.last, Self.continues(last, token) {
                tokens[tokens.endIndex - 1] += token
            } else {
                tokens.append(token)
            }
            end = range.upperBound
        }
    }

    /// Whether two adjacent tokens of `SQLTokens` are one token to SQLite.
    private static func continues(_ last: String, _ next: String) -> Bool {
        switch (last.unicodeScalars.first ?? " ", next.unicodeScalars.first ?? " ") {
        case ("'", "'"), ("\"", "\""), ("`", "`"), ("?", "0"..."9"): true
        case ("0"..."9", "."), ("0"..."9", "0"..."9"), (".", "0"..."9"): true
        case ("x", "'"), ("X", "'"), (":", _), ("@", _): last.utf8.count == 1
        default: operators.contains(last + next)
        }
    }

    private mutating func nodes(upTo end: SQLNode?, depth: Int) throws -> SQLNodes {
        guard depth < Self.depthLimit else { throw UnknownSQL() }
        var found: SQLNodes = end == .word("END") ? [.word("CASE")] : []
        while let token = tokens.popFirst() {
            var next: SQLNode = try node(for: token)
            switch next {
            case .symbol(")"):
                guard next == end else { throw UnknownSQL() }
                return found
            case .word("END") where next == end && found.last?.expectsOperand == false:
                return found + [next]
            case .symbol("("): next = .group(try nodes(upTo: .symbol(")"), depth: depth + 1))
            case .word("CASE"): next = .group(try nodes(upTo: .word("END"), depth: depth + 1))
            case .word("FROM") where found.last == .word("DISTINCT"):
                found[found.endIndex - 1] = .symbol("DISTINCT FROM")
                continue
            default: break
            }
            if simplifies { found.append(simplifying: next) } else { found.append(next) }
        }
        guard end == nil else { throw UnknownSQL() }
        return found
    }

    private mutating func node(for token: String) throws -> SQLNode {
        let first: Unicode.Scalar = token.unicodeScalars.first ?? " "
        switch first {
        case "'", "0"..."9": return .literal(token)
        case "." where token != ".": return .literal(token)
        case "\"", "`", "[":
            let name = String(decoding: token.utf8.dropFirst().dropLast(), as: UTF8.self)
            let mark: String = first == "[" ? "]" : String(first)
            return .quoted(SQLNode.folded(name.replacing(mark + mark, with: mark)))
        case "?":
            guard let number = token == "?" ? parameterCount + 1 : Int(token.dropFirst()) else {
                throw UnknownSQL()
            }
            parameterCount = max(parameterCount, number)
            return .parameter(number)
        case ":", "@", "$":
            if let number = namedParameters[Array(token.utf8)] { return .parameter(number) }
            parameterCount += 1
            namedParameters[Array(token.utf8)] = parameterCount
            return .parameter(parameterCount)
        // SQLite reads these as a parameter and as a space.
        case "#", "\u{FEFF}": throw UnknownSQL()
        case "a"..."z", "A"..."Z", "_", "\u{80}"...:
            let isBlob: Bool = token.utf8.last == UInt8(ascii: "'")
            return isBlob ? .literal(token) : .word(SQLNode.folded(token))
        default: return .symbol(token)
        }
    }
}

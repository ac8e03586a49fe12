/// Keys that a statement may read, in terms of its arguments.
enum KeyPattern: Hashable {
    /// An expression that depends on no row.
    enum Operand: Hashable {
        case parameter(Int)
        /// A `SELECT` of one value, with the statement's parameters.
        case computed(String)
    }

    struct Bound: Hashable {
        var operand: Operand
        var isInclusive: Bool
    }

    case key(Operand)
    /// From `IS`, for which `NULL` matches the missing rows of an outer join.
    case keyUnlessNull(Operand)
    /// The elements of the `DatabaseList` that is this parameter's argument.
    case list(Int)
    case range(Bound, Bound)
    case atLeast(Operand)
    case upTo(Bound)
    case glob(Operand)
    case like(Operand)
    case all

    /// Whether it lists its keys one by one.
    var namesKeys: Bool {
        switch self {
        case .key, .keyUnlessNull, .list: true
        case .range, .atLeast, .upTo, .glob, .like, .all: false
        }
    }
}

extension KeyPattern.Operand {
    /// Nil unless the nodes are a constant that binds tighter than a comparison. It must have no
    /// collation and no numeric affinity, which would make it equal to several keys.
    init?(_ nodes: SQLNodes) {
        if nodes.count == 1, case .parameter(let number) = nodes.first {
            self = .parameter(number)
            return
        }
        let isTight: Bool = nodes.split(separator: .symbol("||")).allSatisfy {
            $0.count == 1 || $0.count == 2 && $0.first?.name != nil
        }
        guard !nodes.isEmpty, isTight, Self.isConstant(nodes) else { return nil }
        self = .computed("SELECT \(nodes.sql)")
    }

    private static func isConstant(_ nodes: SQLNodes) -> Bool {
        var rest: SQLNodes = nodes
        while let node = rest.popFirst() {
            switch node {
            case .literal, .parameter, .symbol: continue
            case .group(let inner): guard !inner.isSelect, isConstant(inner) else { return false }
            case .word("AS"): guard rest.skip("TEXT", "BLOB") else { return false }
            case .word(let name):
                guard rest.first?.children != nil, !node.expectsOperand,
                    !SelectClauses.aggregates.contains(name)
                else { return false }
            case .quoted: return false
            }
        }
        return true
    }
}

/// Finds out whether a `Codable` type reads other bytes than it writes, by decoding edited copies of
/// its values. It tries each field once.
///
/// A careless decoder may trap on such bytes. So probe only where the alternative is a halt.
package struct DecoderProbe {
    /// A recursive type has ever more paths.
    private static let pathLimit: Int = 4_096
    /// An integer, a text, a flag, a `Double` and an array.
    private static let otherKinds: [[UInt8]] = [
        [0x01], [0x61, 0x31], [0xF5], [0xFB, 0x3F, 0xF8, 0, 0, 0, 0, 0, 0], [0x9F],
    ]

    /// The decoder has a default for a field, or accepts another name or kind. An earlier version of
    /// the type may have written that.
    package private(set) var isLenient: Bool = false
    /// The decoder doesn't keep the order of an array that Kraft hasn't sorted.
    package private(set) var dropsOrder: Bool = false
    /// Whether arrays are tried in another order.
    package var triesOrder: Bool = false
    private var fields: Set<String> = []  // ordered: looked up only
    private var arrays: Set<String> = []  // ordered: looked up only

    package init() {}

    /// Spares the fields of a value that the earlier version is known to have written.
    package mutating func trust(_ tree: ValueTree) {
        tree.visit { _, path, _ in fields.insert(path) }
    }

    /// - Parameter hasSets: Whether Kraft has sorted some collection of the value.
    package mutating func probe<Value: Codable>(_ tree: ValueTree, as _: Value.Type, hasSets: Bool)
    {
        func reread(_ position: [Int], as item: ValueTree?) -> Result<ValueTree?, any Error> {
            Result {
                guard let parts = ValueParts.parse(tree.replacing(position[...], by: item).bytes)
                else { return nil }
                return ValueTree(try ValueWriter.bytes(of: parts.decode(Value.self)))
            }
        }
        tree.visit { item, path, position in
            if fields.count > Self.pathLimit { isLenient = true }
            guard !isLenient else { return }
            if triesOrder, item.isArray, !arrays.contains(path),
                let reversed = item.reversed(hasSets: hasSets)
            {
                arrays.insert(path)
                if (try? reread(position, as: reversed).get()) == tree { dropsOrder = true }
            }
            guard fields.insert(path).inserted, item.head != [ItemMark.null.rawValue] else {
                return
            }
            isLenient = Self.otherKinds.contains { head in
                let other = ValueTree(name: item.name, head: head)
                return other.kind != item.kind && (try? reread(position, as: other).get()) != nil
            }
            guard !isLenient, let name = item.name else { return }
            switch reread(position, as: nil) {
            case .success(let read): isLenient = read?.count(of: name) == tree.count(of: name)
            case .failure(DecodingError.keyNotFound(let key, _)):
                isLenient = key.stringValue != name
            case .failure: break
            }
        }
    }
}

extension ValueTree {
    /// The same for all items that one type reads.
    fileprivate var kind: UInt8 {
        switch head[0] {
        case ..<0x40: 0
        case ..<0x60: ItemMark.array.rawValue
        case ..<0x80: 0x60
        case ItemMark.false.rawValue: ItemMark.true.rawValue
        default: isArray ? ItemMark.array.rawValue : head[0]
        }
    }

    fileprivate func visit(
        below parent: String = "", at position: [Int] = [],
        _ body: (ValueTree, _ path: String, _ position: [Int]) -> Void
    ) {
        let path: String = "\(parent).\(name ?? ""):\(kind)"
        body(self, path, position)
        for (index, child) in children.enumerated() {
            child.visit(below: path, at: position + [index], body)
        }
    }

    fileprivate func count(of field: String) -> Int {
        children.reduce(name == field ? 1 : 0) { $0 + $1.count(of: field) }
    }

    /// Nil removes the item.
    fileprivate func replacing(_ position: ArraySlice<Int>, by item: ValueTree?) -> ValueTree {
        guard let index = position.first else { return item ?? self }
        var edited: ValueTree = self
        if position.count == 1, item == nil {
            edited.children.remove(at: index)
        } else {
            edited.children[index] = children[index].replacing(position.dropFirst(), by: item)
        }
        return edited
    }

    /// Nil if reversing this array would tell nothing.
    fileprivate func reversed(hasSets: Bool) -> ValueTree? {
        // Two numbers may be the bounds of a range.
        guard children.count > 2 || children.contains(where: { $0.kind == 0x60 || $0.hasFields })
        else { return nil }
        var other: ValueTree = self
        other.children.reverse()
        guard other != self, children.allSatisfy({ $0.kind == children[0].kind }) else {
            return nil
        }
        return hasSets && children.byKeyBytes(\.bytes) == children ? nil : other
    }
}

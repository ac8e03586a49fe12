/// An encoded `Codable` value that can be edited without knowing its type.
package struct ValueTree: Hashable {
    /// Nil unless this is a field.
    var name: String?
    /// All bytes of a scalar, or the mark with which an array or a list of fields begins.
    var head: [UInt8]
    var children: [ValueTree] = []

    var isArray: Bool { head.last == ItemMark.array.rawValue && head[0] >= 0x80 && head.count <= 2 }
    var hasFields: Bool { head == [ItemMark.fields.rawValue] }

    package var bytes: [UInt8] {
        var output = UniqueList<UInt8>()
        write(to: &output)
        return output.withBytes { Array($0) }
    }

    private func write(to output: inout UniqueList<UInt8>) {
        name?.write(to: &output)
        head.withUnsafeBytes { output.append(contentsOf: $0) }
        for child in children { child.write(to: &output) }
        if isArray || hasFields { output.write(ItemMark.end) }
    }

    /// A three-way merge: this value, with the changes that lead from `base` to `changed`.
    package func applyingChanges(from base: ValueTree, to changed: ValueTree) -> ValueTree {
        guard base != changed else { return self }
        guard base != self, head == base.head, head == changed.head else { return changed }
        var merged: ValueTree = changed
        merged.children = hasFields ? mergedFields(base, changed) : mergedElements(base, changed)
        return merged
    }

    private func field(_ name: String?) -> ValueTree? { children.first { $0.name == name } }

    private func mergedFields(_ base: ValueTree, _ changed: ValueTree) -> [ValueTree] {
        let kept: [ValueTree] = changed.children.compactMap { new in
            guard let before = base.field(new.name) else { return new }
            guard let own = field(new.name) else { return before == new ? nil : new }
            return own.applyingChanges(from: before, to: new)
        }
        return kept
            + children.filter { base.field($0.name) == nil && changed.field($0.name) == nil }
    }

    /// An element is recognized by its content, or else by its position if none was added or removed.
    private func mergedElements(_ base: ValueTree, _ changed: ValueTree) -> [ValueTree] {
        guard children.count == base.children.count else { return changed.children }
        // ordered: looked up only
        var positions = Dictionary(grouping: children.indices.reversed()) { base.children[$0] }
        let isAligned: Bool = changed.children.count == children.count
        let origins: [Int?] = changed.children.enumerated().map { index, new in
            isAligned && base.children[index] == new ? index : positions[new]?.popLast()
        }
        let used = Set(origins)  // ordered: looked up only
        return changed.children.enumerated().map { index, new in
            if let origin = origins[index] { return children[origin] }
            guard isAligned, !used.contains(index) else { return new }
            return children[index].applyingChanges(from: base.children[index], to: new)
        }
    }
}

extension ValueTree {
    /// Nil unless the bytes are exactly one value.
    package init?(_ bytes: [UInt8]) {
        guard let parts = ValueParts.parse(bytes) else { return nil }
        self.init((nil, 0), in: parts)
    }

    package init?(encoding value: some Encodable) {
        guard let bytes = try? ValueWriter.bytes(of: value) else { return nil }
        self.init(bytes)
    }

    private init(_ item: ValueParts.Child, in parts: ValueParts) {
        let tag: [UInt8] = parts.tag(of: item.index).map { [$0.rawValue] } ?? []
        self.init(
            name: item.name, head: tag + parts.head(of: item.index),
            children: parts.children(of: item.index).map { ValueTree($0, in: parts) })
    }
}

extension ValueParts {
    static func parse(_ bytes: [UInt8]) -> ValueParts? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            reader.content = .snapshot
            guard let parts = try? ValueParts(from: &reader), reader.remaining == 0 else {
                return nil
            }
            return parts
        }
    }
}

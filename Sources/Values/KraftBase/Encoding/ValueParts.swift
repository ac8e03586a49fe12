/// The parser for Kraft's encoding of `Codable` values, a subset of CBOR. It checks the bytes of
/// one value and turns them into a flat list of items, in which an array or a list of fields is
/// followed by its content. `ValueDecoder` then reads the items in any order.
///
/// It keeps no pointer into the bytes, so a decoder may outlive them.
final class ValueParts {
    private struct Part {
        var item: ValueItem
        /// The index of the first part after this part and everything nested in it.
        var end = 0
        var isRead = false
        /// What an array was written as, if the bytes say so.
        var tag: ItemMark?
        var isReadAsDictionary: Bool = false
    }

    // Exclusivity is unchecked, because accesses can't overlap and each item takes several.
    @exclusivity(unchecked) private var parts: [Part] = []
    /// How many items haven't been read yet. Items that are left after decoding are unknown to the
    /// type.
    @exclusivity(unchecked) private(set) var unreadCount = 0
    /// Whether a type may read an item as another kind than it wrote, as it may in JSON.
    @exclusivity(unchecked) private(set) var isLenient: Bool = false
    /// Whether an element was passed over because it couldn't be decoded.
    @exclusivity(unchecked) var hasSkippedElement: Bool = false
    /// For each item, the array or fields that it is in, and its position there. Filled on demand.
    private var parents: [(index: Int, position: Int)] = []

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        var names: [String] = []
        parts.reserveCapacity(8)
        let levels =
            reader.content != .command
            ? ValueFormat.snapshotLevelLimit : ValueFormat.levelLimit
        try add(try reader.read(UInt8.self), from: &reader, &names, levels: levels)
    }

    /// Makes each byte a number of its own, for types that read bytes one by one, as `Data` does.
    init(_ bytes: [UInt8]) {
        parts = bytes.enumerated().map { Part(item: .unsigned(UInt64($1)), end: $0 + 1) }
        unreadCount = bytes.count
    }

    /// Makes a lenient copy, in which only the last of several fields with one name is left.
    ///
    /// - Parameter joinsContainers: Whether that field also gets the contents of the earlier ones.
    init(lenient other: ValueParts, joinsContainers: Bool) {
        isLenient = true
        copy([0], of: other, joinsContainers)
    }

    private func copy(_ sources: [Int], of other: ValueParts, _ joinsContainers: Bool) {
        let (index, last): (Int, Int) = (parts.count, sources[sources.count - 1])
        let contents: [Child] = (joinsContainers ? sources : [last]).flatMap(other.children)
        parts.append(other.parts[last])
        switch parts[index].item {
        case .array:
            parts[index].item = .array(count: contents.count)
            for element in contents { copy([element.index], of: other, joinsContainers) }
        case .fields:
            parts[index].item = .fields(next: index + 1)
            var byName = Dictionary(grouping: contents, by: \.name)  // ordered: looked up only
            for case (let name?, _) in contents {
                guard let fields = byName.removeValue(forKey: name) else { continue }
                parts.append(Part(item: .text(name), end: parts.count + 1))
                copy(fields.map(\.index), of: other, joinsContainers)
            }
        default: break
        }
        parts[index].end = parts.count
    }

    // MARK: Taking apart

    /// Adds the item that begins with `first`, and everything inside it. `names` collects the field
    /// names that have numbers, and `levels` is the remaining depth of nesting.
    private func add(
        _ first: UInt8, from reader: inout ByteReader, _ names: inout [String], levels: Int
    ) throws(ByteReader.Malformed) {
        let index = parts.count
        unreadCount += 1
        switch ItemMark(rawValue: first) {
        case .array:
            parts.append(Part(item: .array(count: 0)))
            var count = 0
            while let next = try reader.readPart(levels) {
                try add(next, from: &reader, &names, levels: levels - 1)
                count += 1
            }
            parts[index].item = .array(count: count)
        case .fields:
            parts.append(Part(item: .fields(next: index + 1)))
            while let next = try reader.readPart(levels) {
                let name = try reader.readName(next, &names)
                parts.append(Part(item: .text(name), end: parts.count + 1))
                try add(try reader.read(UInt8.self), from: &reader, &names, levels: levels - 1)
            }
        case .listTag, .dictionaryTag:
            guard try reader.read(UInt8.self) == ItemMark.array.rawValue else {
                throw ByteReader.Malformed()
            }
            unreadCount -= 1
            try add(ItemMark.array.rawValue, from: &reader, &names, levels: levels)
            parts[index].tag = ItemMark(rawValue: first)
        case .end: throw ByteReader.Malformed()
        case .false: parts.append(Part(item: .bool(false)))
        case .true: parts.append(Part(item: .bool(true)))
        case .null: parts.append(Part(item: .null))
        case .float:
            let bits = try reader.read(UInt32.self).byteSwapped
            parts.append(Part(item: .float(Float(bitPattern: bits))))
        case .double:
            let bits = try reader.read(UInt64.self).byteSwapped
            parts.append(Part(item: .double(Double(bitPattern: bits))))
        case nil: parts.append(Part(item: try reader.readCounted(first)))
        }
        parts[index].end = parts.count
    }

    // MARK: Reading

    func item(at index: Int) -> ValueItem { parts[index].item }
    func end(of index: Int) -> Int { parts[index].end }

    func isRead(_ index: Int) -> Bool { parts[index].isRead }

    @inline(__always)
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try ValueDecoder(parts: self, partIndex: 0).decode(type)
    }

    /// Notes what an array is read as. Returns false if it was written as the other kind.
    func open(_ index: Int, as kind: ItemMark) -> Bool {
        parts[index].isReadAsDictionary = kind == .dictionaryTag
        return parts[index].tag ?? kind == kind
    }

    /// Turns a dictionary whose keys are strings or integers into fields, which have the same layout.
    func convertToFields(_ index: Int) {
        guard case .array(let count) = parts[index].item, count % 2 == 0 else { return }
        let elements: [Child] = children(of: index)
        let keys: [Int] = stride(from: 0, to: count, by: 2).map { elements[$0].index }
        let names: [String] = keys.compactMap { parts[$0].item.name }
        guard names.count == keys.count else { return }
        for (key, name) in zip(keys, names) { parts[key].item = .text(name) }
        parts[index].item = .fields(next: index + 1)
    }

    func markRead(_ index: Int) {
        guard !parts[index].isRead else { return }
        parts[index].isRead = true
        unreadCount -= 1
    }

    /// The position of a field's value; nil if the fields at `index` have none of this name.
    ///
    /// Types usually read their fields in the order in which they wrote them, so the search begins
    /// at the field that was found last.
    func find(_ name: String, inFieldsAt index: Int) -> Int? {
        guard case .fields(let next) = parts[index].item else { return nil }
        guard
            let found = find(name, from: next, to: parts[index].end)
                ?? find(name, from: index + 1, to: next)
        else { return nil }
        parts[index].item = .fields(next: found - 1)
        return found
    }

    private func find(_ name: String, from start: Int, to end: Int) -> Int? {
        var index = start
        while index < end {
            if case .text(name) = parts[index].item { return index + 1 }
            index = parts[index + 1].end
        }
        return nil
    }

    /// A field, or an element, which has no name.
    typealias Child = (name: String?, index: Int)

    func children(of index: Int) -> [Child] {
        var (children, next): ([Child], Int) = ([], index + 1)
        while next < parts[index].end {
            if case .fields = parts[index].item {
                children.append((String(parts[next].item), next + 1))
                next += 1
            } else {
                children.append((nil, next))
            }
            next = parts[next].end
        }
        return children
    }

    var hasRepeatedFields: Bool {
        parts.indices.contains { index in
            guard case .fields = parts[index].item else { return false }
            let names: [String?] = children(of: index).map(\.name)
            return Set(names).count < names.count  // ordered: only counted
        }
    }

    /// The way from the whole value to an item.
    func path(to index: Int) -> [PartKey] {
        if parents.isEmpty {
            parents = Array(repeating: (0, 0), count: parts.count)
            for parent in parts.indices {
                for (position, child) in children(of: parent).enumerated() {
                    parents[child.index] = (parent, position)
                }
            }
        }
        var (path, index): ([PartKey], Int) = ([], index)
        while index > 0, index < parts.count {
            let (parent, position): (Int, Int) = parents[index]
            var isNamed: Bool =
                parts[parent].isReadAsDictionary && position % 2 == 1
                && parents[index - 1].index == parent
            if case .fields = parts[parent].item { isNamed = true }
            path.append(
                PartKey(index, name: isNamed ? parts[index - 1].item.name : nil, position: position)
            )
            index = parent
        }
        return path.reversed()
    }
}

/// A step of a coding path. It knows its item, so that an error can be traced to that.
struct PartKey: CodingKey {
    let partIndex: Int
    let name: String?
    let position: Int

    var stringValue: String { name ?? "Index \(position)" }
    var intValue: Int? { if let name { Int(name) } else { position } }

    init(_ partIndex: Int, name: String? = nil, position: Int = 0) {
        (self.partIndex, self.name, self.position) = (partIndex, name, position)
    }
    init?(stringValue: String) { nil }
    init?(intValue: Int) { nil }
}

/// One parsed item.
enum ValueItem {
    case unsigned(UInt64)
    /// Represents -1 - n.
    case negative(UInt64)
    case bytes([UInt8])
    case text(String)
    case bool(Bool)
    case null
    case float(Float)
    case double(Double)
    /// Followed by the elements.
    case array(count: Int)
    /// Followed by the fields, each as its name and its value. The search for a field begins at
    /// `next`.
    case fields(next: Int)

    /// The item as the key of a dictionary; nil unless it is a string or an integer.
    var name: String? { String(self) ?? Int(self).map { "\($0)" } }
}

extension ByteReader {
    /// The first byte of the next part of an array or of fields; nil at their end.
    fileprivate mutating func readPart(_ levels: Int) throws(Malformed) -> UInt8? {
        guard levels > 0 else {
            throw Malformed(
                because:
                    "a value is nested too deeply: keep it within \(ValueFormat.levelLimit) levels")
        }
        let first = try read(UInt8.self)
        return first == ItemMark.end.rawValue ? nil : first
    }

    /// Reads an integer, or a byte string or text with its length. `first` is the item's first
    /// byte.
    fileprivate mutating func readCounted(_ first: UInt8) throws(Malformed) -> ValueItem {
        guard let kind = ItemKind(rawValue: first >> 5) else { throw Malformed() }
        let number = try readNumber(after: first)
        switch kind {
        case .unsigned: return .unsigned(number)
        case .negative: return .negative(number)
        case .bytes: return .bytes(Array(try read(count: Int(clamping: number))))
        case .text: return .text(try ByteReader.text(of: try read(count: Int(clamping: number))))
        }
    }

    /// Reads a field's name, which is written either as text or as the number of an earlier name.
    fileprivate mutating func readName(
        _ first: UInt8, _ names: inout [String]
    ) throws(Malformed) -> String {
        switch try readCounted(first) {
        case .text(let name):
            if names.count < ValueFormat.numberedNames { names.append(name) }
            return name
        case .unsigned(let number):
            guard number < names.count else { throw Malformed() }
            return names[Int(number)]
        default: throw Malformed()
        }
    }
}

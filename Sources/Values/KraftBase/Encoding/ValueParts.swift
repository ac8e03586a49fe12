/// The parser for Kraft's encoding of `Codable` values, a subset of CBOR. It checks the bytes of
/// one value and turns them into a flat list of items, in which an array or a list of fields is
/// followed by its content. `ValueDecoder` then reads the items in any order.
///
/// It borrows byte strings from its input until `detach`, after which a decoder may outlive that.
final class ValueParts: ReusableCoder {
    private struct Part {
        var item: ValueItem
        var isRead = false
        /// What an array was written as, if the bytes say so.
        var tag: ItemMark?
        var isReadAsDictionary: Bool = false
        /// The index of the first part after this part and everything nested in it.
        var end = 0
    }

    // Exclusivity is unchecked, because accesses can't overlap and each item takes several.
    @exclusivity(unchecked) private var parts = UniqueList<Part>()
    /// The content of the items that don't hold their own.
    @exclusivity(unchecked) private var texts = UniqueList<String>()
    @exclusivity(unchecked) private var byteStrings = UniqueList<UnsafeRawBufferPointer>()
    private var ownsByteStrings: Bool = false
    /// The indices of the parts with the field names that have numbers.
    @exclusivity(unchecked) private var names = UniqueList<Int>()
    /// How many items haven't been read yet. Items that are left after decoding are unknown to the
    /// type.
    @exclusivity(unchecked) private(set) var unreadCount = 0
    /// Whether a type may read an item as another kind than it wrote, as it may in JSON.
    @exclusivity(unchecked) private(set) var isLenient: Bool = false
    /// Whether an element was passed over because it couldn't be decoded.
    @exclusivity(unchecked) var hasSkippedElement: Bool = false
    /// For each item, the array or fields that it is in, and its position there. Filled on demand.
    @exclusivity(unchecked) private var parents = UniqueList<(index: Int, position: Int)>()

    override init() {}

    convenience init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init()
        try parse(&reader)
        detach()
    }

    deinit {
        if ownsByteStrings { for index in byteStrings.indices { byteStrings[index].deallocate() } }
    }

    override func removeAll() {
        parts.removeAll()
        texts.removeAll()
        byteStrings.removeAll()
        names.removeAll()
        parents.removeAll()
        unreadCount = 0
        hasSkippedElement = false
    }

    override func detach() {
        ownsByteStrings = true
        for index in byteStrings.indices {
            let copy: UnsafeMutableRawBufferPointer = .allocate(
                byteCount: byteStrings[index].count, alignment: 1)
            copy.copyMemory(from: byteStrings[index])
            byteStrings[index] = UnsafeRawBufferPointer(copy)
        }
    }

    /// Fills parts that are empty.
    func parse(_ reader: inout ByteReader) throws(ByteReader.Malformed) {
        let levels =
            reader.content != .command
            ? ValueFormat.snapshotLevelLimit : ValueFormat.levelLimit
        try add(try reader.read(UInt8.self), from: &reader, levels: levels)
    }

    /// Makes each byte a number of its own, for types that read bytes one by one.
    init(_ bytes: [UInt8]) {
        super.init()
        for byte in bytes { append(.unsigned(UInt64(byte))) }
        unreadCount = bytes.count
    }

    /// Makes a lenient copy, in which only the last of several fields with one name is left.
    ///
    /// - Parameter joinsContainers: Whether that field also gets the contents of the earlier ones.
    init(lenient other: ValueParts, joinsContainers: Bool) {
        super.init()
        isLenient = true
        for index in other.texts.indices { texts.append(other.text(index)) }
        for index in other.byteStrings.indices { byteStrings.append(other.byteStrings[index]) }
        detach()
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
                append(store(name))
                copy(fields.map(\.index), of: other, joinsContainers)
            }
        default: break
        }
        parts[index].end = parts.count
    }

    // MARK: Taking apart

    /// Adds the item that begins with `first`, and everything inside it. `levels` is
    /// the remaining depth of nesting.
    @inline(__always)
    private func add(
        _ first: UInt8, from reader: inout ByteReader, levels: Int
    ) throws(ByteReader.Malformed) {
        unreadCount += 1
        if first >> 5 <= ItemKind.text.rawValue {
            append(try readCounted(first, from: &reader))
        } else {
            try addMarked(first, from: &reader, levels: levels)
        }
    }

    private func addMarked(
        _ first: UInt8, from reader: inout ByteReader, levels: Int
    ) throws(ByteReader.Malformed) {
        let index = parts.count
        switch ItemMark(rawValue: first) {
        case .array:
            append(.array(count: 0))
            var count = 0
            while let next = try reader.readPart(levels) {
                try add(next, from: &reader, levels: levels - 1)
                count += 1
            }
            parts[index].item = .array(count: count)
        case .fields:
            append(.fields(next: index + 1))
            while let next = try reader.readPart(levels) {
                try addName(next, from: &reader)
                try add(try reader.read(UInt8.self), from: &reader, levels: levels - 1)
            }
        case .listTag, .dictionaryTag:
            guard try reader.read(UInt8.self) == ItemMark.array.rawValue else {
                throw ByteReader.Malformed()
            }
            try addMarked(ItemMark.array.rawValue, from: &reader, levels: levels)
            parts[index].tag = ItemMark(rawValue: first)
        case .end, nil: throw ByteReader.Malformed()
        case .false: append(.bool(false))
        case .true: append(.bool(true))
        case .null: append(.null)
        case .float:
            let bits = try reader.read(UInt32.self).byteSwapped
            append(.float(Float(bitPattern: bits)))
        case .double:
            let bits = try reader.read(UInt64.self).byteSwapped
            append(.double(Double(bitPattern: bits)))
        }
        parts[index].end = parts.count
    }

    /// Adds a field's name, which is written either as text or as the number of an earlier name.
    @inline(__always)
    private func addName(
        _ first: UInt8, from reader: inout ByteReader
    ) throws(ByteReader.Malformed) {
        let name: ValueItem = try readCounted(first, from: &reader)
        switch name {
        case .shortText, .text:
            if names.count < ValueFormat.numberedNames {
                names.append(parts.count)
            }
            append(name)
        case .unsigned(let number) where number < names.count:
            append(item(at: names[Int(number)]))
        default: throw ByteReader.Malformed()
        }
    }

    /// Reads an integer, or a byte string or text with its length. `first` is the item's first
    /// byte.
    @inline(__always)
    private func readCounted(
        _ first: UInt8, from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> ValueItem {
        guard let kind = ItemKind(rawValue: first >> 5) else { throw ByteReader.Malformed() }
        let number: UInt64 = try reader.readNumber(after: first)
        switch kind {
        case .unsigned: return .unsigned(number)
        case .negative: return .negative(number)
        case .bytes:
            byteStrings.append(try reader.read(count: Int(clamping: number)))
            return .bytes(index: byteStrings.count - 1)
        case .text:
            let utf8: UnsafeRawBufferPointer = try reader.read(count: Int(clamping: number))
            if let text = ShortText(utf8: utf8) { return .shortText(text) }
            return store(try ByteReader.text(of: utf8))
        }
    }

    @inline(__always)
    private func append(_ item: ValueItem) { parts.append(Part(item: item, end: parts.count + 1)) }

    private func store(_ text: consuming String) -> ValueItem {
        texts.append(text)
        return .text(index: texts.count - 1)
    }

    // MARK: Reading

    func text(_ index: Int) -> String { texts[index] }
    func bytes(_ index: Int) -> [UInt8] { withExtendedLifetime(self) { Array(byteStrings[index]) } }

    func data<Value>(_ index: Int) -> Value {
        defer { extendLifetime(self) }
        return FoundationValue.data(byteStrings[index])
    }

    /// An item as the key of a dictionary; nil unless it is a string or an integer.
    private func name(at index: Int) -> String? {
        String(item(at: index), in: self) ?? Int(item(at: index), in: self).map { "\($0)" }
    }

    func item(at index: Int) -> ValueItem { parts[index].item }
    func tag(of index: Int) -> ItemMark? { parts[index].tag }
    func end(of index: Int) -> Int { parts[index].end }

    func isRead(_ index: Int) -> Bool { parts[index].isRead }

    @inline(__always)
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let decoder = ValueDecoder(parts: self, partIndex: 0)
        guard case .fields = item(at: 0) else { return try decoder.decode(type) }
        if mayBeDirect(type), type != stepwiseType {
            guard !(type is any DirectDecodable.Type) else { return try decoder.decode(type) }
            stepwiseType = type
        }
        markRead(0)
        return try Value(from: decoder)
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
        let names: [String] = keys.compactMap { name(at: $0) }
        guard names.count == keys.count else { return }
        for (key, name) in zip(keys, names) { parts[key].item = store(name) }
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
        let (short, end): (ShortText?, Int) = (ShortText(name), parts[index].end)
        guard next < end else { return nil }
        var field: Int = next
        repeat {
            let isFound: Bool =
                switch parts[field].item {
                case .shortText(let text): short == nil ? text.equals(name) : text == short
                case .text(let text): texts[text] == name
                default: false
                }
            if isFound {
                parts[index].item = .fields(next: field)
                return field + 1
            }
            field = parts[field + 1].end
            if field == end { field = index + 1 }
        } while field != next
        return nil
    }

    /// Reads a field; nil if it is missing or of another kind. Inlining it would count references.
    @inline(never)
    func scalar<Scalar: ScalarValue>(_ name: String, inFieldsAt index: Int) -> Scalar? {
        guard let field = find(name, inFieldsAt: index) else { return nil }
        markRead(field)
        return Scalar(item(at: field), in: self)
    }

    /// The name of the only field at `index`, which is how an enum is written. Otherwise nil.
    func onlyName(inFieldsAt index: Int) -> String? {
        guard index + 1 < end(of: index), end(of: index + 2) == end(of: index) else { return nil }
        return String(item(at: index + 1), in: self)
    }

    /// A field, or an element, which has no name.
    typealias Child = (name: String?, index: Int)

    func children(of index: Int) -> [Child] {
        var (children, next): ([Child], Int) = ([], index + 1)
        while next < parts[index].end {
            if case .fields = parts[index].item {
                children.append((String(item(at: next), in: self), next + 1))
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
        if parents.count == 0 {
            for _ in parts.indices { parents.append((0, 0)) }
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
                PartKey(index, name: isNamed ? name(at: index - 1) : nil, position: position)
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

/// One parsed item. It holds no reference, so that copying it is cheap.
enum ValueItem {
    case unsigned(UInt64)
    /// Represents -1 - n.
    case negative(UInt64)
    /// `ValueParts` has the content of these two.
    case bytes(index: Int)
    case text(index: Int)
    case shortText(ShortText)
    case bool(Bool)
    case null
    case float(Float)
    case double(Double)
    /// Followed by the elements.
    case array(count: Int)
    /// Followed by the fields, each as its name and its value. The search for a field begins at
    /// `next`.
    case fields(next: Int)
}

extension ByteReader {
    /// The first byte of the next part of an array or of fields; nil at their end.
    @inline(__always)
    fileprivate mutating func readPart(_ levels: Int) throws(Malformed) -> UInt8? {
        guard levels > 0 else {
            throw Malformed(
                because:
                    "a value is nested too deeply: keep it within \(ValueFormat.levelLimit) levels")
        }
        let first = try read(UInt8.self)
        return first == ItemMark.end.rawValue ? nil : first
    }
}

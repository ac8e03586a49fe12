/// Hashes values by reflection, with one sum for each *path*: the properties, cases and collections
/// that lead to a number or a text. Unlike the bytes, reflection tells an array from a set, and doesn't
/// depend on how a version of the program encodes.
///
/// Nodes exchange these sums, so their calculation is part of the wire format.
struct ValueSurvey {
    struct Sums: Hashable {
        /// Depends on the position of each value in arrays, and on its key in dictionaries.
        var ordered: UInt32 = 0
        var unordered: UInt32 = 0
        /// The path of the innermost optional that has these values; zero if there is none.
        var optional: UInt32 = 0
        /// Both sums are ordered: one of the names of an enum's cases, and one of their numbers. An edit
        /// may change either without changing the value.
        var isEnum: Bool = false
        /// This is an optional that is nil somewhere, so its decoder has no default.
        var hasNil: Bool = false
    }

    private enum Step: UInt64 {
        case optional = 1
        case list, set, dictionary, choice, integer, number, flag, text, opaque
    }

    private struct Position {
        var path: UInt64 = 0
        /// A hash of the record's key.
        let record: UInt64
        /// A hash of the indices and keys on the way here.
        var route: UInt64 = 0
        var depth: Int = 0
        var optional: UInt32 = 0

        func into(_ label: UInt64, at index: UInt64? = nil) -> Position {
            var inner: Position = self
            inner.path = ContentHash.mix(path, label)
            if let index { inner.route = ContentHash.mix(route, index) }
            inner.depth += 1
            return inner
        }

        func into(_ step: Step) -> Position { into(step.rawValue) }
    }

    private static let depthLimit: Int = 64
    private static let pathLimit: Int = 4_096

    private(set) var sums: [UInt64: Sums] = [:]  // ordered: sorted before it is used
    /// One hash of all values, in which it counts what belongs to one element of a set or dictionary.
    private(set) var total: UInt64 = 0
    /// A hash for each case that occurs, and for each list of a struct's properties that aren't nil.
    private(set) var layouts: Set<UInt64> = []  // ordered: looked up only
    /// As `EncodingCounts.sortedElements`, for all sets and dictionaries.
    private(set) var unorderedElements: UInt64 = 0
    /// Whether structs are in a set, or are keys. Their order depends on that of their fields.
    private(set) var hasStructKeys: Bool = false
    /// Whether an array or a dictionary has several elements that have parts.
    private(set) var hasNestedOrder: Bool = false
    private(set) var objectCount: Int = 0
    /// Whether a value couldn't be seen in full.
    private(set) var isPartial: Bool = false
    /// How many texts and byte strings look like JSON.
    private(set) var jsonCount: Int = 0

    private var structCount: Int = 0
    private var compoundCount: Int = 0
    private var seenObjects: Set<ObjectIdentifier> = []  // ordered: looked up only
    private var isOfFoundation: [ObjectIdentifier: Bool] = [:]  // ordered: looked up only

    mutating func add(_ value: Any, record: UInt64 = 0) {
        seenObjects = []
        visit(value, Position(record: record))
    }

    /// Adds a value of which only a hash is known.
    mutating func add(hash: UInt64) { note(hash, Position(record: 0).into(.opaque)) }

    /// The hash is nil for an empty optional.
    private mutating func note(_ hash: UInt64?, number: UInt64? = nil, _ at: Position) {
        guard sums.count < Self.pathLimit || sums[at.path] != nil else {
            isPartial = true
            return
        }
        var sum: Sums = sums[at.path] ?? Sums(optional: at.optional, isEnum: number != nil)
        if let hash {
            sum.ordered &+= UInt32(truncatingIfNeeded: ContentHash.mix(at.record ^ at.route, hash))
            let seed: UInt64 = number == nil ? at.record : at.record ^ at.route
            sum.unordered &+= UInt32(truncatingIfNeeded: ContentHash.mix(seed, number ?? hash))
            total &+= ContentHash.mix(at.record ^ at.route ^ at.path, hash)
        }
        if hash == nil { sum.hasNil = true }
        sums[at.path] = sum
    }

    private static func hash(_ text: String) -> UInt64 {
        text.withKeyBytes { StableHash.xxh3($0, seed: 0) }
    }

    private mutating func hash(content: [UInt8]) -> UInt64 {
        if content.hasJSON { jsonCount += 1 }
        return content.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
    }

    /// Nil for a value that has parts. The types are tested first, because a cast unwraps optionals.
    private mutating func leaf(_ value: Any) -> (kind: Step, hash: UInt64)? {
        let type: Any.Type = type(of: value)
        if type == String.self, let text = value as? String {
            return (.text, hash(content: Array(text.utf8)))
        } else if type is any FixedWidthInteger.Type, let number = value as? any FixedWidthInteger {
            let wide = Int128(truncatingIfNeeded: number)
            return (.integer, UInt64(truncatingIfNeeded: wide ^ (wide >> 64) &* 0x9E37_79B9))
        } else if type == Bool.self, let flag = value as? Bool {
            return (.flag, flag ? 1 : 0)
        } else if type == Double.self, let number = value as? Double {
            return (.number, number.bitPattern)
        } else if type == Float.self, let number = value as? Float {
            return (.opaque, UInt64(number.bitPattern))
        } else if type is any RandomAccessCollection.Type,
            let bytes = value as? any RandomAccessCollection<UInt8>
        {
            return (.text, hash(content: Array(bytes)))
        }
        // Foundation's types hide their content, or have caches and pointers.
        let isOpaque: Bool =
            isOfFoundation[ObjectIdentifier(type)]
            ?? String(reflecting: type).hasPrefix("Foundation")
        isOfFoundation[ObjectIdentifier(type)] = isOpaque
        guard isOpaque else { return nil }
        compoundCount += 1
        let tree: ValueTree? = (value as? any Encodable).flatMap { ValueTree(encoding: $0) }
        return (.opaque, ContentHash.of(tree?.bytes ?? []))
    }

    private mutating func visit(_ value: Any, _ at: Position) {
        if let leaf = leaf(value) { return note(leaf.hash, at.into(leaf.kind)) }
        guard at.depth < Self.depthLimit else {
            isPartial = true
            return
        }
        compoundCount += 1
        let mirror = Mirror(reflecting: value)
        switch mirror.displayStyle {
        case .optional:
            var inner: Position = at.into(.optional)
            inner.optional = UInt32(truncatingIfNeeded: inner.path)
            note(mirror.children.isEmpty ? nil : 1, inner)
            for child in mirror.children { visit(child.value, inner) }
        case .enum: visitCase(value, mirror, at.into(.choice))
        case .dictionary:
            // Only its name tells the `OrderedDictionary` of swift-collections from a hash table.
            let isOrdered: Bool = "\(type(of: value))".hasPrefix("Ordered")
            visitEntries(mirror, isOrdered: isOrdered, at.into(.dictionary))
        case .collection, .set:
            visit(mirror.children.map(\.value), isOrdered: value is any BidirectionalCollection, at)
        case .class:
            objectCount += 1
            // Any other object may be a cache that other threads use.
            guard value is any Encodable || value is any BinaryCodable else {
                isPartial = true
                return
            }
            guard seenObjects.insert(ObjectIdentifier(value as AnyObject)).inserted else { return }
            for level in sequence(first: mirror, next: \.superclassMirror) {
                visitFields(level, at)
            }
        default:
            // The properties of a program's own hash table would show its buckets.
            guard !(value is any BidirectionalCollection), let table = value as? any Collection,
                mirror.children.contains(where: { ValueKind.hasBuckets(type(of: $0.value)) })
            else { return visitFields(mirror, at) }
            isPartial = true
            visit(table.map { $0 }, isOrdered: false, at)
        }
    }

    private mutating func visitFields(_ mirror: Mirror, _ at: Position) {
        var layout: UInt64 = at.path
        if mirror.children.count > 1 { structCount += 1 }
        for (index, child) in mirror.children.enumerated() {
            let label: UInt64 = Self.hash(child.label ?? ".\(index)")
            if case Optional<Any>.some = child.value { layout = ContentHash.mix(layout, label) }
            visit(child.value, at.into(label))
        }
        if layouts.count < Self.pathLimit { layouts.insert(layout) }
    }

    private mutating func visitCase(_ value: Any, _ mirror: Mirror, _ at: Position) {
        func number<Choice>(of choice: Choice) -> UInt64? {
            MemoryLayout<Choice>.size == 1 ? withUnsafeBytes(of: choice) { UInt64($0[0]) } : nil
        }
        guard let payload = mirror.children.first else {
            let name: UInt64 = Self.hash("\(value)")
            return note(name, number: _openExistential(value, do: number), at)
        }
        let name: UInt64 = Self.hash(payload.label ?? "")
        note(name, at)
        if layouts.count < Self.pathLimit { layouts.insert(at.into(name).path) }
        visit(payload.value, at.into(name))
    }

    private mutating func visit(_ elements: [Any], isOrdered: Bool, _ outer: Position) {
        let at: Position = outer.into(isOrdered ? .list : .set)
        let (structsBefore, compoundsBefore): (Int, Int) = (structCount, compoundCount)
        note(UInt64(elements.count), at)
        for (index, element) in elements.enumerated() {
            let before: UInt64 = total
            visit(element, at.into(0, at: isOrdered ? UInt64(index) : nil))
            if !isOrdered { total = before &+ ContentHash.mix(total &- before, 0) }
        }
        if isOrdered, elements.count > 1, compoundCount > compoundsBefore { hasNestedOrder = true }
        guard !isOrdered, elements.count > 1 else { return }
        unorderedElements += UInt64(elements.count - 1)
        if structCount > structsBefore { hasStructKeys = true }
    }

    private mutating func visitEntries(_ mirror: Mirror, isOrdered: Bool, _ at: Position) {
        let (count, compoundsBefore): (Int, Int) = (mirror.children.count, compoundCount)
        defer { if count > 1, compoundCount > compoundsBefore { hasNestedOrder = true } }
        note(UInt64(count), at)
        if !isOrdered { unorderedElements += UInt64(max(0, count - 1)) }
        for (index, entry) in mirror.children.enumerated() {
            let pair: [Any] = Mirror(reflecting: entry.value).children.map(\.value)
            guard pair.count == 2 else { continue }
            let (before, structsBefore): (UInt64, Int) = (total, structCount)
            visit(pair[0], at.into(isOrdered ? 1 : 2, at: isOrdered ? UInt64(index) : nil))
            if structCount > structsBefore { hasStructKeys = true }
            let key: (kind: Step, hash: UInt64)? = leaf(pair[0])
            visit(pair[1], at.into(3 + (key?.kind.rawValue ?? 0), at: key?.hash))
            total = before &+ ContentHash.mix(total &- before, 0)
        }
    }
}

/// A set of keys, such as the keys that a group owns. It is like a region's key range in TiKV, but
/// may consist of several intervals.
///
/// The intervals contain positions: the byte strings by which keys are routed. With a range or
/// prefix router, a key "stands for itself" and is its own position. Otherwise the position is an
/// eight-byte hash, the highest byte first. So one type serves every kind of router.
public struct KeyPart: Hashable, Sendable {
    /// How the keys of a keyspace are mapped to positions.
    public enum Placement: Hashable, Sendable {
        /// The key is its position: range and prefix routers.
        case key
        /// The key's hash: consistent hashing.
        case hash
        /// The key's hash, but ordered by the hash modulo this number first. With 2^61 added to
        /// the number, whole keys are hashed and not their tags. A number with the bit 2^60 is no
        /// count, but the fingerprint of a `KeyFunction`. With the bit 2^59 alone, partition keys are
        /// hashed, and the bits above the lowest 17 have the `PartitionKey`.
        case slots(UInt64)

        /// This is a flag in `slots` and not another case, because programs switch over the cases
        /// exhaustively.
        private static var wholeKeys: UInt64 { 1 << 61 }

        private static var function: UInt64 { 1 << 60 }
        private static var ordered: UInt64 { 1 << 59 }
        /// A partition key and a function never go together, so they can share a bit.
        private static var partitioned: UInt64 { ordered }
        private static var slotWidth: Int { 17 }

        init(fingerprint: UInt64, isOrdered: Bool) {
            self = .slots(
                Placement.function | (isOrdered ? Placement.ordered : 0) | fingerprint >> 8)
        }

        /// Whether a `KeyFunction` gives the positions.
        package var isFunction: Bool { has(Placement.function) }
        /// Whether a `KeyFunction` gives the positions, and they aren't hashes.
        package var isOrderedFunction: Bool { isFunction && has(Placement.ordered) }

        private func has(_ flag: UInt64) -> Bool {
            if case .slots(let number) = self { number & flag != 0 } else { false }
        }

        /// With a single slot, a key's position is its hash, as on a ring.
        ///
        /// - Parameter hashing: Anything but `tags`.
        package init(slots: UInt64, hashing: KeyHashing) {
            guard hashing.partitionKey.isDeclared else {
                self = .slots(slots | Placement.wholeKeys)
                return
            }
            precondition(slots >> Placement.slotWidth == 0, "a keyspace has at most 65,536 slots")
            self = .slots(
                Placement.partitioned | hashing.partitionKey.code << Placement.slotWidth | slots)
        }

        /// Whether partition keys are hashed.
        private var isPartitioned: Bool { has(Placement.partitioned) && !isFunction }

        /// Nil unless partition keys are hashed, and this release knows their declaration.
        package var partitionKey: PartitionKey? {
            guard isPartitioned, case .slots(let number) = self else { return nil }
            return PartitionKey(code: (number & ~Placement.partitioned) >> Placement.slotWidth)
        }

        fileprivate var isValid: Bool { slotCount != 0 && (!isPartitioned || partitionKey != nil) }

        /// Which part of a key is hashed, unless keys stand for themselves.
        public var hashing: KeyHashing {
            if isPartitioned {
                KeyHashing(partitionKey ?? .wholeKey)
            } else if case .slots(let count) = self, count & Placement.wholeKeys != 0 {
                .wholeKeys
            } else {
                .tags
            }
        }

        /// The number of slots; nil if there are none.
        var slotCount: UInt64? {
            guard case .slots(let number) = self else { return nil }
            return number & (isPartitioned ? 1 << Placement.slotWidth - 1 : ~Placement.wholeKeys)
        }

        /// The key's position. Traps for a `KeyFunction`, which only `KeyPart.position(ofKey:)` knows.
        public func position(of key: UnsafeRawBufferPointer) -> [UInt8] {
            number(of: key).map { KeyPart.position(of: $0) } ?? Array(key)
        }

        /// The key's position as a number; nil if keys stand for themselves.
        @inline(__always)
        fileprivate func number(of key: UnsafeRawBufferPointer) -> UInt64? {
            switch self {
            case .key: return nil
            case .hash: return hashing.hash(key)
            case .slots:
                precondition(!isFunction, "the keyspace's key function isn't known here")
                return slotCount.map { HashSlots($0).position(of: hashing.hash(key)) }
            }
        }
    }

    /// How keys map to the positions that `borders` refers to.
    public let placement: Placement
    /// Where the set begins, ends, begins again and so on. Ascending; if their number is odd, the
    /// last interval has no end.
    public private(set) var borders: [[UInt8]]
    /// Set only if `placement` is this function's. It isn't stored, so a part that was decoded
    /// needs `with(_:)` before it can look up keys.
    private var function: KeyFunction?
    /// If keys stand for themselves, `position(ofKey:)` gives their partition keys, so that a sample of
    /// positions has no border inside a partition. It isn't stored either.
    private var partitionKey: PartitionKey = .undeclared

    public static func == (a: KeyPart, b: KeyPart) -> Bool {
        a.placement == b.placement && a.borders == b.borders
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(placement)
        hasher.combine(borders)
    }

    /// The same set, which looks up keys with `function` if that is the function of its placement.
    package func with(_ function: @autoclosure () -> KeyFunction?) -> KeyPart {
        guard placement.isFunction, let function = function(), function.placement == placement
        else { return self }
        var part = self
        part.function = function
        return part
    }

    /// The same set, in which all keys of a partition have one position.
    package func with(partitionKey: PartitionKey) -> KeyPart {
        var part = self
        if placement == .key, !partitionKey.isWholeKeyspace { part.partitionKey = partitionKey }
        return part
    }

    /// False if the set's keyspace has a `KeyFunction` that this program lacks.
    package var canLookUpKeys: Bool { function != nil || !placement.isFunction }

    /// No key at all.
    public init(noneOf placement: Placement) {
        self.placement = placement
        borders = []
    }

    /// All keys of a keyspace.
    public init(allOf placement: Placement) {
        self.init(noneOf: placement)
        borders = [lowest]
    }

    /// Only these keys, of a keyspace whose keys stand for themselves.
    public init(only keys: [[UInt8]]) {
        self.init(noneOf: .key)
        for key in keys.sorted(by: KeyOrder.precedes) where borders.last != key + [0] {
            // `key + [0]` is the next possible key. If the previous interval ends at this key,
            // extend it.
            if borders.last == key { borders.removeLast() } else { borders.append(key) }
            borders.append(key + [0])
        }
    }

    /// The positions from `start` to before `end`; nil is infinity.
    ///
    /// Nil unless these are positions of the keyspace and `end` is after `start`.
    public init?(_ placement: Placement, from start: [UInt8], to end: [UInt8]? = nil) {
        self.init(placement, borders: [start] + (end.map { [$0] } ?? []))
    }

    /// Nil unless the borders are valid positions in strictly ascending order. This is the only
    /// check of parts that come from a disk or the network.
    public init?(_ placement: Placement, borders: [[UInt8]]) {
        guard placement.isValid else { return nil }
        self.placement = placement
        self.borders = borders
        for index in borders.indices {
            guard isPosition(borders[index]) else { return nil }
            if index > 0, !KeyOrder.precedes(borders[index - 1], borders[index]) { return nil }
        }
    }

    private var lowest: [UInt8] { placement == .key ? [] : KeyPart.position(of: 0) }

    private func isPosition(_ bytes: [UInt8]) -> Bool {
        switch placement {
        case .key: bytes.count <= RoutingLimits.borderBytes
        case .hash, .slots: bytes.count == 8
        }
    }

    /// A number as a position.
    public static func position(of number: UInt64) -> [UInt8] {
        withUnsafeBytes(of: number.bigEndian) { Array($0) }
    }

    // MARK: Looking

    /// Whether the set contains no position.
    public var isEmpty: Bool { borders.isEmpty }

    /// A key's position in the set's keyspace.
    public func position(ofKey key: UnsafeRawBufferPointer) -> [UInt8] {
        function.map { KeyPart.position(of: $0.position(of: key)) }
            ?? placement.position(of: partitionKey.bytes(in: key))
    }

    /// Whether the key is in the set. Allocates nothing, unless a `KeyFunction` does.
    public func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        guard let number = function?.position(of: key) ?? placement.number(of: key) else {
            return containsPosition(key)
        }
        return withUnsafeBytes(of: number.bigEndian) { containsPosition($0) }
    }

    /// Whether the key is in the set.
    public func contains(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { contains($0) } }

    /// Whether a position is in the set.
    public func contains(position: [UInt8]) -> Bool {
        position.withUnsafeBytes { containsPosition($0) }
    }

    /// A position lies in the set if an odd number of borders is at or before it.
    private func containsPosition(_ position: UnsafeRawBufferPointer) -> Bool {
        countOfLeading(borders.count) { !position.lexicographicallyPrecedes(borders[$0]) } % 2 == 1
    }

    /// Whether `other` has all keys of this part. Traps if the placements differ.
    public func isSubset(of other: KeyPart) -> Bool { subtracting(other).isEmpty }
    /// Whether no key is in both parts. Traps if the placements differ.
    public func isDisjoint(with other: KeyPart) -> Bool { intersection(other).isEmpty }

    // MARK: Combining

    // These methods trap for parts with different placements, which are never in one keyspace.

    /// The keys that are in either part. Traps if the placements differ.
    public func union(_ other: KeyPart) -> KeyPart { combined(with: other) { $0 || $1 } }
    /// The keys that are in both parts. Traps if the placements differ.
    public func intersection(_ other: KeyPart) -> KeyPart { combined(with: other) { $0 && $1 } }
    /// The keys of this part that aren't in `other`. Traps if the placements differ.
    public func subtracting(_ other: KeyPart) -> KeyPart { combined(with: other) { $0 && !$1 } }

    /// Walks through the borders of both sets in order. `isKept` says whether a position is in the
    /// result, given whether it is in each of them.
    private func combined(with other: KeyPart, _ isKept: (Bool, Bool) -> Bool) -> KeyPart {
        precondition(placement == other.placement, "parts of different keyspaces")
        var result = KeyPart(noneOf: placement)
        result.function = function ?? other.function
        var (mine, theirs) = (0, 0)
        while true {
            let next: [UInt8]
            switch (mine < borders.count, theirs < other.borders.count) {
            case (false, false): return result
            case (true, false): next = borders[mine]
            case (false, true): next = other.borders[theirs]
            case (true, true):
                let isMine = KeyOrder.precedes(borders[mine], other.borders[theirs])
                next = isMine ? borders[mine] : other.borders[theirs]
            }
            if mine < borders.count, borders[mine] == next { mine += 1 }
            if theirs < other.borders.count, other.borders[theirs] == next { theirs += 1 }
            let isInside = isKept(mine % 2 == 1, theirs % 2 == 1)
            if isInside != (result.borders.count % 2 == 1) { result.borders.append(next) }
        }
    }
}

extension Router {
    /// The keys that a group owns. Nil for a custom router, whose groups own no intervals, and for
    /// a group that isn't listed.
    public func part(of group: GroupName) -> KeyPart? {
        guard let owner = listedIndex(of: group), let placement else { return nil }
        var borders: [[UInt8]] = []
        for index in 0..<table.count
        where (table.owners[index] == owner) == (borders.count % 2 == 0) {
            borders.append(start(at: index))
        }
        guard let part = KeyPart(placement, borders: borders) else {
            preconditionFailure("a table whose borders are no positions")
        }
        return part.with(keyFunction)
    }

    /// The keys that each group owns, in the order of the groups' names. Empty for a custom router,
    /// whose groups own no intervals.
    public var parts: [(group: GroupName, part: KeyPart)] {
        guard let placement else { return [] }
        var borders = [[[UInt8]]](repeating: [], count: owners.count)
        for index in 0..<table.count {
            let start = start(at: index)
            if index > 0 { borders[Int(table.owners[index - 1])].append(start) }
            borders[Int(table.owners[index])].append(start)
        }
        return zip(owners, borders).compactMap { owner, borders in
            guard owner.epoch != Router.nobody else { return nil }
            return KeyPart(placement, borders: borders).map { (owner.group, $0.with(keyFunction)) }
        }
    }

    /// Where an interval of the table begins.
    func start(at index: Int) -> [UInt8] {
        placement == .key
            ? table.start(bytesAt: index) : KeyPart.position(of: table.starts[index])
    }

    /// How the router maps keys to positions; nil for a custom router that names groups itself.
    public var placement: KeyPart.Placement? {
        switch rule {
        case .hash(let slots):
            hashing == .tags ? .slots(slots.count) : .init(slots: slots.count, hashing: hashing)
        case .consistentHash: hashing == .tags ? .hash : .init(slots: 1, hashing: hashing)
        case .range, .prefix: .key
        case .function(let function): function.placement
        case .custom: nil
        }
    }
}

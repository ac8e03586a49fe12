/// The group that owns a key, and the group's epoch for which this is true.
public struct Route: Hashable, Sendable {
    /// The group that owns the key.
    public let group: GroupName
    /// The group's epoch. Send it along with commands. The group refuses a command with any other
    /// epoch, so a stale route never applies a command to the wrong group.
    public let epoch: Epoch

    /// Creates a route to a group that is expected to be at this epoch.
    public init(group: GroupName, epoch: Epoch) {
        self.group = group
        self.epoch = epoch
    }
}

/// Maps every key to the group that owns it. A value with a version.
///
/// There are five kinds: `hash`, `consistentHash`, `range`, `prefix`, `custom`. Routers built from
/// the same input are the same on every machine. A change (`adding`, `removing`, `settingEpochs`)
/// returns the next version and leaves the old value unchanged.
///
/// A lookup takes a key of any length, including the empty one, and always finds a group. It
/// allocates nothing, unless a custom router's own function does.
///
/// <!-- snippet: let groups: [GroupName] -->
/// ```swift
/// let router = try Router.hash(groups: groups)
/// let route = router.route("user/17")
/// print(route.group, route.epoch)
/// ```
public struct Router: Sendable {
    /// The kind of router. The raw value is its name in flags and in `/v1/cluster/sharding`.
    public enum Kind: String, CaseIterable, Hashable, Sendable {
        /// The hashes of the keys are divided among the groups.
        case hash
        /// The hashes of the keys lie on a ring, on which each group has many places.
        case consistentHash = "consistent-hash"
        /// Each group owns ranges of keys.
        case range
        /// The longest matching prefix selects the group.
        case prefix
        /// A function of the program selects the group.
        case custom
    }

    /// A group that owns keys.
    public struct Owner: Hashable, Sendable {
        /// The group's name.
        public let group: GroupName
        /// The version of the group's key ranges.
        public internal(set) var epoch: Epoch

        /// Names a group and the epoch at which it owns its keys.
        public init(group: GroupName, epoch: Epoch = .first) {
            self.group = group
            self.epoch = epoch
        }
    }

    /// How to find a key's position, and what each kind stores besides the table.
    enum Rule: Sendable {
        case hash(HashSlots)
        /// Nil once a split or a move has made the table differ from the ring.
        case consistentHash(Ring?)
        case range
        /// Nil once a split or a move has made the table differ from the rules.
        case prefix([PrefixRule]?)
        case custom(@Sendable (UnsafeRawBufferPointer) -> GroupName)
        case function(KeyFunction)
    }

    /// The groups, sorted by name.
    public let owners: [Owner]
    /// The version of the whole table. Increases by one with every change.
    public let version: Epoch
    /// Which part of a key is hashed, if this is a hash or consistent-hash router.
    public let hashing: KeyHashing
    let rule: Rule
    let table: IntervalTable

    init(
        owners: [Owner], version: Epoch, rule: Rule, table: IntervalTable,
        hashing: KeyHashing = .tags
    ) throws(RoutingError) {
        try RoutingLimits.check(epoch: version)
        self.owners = owners
        self.version = version
        self.rule = rule
        self.table = table
        self.hashing = hashing
    }

    /// The next version.
    func next(owners: [Owner], rule: Rule, table: IntervalTable) throws(RoutingError) -> Router {
        try Router(
            owners: owners, version: version.next, rule: rule, table: table, hashing: hashing)
    }

    /// The kind of rule by which the router assigns keys to groups.
    public var kind: Kind {
        switch rule {
        case .hash: .hash
        case .consistentHash: .consistentHash
        case .range: .range
        case .prefix: .prefix
        case .custom, .function: .custom
        }
    }

    /// The number of intervals that a lookup searches. 0 for a custom router.
    public var intervalCount: Int { table.count }

    // MARK: Lookup

    /// The group that owns `key`, with that group's epoch.
    public func route(_ key: UnsafeRawBufferPointer) -> Route {
        if case .custom(let group) = rule {
            let name = group(key)
            return Route(group: name, epoch: epoch(of: name) ?? .first)
        }
        let owner = owners[tableIndex(key)]
        return Route(group: owner.group, epoch: owner.epoch)
    }

    /// The group that owns `key`, with that group's epoch.
    public func route(_ key: Span<UInt8>) -> Route {
        key.withUnsafeBytes { route($0) }
    }

    /// The group that owns `key`, with that group's epoch.
    public func route(_ key: [UInt8]) -> Route {
        key.withUnsafeBytes { route($0) }
    }

    /// The group that owns the UTF-8 bytes of `key`, with that group's epoch.
    public func route(_ key: String) -> Route {
        var key = key
        return key.withUTF8 { route(UnsafeRawBufferPointer($0)) }
    }

    /// The index in `owners` of the group that owns `key`. For callers that keep an array parallel
    /// to `owners` and want to avoid a lookup by name.
    ///
    /// Nil only for a custom router whose function returns a group that isn't listed.
    public func ownerIndex(_ key: UnsafeRawBufferPointer) -> Int? {
        if case .custom(let group) = rule { return listedIndex(of: group(key)) }
        return tableIndex(key)
    }

    /// The epoch of a listed group.
    public func epoch(of group: GroupName) -> Epoch? {
        listedIndex(of: group).map { owners[$0].epoch }
    }

    @inline(__always)
    private func tableIndex(_ key: UnsafeRawBufferPointer) -> Int {
        switch rule {
        case .hash(let slots): Int(table.owner(ofWord: slots.position(of: hashing.hash(key))))
        case .consistentHash: Int(table.owner(ofWord: hashing.hash(key)))
        case .range, .prefix: Int(table.owner(ofKey: key))
        case .function: functionIndex(key)
        case .custom: preconditionFailure("a custom router has no table")
        }
    }

    /// Not inlined, because its strings would slow the other routers' lookups down.
    @inline(never)
    private func functionIndex(_ key: UnsafeRawBufferPointer) -> Int {
        guard let keyFunction else { preconditionFailure("the router has a key function") }
        return Int(table.owner(ofWord: keyFunction.position(of: key)))
    }

    // MARK: Epochs

    /// Returns the next version, with the same routes but other epochs. The directory publishes it
    /// when groups have changed their key ranges.
    ///
    /// If a custom router doesn't know a group yet, the group is added to its list.
    /// - Throws: `unknownGroup`, and `outOfBounds` for an epoch beyond the limit or below the
    ///   group's current one, because epochs never go back.
    public func settingEpochs(_ epochs: [Owner]) throws(RoutingError) -> Router {
        var owners = self.owners
        for new in epochs {
            try RoutingLimits.check(epoch: new.epoch)
            let position = Router.position(of: new.group, in: owners)
            if position.found {
                let old = owners[position.index].epoch
                guard new.epoch >= old else {
                    throw RoutingError(
                        .outOfBounds, "\(new.group) is at epoch \(old), not before \(new.epoch)")
                }
                owners[position.index].epoch = new.epoch
            } else if placement == nil {
                owners.insert(new, at: position.index)
                try RoutingLimits.check(groupCount: owners.count)
            } else {
                throw RoutingError(.unknownGroup, "\(new.group) isn't a group of this router")
            }
        }
        return try next(owners: owners, rule: rule, table: table)
    }

    // MARK: Owners

    /// The indexes in `owners` of the groups that have keys. After a merge a group has none, and it
    /// may have been deleted. A custom router can't tell, so it returns all groups.
    public var holders: [Int] {
        guard placement != nil else { return Array(owners.indices) }
        var hasKeys = [Bool](repeating: false, count: owners.count)
        for owner in table.owners { hasKeys[Int(owner)] = true }
        return owners.indices.filter { hasKeys[$0] }
    }

    /// The index of `group` in `owners`.
    func listedIndex(of group: GroupName) -> Int? {
        let position = Router.position(of: group, in: owners)
        return position.found ? position.index : nil
    }

    /// The index of `group` in `owners`, or where it would be inserted.
    static func position(of group: GroupName, in owners: [Owner]) -> (index: Int, found: Bool) {
        let index: Int = countOfLeading(owners.count) { owners[$0].group < group }
        return (index, index < owners.count && owners[index].group == group)
    }

    /// Each of `groups` once, sorted by name, at the first epoch. There must be at least one.
    static func owners(_ groups: [GroupName]) throws(RoutingError) -> [Owner] {
        var owners: [Owner] = []
        for group in groups.sorted() where owners.last?.group != group {
            owners.append(Owner(group: group))
        }
        try RoutingLimits.check(groupCount: owners.count)
        return owners
    }

    /// Like `owners(_:)`, but throws if a group appears twice.
    static func owners(distinct groups: [GroupName]) throws(RoutingError) -> [Owner] {
        let owners = try owners(groups)
        guard owners.count < groups.count else { return owners }
        let sorted = groups.sorted()
        let twice = sorted.indices.dropFirst().first { sorted[$0] == sorted[$0 - 1] }
        throw RoutingError(.duplicate, "group \(sorted[twice ?? 0]) is given twice")
    }
}

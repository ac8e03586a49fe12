import KraftMachines

/// The state machine that lists a cluster's vector collections. It gives each collection a number,
/// which names the collection's keyspace and is never reused. Every node follows the catalog, to
/// open the listed collections and discard deleted ones.
///
/// The state is a single record, so one read tells which collections exist and which were deleted.
package struct Catalog: RecordStateMachine {
    package static let collectionLimit = 1_000
    /// For all collections together. Each request compares its collection's name with every alias.
    package static let aliasLimit: Int = 2_000
    /// The record is encoded on each change, and is sent whole to nodes without a replica.
    private static let sizeLimitBytes = 2 << 20
    /// No real log is this long. The index of a command reaches it only after a recovery from a
    /// lost quorum has made the group's indexes jump ahead.
    private static let firstSkippedIndex: UInt64 = 1 << 48
    /// A recovery raises the index by about this much for each second since the previous recovery.
    private static let leastJump: UInt64 = 1 << 20

    package struct State: Codable, BinaryCodable {
        /// Rises with each change.
        package var version: UInt64 = 0
        package var lastNumber: UInt64 = 0
        package var collections: [CollectionSpec] = []
        /// Ranges of numbers that were skipped, because entries lost in a recovery may have issued
        /// them. Nil until that happens.
        var skipped: [Range<UInt64>]?

        /// Whether this catalog has issued the number. If it has, and no listed collection has the
        /// number, that collection was deleted.
        package func hasIssued(_ number: UInt64) -> Bool {
            number <= lastNumber && !(skipped ?? []).contains { $0.contains(number) }
        }

        /// Issues the next collection number. After a recovery the number jumps to the log index,
        /// so that a collection never reuses the groups of a collection that the recovery has lost.
        fileprivate mutating func issueNumber(at index: UInt64) -> UInt64 {
            lastNumber += 1
            if index >= Catalog.firstSkippedIndex, index > lastNumber + Catalog.leastJump {
                skipped = (skipped ?? []) + [lastNumber..<index]
                lastNumber = index
            }
            return lastNumber
        }
    }

    package enum Command: Codable, BinaryCodable {
        case create(CollectionSpec)
        case delete(String)
        /// Only old entries have it: see `CollectionSpec.applyOldIndexCommand`.
        case index(String, path: String, type: String?)
        /// Takes over the graphs, modifiers, indexes and settings, if the revision is still the same.
        case update(CollectionSpec)
        /// Makes all of these changes, or none.
        case aliases([AliasChange])
    }

    package enum AliasChange: Codable, Sendable {
        /// The alias may exist already.
        case create(String, collection: String)
        case rename(String, to: String)
        case delete(String)
    }

    package enum Reply: Codable, BinaryCodable {
        case done(CollectionSpec)
        case exists, missing, full
        /// An update has come too late, or the aliases are changed.
        case stale, switched
    }

    package enum Query: Codable, BinaryCodable {
        /// The state with only the collection that has this name or alias.
        case one(String)
        /// The whole state. If it still has this version, the query long-polls for a change.
        case all(unless: UInt64?)
    }

    /// The record's key. No token's prefix matches it.
    private static let key = "\0"

    package var records = Records<State>()

    package static func addsData(_ command: Command) -> Bool {
        if case .delete = command { false } else { true }
    }

    package init() {}

    package var state: State { records[Catalog.key] ?? State() }

    package static func key(of command: Command) -> String { key }
    package static func key(of query: Query) -> String? { key }

    package mutating func apply(_ command: Command, at context: ApplyContext) -> Reply {
        var state = state
        let reply = Catalog.apply(command, to: &state, at: context.index.rawValue)
        state.version += 1
        switch reply {
        case .done, .switched: break
        default: return reply
        }
        // Change a copy, so that a command that exceeds the size limit has no effect.
        var next = records
        next[Catalog.key] = state
        guard next.size.byteCount <= Catalog.sizeLimitBytes else { return .full }
        records = next
        return reply
    }

    private static func apply(_ command: Command, to state: inout State, at index: UInt64) -> Reply
    {
        func position(of name: String) -> Int? {
            state.collections.firstIndex { $0.name.utf8.elementsEqual(name.utf8) }
        }
        switch command {
        case .create(var spec):
            guard !state.collections.contains(where: { $0.isCalled(spec.name) }) else {
                return .exists
            }
            guard state.collections.count < collectionLimit, spec.isSound else { return .full }
            spec.number = state.issueNumber(at: index)
            state.collections.append(spec)
            return .done(spec)
        case .delete(let name):
            return position(of: name).map { .done(state.collections.remove(at: $0)) } ?? .missing
        case .index(let name, let path, let type):
            guard let offset = position(of: name) else { return .missing }
            return state.collections[offset].applyOldIndexCommand(path: path, type: type)
        case .update(let wanted):
            guard let offset = position(of: wanted.name) else { return .missing }
            var spec: CollectionSpec = state.collections[offset]
            guard spec.number == wanted.number, spec.revision == wanted.revision else {
                return .stale
            }
            guard wanted.isSound, wanted.hasLayout(of: spec),
                wanted.indexes.count <= CollectionSpec.indexLimit
            else { return .full }
            (spec.vectors, spec.sparse, spec.indexes) = (
                wanted.vectors, wanted.sparse, wanted.indexes
            )
            (spec.settings, spec.revision) = (wanted.settings, (spec.revision ?? 0) &+ 1)
            state.collections[offset] = spec
            return .done(spec)
        case .aliases(let changes): return apply(changes, to: &state.collections)
        }
    }

    private static func apply(_ changes: [AliasChange], to specs: inout [CollectionSpec]) -> Reply {
        // Both give offsets in `specs`. The keys are bytes, because equal strings may differ in those.
        var names: [[UInt8]: Int] = [:]  // ordered: only looked up
        var aliases: [[UInt8]: Int] = [:]  // ordered: sorted below
        for (offset, spec) in specs.enumerated() {
            names[Array(spec.name.utf8)] = offset
            for alias in spec.aliases ?? [] { aliases[Array(alias.utf8)] = offset }
        }
        for change in changes {
            let added: (alias: String, offset: Int?)
            switch change {
            case .create(let alias, let name): added = (alias, names[Array(name.utf8)])
            case .rename(let old, let alias):
                added = (alias, aliases.removeValue(forKey: Array(old.utf8)))
            case .delete(let alias):
                aliases[Array(alias.utf8)] = nil
                continue
            }
            guard let offset = added.offset else { return .missing }
            guard names[Array(added.alias.utf8)] == nil else { return .exists }
            aliases[Array(added.alias.utf8)] = offset
        }
        guard aliases.count <= aliasLimit else { return .full }
        var lists: [[[UInt8]]] = specs.map { _ in [] }
        for (alias, offset) in aliases.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            lists[offset].append(alias)
        }
        for (offset, list) in lists.enumerated()
        where list != (specs[offset].aliases ?? []).map({ Array($0.utf8) }) {
            specs[offset].aliases = list.map { String(decoding: $0, as: UTF8.self) }
            specs[offset].revision = (specs[offset].revision ?? 0) &+ 1
        }
        return .switched
    }

    package func answer(_ query: Query) -> State {
        var state = state
        if case .one(let name) = query {
            state.collections = state.collections.filter { $0.isCalled(name) }
        }
        return state
    }

    package func longPollTimeout(for query: Query) -> Duration? {
        if case .all(unless: state.version) = query { .seconds(5) } else { nil }
    }
}

extension Catalog: BuiltInStateMachine {}

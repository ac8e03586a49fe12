import KraftMachines

/// The collections of a cluster. It is one record, so that one look tells which exist and which were deleted.
package struct Catalog: RecordStateMachine {
    package static let collectionLimit = 1_000
    /// It is encoded at each change, and sent whole to nodes without a replica.
    private static let sizeLimitBytes = 2 << 20
    /// No log is this long, so only a group that has skipped its versions sees such indexes. That needs format 5.
    private static let firstSkippedIndex: UInt64 = 1 << 48
    /// A recovery raises the index by about this much for each second since the one before.
    private static let leastJump: UInt64 = 1 << 20

    package struct State: Codable, BinaryCodable {
        /// Rises with each change.
        package var version: UInt64 = 0
        package var lastNumber: UInt64 = 0
        package var collections: [CollectionSpec] = []
        /// Numbers that entries may have given out which a recovery has lost. Nil until then, for nodes before format 5.
        var skipped: [Range<UInt64>]?

        /// Whether this catalog has given the number out. If such a collection isn't listed, it has been deleted.
        package func hasIssued(_ number: UInt64) -> Bool {
            number <= lastNumber && !(skipped ?? []).contains { $0.contains(number) }
        }

        /// Jumps with the index, so that no collection gets the groups of one that a recovery has lost.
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
        /// A nil type removes the index.
        case index(String, path: String, type: String?)
    }

    package enum Reply: Codable, BinaryCodable {
        case done(CollectionSpec)
        case exists, missing, full
    }

    package enum Query: Codable, BinaryCodable {
        /// The state with only this collection.
        case one(String)
        /// The answer waits a while if the state has this version.
        case all(unless: UInt64?)
    }

    /// No token's prefix has it.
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
        guard case .done = reply else { return reply }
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
            guard position(of: spec.name) == nil else { return .exists }
            guard state.collections.count < collectionLimit, spec.isSound else { return .full }
            spec.number = state.issueNumber(at: index)
            state.collections.append(spec)
            return .done(spec)
        case .delete(let name):
            return position(of: name).map { .done(state.collections.remove(at: $0)) } ?? .missing
        case .index(let name, let path, let type):
            guard let offset = position(of: name) else { return .missing }
            state.collections[offset].indexes.removeAll { $0.path.utf8.elementsEqual(path.utf8) }
            if let type { state.collections[offset].indexes.append(IndexedField(path, type: type)) }
            let spec = state.collections[offset]
            return spec.indexes.count <= CollectionSpec.indexLimit ? .done(spec) : .full
        }
    }

    package func answer(_ query: Query) -> State {
        var state = state
        if case .one(let name) = query {
            state.collections = state.collections.filter { $0.name.utf8.elementsEqual(name.utf8) }
        }
        return state
    }

    package func longPollTimeout(for query: Query) -> Duration? {
        if case .all(unless: state.version) = query { .seconds(5) } else { nil }
    }
}

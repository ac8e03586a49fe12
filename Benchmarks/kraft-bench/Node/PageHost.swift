import KraftCache
import KraftHarness
import KraftMultiRaft
import Synchronization

/// Carries out the orders about a `PageStore` on one node.
final class PageHost: Sendable {
    /// The calls of an open store, whatever its type.
    private struct Handle: Sendable {
        var put: @Sendable (_ sequence: UInt64) async throws(KraftError) -> Void
        var get: @Sendable (_ key: String, ReadConsistency) async throws(KraftError) -> Void
        /// The checksum of the applied writes. It is empty for the cache, which keeps none.
        var applied: @Sendable () async throws -> Checksum
        /// Follows keys from now on. After each batch it calls the closure with the number of batches.
        var follow: @Sendable (KeySelection, (Int) async throws -> Void) async throws -> Void = {
            _, _ in throw BenchFailure("this store has no readers")
        }
    }

    private static let value: [UInt8] = Array(repeating: 0x5A, count: PageLoad.valueSizeBytes)

    private let kraft: KraftMultiRaft
    private let handles: Mutex<[PageStore: Handle]> = Mutex([:])

    private let readers: Mutex<[Task<Void, any Error>]> = Mutex([])

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    // MARK: Opening

    func isOpen(_ store: PageStore) -> Bool { handles.withLock { $0[store] != nil } }

    func open(_ store: PageStore) async throws {
        let count: Int = PageLoad.groupCount
        let digits: [UInt64] = Array(1..<UInt64(count))
        let handle: Handle =
            switch store {
            case .ranges: try await open(store, .range(borders: digits.map { "\($0)" }))
            case .hash: try await open(store, .hash(groups: count))
            case .prefix: try await open(store, .prefix(digits.map { "\($0)/" }))
            case .consistentHash: try await open(store, .consistentHash(groups: count))
            case .hashedFunction:
                try await open(store, .custom(groups: count), by: HashedPositions.self)
            case .orderedFunction:
                try await open(store, .custom(borders: digits), by: OrderedPositions.self)
            case .cache: try await openCache()
            case .unreplicated, .replicated: try await open(store, .hash(groups: 1))
            }
        handles.withLock { $0[store] = handle }
    }

    private func open<Positions: SendableMetatype>(
        _ store: PageStore, _ routing: KeyspaceRouting, by _: Positions.Type = Never.self
    ) async throws -> Handle {
        let settings: KeyspaceSettings =
            store == .replicated
            ? KeyspaceSettings(copies: 3, readReplicas: [FarNode.datacenter: 1])
            : KeyspaceSettings(copies: 3)
        let keyspace: Keyspace<PageMachine<Positions>> = try await kraft.keyspace(
            store.rawValue, routing, settings: settings
        ) { PageMachine<Positions>() }
        return Handle(
            put: { sequence throws(KraftError) in
                _ = try await keyspace.propose(
                    PagePut(key: PageLoad.key(sequence), sequence: sequence, value: PageHost.value))
            },
            get: { key, consistency throws(KraftError) in
                _ = try await keyspace.read(key, consistency)
            },
            applied: { try await keyspace.readAll("", .local, into: Checksum()) { $0 += $1 } },
            follow: { keys, didRead in
                var count: Int = 0
                for try await _ in keyspace.changes(in: keys, after: .now) {
                    count += 1
                    try await didRead(count)
                }
            })
    }

    /// Node 1 also writes each key, so that every get is a hit.
    private func openCache() async throws -> Handle {
        let cache: Cache = try await kraft.cache(
            PageStore.cache.rawValue, .hash(groups: PageLoad.groupCount), copies: 3)
        if kraft.node == NodeID(1) {
            let pairs: [(String, [UInt8])] = PageLoad.keys.map { ($0, PageHost.value) }
            try await cache.put(Dictionary(uniqueKeysWithValues: pairs))
        }
        return Handle(
            put: { sequence throws(KraftError) in
                try await cache.put(PageLoad.key(sequence), PageHost.value)
            },
            get: { key, consistency throws(KraftError) in
                let value: [UInt8]? = try await cache.get(key, consistency)
                guard value == PageHost.value else {
                    throw KraftError(.notFound, "\(key) lacks the value that was put")
                }
            },
            applied: { Checksum() })
    }

    // MARK: Clients

    /// Ends the readers of the last load, and returns when those of this one have begun.
    private func replaceReaders(with wanted: PageLoad.Readers?, of handle: Handle) async throws {
        let old: [Task<Void, any Error>] = readers.withLock { $0 }
        for reader in old { reader.cancel() }
        for reader in old { do { try await reader.value } catch is CancellationError {} }
        let (count, stalls): (Int, Bool) =
            switch wanted {
            case .stalled(let count)?: (count, true)
            case .idle(let count)?: (count, false)
            case nil: (0, false)
            }
        let begun: ReaderCount = ReaderCount()
        let new: [Task<Void, any Error>] = (0..<count).map { number in
            Task {
                try await handle.follow(stalls ? .prefix("") : .key("idle/\(number)")) {
                    batchCount in
                    if batchCount == 1 { begun.value.add(1, ordering: .relaxed) }
                    if stalls, batchCount > 1 { try await Task.sleep(for: .seconds(3_600)) }
                }
            }
        }
        readers.withLock { $0 = new }
        try await waitFor("the readers") { begun.value.load(ordering: .relaxed) == count }
    }

    private final class ReaderCount: Sendable { let value: Atomic<Int> = Atomic(0) }

    func begin(_ load: PageLoad) async throws -> AsyncClients {
        let handle: Handle = try handle(of: load.store)
        try await replaceReaders(with: load.readers, of: handle)
        let consistency: ReadConsistency? =
            switch load.call {
            case .put: nil
            case .leaseGet: .lease
            case .localGet: .local
            case .boundedGet: .bounded(FarNode.bound)
            }
        let clients: AsyncClients = AsyncClients(executor: nil)
        clients.start(load.tasks, on: load.store.rawValue, commandCount: 1, pause: load.pause) {
            sequence throws(KraftError) in
            guard let consistency else { return try await handle.put(sequence) }
            try await handle.get(PageLoad.key(sequence), consistency)
        }
        return clients
    }

    func look(_ store: PageStore) async throws -> ReplicaTally {
        var digest: UInt64 = 0
        // The far node has no replica of `unreplicated`, and so no digest to compare.
        for group in store.groups where store != .unreplicated {
            digest ^= try await kraft.digest(of: group).0
        }
        return ReplicaTally(
            group: store.rawValue, applied: try await handle(of: store).applied(), damagedCount: 0,
            digest: digest, appliedIndex: 0)
    }

    private func handle(of store: PageStore) throws -> Handle {
        guard let handle: Handle = handles.withLock({ $0[store] }) else {
            throw BenchFailure("\(store.rawValue) isn't open")
        }
        return handle
    }

    // MARK: The far node

    /// Turns balancing and splits off, and waits until the far node is only the read replica.
    func arrangeFarNode() async throws {
        var policy: PlacementPolicy = try await kraft.cluster.policy()
        (policy.isBalancing, policy.isDividing) = (false, false)
        try await kraft.cluster.setPolicy(policy)
        try await waitFor("placement to make the far node a read replica", within: .seconds(60)) {
            let groups: [ClusterStatistics.Group] = try await kraft.cluster.statistics().groups
            // No setting keeps the voters of `unreplicated` off the far node.
            for group in groups where group.keyspace == PageStore.unreplicated.rawValue {
                let nodes: [NodeID] = group.replicas.map(\.node)
                guard nodes.contains(FarNode.id),
                    let free: NodeID = FarNode.voters.first(where: { !nodes.contains($0) })
                else { continue }
                try await kraft.cluster.migrate(group.name, from: FarNode.id, to: free)
                    .wait(timeout: .seconds(60))
            }
            return PageHost.fault(in: groups) == nil
        }
    }

    /// Throws unless the far node is only the read replica, and this node leads both groups.
    func checkFarNode() async throws {
        let groups: [ClusterStatistics.Group] = try await kraft.cluster.statistics().groups
        if let fault: String = PageHost.fault(in: groups) { throw BenchFailure(fault) }
        for group in groups where group.leader != kraft.node {
            throw BenchFailure("\(group.name) is no longer led by the node of its writers")
        }
    }

    private static func fault(in groups: [ClusterStatistics.Group]) -> String? {
        guard groups.count == 2 else { return "there are \(groups.count) groups, not 2" }
        for group in groups {
            var wanted: [NodeID: MemberKind] = [:]
            for node in FarNode.voters { wanted[node] = .voter }
            if group.keyspace == PageStore.replicated.rawValue { wanted[FarNode.id] = .learner }
            let found: [NodeID: MemberKind] = Dictionary(
                uniqueKeysWithValues: group.replicas.map { ($0.node, $0.kind) })
            if found != wanted { return "\(group.name) has the members \(found), not \(wanted)" }
            guard let leader: NodeID = group.leader, leader != FarNode.id else {
                return "no near node leads \(group.name)"
            }
        }
        return nil
    }
}

/// The cluster of `read-replica`: three voters, and a fourth node behind a `DelayProxy`.
enum FarNode {
    static let id: NodeID = NodeID(4)
    static let voters: [NodeID] = [NodeID(1), NodeID(2), NodeID(3)]
    static let datacenter: String = "far"
    /// How stale the answer of a bounded read may be.
    static let bound: Duration = .seconds(2)
}

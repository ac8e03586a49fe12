import KraftMultiRaft
import KraftVectorMachine
import Synchronization

/// This node's view of the cluster's vector collections, through which `VectorService` finds the
/// collection of each request. Each collection is a keyspace, and a replicated `Catalog` lists
/// them. Every node follows the catalog: it opens the collections listed there, and discards
/// deleted ones.
final class Collections: Sendable {
    /// The size at which a shard splits. Each shard adds to a search's cost, so shards grow far
    /// larger than groups of keys, and never split because of load.
    private static let splitSizeBytes: UInt64 = 512 << 20
    /// Each change of the catalog encodes all collections, so its entries are slow to replay, and a
    /// snapshot costs little more than one entry.
    private static let catalogEntryLimit: Int = 1_000

    let kraft: KraftMultiRaft
    let catalog: OnDemandKeyspace<Catalog>
    let bodies: BodyMemory
    /// The number of copies in the placement policy, when this node last read it.
    private let policyCopies = Atomic(3)
    /// The task that opens each collection, by the collection's number.
    private let opened = Mutex([UInt64: Task<Result<OpenCollection, KraftError>, Never>]())
    /// The collections whose task in `opened` has succeeded, by number.
    private let ready = Mutex([UInt64: OpenCollection]())

    init(_ kraft: KraftMultiRaft) async throws(KraftError) {
        self.kraft = kraft
        bodies = BodyMemory(nodeLimitBytes: kraft.configuration.maxMemoryBytes)
        catalog = try await kraft.keyspace(
            onDemand: VectorService.catalog, .range(borders: []),
            options: Collections.catalogOptions(kraft.configuration)
        ) { Catalog() }
    }

    private static func catalogOptions(_ configuration: KraftConfiguration) -> GroupOptions {
        var policy = SnapshotPolicy()
        policy.entryLimit = min(configuration.snapshots.entryLimit, catalogEntryLimit)
        policy.sizeLimitBytes = configuration.snapshots.sizeLimitBytes
        policy.interval = configuration.snapshots.interval
        var options = GroupOptions()
        options.snapshots = policy
        return options
    }

    // MARK: Finding

    /// Looks a collection up in the catalog. Every request does this, or a deleted collection could
    /// acknowledge a write.
    func spec(_ name: String, _ consistency: ReadConsistency, _ timeout: Duration)
        async throws(KraftError) -> CollectionSpec?
    {
        try await catalog.get(timeout: timeout).read(.one(name), consistency, timeout: timeout)
            .collections.first
    }

    func existing(_ name: String, _ consistency: ReadConsistency, _ timeout: Duration)
        async throws(KraftError) -> OpenCollection
    {
        guard let spec = try await spec(name, consistency, timeout) else {
            throw .noCollection(name)
        }
        return try await open(spec)
    }

    func all(_ consistency: ReadConsistency, _ timeout: Duration) async throws(KraftError)
        -> [CollectionSpec]
    {
        try await catalog.get(timeout: timeout).read(
            .all(unless: nil), consistency, timeout: timeout
        ).collections
    }

    /// Opens a collection's keyspace on this node. Concurrent calls share one attempt, and a call
    /// after a failure tries again.
    func open(_ spec: CollectionSpec) async throws(KraftError) -> OpenCollection {
        if let collection = ifOpen(spec) {
            collection.latest.update(to: spec)
            return collection
        }
        let opening = opened.withLock { opened in
            let task = opened[spec.number] ?? Task { await openKeyspace(spec) }
            opened[spec.number] = task
            return task
        }
        let result = await opening.value
        if case .failure = result {
            opened.withLock { if $0[spec.number] == opening { $0[spec.number] = nil } }
        }
        let collection: OpenCollection = try result.get()
        collection.latest.update(to: spec)
        return collection
    }

    func ifOpen(_ spec: CollectionSpec) -> OpenCollection? { ready.withLock { $0[spec.number] } }

    /// An open collection with this name. The catalog isn't asked, so it may have been deleted.
    func ifOpen(named name: String) -> OpenCollection? {
        ready.withLock { $0.values.first { $0.spec.isCalled(name) } }
    }

    private func openKeyspace(_ spec: CollectionSpec) async -> Result<OpenCollection, KraftError> {
        let latest: OpenCollection.LatestSpec = OpenCollection.LatestSpec(spec)
        let settings = KeyspaceSettings(
            copies: spec.copies, splitSizeBytes: Collections.splitSizeBytes, leastSplitLoad: 1 << 40
        )
        let budget: @Sendable () -> IndexBudget = await indexBudget()
        do throws(KraftError) {
            let keyspace = try await kraft.keyspace(
                VectorService.keyspace(spec.number), KeyspaceRouting(spec.division),
                settings: settings,
                voters: spec.voters.isEmpty ? nil : spec.voters.map { NodeID($0) }
            ) {
                VectorShard(
                    spec.vectors, indexes: { latest.spec.indexes }, graphs: { latest.spec.vectors },
                    budget: budget)
            }
            let collection = OpenCollection(latest, keyspace)
            ready.withLock { $0[spec.number] = collection }
            return .success(collection)
        } catch {
            return .failure(error)
        }
    }

    /// Returns a function by which workers read the budget. They may read the driver's
    /// `memoryStatus`, because it is behind a lock that all loops share.
    private func indexBudget() async -> @Sendable () -> IndexBudget {
        guard kraft.configuration.maxMemoryBytes != nil, let driver = await kraft.onDriver({ $0 })
        else { return { .unlimited } }
        // The driver owns the shards, which keep this function.
        return { [weak driver] in
            guard let memory = driver?.memoryStatus else { return .unlimited }
            return IndexBudget(
                dataBytes: memory.dataBytes, limitBytes: memory.dataLimitBytes,
                isFull: memory.isFull)
        }
    }

    /// Without a factor or voters of its own, a collection follows the placement policy. Collections
    /// work without the directory, so its last answer stands in while it is silent.
    func replicationFactor(of spec: CollectionSpec, _ timeout: Duration) async -> Int {
        if let copies = spec.copies { return copies }
        guard spec.voters.isEmpty else { return spec.voters.count }
        if let policy = try? await kraft.cluster.policy(timeout: min(timeout, .seconds(1))) {
            policyCopies.store(policy.copies, ordering: .relaxed)
        }
        return policyCopies.load(ordering: .relaxed)
    }

    // MARK: Changing

    func change(_ command: Catalog.Command, _ timeout: Duration) async throws(KraftError)
        -> Catalog.Reply
    {
        try await catalog.get(timeout: timeout).propose(command, timeout: timeout)
    }

    /// Chooses a collection's voters if placement is manual. Live nodes come first, in random
    /// order, so that collections spread over the cluster.
    func voters(for spec: CollectionSpec) async -> [UInt32] {
        guard await !kraft.cluster.hasDirectory() else { return [] }
        let peers = await kraft.peers().filter { !$0.hasLeft }
        let living = ([kraft.node] + peers.filter(\.isAlive).map(\.node)).shuffled()
        // Two voters outlive no failure, and only placement adds witnesses.
        let count: Int = spec.copies == 2 ? 3 : spec.copies ?? 3
        return (living + peers.filter { !$0.isAlive }.map(\.node)).prefix(count).map(\.rawValue)
            .sorted()
    }

    // MARK: Following the catalog

    /// Long-polls the catalog and applies each version on this node, until the task is cancelled.
    func follow() async {
        var version: UInt64?
        while !Task.isCancelled {
            guard let keyspace = await catalog.find(),
                let state = try? await keyspace.read(.all(unless: version), timeout: .seconds(8))
            else {
                try? await Task.sleep(for: .milliseconds(500))
                continue
            }
            var isDone = await discardDeleted(state)
            await withTaskGroup { tasks in
                for spec in state.collections {
                    tasks.addTask { (try? await self.open(spec)) != nil }
                }
                for await isOpen in tasks where !isOpen { isDone = false }
            }
            // After a failure, read the catalog again without waiting for a change.
            version = isDone ? state.version : nil
            if !isDone { try? await Task.sleep(for: .seconds(1)) }
        }
    }

    /// Discards the keyspaces of deleted collections: those whose number the catalog has issued but
    /// no longer lists. Returns false if a keyspace couldn't be discarded.
    private func discardDeleted(_ state: Catalog.State) async -> Bool {
        let held = await kraft.status().groups.compactMap {
            VectorService.number(ofGroup: $0.name.string)
        }
        var isDone = true
        for number in Set(held + opened.withLock { Array($0.keys) }).subtracting(
            state.collections.map(\.number))
        where state.hasIssued(number) {
            // Let an opening finish first, or it could create the keyspace again.
            _ = await opened.withLock { $0[number] }?.value
            // No collection gets this number again, so nothing has to wait for the deletion.
            do { _ = try await kraft.beginDiscarding(VectorService.keyspace(number)) } catch {
                isDone = false
                continue
            }
            opened.withLock { $0[number] = nil }
            ready.withLock { $0[number] = nil }
        }
        return isDone
    }
}

extension KraftError {
    static func noCollection(_ name: String) -> KraftError {
        KraftError(.notFound, "Collection `\(name.excerpt(255))` doesn't exist!")
    }
}

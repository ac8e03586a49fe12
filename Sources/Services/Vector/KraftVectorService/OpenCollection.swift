import KraftMultiRaft
import KraftVectorMachine
import Synchronization

/// The points that a request on a vector collection selects. It holds the filter twice: as JSON to
/// send to the shards, and parsed to choose which shards to ask.
struct Selection: Sendable {
    private static let sizeLimitBytes = 4 << 20

    let bytes: [UInt8]
    let filter: Filter?

    /// Parses a filter. Nil selects all points.
    init(_ json: JSON?) throws(KraftError) {
        bytes = json?.text(stoppingBeyond: Selection.sizeLimitBytes) ?? []
        guard bytes.count <= Selection.sizeLimitBytes else {
            throw KraftError(.tooLarge, "filter: over \(Selection.sizeLimitBytes) bytes")
        }
        filter = try json.map(Filter.init)
    }

    init(_ ids: [PointID]) throws(KraftError) {
        try self.init(Selection.filter(ids: ids))
    }

    /// Selects the points that match all of these filters.
    init(all parts: [JSON?]) throws(KraftError) {
        let given: [JSON] = parts.compactMap(\.self)
        try self.init(given.count > 1 ? ["must": .array(given)] : given.first)
    }

    static func filter(ids: [PointID]) -> JSON { ["must": ["has_id": .array(ids.map(\.json))]] }
}

/// A vector collection whose keyspace is open on this node. The handlers of Qdrant's requests read
/// and write through it. It sends reads to the shards (the keyspace's Raft groups) and merges their
/// answers, and it proposes writes in batches.
final class OpenCollection: Sendable {
    /// The latest spec that this node has read. It is shared with the shards, and can change at any time.
    final class LatestSpec: Sendable {
        private let latest: Mutex<CollectionSpec>

        init(_ spec: CollectionSpec) { latest = Mutex(spec) }

        var spec: CollectionSpec { latest.withLock { $0 } }

        func update(to spec: CollectionSpec) {
            latest.withLock { if spec.revision ?? 0 >= $0.revision ?? 0 { $0 = spec } }
        }
    }

    /// Totals of this node's searches, for the metrics.
    struct Searches {
        var count = 0
        var shardCount = 0
        var asking = Duration.zero
        var merging = Duration.zero
    }

    /// The limits of one batch of commands in flight.
    static let batchLimit = (count: 1_000, sizeBytes: 4 << 20)

    let latest: LatestSpec
    let keyspace: Keyspace<VectorShard>
    let searches = Mutex(Searches())

    init(_ latest: LatestSpec, _ keyspace: Keyspace<VectorShard>) {
        (self.latest, self.keyspace) = (latest, keyspace)
    }

    var spec: CollectionSpec { latest.spec }

    // MARK: Reading

    /// Sends a query to every shard that can have a match. Fails unless all of those shards answer.
    func ask(
        _ query: ShardQuery, _ selection: Selection, _ consistency: ReadConsistency,
        _ timeout: Duration
    ) async throws(KraftError) -> [ShardAnswer] {
        var (query, spec) = (query, spec)
        if selection.filter != nil || query.extras.order != nil,
            case let fields = spec.indexes.filter(\.changesMatches),
            !fields.isEmpty
        {
            query.extras.fields = fields
        }
        (query.filter, query.keysAreIDs) = (selection.bytes, spec.shardField == nil)
        let placement = selection.filter == nil ? nil : keyspace.groups.first?.part.placement
        let part = placement.flatMap {
            spec.part(for: selection.filter?.using(query.extras.fields ?? []), in: $0)
        }
        let answers = try await keyspace.readEachGroup(
            query, consistency, in: part, timeout: timeout)
        guard !answers.contains(where: \.isUnreadable) else {
            throw KraftError(
                .unavailable, "a shard can't read the query: do the nodes run the same version?")
        }
        return answers
    }

    /// Merges the nearest points of all shards. Throws `tooLarge` if a shard had to truncate its answer,
    /// because the result could then lack a nearer point.
    func search(
        _ query: ShardQuery, _ selection: Selection, _ consistency: ReadConsistency,
        _ timeout: Duration
    ) async throws(KraftError) -> [Hit] {
        let start = ContinuousClock.now
        let answers = try await ask(query, selection, consistency, timeout)
        let asked = ContinuousClock.now
        guard !answers.contains(where: \.isCut) else {
            throw KraftError(
                .tooLarge,
                "limit: a shard's points have over \(ShardAnswer.sizeLimitBytes) bytes; ask for fewer, or without vectors"
            )
        }
        let hits = answers.flatMap(\.hits).sorted { $0.isNearer(than: $1) }.prefix(query.limit)
        searches.withLock {
            $0 = Searches(
                count: $0.count + 1, shardCount: $0.shardCount + answers.count,
                asking: $0.asking + (asked - start),
                merging: $0.merging + (.now - asked))
        }
        return Array(hits)
    }

    /// One page of matches from `query.start` on, in the order of their ids, and the start of the
    /// next page.
    func page(
        _ query: ShardQuery, _ selection: Selection, _ consistency: ReadConsistency,
        _ timeout: Duration
    ) async throws(KraftError) -> (hits: [Hit], next: [UInt8]?) {
        let answers = try await ask(query, selection, consistency, timeout)
        // A shard whose answer was cut has more matches. So the merged page ends where the earliest
        // cut answer ends.
        let next = answers.filter(\.isCut).compactMap { $0.hits.last?.position }.min {
            $0.lexicographicallyPrecedes($1)
        }.map { $0 + [0] }
        let all = answers.flatMap(\.hits).map { (position: $0.position, hit: $0) }
            .filter { each in next.map(each.position.lexicographicallyPrecedes) ?? true }
        return (all.sorted { $0.position.lexicographicallyPrecedes($1.position) }.map(\.hit), next)
    }

    // MARK: Writing

    /// Counts the commands of a request that have taken effect. Once any has, a failure is reported
    /// as `outcomeUnknown`.
    struct Progress {
        fileprivate(set) var doneCount = 0

        func failure(_ error: KraftError) -> KraftError {
            doneCount == 0
                ? error
                : KraftError(
                    .outcomeUnknown,
                    "only \(doneCount) points are known to be changed: \(error.message)")
        }
    }

    /// Proposes commands in batches, and returns the commands whose points didn't have the expected
    /// payload. Each point has its own command, so it reaches the right shard even during a split.
    ///
    /// - `timeout`: applies to each batch.
    @discardableResult
    func write(_ commands: [PointCommand], _ progress: inout Progress, _ timeout: Duration)
        async throws(KraftError) -> [PointCommand]
    {
        var (rest, refused) = (commands[...], [PointCommand]())
        while !rest.isEmpty {
            var size = 0
            let batch = rest.prefix(OpenCollection.batchLimit.count).prefix { command in
                defer { size += command.point.sizeBytes }
                return size < OpenCollection.batchLimit.sizeBytes
            }
            rest = rest.dropFirst(batch.count)
            var failure: KraftError?
            for (command, result) in zip(
                batch, await keyspace.propose(Array(batch), timeout: timeout))
            {
                switch result {
                case .success(true): progress.doneCount += 1
                case .success(false): refused.append(command)
                // An unknown outcome outranks other errors, which promise that nothing changed.
                case .failure(let error): if failure?.code != .outcomeUnknown { failure = error }
                }
            }
            if let failure { throw progress.failure(failure) }
        }
        return refused
    }

    /// Changes or deletes each matching point, based on its current state. If that changes
    /// between the read and the write, the point is read again.
    ///
    /// - `size`: how many bytes an edit may add.
    /// - `readsVectors`: `edit` gets the point's vectors beside its payload. With sparse vectors it
    ///   always does, because they share the limit on a point's size.
    func change(
        _ selection: Selection, growingBy size: Int, readsVectors: Bool, _ progress: inout Progress,
        _ timeout: Duration, _ edit: (Hit) throws(KraftError) -> PointCommand
    ) async throws(KraftError) {
        var query = ShardQuery(.list)
        query.limit = min(
            OpenCollection.batchLimit.count, OpenCollection.batchLimit.sizeBytes / (size + 1) + 1)
        (query.wantsPayloads, query.wantsVectors) = (true, readsVectors || spec.sparse != nil)
        // `done` has the finished points of this page. They are skipped when a conflict makes it
        // necessary to read the page again.
        var (done, deadline) = (Set<[UInt8]>(), ContinuousClock.now + timeout)
        while true {
            let (hits, next): ([Hit], [UInt8]?)
            var commands: [PointCommand] = []
            do throws(KraftError) {
                guard deadline > .now else {
                    throw KraftError(.unavailable, "others keep changing the points")
                }
                (hits, next) = try await page(query, selection, .linearizable, timeout)
                for hit in hits where !done.contains(hit.key) {
                    commands.append(try edit(hit))
                }
            } catch {
                throw progress.failure(error)
            }
            let refused = try await write(commands, &progress, timeout)
            done.formUnion(Set(commands.map(\.key)).subtracting(refused.map(\.key)))
            guard refused.isEmpty else { continue }
            guard let next else { return }
            (query.start, done, deadline) = (next, [], .now + timeout)
        }
    }
}

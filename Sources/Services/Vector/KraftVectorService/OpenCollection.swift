import KraftMultiRaft
import KraftVectorMachine
import Synchronization

/// Which points a request is about: as it was written, for the shards, and as it is meant.
struct Selection: Sendable {
    private static let sizeLimitBytes = 4 << 20

    let bytes: [UInt8]
    let filter: Filter?

    /// Nil means all.
    init(_ json: JSON?) throws(KraftError) {
        (bytes, filter) = (json.map { Array($0.text.utf8) } ?? [], try json.map(Filter.init))
        guard bytes.count <= Selection.sizeLimitBytes else {
            throw KraftError(.tooLarge, "filter: over \(Selection.sizeLimitBytes) bytes")
        }
    }

    init(_ ids: [PointID]) throws(KraftError) {
        try self.init(["must": [["has_id": .array(ids.map(\.json))]]])
    }
}

/// The shards of one collection.
final class OpenCollection: Sendable {
    /// They change while the shards live.
    final class Indexes: Sendable {
        private let all = Mutex([IndexedField]())

        var fields: [IndexedField] {
            get { all.withLock { $0 } }
            set { all.withLock { $0 = newValue } }
        }
    }

    struct Searches {
        var count = 0
        var shardCount = 0
        var asking = Duration.zero
        var merging = Duration.zero
    }

    /// So many commands are under way, and so many bytes of them.
    private static let piece = (count: 1_000, sizeBytes: 4 << 20)

    /// Without its indexes of now.
    let spec: CollectionSpec
    let keyspace: Keyspace<VectorShard>
    let indexes: Indexes
    let searches = Mutex(Searches())

    init(_ spec: CollectionSpec, _ keyspace: Keyspace<VectorShard>, _ indexes: Indexes) {
        (self.spec, self.keyspace, self.indexes) = (spec, keyspace, indexes)
    }

    // MARK: Reading

    /// Fails unless each shard that can have a match answers.
    func ask(
        _ query: ShardQuery, _ selection: Selection, _ consistency: ReadConsistency,
        _ timeout: Duration
    ) async throws(KraftError) -> [ShardAnswer] {
        var query = query
        (query.filter, query.keysAreIDs) = (selection.bytes, spec.shardField == nil)
        let placement = selection.filter == nil ? nil : keyspace.groups.first?.part.placement
        let part = placement.flatMap { spec.part(for: selection.filter, in: $0) }
        let answers = try await keyspace.readAll(query, consistency, in: part, timeout: timeout)
        guard !answers.contains(where: \.isUnreadable) else {
            throw KraftError(
                .unavailable, "a shard can't read the query: do the nodes run the same version?")
        }
        return answers
    }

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

    /// Some matches from `query.start` on, in the order of their ids, and where the others begin.
    func page(
        _ query: ShardQuery, _ selection: Selection, _ consistency: ReadConsistency,
        _ timeout: Duration
    ) async throws(KraftError) -> (hits: [Hit], next: [UInt8]?) {
        let answers = try await ask(query, selection, consistency, timeout)
        // Behind the end of a page that is cut, its shard has further ones.
        let next = answers.filter(\.isCut).compactMap { $0.hits.last?.position }.min {
            $0.lexicographicallyPrecedes($1)
        }.map { $0 + [0] }
        let all = answers.flatMap(\.hits).map { (position: $0.position, hit: $0) }
            .filter { each in next.map(each.position.lexicographicallyPrecedes) ?? true }
        return (all.sorted { $0.position.lexicographicallyPrecedes($1.position) }.map(\.hit), next)
    }

    // MARK: Writing

    /// Tracks a request of many commands, of which only some may take effect.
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

    /// Each point is a command of its own, so it finds its shard whatever splits meanwhile. Returns the commands whose
    /// points didn't have the expected payload.
    ///
    /// - `timeout`: for each piece.
    @discardableResult
    func write(_ commands: [PointCommand], _ progress: inout Progress, _ timeout: Duration)
        async throws(KraftError) -> [PointCommand]
    {
        var (rest, refused) = (commands[...], [PointCommand]())
        while !rest.isEmpty {
            var size = 0
            let piece = rest.prefix(OpenCollection.piece.count).prefix { command in
                defer { size += command.point.sizeBytes }
                return size < OpenCollection.piece.sizeBytes
            }
            rest = rest.dropFirst(piece.count)
            var failure: KraftError?
            for (command, result) in zip(
                piece, await keyspace.propose(Array(piece), timeout: timeout))
            {
                switch result {
                case .success(true): progress.doneCount += 1
                case .success(false): refused.append(command)
                case .failure(let error): if failure?.code != .outcomeUnknown { failure = error }
                }
            }
            if let failure { throw progress.failure(failure) }
        }
        return refused
    }

    /// Changes or deletes each match, by what its payload is at that moment.
    ///
    /// - `size`: how many bytes an edit may add.
    /// - `edit`: returns the new payload; nil to delete the point.
    func change(
        _ selection: Selection, growingBy size: Int, _ timeout: Duration, _ edit: (JSON) -> JSON?
    ) async throws(KraftError) {
        var (query, progress) = (ShardQuery(.list), Progress())
        (query.limit, query.wantsPayloads) = (
            min(OpenCollection.piece.count, OpenCollection.piece.sizeBytes / (size + 1) + 1), true
        )
        // The points of this page that are done, while it is read again for those that others have changed.
        var (done, deadline) = (Set<[UInt8]>(), ContinuousClock.now + timeout)
        while true {
            let (hits, next): ([Hit], [UInt8]?)
            var commands: [PointCommand] = []
            do throws(KraftError) {
                guard deadline > .now else {
                    throw KraftError(.unavailable, "others keep changing the payloads")
                }
                (hits, next) = try await page(query, selection, .linearizable, timeout)
                for hit in hits where !done.contains(hit.key) {
                    commands.append(try command(for: hit, edit(hit.point.json)))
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

    private func command(for hit: Hit, _ payload: JSON?) throws(KraftError) -> PointCommand {
        guard let payload else {
            return PointCommand(.delete, hit.key, expecting: hit.point.payloadHash)
        }
        guard try spec.key(of: hit.id, payload: payload) == hit.key else {
            throw KraftError(
                .badRequest,
                "point \(hit.id): \(spec.shardField ?? "") says where it is, and can't be changed")
        }
        var point = StoredPoint()
        point.json = payload
        try spec.check(point, hit.id)
        return PointCommand(.setPayload, hit.key, point, expecting: hit.point.payloadHash)
    }
}

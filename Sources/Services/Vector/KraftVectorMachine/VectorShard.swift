import KraftBodies
import KraftMachines
import KraftRouting

/// The state machine of one shard of a vector collection. It stores the points of one Raft group,
/// and answers searches, counts and listings on them.
///
/// The replicated state is only `records`: each point's key, vectors and payload. A command puts or
/// deletes one point, or replaces its payload or its vectors. It may require the payload's hash to be unchanged,
/// which makes a read-modify-write safe. Applying a command never touches a search index, so it is
/// cheap and gives the same result on all replicas.
///
/// The search index is a cache that each replica builds for itself:
///
/// - `tendCache` brings the `ShardCache` closer to the current state in small steps, and saves it
///   to a file so that a restart needn't rebuild it.
/// - The cache's `PointIndex` has 8-bit `Codes` and an HNSW `Graph` for each vector of the
///   collection, and a `FieldIndex` for each indexed field of the payloads.
/// - A search uses the index for the points that it has, and measures the points that have changed
///   since one by one. So a search sees each applied write, however far the index lags.
///
/// The index only finds candidates; the distances in an answer are exact. A small shard has no
/// index and is scanned. All queries count as slow, so they run on worker threads and not on the
/// node's loop. After a split, the part that moved starts with an empty cache.
package struct VectorShard: RecordStateMachine, CachingStateMachine {
    package typealias CommandKey = PointKey

    package var records = Records<StoredPoint>()
    let cache: ShardCache

    /// Creates an empty shard for points with these vectors.
    ///
    /// - `indexes`: returns the fields that are indexed now.
    /// - `graphs`: returns the vectors with the present settings of their graphs, if these can change.
    /// - `budget`: returns how much more memory the field indexes may take now.
    package init(
        _ vectors: [VectorSpec], indexes: @escaping @Sendable () -> [IndexedField] = { [] },
        graphs: (@Sendable () -> [VectorSpec])? = nil,
        budget: @escaping @Sendable () -> IndexBudget = { .unlimited }
    ) {
        cache = ShardCache(vectors, indexes, graphs ?? { vectors }, budget)
    }

    package static func key(of command: PointCommand) -> PointKey {
        PointKey(keyBytes: command.key)
    }
    package static func key(of query: ShardQuery) -> PointKey? { nil }
    package static func key(of command: PointCommand) -> [UInt8] { command.key }
    package static func key(of query: ShardQuery) -> [UInt8]? { nil }

    package static func addsData(_ command: PointCommand) -> Bool { command.action != .delete }

    /// Applies one command. Returns false, without effect, if the point lacks the expected payload.
    package mutating func apply(_ command: PointCommand, at context: ApplyContext) -> Bool {
        if let expected = command.expectedPayload {
            let old: StoredPoint? = records[command.key]
            guard (command.action == .setVectors ? old?.contentHash : old?.payloadHash) == expected
            else { return false }
        }
        switch command.action {
        case .put: records[command.key] = command.point
        case .delete: records[command.key] = nil
        case .setPayload: records[command.key]?.payload = command.point.payload
        case .setVectors:
            guard var point = records[command.key] else { break }
            (point.floats, point.mask) = (command.point.floats, command.point.mask)
            records[command.key] = point
        }
        return true
    }

    package mutating func split(off part: KeyPart) -> VectorShard {
        var other = VectorShard(
            cache.vectors, indexes: cache.indexes, graphs: cache.graphs, budget: cache.budget)
        other.records = records.split(off: part)
        return other
    }

    package var stateSize: StateSize? {
        var size = records.size
        size.knownMemoryBytes = size.memoryBytes + cache.memoryBytes(pointCount: records.count)
        return size
    }

    package func tendCache(file: CacheFile) -> Duration? { cache.tend(records, file) }

    // MARK: Queries

    package static func isSlow(_ query: ShardQuery) -> Bool { true }

    package func answer(_ query: ShardQuery) -> ShardAnswer {
        var answer = ShardAnswer()
        var filter: Filter?
        if !query.filter.isEmpty {
            guard let read = try? Filter(JSON(parsing: query.filter)) else { return .unreadable }
            filter = read.using(query.extras.fields ?? [])
        }
        switch query.work {
        case .stats:
            (answer.count, answer.indexedCount) = (records.count, cache.indexedCount(of: records))
            answer.health = cache.health
        case .frequencies:
            guard let sparse = query.sparse else { return .unreadable }
            let found: Postings.Frequencies = cache.frequencies(
                of: sparse, at: query.vectorIndex, in: records)
            (answer.count, answer.frequencies) = (
                max(0, found.pointCount), found.counts.map { UInt32(clamping: $0) }
            )
        case .count: answer.count = count(filter, query)
        case .list: answer.fill(with: ordered(filter, query) ?? list(filter, query), query)
        case .search:
            guard
                query.sparse != nil
                    || cache.vectors.indices.contains(query.vectorIndex)
                        && cache.vectors[query.vectorIndex].size == query.vector.count
            else { return .unreadable }
            var search = Search(query, filter, cache.vectors)
            if filter?.ids != nil, query.keysAreIDs {
                visit(filter, query) { key, point in
                    search.consider(key, point)
                    return true
                }
            } else {
                cache.run(&search, on: records)
            }
            answer.fill(with: search.hits, query)
        }
        return answer
    }

    private func count(_ filter: Filter?, _ query: ShardQuery) -> Int {
        guard let filter else { return records.count }
        let indexed: (certain: Int, unsure: [[UInt8]])? =
            filter.ids == nil ? cache.count(filter, in: records) : nil
        var count: Int = indexed?.certain ?? 0
        visit(filter, query, among: indexed?.unsure) { _, _ in
            count += 1
            return true
        }
        return count
    }

    /// The first matches in the query's order; nil if it has none.
    private func ordered(_ filter: Filter?, _ query: ShardQuery) -> [Hit]? {
        guard let order = query.extras.order?.using(query.extras.fields ?? []) else { return nil }
        let keys: [[UInt8]]? =
            filter?.ids == nil
            ? cache.firstKeys(query.limit, in: order, matching: filter, of: records) : nil
        return order.hits(limit: query.limit) { visit(filter, query, among: keys, $0) }
    }

    /// The matches from `query.start` on, ordered by id. If the keys are the ids, it stops at one
    /// match beyond the limit.
    private func list(_ filter: Filter?, _ query: ShardQuery) -> [Hit] {
        var hits: [Hit] = []
        visit(filter, query) { key, point in
            let hit = Hit(key, point)
            if !hit.position.lexicographicallyPrecedes(query.start) { hits.append(hit) }
            return !query.keysAreIDs || hits.count <= query.limit
        }
        guard !query.keysAreIDs else { return hits }
        return hits.map { ($0.position, $0) }.sorted { $0.0.lexicographicallyPrecedes($1.0) }.map(
            \.1)
    }

    /// Calls `body` with each matching point in key order, until it returns false. It visits only
    /// candidates if the caller has some, if the filter names ids, or if a field index helps.
    private func visit(
        _ filter: Filter?, _ query: ShardQuery, among candidates: [[UInt8]]? = nil,
        _ body: ([UInt8], StoredPoint) -> Bool
    ) {
        let ids: Set<PointID>? = filter?.ids
        func visitIfMatching(_ key: [UInt8], _ point: StoredPoint?) -> Bool {
            guard let point, ids?.contains(PointID(key: key)) != false,
                filter?.matches(key, point) ?? true
            else { return true }
            return body(key, point)
        }
        let start =
            query.keysAreIDs && query.work == .list
            ? Array(query.start.prefix(PointID.sizeBytes)) : []
        let named: [[UInt8]]? = candidates ?? (query.keysAreIDs ? ids?.map(\.bytes) : nil)
        guard let keys = named ?? filter.flatMap({ cache.candidates(for: $0, in: records) }) else {
            _ = records[from: start].allSatisfy { visitIfMatching($0.key, $0.value) }
            return
        }
        _ = keys.filter { !$0.lexicographicallyPrecedes(start) }.sorted {
            $0.lexicographicallyPrecedes($1)
        }
        .allSatisfy { visitIfMatching($0, records[$0]) }
    }
}

/// A point's key, in the form that `RecordStateMachine` needs.
package struct PointKey: RecordKey {
    package let keyBytes: [UInt8]
}

extension VectorShard: BuiltInStateMachine {
    package static var hasFeed: Bool { false }
}

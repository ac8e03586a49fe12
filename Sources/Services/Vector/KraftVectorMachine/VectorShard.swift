import KraftBodies
import KraftMachines
import KraftRouting

/// The points of one group. Commands only store them; searches run on workers, with the help of a cache.
package struct VectorShard: RecordStateMachine, CachingStateMachine {
    package typealias CommandKey = PointKey

    package var records = Records<StoredPoint>()
    let cache: ShardCache

    /// - `indexes`: returns the fields that are indexed now.
    package init(
        _ vectors: [VectorSpec], indexes: @escaping @Sendable () -> [IndexedField] = { [] }
    ) {
        cache = ShardCache(vectors, indexes)
    }

    package static func key(of command: PointCommand) -> PointKey {
        PointKey(keyBytes: command.key)
    }
    package static func key(of query: ShardQuery) -> PointKey? { nil }
    package static func key(of command: PointCommand) -> [UInt8] { command.key }
    package static func key(of query: ShardQuery) -> [UInt8]? { nil }

    package static func addsData(_ command: PointCommand) -> Bool { command.action != .delete }

    /// False if the point doesn't have the expected payload.
    package mutating func apply(_ command: PointCommand, at context: ApplyContext) -> Bool {
        if let expected = command.expectedPayload, records[command.key]?.payloadHash != expected {
            return false
        }
        switch command.action {
        case .put: records[command.key] = command.point
        case .delete: records[command.key] = nil
        case .setPayload: records[command.key]?.payload = command.point.payload
        }
        return true
    }

    package mutating func split(off part: KeyPart) -> VectorShard {
        var other = VectorShard(cache.vectors, indexes: cache.indexes)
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
            filter = read
        }
        switch query.work {
        case .stats:
            (answer.count, answer.indexedCount) = (records.count, cache.indexedCount(of: records))
        case .count where filter == nil: answer.count = records.count
        case .count:
            visit(filter, query) { _, _ in
                answer.count += 1
                return true
            }
        case .list: answer.fill(with: list(filter, query), query)
        case .search:
            guard cache.vectors.indices.contains(query.place),
                cache.vectors[query.place].size == query.vector.count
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

    /// One more than the limit, if there are so many.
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

    /// The points that match, ascending by key, until `takes` returns false.
    private func visit(
        _ filter: Filter?, _ query: ShardQuery, _ takes: ([UInt8], StoredPoint) -> Bool
    ) {
        func goesOn(_ key: [UInt8], _ point: StoredPoint?) -> Bool {
            guard let point, filter?.matches(key, point) ?? true else { return true }
            return takes(key, point)
        }
        let start = query.keysAreIDs ? Array(query.start.prefix(PointID.sizeBytes)) : []
        let named = query.keysAreIDs ? filter?.ids?.map(\.bytes) : nil
        guard let keys = named ?? filter.flatMap({ cache.candidates(for: $0, in: records) }) else {
            _ = records[from: start].allSatisfy { goesOn($0.key, $0.value) }
            return
        }
        _ = keys.filter { !$0.lexicographicallyPrecedes(start) }.sorted {
            $0.lexicographicallyPrecedes($1)
        }
        .allSatisfy { goesOn($0, records[$0]) }
    }
}

package struct PointKey: RecordKey {
    package let keyBytes: [UInt8]
}

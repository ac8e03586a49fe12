import KraftMachines

/// A command of `VectorShard`: a change of one point, which goes through the shard's Raft log.
package struct PointCommand: Sendable {
    package enum Action: UInt8, Sendable { case put, delete, setPayload, setVectors }

    package var action: Action
    /// The point's key, which ends with its id.
    package var key: [UInt8]
    package var point: StoredPoint
    /// The `payloadHash` that the point must still have. Filters and edits are evaluated before a
    /// command is proposed, so this detects a change in between. For `setVectors`, it is the `contentHash`.
    package var expectedPayload: UInt64?

    package init(
        _ action: Action, _ key: [UInt8], _ point: StoredPoint = StoredPoint(),
        expecting: UInt64? = nil
    ) {
        (self.action, self.key, self.point, expectedPayload) = (action, key, point, expecting)
    }
}

/// A read of one `VectorShard`. The node that serves a request sends it to each shard that can have
/// a match, and merges the `ShardAnswer`s.
package struct ShardQuery: Sendable {
    package enum Work: UInt8, Sendable {
        case search, list, count, stats
        /// Counts the points that have a sparse vector, and each index of the query.
        case frequencies
    }

    /// The optional parts of a query.
    package struct Extras: Codable, BinaryCodable, Sendable {
        /// For a sparse vector: its indices. `vector` has its values, and `vectorIndex` counts only the
        /// collection's sparse vectors.
        package var indices: [UInt32]?
        /// The indexes that change what the filter matches, or what the order lists.
        package var fields: [IndexedField]?
        /// Replaces a list's order by id.
        package var order: PointOrder?

        fileprivate var isEmpty: Bool { indices == nil && fields == nil && order == nil }
    }

    package var work: Work
    /// The `Filter` as JSON; empty for all points.
    package var filter: [UInt8] = []
    package var limit = 0
    package var wantsPayloads = false
    package var wantsVectors = false
    /// False if the collection is sharded by a payload field, whose text then precedes the id in
    /// each key.
    package var keysAreIDs = true
    /// For a list: the first `Hit.position`.
    package var start: [UInt8] = []
    // For a search:
    /// The index of the vector to search, among the collection's vectors.
    package var vectorIndex = 0
    package var vector: [Float] = []
    /// How many candidates the graph search keeps (HNSW's ef); 0 for an exact search.
    package var effort = 0
    package var extras: Extras = Extras()

    package init(_ work: Work) { self.work = work }

    /// Whether a replica replaces `effort` by the one that its `RecallCheck` has found. It is kept in
    /// `start`, which a search doesn't need.
    package var adaptsEffort: Bool {
        get { !start.isEmpty }
        set { start = newValue ? [0] : [] }
    }

    package var sparse: SparseVector? {
        get { extras.indices.map { SparseVector(ascending: $0, values: vector) } }
        set { (extras.indices, vector) = (newValue?.indices, newValue?.values ?? []) }
    }
}

/// A point that a search or a list has found.
package struct Hit: Sendable {
    package var key: [UInt8]
    package var point: StoredPoint
    /// The distance from the query. A smaller distance is nearer.
    package var distance: Float

    init(_ key: [UInt8], _ point: StoredPoint, distance: Float = 0) {
        (self.key, self.point, self.distance) = (key, point, distance)
    }

    package var id: PointID { PointID(key: key) }
    /// The sort key of lists, which orders the hits by id.
    package var position: [UInt8] { key.suffix(PointID.sizeBytes) + key }

    package func isNearer(than other: Hit) -> Bool {
        distance == other.distance
            ? position.lexicographicallyPrecedes(other.position) : distance < other.distance
    }
}

/// The state of one replica's indexes.
package struct ShardHealth: Sendable {
    /// The lowest sampled recall of the graphs. Without a graph, searches are exact.
    package let recall: Float
    /// Whether a graph has yet to be checked or to get other settings, or a field index to be built.
    package let isBusy: Bool
    /// Whether a field index waits for memory.
    package let lacksMemory: Bool
}

package struct ShardAnswer: Sendable {
    /// An answer must fit into one message between nodes.
    package static let sizeLimitBytes = 6 << 20

    package var hits: [Hit] = []
    /// Whether hits were left out because of the query's limit or the size limit.
    package var isCut = false
    /// Whether the shard couldn't decode the query, as when a node of another version sent it.
    package var isUnreadable = false
    package var count = 0
    package var indexedCount = 0
    package var frequencies: [UInt32] = []

    /// For statistics. It is kept in fields that statistics don't need.
    package var health: ShardHealth? {
        get {
            hits.first.map {
                ShardHealth(recall: $0.distance, isBusy: isCut, lacksMemory: !$0.key.isEmpty)
            }
        }
        set {
            hits =
                newValue.map {
                    [Hit($0.lacksMemory ? [1] : [], StoredPoint(), distance: $0.recall)]
                } ?? []
            isCut = newValue?.isBusy == true
        }
    }

    static let unreadable = ShardAnswer(isUnreadable: true)

    /// Adds as many hits as the limits allow, without the parts that the query doesn't want.
    mutating func fill(with all: [Hit], _ query: ShardQuery) {
        var size = 0
        for var hit in all.prefix(query.limit) {
            if !query.wantsVectors { hit.point.floats = [] }
            if !query.wantsPayloads { hit.point.payload = [] }
            size += hit.point.sizeBytes + hit.key.count + 32
            guard size <= ShardAnswer.sizeLimitBytes else { break }
            hits.append(hit)
        }
        isCut = hits.count < all.count
    }
}

// MARK: Bytes

extension PointCommand: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(action.rawValue)
        writer.write(numbers: key)
        writer.write(numbers: expectedPayload.map { [$0] } ?? [])
        point.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let action = Action(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        (self.action, key, expectedPayload) = (
            action, try reader.readNumbers(), (try reader.readNumbers() as [UInt64]).first
        )
        point = try StoredPoint(from: &reader)
        // Keys begin with a byte of at most 2, so no access token's prefix matches them. Only a
        // token for all collections can thus bypass the service and write to a shard directly.
        guard key.count >= PointID.sizeBytes, key[0] <= 2 else { throw ByteReader.Malformed() }
    }
}

extension ShardQuery: BinaryCodable {
    /// Set in the first byte if the extras follow at the end.
    private static let extrasBit: UInt8 = 0x80

    package func encode(into writer: inout ByteWriter) {
        writer.write(
            raw: [work.rawValue | (extras.isEmpty ? 0 : ShardQuery.extrasBit)]
                + [wantsPayloads, wantsVectors, keysAreIDs].map { $0 ? 1 : 0 })
        for number in [limit, vectorIndex, effort] { writer.write(UInt32(number)) }
        for bytes in [filter, start] { writer.write(numbers: bytes) }
        writer.write(numbers: vector)
        if !extras.isEmpty { extras.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let head = try reader.read(count: 4)
        guard let work = Work(rawValue: head[0] & ~ShardQuery.extrasBit) else {
            throw ByteReader.Malformed()
        }
        (self.work, wantsPayloads, wantsVectors, keysAreIDs) = (
            work, head[1] != 0, head[2] != 0, head[3] != 0
        )
        func number() throws(ByteReader.Malformed) -> Int { Int(try reader.read(UInt32.self)) }
        (limit, vectorIndex, effort) = (try number(), try number(), try number())
        (filter, start, vector) = (
            try reader.readNumbers(), try reader.readNumbers(), try reader.readNumbers()
        )
        if head[0] & ShardQuery.extrasBit != 0 { extras = try Extras(from: &reader) }
        guard extras.indices?.count ?? vector.count == vector.count else {
            throw ByteReader.Malformed()
        }
    }
}

extension ShardAnswer: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        let flags: Int = (isCut ? 1 : 0) | (frequencies.isEmpty ? 0 : 2)
        for number in [flags, isUnreadable ? 1 : 0, count, indexedCount, hits.count] {
            writer.write(UInt32(number))
        }
        for hit in hits {
            writer.write(numbers: hit.key)
            hit.point.encode(into: &writer)
            writer.write(hit.distance.bitPattern)
        }
        if !frequencies.isEmpty { writer.write(numbers: frequencies) }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func number() throws(ByteReader.Malformed) -> Int { Int(try reader.read(UInt32.self)) }
        let flags: Int = try number()
        (isCut, isUnreadable, count, indexedCount) = (
            flags & 1 != 0, try number() != 0, try number(), try number()
        )
        for _ in 0..<(try number()) {
            hits.append(
                Hit(
                    try reader.readNumbers(), try StoredPoint(from: &reader),
                    distance: Float(bitPattern: try reader.read())))
        }
        if flags & 2 != 0 { frequencies = try reader.readNumbers() }
    }
}

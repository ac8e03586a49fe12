import KraftMachines

/// A command of `VectorShard`: a change of one point, which goes through the shard's Raft log.
package struct PointCommand: Sendable {
    package enum Action: UInt8, Sendable { case put, delete, setPayload }

    package var action: Action
    /// The point's key, which ends with its id.
    package var key: [UInt8]
    package var point: StoredPoint
    /// The `payloadHash` that the point must still have. Filters and edits are evaluated before a
    /// command is proposed, so this detects a change in between.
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
    package enum Work: UInt8, Sendable { case search, list, count, stats }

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

    package init(_ work: Work) { self.work = work }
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
    package func encode(into writer: inout ByteWriter) {
        writer.write(
            raw: [work.rawValue] + [wantsPayloads, wantsVectors, keysAreIDs].map { $0 ? 1 : 0 })
        for number in [limit, vectorIndex, effort] { writer.write(UInt32(number)) }
        for bytes in [filter, start] { writer.write(numbers: bytes) }
        writer.write(numbers: vector)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let head = try reader.read(count: 4)
        guard let work = Work(rawValue: head[0]) else { throw ByteReader.Malformed() }
        (self.work, wantsPayloads, wantsVectors, keysAreIDs) = (
            work, head[1] != 0, head[2] != 0, head[3] != 0
        )
        func number() throws(ByteReader.Malformed) -> Int { Int(try reader.read(UInt32.self)) }
        (limit, vectorIndex, effort) = (try number(), try number(), try number())
        (filter, start, vector) = (
            try reader.readNumbers(), try reader.readNumbers(), try reader.readNumbers()
        )
    }
}

extension ShardAnswer: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        for number in [isCut ? 1 : 0, isUnreadable ? 1 : 0, count, indexedCount, hits.count] {
            writer.write(UInt32(number))
        }
        for hit in hits {
            writer.write(numbers: hit.key)
            hit.point.encode(into: &writer)
            writer.write(hit.distance.bitPattern)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func number() throws(ByteReader.Malformed) -> Int { Int(try reader.read(UInt32.self)) }
        (isCut, isUnreadable, count, indexedCount) = (
            try number() != 0, try number() != 0, try number(), try number()
        )
        for _ in 0..<(try number()) {
            hits.append(
                Hit(
                    try reader.readNumbers(), try StoredPoint(from: &reader),
                    distance: Float(bitPattern: try reader.read())))
        }
    }
}

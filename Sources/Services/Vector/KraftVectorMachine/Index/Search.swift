/// A search in one shard, and the nearest points that it has found so far.
struct Search {
    /// `query.vectorIndex` is an index in `vectors`, and `query.vector` has that vector's size.
    let query: ShardQuery
    let filter: Filter?
    private let vectors: [VectorSpec]
    private let measure: VectorDistance
    /// Up to twice the limit, in any order.
    private var found: [Hit] = []
    /// Points that are further away can't be among the nearest. Infinite until `query.limit` points
    /// have been found.
    private(set) var bound = Float.infinity

    init(_ query: ShardQuery, _ filter: Filter?, _ vectors: [VectorSpec]) {
        precondition(
            query.vector.count == vectors[query.vectorIndex].size,
            "the shard must have checked the size of the query's vector")
        (self.query, self.filter, self.vectors, measure) = (
            query, filter, vectors, vectors[query.vectorIndex].distance
        )
    }

    /// Measures a point exactly. Each may come once.
    mutating func consider(_ key: [UInt8], _ point: StoredPoint, isAccepted: Bool = false) {
        guard query.limit > 0, let vector = point.vector(query.vectorIndex, of: vectors) else {
            return
        }
        let distance = measure.between(query.vector, vector)
        guard distance <= bound, isAccepted || filter?.matches(key, point) ?? true else { return }
        found.append(Hit(key, point, distance: distance))
        guard found.count == query.limit * (bound == .infinity ? 1 : 2) else { return }
        found = hits
        bound = found[query.limit - 1].distance
    }

    /// The nearest first.
    var hits: [Hit] { Array(found.sorted { $0.isNearer(than: $1) }.prefix(query.limit)) }
}

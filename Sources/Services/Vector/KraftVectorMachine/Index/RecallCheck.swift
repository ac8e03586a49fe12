/// How well a graph finds the ten nearest points.
struct RecallSample {
    /// The effort of searches that name none. 0 means that they scan.
    var effort: Int
    /// The share of the truly nearest points that this effort has found.
    var recall: Float
}

/// Compares searches of an index's graphs with exact scans, and finds the least effort that is good
/// enough. So the usual search stays right as a shard grows, and on data that suits no graph.
///
/// The queries are stored vectors. Each is hidden from its own search, which would be too easy otherwise.
struct RecallCheck {
    static let efforts: [Int] = (0..<12).map { ($0.isMultiple(of: 2) ? 64 : 96) << ($0 / 2) }
    private static let wantedRecall: Float = 0.995
    private static let queryCount: Int = 100
    private static let limit: Int = 10

    /// The size of the index when the check began.
    let size: Int
    private(set) var samples: [Int: RecallSample] = [:]
    /// How many slots were drawn for the present graph, and how many of them were queries.
    private var (drawnCount, queryCount): (Int, Int) = (0, 0)
    /// How many of the nearest points each effort has missed.
    private var misses: [Int] = RecallCheck.efforts.map { _ in 0 }

    init(size: Int) { self.size = size }

    /// Makes one query. Returns false when all graphs have their samples.
    mutating func step(in index: PointIndex) -> Bool {
        let position: Int = samples.count
        guard position < index.vectors.count else { return false }
        while queryCount < RecallCheck.queryCount, drawnCount < 20 * RecallCheck.queryCount,
            index.slotCount > 0
        {
            drawnCount += 1
            // The multiples of the golden ratio cover the slots evenly.
            let share: UInt64 = UInt64(drawnCount) &* 0x9E37_79B9_7F4A_7C15
            let slot: UInt32 = UInt32(share.multipliedFullWidth(by: UInt64(index.slotCount)).high)
            guard index.graphs[position].isLinked(slot),
                let vector = index.slots[Int(slot)].point?.vector(position, of: index.vectors)
            else { continue }
            search(near: Array(vector), at: slot, position, in: index)
            return true
        }
        let recalls: [Float] = misses.map {
            1 - Float($0) / Float(max(1, queryCount * RecallCheck.limit))
        }
        samples[position] =
            zip(RecallCheck.efforts, recalls).map(RecallSample.init).first {
                queryCount > 0 && $0.recall >= RecallCheck.wantedRecall
            }
            ?? RecallSample(effort: 0, recall: 1)
        (drawnCount, queryCount, misses) = (0, 0, misses.map { _ in 0 })
        return true
    }

    private mutating func search(
        near vector: [Float], at slot: UInt32, _ position: Int, in index: PointIndex
    ) {
        let hidden: Set<UInt32> = Set(
            [slot] + (index.graphs[position].family(of: slot)?.members ?? []))
        func distances(effort: Int) -> [Float] {
            var query: ShardQuery = ShardQuery(.search)
            (query.vector, query.vectorIndex, query.limit, query.effort) = (
                vector, position, RecallCheck.limit, effort
            )
            var search: Search = Search(query, nil, index.vectors)
            search.avoided = slot
            index.run(&search, hiding: hidden)
            return search.hits.map(\.distance)
        }
        let exact: [Float] = distances(effort: 0)
        guard let farthest = exact.last else { return }
        queryCount += 1
        for (level, effort) in RecallCheck.efforts.enumerated() {
            let missed: Int = exact.count - distances(effort: effort).count { $0 <= farthest }
            guard missed > 0 else { return }
            misses[level] += missed
        }
    }
}

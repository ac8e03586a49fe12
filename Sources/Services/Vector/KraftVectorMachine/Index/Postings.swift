/// The inverted index of one sparse vector: for each index, the slots that have a number there. It is part
/// of a `PointIndex`, and isn't saved. Entries are never removed, so some slots may have no point.
struct Postings {
    /// How many points have the vector, and how many of them have a number at each index of a query.
    struct Frequencies {
        var pointCount: Int = 0
        var counts: [Int]

        mutating func count(_ vector: SparseVector?, in query: SparseVector, sign: Int) {
            guard let vector else { return }
            pointCount += sign
            var position: Int = 0
            for index in vector.indices {
                while position < counts.count, query.indices[position] < index { position += 1 }
                if position < counts.count, query.indices[position] == index {
                    counts[position] += sign
                }
            }
        }
    }

    private struct List {
        var entries: [(slot: UInt32, value: Float)] = []
        /// How many of the slots have a point.
        var liveCount: Int = 0
    }

    private var lists: [UInt32: List] = [:]
    private var pointCount: Int = 0
    private var entryCount: Int = 0

    var memoryBytes: Int { lists.count * 96 + entryCount * 12 }

    mutating func add(_ vector: SparseVector, at slot: UInt32) {
        for (index, value) in zip(vector.indices, vector.values) {
            lists[index, default: List()].entries.append((slot, value))
        }
        entryCount += vector.indices.count
    }

    /// Counts a point that a slot gets or loses.
    mutating func count(_ vector: SparseVector, sign: Int) {
        pointCount += sign
        for index in vector.indices { lists[index]?.liveCount += sign }
    }

    func frequencies(of query: SparseVector) -> Frequencies {
        Frequencies(pointCount: pointCount, counts: query.indices.map { lists[$0]?.liveCount ?? 0 })
    }

    /// Visits each slot that has an index in common with the query, with their dot product. It adds in the
    /// order of `SparseVector.product`, so the two agree to the last bit.
    func visitProducts(with query: SparseVector, slotCount: Int, _ visit: (UInt32, Float) -> Void) {
        // Only the sums of the slots in `seen` are initialized, so a rare word costs little.
        let sums: UnsafeMutablePointer<Float> = .allocate(capacity: slotCount)
        defer { sums.deallocate() }
        var seen: [UInt64] = Array(repeating: 0, count: slotCount / 64 + 1)
        seen.withUnsafeMutableBufferPointer { seen in
            for (index, weight) in zip(query.indices, query.values) {
                for (slot, value) in lists[index]?.entries ?? [] {
                    let (word, bit): (Int, UInt64) = (Int(slot >> 6), 1 &<< UInt64(slot))
                    sums[Int(slot)] = (seen[word] & bit == 0 ? 0 : sums[Int(slot)]) + weight * value
                    seen[word] |= bit
                }
            }
        }
        for (word, var bits) in seen.enumerated() {
            while bits != 0 {
                let slot: Int = 64 * word + bits.trailingZeroBitCount
                visit(UInt32(slot), sums[slot])
                bits &= bits - 1
            }
        }
    }
}

import CKraftVectors
import KraftMachines

/// The search index for one state of a vector shard. It isn't replicated: each replica's
/// `ShardCache` builds its own. For each of the collection's vectors it has `Codes` (quantized
/// copies) and a `Graph` (HNSW), and it has `Postings` for each sparse vector, and a `FieldIndex` for each indexed payload field. All of
/// them refer to points by slot number.
///
/// A key gets a further slot whenever its vectors change. Slots are never removed, because the
/// graphs route through them. `ShardCache` rebuilds the index when too many slots have no point.
struct PointIndex {
    struct Slot {
        let key: [UInt8]
        let vectorHash: UInt64
        /// Nil if the key has no point now, or one with other vectors.
        var point: StoredPoint?
    }

    /// The version of the cache file. Version 1 has graphs without families and hubs.
    private static let version: UInt32 = 2

    let vectors: [VectorSpec]
    /// The state of the shard that the index reflects.
    private(set) var base = Records<StoredPoint>()
    /// Only grows. Of the slots of one key, only the last can have a point.
    private(set) var slots: [Slot] = []
    /// The last slot of each key. `slots[slotsByKey[key]].key == key`.
    private(set) var slotsByKey: [[UInt8]: UInt32] = [:]
    /// One element for each of `vectors`, with exactly one row for each slot.
    private(set) var codes: [Codes]
    /// One element for each of `vectors`, with exactly one node for each slot.
    private(set) var graphs: [Graph]
    /// The slots that have a point.
    private(set) var occupied = SlotSet()
    private(set) var fields = FieldIndexes()
    /// By the position of the sparse vector.
    private(set) var postings: [Int: Postings] = [:]
    /// Whether each slot is in `postings`. Slots beyond its end aren't.
    private var posted: [Bool] = []
    /// The last `RecallCheck` of each graph, by its position.
    var samples: [Int: RecallSample] = [:]
    /// Whether the graphs were begun by the rules of version 1, which odd points can spoil.
    private(set) var isOutdated: Bool = false

    /// An empty index. `records` gives a sample for the codes' center, and the capacity to reserve.
    init(_ vectors: [VectorSpec], like records: Records<StoredPoint>) {
        let step = records.count / 256 + 1
        let sample = records.enumerated().compactMap { $0 % step == 0 ? $1.value : nil }
        self.vectors = vectors
        codes = vectors.indices.map { index in
            Codes(vectors[index], sample: sample.compactMap { $0.vector(index, of: vectors) })
        }
        graphs = vectors.map(Graph.init)
        // Reserve the capacity at once, because a growing array leaves its old buffers in the heap.
        slots.reserveCapacity(records.count)
        slotsByKey.reserveCapacity(records.count)
        for index in vectors.indices {
            codes[index].reserve(records.count)
            graphs[index].reserve(records.count)
        }
    }

    var slotCount: Int { slots.count }

    var fieldBytes: Int {
        fields.memoryBytes + postings.values.reduce(0) { $0 + $1.memoryBytes }
    }

    // MARK: Following the shard

    /// Updates the index for one changed key. If the point's vectors equal those of the key's last
    /// slot, it gets that slot again. So a changed payload costs little, and so does a restart,
    /// which loads the slots without their points.
    ///
    /// - `source`: a copy of the shard's state. The record moves from there into `base`, so that it
    ///   isn't in memory twice.
    mutating func apply(
        _ change: Records<StoredPoint>.Change, from source: inout Records<StoredPoint>
    ) {
        let (key, last) = (change.key, slotsByKey[change.key].map(Int.init))
        base[key] = nil
        base.absorb(source.split(off: [key]))
        if let last, let old = slots[last].point.take() {
            old.visitSparse(vectors) { postings[$0]?.count($1, sign: -1) }
            occupied[UInt32(last)] = false
            fields.set(old, at: last, isPresent: false)
        }
        guard let point = change.new else { return }
        let hash = point.vectorHash
        let index = last.flatMap { slots[$0].vectorHash == hash ? $0 : nil } ?? slots.count
        if index == slots.count {
            slots.append(Slot(key: key, vectorHash: hash))
            slotsByKey[key] = UInt32(index)
            for each in vectors.indices {
                let vector = point.vector(each, of: vectors)
                codes[each].append(vector)
                let isZero: Bool =
                    vectors[each].distance == .cosine && vector?.allSatisfy(\.isZero) == true
                codes[each].withRuler(nil) {
                    graphs[each].append(vector == nil ? nil : $0, isZero: isZero)
                }
            }
        }
        slots[index].point = point
        occupied[UInt32(index)] = true
        fields.set(point, at: index, isPresent: true)
        post(point, at: index)
    }

    private mutating func post(_ point: StoredPoint, at slot: Int) {
        let isPosted: Bool = slot < posted.count && posted[slot]
        point.visitSparse(vectors) { index, vector in
            if !isPosted { postings[index, default: Postings()].add(vector, at: UInt32(slot)) }
            postings[index]?.count(vector, sign: 1)
            posted += repeatElement(false, count: max(0, slot + 1 - posted.count))
            posted[slot] = true
        }
    }

    /// Replaces `base` by equal records, so that the index and the shard share their memory.
    mutating func share(_ records: Records<StoredPoint>) { base = records }

    /// Takes one step of `FieldIndexes.tend`.
    mutating func tendFields(_ wanted: [IndexedField], isCurrent: Bool, within budget: IndexBudget)
        -> Bool
    {
        fields.tend(wanted, for: slots, isCurrent: isCurrent, within: budget)
    }

    // MARK: Bytes

    /// Serializes the slots, codes and graphs for the cache file. The points and the field indexes
    /// are left out, and are rebuilt from the shard's state.
    func write(to append: (UnsafeRawBufferPointer) -> Void) {
        precondition(
            codes.count == vectors.count && graphs.count == vectors.count,
            "each vector must have its codes and its graph")
        var writer = ByteWriter()
        writer.write(PointIndex.version)
        writer.write(PointIndex.hash(of: vectors))
        isOutdated.encode(into: &writer)
        writer.write(UInt32(slots.count))
        for slot in slots {
            writer.write(numbers: slot.key)
            writer.write(slot.vectorHash)
            guard writer.count > 32 << 10 else { continue }
            writer.bytes.withUnsafeBytes(append)
            writer.removeAll()
        }
        writer.bytes.withUnsafeBytes(append)
        for (codes, graph) in zip(codes, graphs) {
            codes.write(to: append)
            graph.write(to: append)
        }
    }

    private static func hash(of vectors: [VectorSpec]) -> UInt64 {
        var hash = StableHash()
        hash.combine(vectors)
        return hash.value
    }

    init(_ vectors: [VectorSpec], from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(vectors, like: Records())
        let version: UInt32 = try reader.read()
        guard (1...PointIndex.version).contains(version),
            try reader.read() == PointIndex.hash(of: vectors)
        else { throw ByteReader.Malformed() }
        isOutdated = version == 1 ? true : try reader.readFlag()
        for slot in 0..<(try reader.read(UInt32.self)) {
            slots.append(Slot(key: try reader.readNumbers(), vectorHash: try reader.read()))
            slotsByKey[slots[Int(slot)].key] = slot
        }
        for index in vectors.indices {
            try codes[index].load(from: &reader)
            try graphs[index].load(from: &reader, hasFamilies: version > 1)
            guard codes[index].count == slots.count, graphs[index].count == slots.count else {
                throw ByteReader.Malformed()
            }
        }
    }
}

extension Array where Element: BitwiseCopyable {
    /// Makes room for more elements, in huge pages if the array is large. A search reads it at random
    /// places, and would otherwise spend much of its time translating addresses.
    mutating func makeRoom(for more: Int) {
        guard count + more > capacity else { return }
        var larger: Self = []
        larger.reserveCapacity(Swift.max(count + more, 2 * count))
        let sizeBytes: Int = larger.capacity * MemoryLayout<Element>.stride
        if sizeBytes >= 16 << 20 {
            larger.withUnsafeMutableBytes { kraft_prefer_huge_pages($0.baseAddress, sizeBytes) }
        }
        larger += self
        self = larger
    }

    /// Writes the count and the elements, in the form that `ByteReader.readNumbers` reads.
    func write(to append: (UnsafeRawBufferPointer) -> Void) {
        Swift.withUnsafeBytes(of: UInt32(count).littleEndian, append)
        withUnsafeBytes(append)
    }
}

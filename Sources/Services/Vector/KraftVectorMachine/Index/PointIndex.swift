import KraftMachines

/// The search index for one state of a vector shard. It isn't replicated: each replica's
/// `ShardCache` builds its own. For each of the collection's vectors it has `Codes` (quantized
/// copies) and a `Graph` (HNSW), and it has a `FieldIndex` for each indexed payload field. All of
/// them refer to points by slot number.
///
/// A key gets a further slot whenever its vectors change. Slots are never removed, because the
/// graphs route through them. `ShardCache` rebuilds the index when too many slots have no point.
struct PointIndex {
    private struct Slot {
        let key: [UInt8]
        let vectorHash: UInt64
        /// Nil if the key has no point now, or one with other vectors.
        var point: StoredPoint?
    }

    /// Up to this many candidates of a filter are always scanned, whatever the size of the shard.
    private static let scanLimit = 1_000
    private static let format: UInt32 = 1

    private let vectors: [VectorSpec]
    /// The state of the shard that the index reflects.
    private(set) var base = Records<StoredPoint>()
    /// Only grows. Of the slots of one key, only the last can have a point.
    private var slots: [Slot] = []
    /// The last slot of each key. `slots[slotsByKey[key]].key == key`.
    private var slotsByKey: [[UInt8]: UInt32] = [:]
    /// One element for each of `vectors`, with exactly one row for each slot.
    private var codes: [Codes]
    /// One element for each of `vectors`, with exactly one node for each slot.
    private var graphs: [Graph]
    /// May lag behind the slots: each has `end <= slots.count`.
    private var fields: [FieldIndex] = []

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

    var fieldBytes: Int { fields.reduce(0) { $0 + $1.memoryBytes } }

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
        if let last { slots[last].point = nil }
        guard let point = change.new else { return }
        let hash = point.vectorHash
        let index = last.flatMap { slots[$0].vectorHash == hash ? $0 : nil } ?? slots.count
        if index == slots.count {
            slots.append(Slot(key: key, vectorHash: hash))
            slotsByKey[key] = UInt32(index)
            for each in vectors.indices {
                let vector = point.vector(each, of: vectors)
                codes[each].append(vector)
                codes[each].withRuler(nil) { graphs[each].append(vector == nil ? nil : $0) }
            }
        }
        slots[index].point = point
        for each in fields.indices { fields[each].add(point, at: UInt32(index)) }
    }

    /// Replaces `base` by equal records, so that the index and the shard share their memory.
    mutating func share(_ records: Records<StoredPoint>) { base = records }

    /// Takes one step towards having exactly these field indexes. Returns false if they are
    /// complete.
    mutating func tendFields(_ wanted: [IndexedField]) -> Bool {
        precondition(
            fields.allSatisfy { $0.end <= slots.count },
            "a field's index can't be ahead of the slots")
        fields.removeAll { !wanted.contains($0.field) || $0.staleCount > slots.count }
        fields += wanted.filter { field in !fields.contains { $0.field == field } }.map(
            FieldIndex.init)
        guard let index = fields.firstIndex(where: { $0.end < slots.count }) else { return false }
        for slot in slots.indices.dropFirst(Int(fields[index].end)).prefix(1_000) {
            fields[index].add(slots[slot].point, at: UInt32(slot))
        }
        return true
    }

    // MARK: Searching

    /// Slots that include every match of the filter; nil if no field index narrows it enough.
    private func candidates(for filter: Filter?) -> Set<UInt32>? {
        let found = filter?.narrowed { condition -> [UInt32]? in
            for field in fields {
                if let found = field.candidates(for: condition) {
                    // Slots that the field index hasn't reached yet may match too.
                    return found + (field.end..<UInt32(slots.count))
                }
            }
            return nil
        }
        return found.flatMap {
            $0.count <= max(PointIndex.scanLimit, slots.count / 8) ? Set($0) : nil
        }
    }

    func candidateKeys(for filter: Filter) -> [[UInt8]]? {
        candidates(for: filter)?.map { slots[Int($0)].key }
    }

    /// Adds the nearest indexed points to a search. It scans the filter's candidates if they are
    /// few, and otherwise uses the graph. If the graph doesn't help, it scans all slots.
    ///
    /// - `changed`: the keys to leave out, because their points have changed since `base`.
    func run(_ search: inout Search, without changed: [[UInt8]]) {
        precondition(
            codes[search.query.vectorIndex].count == slots.count, "each slot must have one code")
        precondition(
            graphs[search.query.vectorIndex].count == slots.count, "each slot must be in the graph")
        let hidden = Set(changed.compactMap { slotsByKey[$0] })
        let probe = codes[search.query.vectorIndex].probe(search.query.vector[...])
        codes[search.query.vectorIndex].withRuler(probe) { ruler in
            if let candidates = candidates(for: search.filter) {
                scan(Array(candidates), &search, hidden, ruler)
            } else if !walk(&search, hidden, ruler, probe) {
                for start in stride(from: 0, to: slots.count, by: 1_024) {
                    scan(
                        Array(UInt32(start)..<UInt32(min(start + 1_024, slots.count))), &search,
                        hidden, ruler)
                }
            }
        }
    }

    /// Searches the graph. Returns false, having found nothing, if a scan would be better.
    private func walk(
        _ search: inout Search, _ hidden: Set<UInt32>, _ ruler: Ruler, _ probe: Codes.Probe
    ) -> Bool {
        let (index, limit) = (search.query.vectorIndex, search.query.limit)
        var effort = max(search.query.effort, limit)
        let needed = max(limit, effort / 2)
        // A step in the graph costs about as much as scanning 30 slots.
        while search.query.effort > 0, !graphs[index].isEmpty, effort * 30 < slots.count {
            let near = graphs[index].nearest(ruler, effort: effort)
            guard let last = near.last, !codes[index].blurs(last.distance, around: probe) else {
                return false
            }
            var taken: [Graph.Neighbour] = []
            taken.reserveCapacity(near.count)
            for each in near
            where taken.count < max(needed, 2 * limit) && isUsable(each.slot, for: search, hidden) {
                taken.append(each)
            }
            guard taken.count >= needed else {
                // Too few neighbours were usable. Raise the effort in proportion, and retry.
                effort = effort * 3 / 2 * needed / max(taken.count, needed / 8 + 1) + 1
                continue
            }
            // The more dimensions there are, the more the quantization errors cancel out.
            let share = min(1, 4 / Float(vectors[index].size).squareRoot())
            for each in taken {
                let least = codes[index].least(
                    each.distance, from: ruler.head, to: ruler.moved(to: each.slot).head,
                    share: share)
                guard least <= search.bound, let point = slots[Int(each.slot)].point else {
                    continue
                }
                search.consider(slots[Int(each.slot)].key, point, isAccepted: true)
            }
            return true
        }
        return false
    }

    /// Whether a slot has a current point with the query's vector that matches the filter. Without
    /// a filter it reads no point's data, which would miss the processor's cache.
    private func isUsable(_ slot: UInt32, for search: Search, _ hidden: Set<UInt32>) -> Bool {
        guard (slots[Int(slot)].point?.mask ?? 0) >> search.query.vectorIndex & 1 == 1,
            hidden.isEmpty || !hidden.contains(slot)
        else { return false }
        guard let filter = search.filter, let point = slots[Int(slot)].point else { return true }
        return filter.matches(slots[Int(slot)].key, point)
    }

    /// Searches these slots exactly. The codes rule out most points without reading their vectors.
    private func scan(
        _ some: [UInt32], _ search: inout Search, _ hidden: Set<UInt32>, _ ruler: Ruler
    ) {
        let (codes, head) = (codes[search.query.vectorIndex], ruler.head)
        var distances = [Float](repeating: 0, count: some.count)
        ruler.measure(some, count: some.count, into: &distances)
        for (slot, rough) in zip(some, distances) {
            guard
                !(codes.least(rough, from: head, to: ruler.moved(to: slot).head, share: 1)
                    > search.bound),
                let point = slots[Int(slot)].point, !hidden.contains(slot)
            else { continue }
            search.consider(slots[Int(slot)].key, point)
        }
    }

    // MARK: Bytes

    /// Serializes the slots, codes and graphs for the cache file. The points and the field indexes
    /// are left out, and are rebuilt from the shard's state.
    func write(to append: (UnsafeRawBufferPointer) -> Void) {
        precondition(
            codes.count == vectors.count && graphs.count == vectors.count,
            "each vector must have its codes and its graph")
        var writer = ByteWriter()
        writer.write(PointIndex.format)
        writer.write(PointIndex.hash(of: vectors))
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
        guard try reader.read() == PointIndex.format,
            try reader.read() == PointIndex.hash(of: vectors)
        else { throw ByteReader.Malformed() }
        for slot in 0..<(try reader.read(UInt32.self)) {
            slots.append(Slot(key: try reader.readNumbers(), vectorHash: try reader.read()))
            slotsByKey[slots[Int(slot)].key] = slot
        }
        for index in vectors.indices {
            try codes[index].load(from: &reader)
            try graphs[index].load(from: &reader)
            guard codes[index].count == slots.count, graphs[index].count == slots.count else {
                throw ByteReader.Malformed()
            }
        }
    }
}

extension Array where Element: BitwiseCopyable {
    /// Writes the count and the elements, in the form that `ByteReader.readNumbers` reads.
    func write(to append: (UnsafeRawBufferPointer) -> Void) {
        Swift.withUnsafeBytes(of: UInt32(count).littleEndian, append)
        withUnsafeBytes(append)
    }
}

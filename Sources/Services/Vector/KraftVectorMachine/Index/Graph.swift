import KraftMachines

/// An HNSW graph (hierarchical navigable small world; Malkov and Yashunin, 2016), with which
/// `PointIndex` finds approximate nearest neighbours. Its nodes are slots, the numbers by which the
/// index refers to points. The graph has no vectors: a `Ruler` measures the distances from one
/// vector to given slots.
///
/// Nodes are never removed, so the slot of a deleted point still leads to other slots.
struct Graph {
    struct Neighbour {
        var distance: Float
        var slot: UInt32
    }

    private static let levelLimit = 8

    /// The most links of a slot on an upper level. The lowest level allows twice as many. 0 means
    /// that there is no graph; otherwise `CollectionSpec.isSound` requires 4 to 128.
    private let linkCount: Int
    private let buildEffort: Int
    /// One list of links for each slot, on the lowest level. A list is its length, followed by room
    /// for the links. `lowest.count == count * (1 + 2 * linkCount)`, and each link is below
    /// `count`.
    private var lowest: [UInt32] = []
    /// The lists of the upper levels, with those of one slot together. Each list takes `1 +
    /// linkCount` numbers, and links only to slots that are on its level.
    private var upper: [UInt32] = []
    /// Where each slot's lists begin in `upper`. Has one element for each slot.
    private var upperStarts: [UInt32] = []
    /// Where searches begin. `entry.slot < count`, and that slot has a list on `entry.level`.
    private var entry: (slot: UInt32, level: Int)?

    init(_ spec: VectorSpec) { (linkCount, buildEffort) = (spec.linkCount, spec.buildEffort) }

    var isEmpty: Bool { entry == nil }
    var count: Int { upperStarts.count }

    private func capacity(on level: Int) -> Int { level == 0 ? 2 * linkCount : linkCount }

    private func start(of slot: UInt32, on level: Int) -> Int {
        level == 0
            ? Int(slot) * (1 + 2 * linkCount)
            : Int(upperStarts[Int(slot)]) + (level - 1) * (1 + linkCount)
    }

    // MARK: Searching

    /// Approximately the `effort` slots that are nearest to the ruler's vector, the nearest first.
    func nearest(_ ruler: Ruler, effort: Int) -> [Neighbour] {
        precondition(effort > 0, "a search needs room for one candidate")
        return descend(ruler, to: 0).map { walk(ruler, from: $0, on: 0, effort: effort) } ?? []
    }

    /// Moves greedily towards the ruler's vector on each level above `bottom`. Returns the nearest
    /// slot found, or nil if the graph is empty.
    private func descend(_ ruler: Ruler, to bottom: Int) -> Neighbour? {
        guard let entry else { return nil }
        var best = Neighbour(distance: ruler.distance(to: entry.slot), slot: entry.slot)
        withUnsafeTemporaryAllocation(of: Float.self, capacity: linkCount) { distances in
            upper.withUnsafeBufferPointer { lists in
                var level = entry.level
                while level > bottom {
                    let (list, before) = (start(of: best.slot, on: level), best.slot)
                    ruler.measure(
                        lists.baseAddress.map { $0 + list + 1 }, count: Int(lists[list]),
                        into: distances.baseAddress)
                    for index in 0..<Int(lists[list]) where distances[index] < best.distance {
                        best = Neighbour(distance: distances[index], slot: lists[list + 1 + index])
                    }
                    if best.slot == before { level -= 1 }
                }
            }
        }
        return best
    }

    /// A best-first search on one level (the paper's algorithm 2). It keeps the `effort` nearest
    /// slots in a sorted pool, and follows the links of the nearest slot that it hasn't expanded
    /// yet.
    private func walk(_ ruler: Ruler, from first: Neighbour, on level: Int, effort: Int)
        -> [Neighbour]
    {
        // This bit marks a slot in the pool as expanded. `seen` has one bit for each measured slot.
        let done: UInt32 = 1 << 31
        let seen = UnsafeMutablePointer<UInt64>.allocate(capacity: count / 64 + 1)
        let slots = UnsafeMutablePointer<UInt32>.allocate(capacity: 2 * linkCount + 1)
        let distances = UnsafeMutablePointer<Float>.allocate(capacity: 2 * linkCount)
        defer { _ = (seen.deallocate(), slots.deallocate(), distances.deallocate()) }
        seen.initialize(repeating: 0, count: count / 64 + 1)
        seen[Int(first.slot >> 6)] = 1 &<< UInt64(first.slot)
        return Array(unsafeUninitializedCapacity: effort + 1) { buffer, size in
            guard let pool = buffer.baseAddress else { return }
            (pool[0], size) = (first, 1)
            var cursor = 0
            (level == 0 ? lowest : upper).withUnsafeBufferPointer { lists in
                while cursor < size {
                    let list = start(of: pool[cursor].slot, on: level)
                    pool[cursor].slot |= done
                    // Collect the unseen neighbours without a branch, and measure them together.
                    var fresh = 0
                    for index in 0..<Int(lists[list]) {
                        let slot = lists[list &+ 1 &+ index]
                        let (word, bit) = (Int(slot >> 6), UInt64(1) &<< UInt64(slot))
                        slots[fresh] = slot
                        fresh &+= seen[word] & bit == 0 ? 1 : 0
                        seen[word] |= bit
                    }
                    ruler.measure(slots, count: fresh, into: distances)
                    for each in 0..<fresh
                    where size < effort || distances[each] < pool[size &- 1].distance {
                        var index = size
                        while index > 0, pool[index &- 1].distance > distances[each] {
                            pool[index] = pool[index &- 1]
                            index &-= 1
                        }
                        pool[index] = Neighbour(distance: distances[each], slot: slots[each])
                        (size, cursor) = (min(size &+ 1, effort), min(cursor, index))
                    }
                    while cursor < size, pool[cursor].slot & done != 0 { cursor &+= 1 }
                }
            }
            for index in 0..<size { pool[index].slot &= ~done }
        }
    }

    // MARK: Building

    mutating func reserve(_ count: Int) { lowest.reserveCapacity(count * (1 + 2 * linkCount)) }

    /// Adds the next slot, and links it with its nearest neighbours (the paper's algorithm 1).
    ///
    /// - `ruler`: nil leaves the slot without links, for a point that lacks the vector.
    mutating func append(_ ruler: Ruler?) {
        precondition(
            lowest.count == count * (1 + 2 * linkCount),
            "each slot must have one list on the lowest level")
        let slot = UInt32(count)
        upperStarts.append(UInt32(upper.count))
        lowest += repeatElement(0, count: 1 + 2 * linkCount)
        guard let ruler = ruler?.moved(to: slot), linkCount > 0 else { return }
        let top = level(of: slot)
        upper += repeatElement(0, count: top * (1 + linkCount))
        defer { if top > entry?.level ?? -1 { entry = (slot, top) } }
        guard var nearest = descend(ruler, to: top) else { return }
        for level in (0...min(top, entry?.level ?? 0)).reversed() {
            let found = walk(ruler, from: nearest, on: level, effort: buildEffort)
            let chosen = selectNeighbours(found, limit: linkCount, ruler)
            setLinks(of: slot, on: level, to: chosen)
            for other in chosen { link(other, to: slot, on: level, ruler) }
            nearest = found[0]
        }
    }

    /// A slot's top level, derived from its hash. One in `linkCount` of each level's slots is on
    /// the next level too.
    private func level(of slot: UInt32) -> Int {
        var hash = StableHash()
        hash.combine(slot)
        return sequence(first: hash.value) { $0 / UInt64(linkCount) }.prefix(Graph.levelLimit)
            .prefix { $0 % UInt64(linkCount) == 0 }.count
    }

    /// Chooses a slot's links (the paper's algorithm 4). It skips a candidate that is nearer to a
    /// chosen neighbour than to the slot itself, so that the links lead in all directions.
    private func selectNeighbours(_ sorted: [Neighbour], limit: Int, _ ruler: Ruler) -> [UInt32] {
        var chosen: [UInt32] = []
        chosen.reserveCapacity(limit)
        for candidate in sorted where chosen.count < limit {
            let from = ruler.moved(to: candidate.slot)
            if !chosen.contains(where: { from.distance(to: $0) < candidate.distance }) {
                chosen.append(candidate.slot)
            }
        }
        return chosen
    }

    /// Adds a link from `slot` to `other`. If the list overflows, its links are selected again.
    private mutating func link(_ slot: UInt32, to other: UInt32, on level: Int, _ ruler: Ruler) {
        let list = start(of: slot, on: level)
        var links =
            level == 0
            ? Array(lowest[(list + 1)...].prefix(Int(lowest[list])))
            : Array(upper[(list + 1)...].prefix(Int(upper[list])))
        links.append(other)
        if links.count > capacity(on: level) {
            var distances = [Float](repeating: 0, count: links.count)
            ruler.moved(to: slot).measure(links, count: links.count, into: &distances)
            let sorted = zip(distances, links).map(Neighbour.init).sorted {
                $0.distance < $1.distance
            }
            links = selectNeighbours(sorted, limit: capacity(on: level), ruler)
        }
        setLinks(of: slot, on: level, to: links)
    }

    private mutating func setLinks(of slot: UInt32, on level: Int, to links: [UInt32]) {
        let list = start(of: slot, on: level)
        func set(_ lists: inout [UInt32]) {
            lists[list] = UInt32(links.count)
            lists.replaceSubrange((list + 1)..<(list + 1 + links.count), with: links)
        }
        if level == 0 { set(&lowest) } else { set(&upper) }
    }

    // MARK: Bytes

    func write(to append: (UnsafeRawBufferPointer) -> Void) {
        precondition(entry.map { $0.slot < count } ?? true, "the entry must be a slot of the graph")
        for numbers in [
            lowest, upper, upperStarts, entry.map { [$0.slot, UInt32($0.level)] } ?? [],
        ] { numbers.write(to: append) }
    }

    /// Reads a saved graph, and validates every link, because searches don't check bounds.
    mutating func load(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (lowest, upper, upperStarts) = (
            try reader.readNumbers(), try reader.readNumbers(), try reader.readNumbers()
        )
        let top: [UInt32] = try reader.readNumbers()
        entry = top.count == 2 ? (top[0], Int(top[1])) : nil
        let ends = (upperStarts.dropFirst() + [UInt32(upper.count)]).map(Int.init)
        func has(_ slot: UInt32, _ level: Int) -> Bool {
            slot < count
                && (level == 0
                    || start(of: slot, on: level + 1) <= min(ends[Int(slot)], upper.count))
        }
        guard lowest.count == count * (1 + 2 * linkCount), entry.map(has) ?? true else {
            throw ByteReader.Malformed()
        }
        for slot in 0..<UInt32(count) {
            for level in (0...Graph.levelLimit).prefix(while: { has(slot, $0) }) {
                let (lists, list) = (level == 0 ? lowest : upper, start(of: slot, on: level))
                guard lists[list] <= capacity(on: level),
                    lists[(list + 1)...].prefix(Int(lists[list])).allSatisfy({ has($0, level) })
                else { throw ByteReader.Malformed() }
            }
        }
    }
}

import CKraftVectors
import KraftMachines

/// An HNSW graph (hierarchical navigable small world; Malkov and Yashunin, 2016), with which
/// `PointIndex` finds approximate nearest neighbours. Its nodes are slots, the numbers by which the
/// index refers to points. The graph has no vectors: a `Ruler` measures the distances from one
/// vector to given slots.
///
/// Nodes are never removed, so the slot of a deleted point still leads to other slots.
///
/// Real data has points that would spoil the links of the others. Copies and near copies of a vector
/// would fill each other's lists, so only the first is linked, and the others are its `Family`. A hub
/// is near to everything, so it may not replace other links: see `Ruler.isHub`.
struct Graph {
    struct Neighbour {
        var distance: Float
        var slot: UInt32
    }

    /// The slots that have no links, because their vectors are almost that of a slot in the graph.
    struct Family {
        var members: [UInt32] = []
        /// The largest `Ruler.gap` between a member and that slot.
        var radius: Float = 0
    }

    private static let levelLimit = 8
    /// A vector is a near copy if it is this much nearer to one slot than to its 16th neighbour.
    private static let copyRatio: Float = 4
    /// Further near copies are linked, because a search scans a family. Exact copies have no limit.
    private static let familyLimit: Int = 1_024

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
    private var families: [UInt32: Family] = [:]
    /// One bit for each slot, set if it has a family. This saves most lookups.
    private var heads: [UInt64] = []
    /// The slots that have no links because no link would lead to them or from them: a cosine's zeros,
    /// and outliers with far larger dot products than all others. A search measures them all.
    private(set) var loose: [UInt32] = []

    /// With few dimensions, any point is much nearer to one neighbour than to its 16th.
    private let hasNearCopies: Bool

    init(_ spec: VectorSpec) {
        (linkCount, buildEffort, hasNearCopies) = (spec.linkCount, spec.buildEffort, spec.size >= 8)
    }

    var isEmpty: Bool { entry == nil }
    var count: Int { upperStarts.count }

    private func capacity(on level: Int) -> Int { level == 0 ? 2 * linkCount : linkCount }

    private func start(of slot: UInt32, on level: Int) -> Int {
        level == 0
            ? Int(slot) * (1 + 2 * linkCount)
            : Int(upperStarts[Int(slot)]) + (level - 1) * (1 + linkCount)
    }

    func isLinked(_ slot: UInt32) -> Bool { lowest[start(of: slot, on: 0)] > 0 }

    func family(of slot: UInt32) -> Family? {
        heads[Int(slot >> 6)] >> UInt64(slot & 63) & 1 == 1 ? families[slot] : nil
    }

    // MARK: Searching

    /// Approximately the `effort` slots that are nearest to the ruler's vector, the nearest first.
    ///
    /// - `avoided`: a slot that the search treats as missing, unless it begins there.
    func nearest(_ ruler: Ruler, effort: Int, avoiding avoided: UInt32? = nil) -> [Neighbour] {
        precondition(effort > 0, "a search needs room for one candidate")
        return descend(ruler, to: 0, avoiding: avoided).map {
            walk(ruler, from: $0, on: 0, effort: effort, avoiding: avoided)
        } ?? []
    }

    /// Moves greedily towards the ruler's vector on each level above `bottom`. Returns the nearest
    /// slot found, or nil if the graph is empty.
    private func descend(_ ruler: Ruler, to bottom: Int, avoiding avoided: UInt32? = nil)
        -> Neighbour?
    {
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
                    for index in 0..<Int(lists[list])
                    where distances[index] < best.distance && lists[list + 1 + index] != avoided {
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
    private func walk(
        _ ruler: Ruler, from first: Neighbour, on level: Int, effort: Int,
        avoiding avoided: UInt32? = nil
    )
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
        if let avoided { seen[Int(avoided >> 6)] |= 1 &<< UInt64(avoided) }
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
                        // Its links are probably needed soon.
                        if level == 0,
                            let links = lists.baseAddress?.advanced(
                                by: start(of: slots[each], on: 0))
                        {
                            kraft_prefetch(links)
                            kraft_prefetch(links + 16)
                        }
                        (size, cursor) = (min(size &+ 1, effort), min(cursor, index))
                    }
                    while cursor < size, pool[cursor].slot & done != 0 { cursor &+= 1 }
                }
            }
            for index in 0..<size { pool[index].slot &= ~done }
        }
    }

    // MARK: Building

    mutating func reserve(_ count: Int) { lowest.makeRoom(for: count * (1 + 2 * linkCount)) }

    /// Adds the next slot, and links it with its nearest neighbours (the paper's algorithm 1).
    ///
    /// - `ruler`: nil leaves the slot without links, for a point that lacks the vector.
    /// - `isZero`: the slot goes into `loose` instead.
    mutating func append(_ ruler: Ruler?, isZero: Bool) {
        precondition(
            lowest.count == count * (1 + 2 * linkCount),
            "each slot must have one list on the lowest level")
        let slot = UInt32(count)
        upperStarts.append(UInt32(upper.count))
        lowest.makeRoom(for: 1 + 2 * linkCount)
        lowest += repeatElement(0, count: 1 + 2 * linkCount)
        if slot & 63 == 0 { heads.append(0) }
        guard let ruler = ruler?.moved(to: slot), linkCount > 0 else { return }
        guard !isZero else { return loose.append(slot) }
        let near: [Neighbour] = place(slot, upTo: level(of: slot), ruler)
        guard near.count == 16 else { return }
        for each in near { thinFamily(of: each.slot, spacing: near[15].distance, ruler) }
    }

    /// Links the ruler's slot, or adds it to a family or to `loose`. If it is linked, the result has its
    /// nearest slots with their `Ruler.gap`.
    ///
    /// - `former`: the slot whose family it has left.
    private mutating func place(
        _ slot: UInt32, upTo top: Int, leaving former: UInt32? = nil, _ ruler: Ruler
    )
        -> [Neighbour]
    {
        // The candidates for each level, the lowest level first.
        var candidates: [[Neighbour]] = []
        if let first = descend(ruler, to: top) {
            for level in (0...min(top, entry?.level ?? 0)).reversed() {
                let found = walk(
                    ruler, from: candidates.first?[0] ?? first, on: level, effort: buildEffort)
                candidates.insert(found, at: 0)
            }
        }
        let near: [Neighbour] = ruler.byGap(candidates.first ?? [], count: 16)
        if let original = original(among: near, ruler), original.slot != former {
            add(slot, toFamilyOf: original.slot, gap: original.distance)
            return []
        }
        if loose.count < Graph.familyLimit, let usual = candidates.first?.dropFirst(15).first,
            ruler.isOutlier(beside: usual.slot)
        {
            loose.append(slot)
            return []
        }
        upper += repeatElement(0, count: top * (1 + linkCount))
        for (level, found) in candidates.enumerated() {
            let chosen = selectNeighbours(found, limit: linkCount, ruler)
            setLinks(of: slot, on: level, to: chosen)
            for other in chosen { link(other, to: slot, on: level, ruler) }
        }
        if top > entry?.level ?? -1 { entry = (slot, top) }
        return near
    }

    /// The first points of a cluster look like near copies of each other. Once the cluster has filled, a
    /// search may not come by their family, so the members that aren't near any more are placed again.
    ///
    /// - `spacing`: the gap between a slot nearby and its 16th neighbour.
    private mutating func thinFamily(of head: UInt32, spacing: Float, _ ruler: Ruler) {
        guard let family = family(of: head), family.radius > spacing else { return }
        let from: Ruler = ruler.moved(to: head)
        families[head] = nil
        for member in family.members {
            let gap: Float = from.gap(Neighbour(distance: from.distance(to: member), slot: member))
            if gap * Graph.copyRatio < spacing || from.isCopy(of: member) {
                add(member, toFamilyOf: head, gap: from.isCopy(of: member) ? 0 : gap)
            } else {
                _ = place(member, upTo: 0, leaving: head, ruler.moved(to: member))
            }
        }
    }

    /// The slot of which the ruler's vector is a copy or a near copy, with their `Ruler.gap`.
    private func original(among near: [Neighbour], _ ruler: Ruler) -> Neighbour? {
        guard !near.isEmpty else { return nil }
        if ruler.isCopy(of: near[0].slot) { return near[0] }
        guard hasNearCopies, near.count == 16,
            near[0].distance * Graph.copyRatio < near[15].distance,
            family(of: near[0].slot)?.members.count ?? 0 < Graph.familyLimit
        else { return nil }
        return near[0]
    }

    private mutating func add(_ slot: UInt32, toFamilyOf head: UInt32, gap: Float) {
        heads[Int(head >> 6)] |= 1 &<< UInt64(head)
        families[head, default: Family()].members.append(slot)
        let radius: Float = max(gap, families[head]?.radius ?? 0)
        families[head]?.radius = radius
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
    /// chosen neighbour than to the slot itself, so that the links lead in all directions. The ruler
    /// measures from that slot.
    private func selectNeighbours(_ sorted: [Neighbour], limit: Int, _ ruler: Ruler) -> [UInt32] {
        var chosen: [UInt32] = []
        chosen.reserveCapacity(limit)
        for candidate in sorted where chosen.count < limit {
            let from = ruler.moved(to: candidate.slot)
            if !chosen.contains(where: {
                from.distance(to: $0) < candidate.distance && !ruler.isHub($0, between: from)
            }) {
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
            let ruler: Ruler = ruler.moved(to: slot)
            ruler.measure(links, count: links.count, into: &distances)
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
        loose.write(to: append)
        families.sorted { $0.key < $1.key }.flatMap { head, family in
            family.members.flatMap { [$0, head, family.radius.bitPattern] }
        }.write(to: append)
    }

    /// Reads a saved graph, and validates every link, because searches don't check bounds.
    ///
    /// - `hasFamilies`: false for a file of the first format.
    mutating func load(from reader: inout ByteReader, hasFamilies: Bool) throws(ByteReader
        .Malformed)
    {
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
        heads = Array(repeating: 0, count: (count + 63) / 64)
        guard hasFamilies else { return }
        loose = try reader.readNumbers()
        let members: [UInt32] = try reader.readNumbers()
        var unlinked: Set<UInt32> = []
        func check(_ slot: UInt32) throws(ByteReader.Malformed) {
            guard slot < count, !isLinked(slot), unlinked.insert(slot).inserted else {
                throw ByteReader.Malformed()
            }
        }
        for slot in loose { try check(slot) }
        for index in stride(from: 0, to: members.count - 2, by: 3) {
            try check(members[index])
            guard members[index + 1] < count else { throw ByteReader.Malformed() }
            add(
                members[index], toFamilyOf: members[index + 1],
                gap: Float(bitPattern: members[index + 2]))
        }
    }
}

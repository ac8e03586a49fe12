import KraftBodies
import KraftMachines
import KraftSeeds
import Synchronization
import Testing

@testable import KraftVectorMachine

/// Draws payloads and filters from a few values that are easily confused.
private struct Payloads {
    static let types = ["keyword", "integer", "float", "bool", "uuid", "datetime", "text"]
    static let fields = types.map { IndexedField($0, type: $0) }
    static let names = types + ["unindexed"]
    static let dates: [JSON] = ["1970-01-01", "2024-2-9", "2024-02-09T00:00:00Z", "9000-01-01"]
    static let texts: [JSON] = ["", "red", "Fox", "red fox"]
    static let terms: [JSON] = [
        0, 1, true, false, "red", "Fox", "550E8400E29B41D4A716446655440000",
        "550e8400-e29b-41d4-a716-446655440000",
    ]
    static let numbers: [JSON] = [
        -3, 0, 1, .raw("1.0"), .raw("-0.0"), .number(1.5), .number(0x1p53), 9_007_199_254_740_993,
        .integer(.min), .integer(.max), .unsigned(.max),
    ]
    static let others: [JSON] = [.null, [], [:]]

    var random = SeededRandom(seed: 75, stream: 0)

    mutating func value() -> JSON {
        if random.chance(200) { return .array([value(), value()]) }
        if random.chance(200) { return .integer(Int64(random.below(2_000) - 1_000)) }
        let kinds: [[JSON]] = [Self.dates, Self.texts, Self.terms, Self.numbers, Self.others]
        return random.pick(kinds[random.below(kinds.count)])
    }

    mutating func payload() -> JSON {
        .object(
            Self.names.compactMap { random.chance(800) ? .init(name: $0, value: value()) : nil })
    }

    mutating func filter(depth: Int = 0) -> JSON {
        let count = random.pick([0, 1, 1, 1, 2, 2, 3])
        let parts = JSON.array((0..<count).map { _ in condition(depth: depth) })
        switch random.below(5) {
        case 0: return ["should": parts]
        case 1: return ["must_not": parts]
        case 2:
            return [
                "min_should": ["conditions": parts, "min_count": .integer(Int64(random.below(3)))]
            ]
        default: return ["must": parts]
        }
    }

    private mutating func condition(depth: Int) -> JSON {
        let key = JSON.string(random.pick(Self.names))
        let terms = JSON.array((0..<random.below(3)).map { _ in random.pick(Self.terms) })
        let bounds = random.chance(300) ? Self.dates : Self.numbers
        let (low, high, text): (JSON, JSON, JSON) = (
            random.pick(bounds), random.pick(bounds), random.pick(Self.texts)
        )
        switch random.below(depth < 2 ? 9 : 8) {
        case 0: return ["key": key, "match": ["any": terms]]
        case 1: return ["key": key, "match": ["except": terms]]
        case 2: return ["key": random.chance(800) ? "text" : key, "match": ["text": text]]
        case 3: return ["key": key, "range": ["gt": low, "lte": high]]
        case 4: return ["key": key, "range": ["gte": low, "lt": high]]
        case 5: return ["is_empty": ["key": key]]
        case 6: return ["is_null": ["key": key]]
        case 7: return ["has_id": [1, 2, 3, 500]]
        default: return filter(depth: depth + 1)
        }
    }

    mutating func query(_ work: ShardQuery.Work) -> ShardQuery {
        var query = ShardQuery(work)
        (query.vector, query.limit, query.wantsPayloads) = (
            random.vector(2), random.pick([1, 10, 200]), true
        )
        if random.chance(900) { query.filter = Array(filter().text.utf8) }
        if random.chance(700) { query.extras.fields = Self.fields }
        if work == .list, random.chance(800) {
            query.extras.order = PointOrder(
                by: random.pick(Self.names), isDescending: random.chance(500),
                from: OrderValue(value()))
        }
        return query
    }
}

@Suite struct FieldIndexTests {
    private final class Memory: Sendable {
        let budget = Mutex(IndexBudget.unlimited)
    }

    @Test(arguments: [false, true])
    func `answers with and without indexes are equal on random payloads`(hasTenants: Bool) {
        var (rig, payloads) = (Rig(size: 2, count: 0), Payloads())
        rig.shard = VectorShard([rig.spec]) { Payloads.fields }
        for round in 0..<4 {
            let earlier = rig.shard
            for _ in 0..<(round == 0 ? 2_500 : 200) {
                let id = UInt64(rig.random.below(1_500))
                let key =
                    hasTenants ? [2, UInt8(id % 3)] + PointID(id / 3).bytes : PointID(id).bytes
                var point = StoredPoint()
                (point.floats, point.mask) = (rig.vector(), 1)
                point.json = payloads.payload()
                let actions: [PointCommand.Action] =
                    round == 0 ? [.put] : [.put, .setPayload, .delete]
                rig.apply(PointCommand(rig.random.pick(actions), key, point))
            }
            // The indexes are partly built, then current, then behind, and then ahead.
            if round == 0 { for _ in 0..<4 { _ = rig.shard.tendCache(file: rig.disk.file) } }
            if round % 2 == 1 { rig.settle() }
            let view = round == 3 ? earlier : rig.shard
            let works: [ShardQuery.Work] = [.count, .count, .list, .list, .search]
            for work in repeatElement(works, count: 6).joined() {
                var query = payloads.query(work)
                query.keysAreIDs = !hasTenants
                let (ours, right) = (view.answer(query), rig.twin(of: view).answer(query))
                let what: Comment =
                    "\(String(decoding: query.filter, as: UTF8.self)) \(query.extras)"
                #expect(!ours.isUnreadable && ours.count == right.count, what)
                #expect(ours.hits.map(\.key) == right.hits.map(\.key), what)
                #expect(ours.hits.map(\.point.payload) == right.hits.map(\.point.payload), what)
            }
            #expect(rig.shard.cache.slotCount > 1_000)
        }
    }

    @Test func `an order reads only its first points, and a broad count reads none`() throws {
        let rig = Rig(size: 2, count: 1_200)
        rig.settle()
        let (cache, records) = (rig.shard.cache, rig.shard.records)
        let filter = try Filter(["must_not": ["key": "n", "range": ["gt": 60]]])
        let order = PointOrder(by: "n", isDescending: true, from: nil)
        #expect(cache.firstKeys(10, in: order, matching: filter, of: records)?.count == 10)
        let counted = try #require(cache.count(filter, in: records))
        #expect(counted.certain > 600 && counted.unsure.isEmpty)
    }

    @Test(arguments: [1_000, 3_000])
    func `an index waits for memory, whether it comes before its points or after them`(
        pointsBefore: UInt64
    ) throws {
        let memory = Memory()
        var rig = Rig(size: 2, count: 0)
        rig.shard = VectorShard(
            [rig.spec], indexes: { [IndexedField("t", type: "text")] },
            budget: { memory.budget.withLock { $0 } })
        let filter = try Filter(["must": ["key": "t", "match": ["text": "word"]]])
        /// Returns what the index counts, on a node whose only data is that index.
        func settle(limitBytes: Int) -> Int? {
            let rest = rig.twin(of: rig.shard).cache.memoryBytes(pointCount: 1_000)
            repeat {
                let used = rig.shard.cache.memoryBytes(pointCount: 1_000) - rest
                memory.budget.withLock {
                    $0 = IndexBudget(dataBytes: used, limitBytes: limitBytes, isFull: false)
                }
            } while rig.shard.tendCache(file: rig.disk.file) == .zero
            return rig.shard.cache.count(filter, in: rig.shard.records)?.certain
        }
        for id in 0..<pointsBefore { rig.put(id) }
        #expect(settle(limitBytes: 40_000) == (pointsBefore == 1_000 ? 1_000 : nil))
        for id in pointsBefore..<3_000 { rig.put(id) }
        #expect(settle(limitBytes: 40_000) == nil)
        let health = try #require(rig.shard.answer(ShardQuery(.stats)).health)
        #expect(health.lacksMemory && !health.isBusy)
        #expect(settle(limitBytes: 120_000) == 3_000)
        #expect(!rig.shard.cache.health.lacksMemory)
    }

    @Test func `sorted slots agree with a sorted array while their pages split and go`() {
        var random = SeededRandom(seed: 1, stream: 0)
        var (sorted, model) = (SortedSlots<Int>(), Set<Int>())
        for permille in [900, 500, 0] {
            for _ in 0..<6_000 {
                let (pair, isPresent) = (random.below(3_000), random.chance(permille))
                sorted.set(pair / 100, UInt32(pair % 100), isPresent: isPresent)
                if isPresent { model.insert(pair) } else { model.remove(pair) }
            }
            let pairs = model.sorted()
            for start in -1...30 {
                for isDescending in [false, true] {
                    var found: [Int] = []
                    sorted.visit(from: start, isDescending: isDescending) { key, slot in
                        found.append(100 * key + Int(slot))
                        return true
                    }
                    let right = pairs.filter {
                        isDescending ? $0 / 100 <= start : $0 / 100 >= start
                    }
                    if isDescending { found.reverse() }
                    #expect(found == right)
                }
            }
        }
        for pair in model { sorted.set(pair / 100, UInt32(pair % 100), isPresent: false) }
        #expect(sorted.memoryBytes == 0)
    }
}

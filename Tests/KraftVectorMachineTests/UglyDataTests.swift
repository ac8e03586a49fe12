import KraftMachines
import KraftSeeds
import Synchronization
import Testing

@testable import KraftVectorMachine

/// Vectors like the embeddings of texts: each is about two of some topics.
private struct Texts {
    var random = SeededRandom(seed: 3, stream: 0)
    var topics: [[Float]] = []

    init() { topics = (0..<60).map { _ in random.vector(96) } }

    mutating func next() -> [Float] {
        let (first, second, noise) = (random.pick(topics), random.pick(topics), random.vector(96))
        return noise.indices.map { first[$0] + second[$0] + 1.4 * noise[$0] }
    }
}

extension Rig {
    fileprivate func stored(_ vector: [Float]) -> [Float] {
        let length = spec.distance == .cosine ? vector.reduce(0) { $0 + $1 * $1 }.squareRoot() : 1
        return vector.map { length > 0 ? $0 / length : 0 }
    }

    fileprivate mutating func fill(with vectors: [[Float]]) {
        for (id, vector) in vectors.enumerated() {
            var point = StoredPoint()
            (point.floats, point.mask) = (stored(vector), 1)
            apply(PointCommand(.put, PointID(UInt64(id)).bytes, point))
        }
        settle()
    }

    /// A point as near as the tenth counts.
    fileprivate func recall(of queries: [[Float]], adapts: Bool) -> Double {
        var query = ShardQuery(.search)
        (query.limit, query.effort, query.adaptsEffort) = (10, 64, adapts)
        let found = queries.reduce(0) { count, vector in
            query.vector = stored(vector)
            let (ours, right) = (shard.answer(query).hits, twin(of: shard).answer(query).hits)
            #expect(Set(ours.map(\.key)).count == 10)
            return count + ours.count { $0.distance <= right[9].distance }
        }
        return Double(found) / Double(10 * queries.count)
    }
}

@Suite struct UglyDataTests {
    enum Kind: CaseIterable { case zeros, copies, nearCopies, outliers, unequalLengths, sorted }

    @Test(
        arguments: VectorDistance.allCases.prefix(SearchSize.halved(VectorDistance.allCases.count)),
        Kind.allCases)
    func `odd points don't spoil the search for others`(distance: VectorDistance, kind: Kind) {
        var texts = Texts()
        var points = (0..<2_500).map { _ in texts.next() }
        var odd: [[Float]] = []
        switch kind {
        case .zeros: odd = Array(repeating: points[0].map { 0 * $0 }, count: 10)
        case .copies: odd = (0..<1_000).map { points[$0 % 5] }
        case .nearCopies:
            odd = (0..<1_000).map { zip(points[$0 % 5], texts.next()).map { $0 + $1 / 20 } }
        case .outliers: odd = points.prefix(10).map { $0.map { 1e6 * $0 } }
        case .unequalLengths:
            points = points.enumerated().map { id, each in each.map { $0 * Float(1 + id % 30) / 15 }
            }
        case .sorted: points.sort { $0[0] < $1[0] }
        }
        for vector in odd { points.insert(vector, at: texts.random.below(points.count)) }
        var rig = Rig(distance, size: 96, count: 0)
        rig.fill(with: points)
        let queries = (0..<40).map { _ in texts.next() } + odd.prefix(2)
        #expect(rig.recall(of: queries, adapts: true) >= 0.98)
        // The graph itself is sound, too.
        #expect(rig.recall(of: queries, adapts: false) >= 0.9)
        #expect(
            rig.shard.answer(ShardQuery(.stats)).health.map { $0.recall >= 0.99 && !$0.isBusy }
                == true)
    }

    @Test func `the first points of a tight cluster are found after it has filled`() {
        var (rig, texts) = (Rig(.euclid, size: 96, count: 0), Texts())
        var points = (0..<500).map { _ in texts.next() }
        points += (0..<4_000).map { _ in zip(points[0], texts.next()).map { $0 + $1 / 10 } }
        rig.fill(with: points)
        #expect(rig.recall(of: Array(points[500..<540]), adapts: false) >= 0.9)
    }

    @Test func `a zero is found when it is nearer than the other points`() {
        var (rig, texts) = (Rig(.cosine, size: 96, count: 0), Texts())
        rig.fill(with: (0..<2_500).map { id in texts.next().map { id % 800 == 7 ? 0 : abs($0) } })
        var query = ShardQuery(.search)
        (query.limit, query.effort, query.vector) = (
            4, 64, rig.stored(Array(repeating: -1, count: 96))
        )
        #expect(rig.shard.answer(query).hits.map(\.id) == [7, 807, 1_607, 2_407])
    }

    @Test func `the usual effort rises on data that suits no graph`() {
        var (rig, random) = (Rig(.euclid, size: 96, count: 0), SeededRandom(seed: 1, stream: 0))
        rig.fill(with: (0..<6_000).map { _ in random.vector(96) })
        let queries = (0..<40).map { _ in random.vector(96) }
        #expect(
            rig.recall(of: queries, adapts: false) < 0.95
                && rig.recall(of: queries, adapts: true) > 0.98)
    }

    @Test func `a graph is built when its settings ask for one, and the shard is busy until then`()
    {
        final class Links: Sendable { let count = Atomic(0) }
        var rig = Rig(count: 1_200)
        let (links, spec, records) = (Links(), rig.spec, rig.shard.records)
        rig.shard = VectorShard(
            [spec], indexes: { [] },
            graphs: {
                var spec = spec
                spec.linkCount = links.count.load(ordering: .relaxed)
                return [spec]
            })
        rig.shard.records = records
        rig.settle()
        let sizeBytes = rig.shard.cache.memoryBytes(pointCount: 1_200)
        links.count.store(16, ordering: .relaxed)
        #expect(rig.shard.cache.health.isBusy)
        rig.settle()
        #expect(!rig.shard.cache.health.isBusy && rig.recall(effort: 32) > 0.95)
        #expect(rig.shard.cache.memoryBytes(pointCount: 1_200) > sizeBytes)
    }

    @Test func `a bad graph in a file of the first format is rebuilt`() {
        var rig = Rig()
        var source = rig.shard.records
        var index = PointIndex([rig.spec], like: source)
        for change in source.changes(since: Records()) { index.apply(change, from: &source) }
        var bytes = collect(index.write)
        // Link each slot only to the next, so that the lowest level is a ring.
        let first: Int = bytes.count - collect(index.graphs[0].write).count + 4
        for slot in 0..<index.slotCount {
            let start: Int = first + 4 * slot * (1 + 2 * rig.spec.linkCount)
            let list: [UInt32] = [1, UInt32((slot + 1) % index.slotCount)]
            list.withUnsafeBytes { bytes.replaceSubrange(start..<start + 8, with: $0) }
        }
        // The first format has no flag after the hash of the settings.
        bytes[0] = 1
        bytes.remove(at: 12)
        rig.disk.bytes.withLock { $0 = bytes }
        for _ in 0..<6 { _ = rig.shard.tendCache(file: rig.disk.file) }
        #expect(rig.recall(effort: 48) < 0.5)
        rig.settle()
        #expect(rig.recall(effort: 48) > 0.95)
    }
}

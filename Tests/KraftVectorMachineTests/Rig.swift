import KraftBodies
import KraftMachines
import KraftSeeds
import RaftCore
import Synchronization
import Testing

@testable import KraftVectorMachine

final class Disk: Sendable {
    let bytes = Mutex<[UInt8]?>(nil)
    var file: CacheFile {
        CacheFile {
            self.bytes.withLock { $0 }
        } write: { content in
            self.bytes.withLock { $0 = collect(content) }
        }
    }
}

func collect(_ content: CacheFile.Content) -> [UInt8] {
    var bytes: [UInt8] = []
    content { bytes += $0 }
    return bytes
}

/// A shard, and a twin without a cache whose answers are right.
struct Rig {
    let spec: VectorSpec
    let disk = Disk()
    var shard: VectorShard
    var random = SeededRandom(seed: 7, stream: 0)

    init(_ distance: VectorDistance = .euclid, size: Int = 24, count: UInt64 = 2_500) {
        spec = VectorSpec("", size: size, distance)
        shard = VectorShard([spec]) {
            [IndexedField("n", type: "integer"), IndexedField("t", type: "text")]
        }
        for id in 0..<count { put(id) }
    }

    mutating func vector() -> [Float] {
        // Far from the origin, and with a few numbers that count most.
        let vector = random.vector(spec.size).enumerated().map {
            $1 / Float(1 + $0 / 4) + (spec.distance == .euclid ? 50 : 0)
        }
        let length = spec.distance == .cosine ? vector.reduce(0) { $0 + $1 * $1 }.squareRoot() : 1
        return vector.map { $0 / length }
    }

    mutating func apply(_ command: PointCommand) {
        _ = shard.apply(command, at: ApplyContext(index: LogIndex(1)))
    }

    mutating func put(_ id: UInt64, keeping old: StoredPoint? = nil) {
        var point = StoredPoint()
        (point.floats, point.mask) = (old?.floats ?? vector(), 1)
        point.json = [
            "n": .integer(Int64(random.below(100))), "t": .string("word w\(random.below(50))"),
            "m": .integer(Int64(random.below(100))),
        ]
        apply(PointCommand(.put, PointID(id).bytes, point))
    }

    func settle() { while shard.tendCache(file: disk.file) == .zero {} }

    func twin(of shard: VectorShard) -> VectorShard {
        var twin = VectorShard([spec])
        twin.records = shard.records
        return twin
    }

    mutating func query(effort: Int, _ filter: JSON? = nil, work: ShardQuery.Work = .search)
        -> ShardQuery
    {
        var query = ShardQuery(work)
        (query.vector, query.limit, query.effort) = (vector(), 10, effort)
        query.filter = filter.map { Array($0.text.utf8) } ?? []
        return query
    }

    /// Each search must have as many hits as it can.
    mutating func recall(
        effort: Int, _ filter: JSON? = nil, of view: VectorShard? = nil, rounds: Int = 20
    ) -> Double {
        let view = view ?? shard
        var (found, all) = (0, 0)
        for _ in 0..<rounds {
            let query = query(effort: effort, filter)
            let (ours, right) = (
                view.answer(query).hits.map(\.key), twin(of: view).answer(query).hits.map(\.key)
            )
            #expect(Set(ours).count == right.count && ours.allSatisfy { view.records[$0] != nil })
            (found, all) = (found + Set(ours).intersection(right).count, all + right.count)
        }
        return Double(found) / Double(all)
    }
}

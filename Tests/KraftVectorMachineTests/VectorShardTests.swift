import KraftBodies
import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftVectorMachine

@Suite struct VectorShardTests {
    @Test(arguments: VectorDistance.allCases)
    func `the graph finds nearly all, and a scan of the codes all`(distance: VectorDistance) {
        var rig = Rig(distance)
        rig.settle()
        #expect(rig.recall(effort: 48) > 0.95)
        #expect(rig.recall(effort: 0) == 1)
    }

    @Test func `codes that are too coarse aren't trusted`() {
        var rig = Rig(size: 2, count: 20_000)
        rig.settle()
        #expect(rig.recall(effort: 10) > 0.97)
    }

    @Test func `each state gets its own answers, whether the index is behind it or ahead`() {
        var rig = Rig()
        var views = [rig.shard]
        for round in 0..<4 {
            for _ in 0..<300 {
                let id = rig.random.number(in: UInt64(0)...3_000)
                if rig.random.chance(300) {
                    rig.apply(PointCommand(.delete, PointID(id).bytes))
                } else {
                    rig.put(
                        id,
                        keeping: rig.random.chance(500) ? rig.shard.records[PointID(id).bytes] : nil
                    )
                }
            }
            views.append(rig.shard)
            if round == 2 { rig.settle() } else { _ = views[round].tendCache(file: rig.disk.file) }
            let conditions: [JSON] = [
                ["key": "n", "match": ["any": [1, 2]]], ["key": "n", "range": ["gt": 94]],
                ["key": "t", "match": ["text": "W7 word"]],
                ["key": "m", "match": ["value": 3]],
            ]
            for view in views.suffix(3) {
                #expect(rig.recall(effort: 0, of: view, rounds: 2) == 1)
                for filter: JSON in conditions.map({ ["must": [$0]] }) + [
                    ["should": [conditions[0], conditions[2]]]
                ] {
                    #expect(
                        rig.recall(effort: 32, filter, of: view, rounds: 1) == 1, "\(filter.text)")
                    let count = rig.query(effort: 0, filter, work: .count)
                    #expect(view.answer(count).count == rig.twin(of: view).answer(count).count)
                }
            }
        }
        #expect(rig.recall(effort: 32, ["must": [["key": "m", "range": ["lt": 60]]]]) > 0.95)
    }

    @Test
    func `there are k results when the nearest are gone, and recall holds after churn and a split`()
        throws
    {
        var rig = Rig()
        rig.settle()
        var query = rig.query(effort: 16)
        query.limit = 400
        for hit in rig.shard.answer(query).hits { rig.apply(PointCommand(.delete, hit.key)) }
        query.limit = 10
        for _ in 0..<2 {
            #expect(rig.shard.answer(query).hits.count == 10)
            rig.settle()
        }
        for _ in 0..<3 {
            for id in 0..<UInt64(2_500) { rig.put(id) }
            rig.settle()
        }
        #expect(rig.recall(effort: 48) > 0.95)
        let other = rig.shard.split(off: try #require(KeyPart(.key, from: PointID(1_200).bytes)))
        while other.tendCache(file: Disk().file) == .zero {}
        #expect(rig.recall(effort: 32) > 0.95 && rig.recall(effort: 32, of: other) > 0.95)
    }

    @Test func `a saved graph is used again, and a damaged one does no harm`() throws {
        var rig = Rig(count: 1_200)
        var sources = (rig.shard.records, rig.shard.records)
        var index = PointIndex([rig.spec], like: rig.shard.records)
        for change in rig.shard.records.changes(since: Records()) {
            index.apply(change, from: &sources.0)
        }
        func read(_ bytes: [UInt8]) -> PointIndex? {
            bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try? PointIndex([rig.spec], from: &reader)
            }
        }
        let bytes = collect(index.write)
        var again = try #require(read(bytes))
        for change in rig.shard.records.changes(since: Records()).reversed() {
            again.apply(change, from: &sources.1)
        }
        #expect(collect(again.write) == bytes)
        for _ in 0..<30 {
            var damaged = bytes
            damaged[bytes.count - 1 - rig.random.below(bytes.count * 3 / 5)] = 0x7F
            rig.disk.bytes.withLock { $0 = damaged }
            rig.shard = rig.twin(of: rig.shard)
            _ = rig.shard.tendCache(file: rig.disk.file)
            #expect(rig.shard.answer(rig.query(effort: 32)).hits.count == 10)
        }
    }

    @Test func `steady overwrites neither starve the last keys nor let the index grow`() {
        var rig = Rig(count: 1_500)
        for _ in 0..<16 {
            for id in 0..<UInt64(600) { rig.put(id) }
            _ = rig.shard.tendCache(file: rig.disk.file)
            #expect(rig.shard.cache.slotCount < 4_500)
        }
        #expect(rig.shard.answer(ShardQuery(.stats)).indexedCount >= 900)
    }

    @Test func `a change that expects another payload does nothing`() {
        var rig = Rig(count: 1)
        let (key, digest) = (PointID(0).bytes, rig.shard.digest())
        for action in [PointCommand.Action.delete, .setPayload] {
            rig.apply(PointCommand(action, key, expecting: 1))
        }
        #expect(rig.shard.digest() == digest)
        rig.apply(PointCommand(.delete, key, expecting: rig.shard.records[key]?.payloadHash))
        #expect(rig.shard.records.isEmpty)
    }

    @Test func `a change of vectors does nothing if the payload that its filter saw has changed`() {
        var rig = Rig(count: 1)
        let key = PointID(0).bytes
        let stale = rig.shard.records[key]?.contentHash
        rig.apply(PointCommand(.setPayload, key))
        rig.apply(PointCommand(.setVectors, key, expecting: stale))
        #expect(rig.shard.records[key]?.mask == 1)
        rig.apply(PointCommand(.setVectors, key, expecting: rig.shard.records[key]?.contentHash))
        #expect(rig.shard.records[key]?.mask == 0)
    }
}

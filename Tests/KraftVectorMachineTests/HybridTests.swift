import KraftBodies
import KraftMachines
import KraftSeeds
import RaftCore
import Testing

@testable import KraftVectorMachine

@Suite struct HybridTests {
    @Test func `sparse searches and frequencies are exact, however far the index lags`() {
        var rig = Rig(count: 0)
        func sparse() -> SparseVector {
            let pairs = (0..<rig.random.below(6)).map { _ in
                (UInt32.max - UInt32(rig.random.below(40)), Float(rig.random.below(1_000)) / 77 - 2)
            }
            return SparseVector(Dictionary(pairs, uniquingKeysWith: +))
        }
        for round in 0..<4 {
            for _ in 0..<(round == 0 ? 3_000 : 300) {
                let key = PointID(UInt64(rig.random.below(2_000))).bytes
                var vectors =
                    rig.shard.records[key].map { PointVectors(of: $0, [rig.spec]) }
                    ?? PointVectors()
                if rig.random.chance(700) { vectors.sparse[rig.random.below(2)] = sparse() }
                if rig.random.chance(300) { vectors.dense[0] = rig.vector() }
                rig.apply(
                    PointCommand(rig.random.chance(100) ? .delete : .put, key, StoredPoint(vectors))
                )
            }
            if round.isMultiple(of: 2) { rig.settle() }
            // A restart loads the slots, and gets the postings from the points.
            if round == 3 {
                rig.shard = rig.twin(of: rig.shard)
                for _ in 0..<2 { _ = rig.shard.tendCache(file: rig.disk.file) }
            }
            for work in [ShardQuery.Work.search, .frequencies] {
                var query = ShardQuery(work)
                (query.sparse, query.limit, query.vectorIndex) = (
                    [.max: 1, .max - 3: -2, .max - 9: 3, 5: 1], 20, round % 2
                )
                let (ours, right) = (rig.shard.answer(query), rig.twin(of: rig.shard).answer(query))
                #expect(
                    ours.hits.map(\.key) == right.hits.map(\.key)
                        && ours.hits.map(\.distance) == right.hits.map(\.distance))
                #expect(ours.frequencies == right.frequencies && ours.count == right.count)
                #expect(right.hits.count == 20 || right.frequencies.filter { $0 > 0 }.count == 3)
            }
        }
    }

    @Test func `dates are read in each of their forms`() {
        let dates: [(String, Int64?)] = [
            ("1970-01-01", 0), ("1969-12-31T23:59:59.5Z", -500_000),
            ("2024-02-29 10:00", 1_709_200_800_000_000),
            ("2024-02-29T12:30:00.123456789+02:30", 1_709_200_800_123_456),
            ("2024-02-29 09:00:00-01", 1_709_200_800_000_000),
            ("2024-02-29 10:00:00 UTC", 1_709_200_800_000_000),
            ("0001-01-01", -62_135_596_800_000_000),
            ("2023-02-29", nil), ("2024-13-01", nil), ("2024-02-29T10", nil),
            ("2024-02-29T10:00:00.Z", nil), ("", nil),
        ]
        for (text, time) in dates { #expect(JSON.string(text).microseconds == time, "\(text)") }
    }

    @Test func `indexes of some kinds match more, with and without their entries`() throws {
        var text = IndexedField("t", type: "text")
        (text.shortestWord, text.longestWord) = (2, 8)
        let fields = [IndexedField("u", type: "uuid"), IndexedField("n", type: "integer"), text]
        let payload: JSON = [
            "u": "550E8400E29B41D4A716446655440000", "n": .number(1), "t": ["red fox", "cub"],
        ]
        var point = StoredPoint()
        point.json = payload
        let conditions: [JSON] = [
            ["key": "u", "match": ["value": "550e8400-e29b-41d4-a716-446655440000"]],
            ["key": "n", "match": ["any": [1]]],
            ["key": "t", "match": ["text": "a fox cub"]],
        ]
        for (field, condition) in zip(fields, conditions) {
            let filter = try Filter(["must": condition])
            #expect(!filter.matches([], point) && filter.using(fields).matches([], point))
            var index = FieldIndex(field)
            index.set(point.json, at: 0, isPresent: true)
            let found = filter.using(fields).narrowed { index.matches(of: $0)?.certain.members }
            #expect(found == [0])
        }
    }

    @Test func `aliases switch in one step or not at all, and an update needs the latest revision`()
        throws
    {
        var catalog = Catalog()
        func apply(_ command: Catalog.Command) -> String {
            String(
                "\(catalog.apply(command, at: ApplyContext(index: LogIndex(1))))".prefix {
                    $0 != "("
                })
        }
        func spec(_ name: String) -> CollectionSpec {
            CollectionSpec(name, vectors: [VectorSpec("", size: 2, .dot)])
        }
        #expect(["old", "new"].map { apply(.create(spec($0))) } == ["done", "done"])
        let stale = try #require(catalog.answer(.one("old")).collections.first)
        let replies = [
            .aliases([.create("live", collection: "old")]), .create(spec("live")), .update(stale),
            .aliases([.delete("live"), .create("live", collection: "gone")]),
            .aliases([.rename("live", to: "new")]),
        ].map(apply)
        #expect(replies == ["switched", "exists", "stale", "missing", "exists"])
        #expect(catalog.answer(.one("live")).collections.map(\.name) == ["old"])
        #expect(apply(.aliases([.create("live", collection: "new")])) == "switched")
        #expect(catalog.answer(.one("live")).collections.map(\.name) == ["new"])
    }
}

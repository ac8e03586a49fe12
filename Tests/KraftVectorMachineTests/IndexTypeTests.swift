import KraftBase
import KraftBodies
import Testing

@testable import KraftVectorMachine

/// The expected points are those that qdrant-edge-py 0.9.0 finds.
@Suite struct IndexTypeTests {
    private static let uuid: JSON = "550e8400-e29b-41d4-a716-446655440000"
    /// A point's id is the position of its value.
    private static let values: [JSON] = [
        1, .raw("2.0"), .number(1.5), .unsigned(.max), "red", uuid, "2024-01-01",
        "550E8400-E29B-41D4-A716-446655440000",
    ]

    /// The ids that pass a test under an index. Without a test, they are ordered by the field.
    private func ids(_ type: String, _ test: JSON?, settings: String? = nil) -> [UInt64] {
        var rig = Rig(size: 2, count: UInt64(Self.values.count))
        for (id, value) in Self.values.enumerated() {
            var point = StoredPoint()
            point.json = ["n": value]
            rig.apply(PointCommand(.setPayload, PointID(UInt64(id)).bytes, point))
        }
        var field = IndexedField("n", type: type)
        field.settings = settings
        var query = ShardQuery(.list)
        query.limit = 10
        query.extras.fields = [field].filter(\.changesMatches)
        if case .object(let members)? = test {
            let filter: JSON = ["must": .object(members + [.init(name: "key", value: "n")])]
            query.filter = Array(filter.text.utf8)
        } else {
            query.extras.order = PointOrder(by: "n", isDescending: false, from: nil)
        }
        return rig.shard.answer(query).hits.compactMap(\.id.number)
    }

    @Test func `ranges and orders see only the values of their index's type`() {
        let numbers: JSON = ["range": ["gte": 0]]
        let dates: JSON = ["range": ["gte": "1970-01-01"]]
        for test in [numbers, dates, nil] as [JSON?] {
            #expect(ids("integer", test) == [0, 1])
            #expect(ids("float", test).sorted() == [0, 1, 2, 3])
            #expect(ids("datetime", test) == [6])
        }
        #expect(ids("integer", numbers, settings: #"{"range":false}"#) == [0, 1, 2, 3])
    }

    @Test func `an index hides other types from a list of its own type`() {
        func except(_ terms: JSON...) -> JSON { ["match": ["except": .array(terms)]] }
        #expect(ids("keyword", except("red")) == [5, 6, 7])
        #expect(ids("keyword", except(2)).count == 8)
        #expect(ids("integer", except(2)) == [0])
        #expect(ids("integer", except()).count == 8)
        #expect(ids("integer", except(2), settings: #"{"lookup":false}"#).count == 8)
        #expect(ids("uuid", except()) == [5, 7])
        #expect(ids("uuid", except(Self.uuid, "red")) == [0, 1, 2, 3, 6, 7])
    }

    @Test func `a condition with two tests is refused`() {
        let both: JSON = ["key": "n", "match": ["value": 1], "range": ["gte": 2]]
        #expect(throws: KraftError.self) { try Filter(["must_not": both]) }
    }
}

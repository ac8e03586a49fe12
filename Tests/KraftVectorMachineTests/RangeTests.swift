import KraftBodies
import Testing

@testable import KraftVectorMachine

@Suite struct RangeTests {
    private static let border: Int64 = 1_700_000_000_000_000_000
    private let integerIndex = [IndexedField("n", type: "integer")]

    private func filter(_ name: String, _ bound: JSON) -> JSON {
        ["must": ["key": "n", "range": .object([.init(name: name, value: bound)])]]
    }

    private func point(_ value: JSON) -> StoredPoint {
        var point = StoredPoint()
        point.json = ["n": value]
        return point
    }

    @Test func `ranges and orders tell all neighbouring numbers apart`() throws {
        let text = """
            [-1e300, -9223372036854775808, -9223372036854775807, -9007199254740993, -9007199254740992,
            -1, -0.5, 0, 5e-324, 1, 1.5, 9007199254740992.0, 9007199254740993, 9007199254740994,
            9223372036854775806, 9223372036854775807, 9223372036854775808.0, 9223372036854775809,
            18446744073709551614, 18446744073709551615, 18446744073709551616.0, 1e300]
            """
        let ascending = try PayloadPath("n").flatValues(in: ["n": JSON(parsing: Array(text.utf8))])
        #expect(ascending.count == 22)
        for (a, value) in ascending.enumerated() {
            for (b, bound) in ascending.enumerated() {
                let expected: [String: Bool] = [
                    "lt": a < b, "lte": a <= b, "gt": a > b, "gte": a >= b,
                ]
                for (name, holds) in expected {
                    let bounds = JSON.object([.init(name: name, value: bound)])
                    let range = try NumberRange(JSONFields(bounds, known: nil)).exact
                    let number = try #require(ExactNumber(value))
                    #expect(range.contains(number) == holds, "\(value) \(name) \(bound)")
                }
            }
        }
        #expect(ascending.reversed().compactMap(OrderValue.init).sorted().map(\.json) == ascending)
    }

    @Test func `only a float bound on a field without an integer index rounds the values`() {
        var rig = Rig(count: 1_200)
        for id in 0..<Int64(101) {
            let value = point(.integer(Self.border + id - 50))
            rig.apply(PointCommand(.setPayload, PointID(UInt64(id)).bytes, value))
        }
        rig.settle()
        for shard in [rig.shard, rig.twin(of: rig.shard)] {
            func counts(_ bound: JSON, _ fields: [IndexedField]?) -> [Int] {
                ["lt", "lte", "gt", "gte"].map { name in
                    var query = ShardQuery(.count)
                    query.filter = Array(filter(name, bound).text.utf8)
                    query.extras.fields = fields
                    return shard.answer(query).count
                }
            }
            #expect(counts(.integer(Self.border + 1), nil) == [1_150, 1_151, 49, 50])
            #expect(counts(.number(1.7e18), integerIndex) == [1_149, 1_150, 50, 51])
            #expect(counts(.number(1.7e18), nil) == [1_099, 1_200, 0, 101])
        }
    }

    @Test func `dates are compared to the nanosecond unless they are indexed`() throws {
        let dates = (0...2).map { JSON.string("1969-01-01T00:00:00.00000100\($0)Z") }
        func counts(_ fields: [IndexedField]) throws -> [Int] {
            try ["lt", "lte", "gt", "gte"].map { name in
                let range = try Filter(filter(name, dates[1])).using(fields)
                return dates.count { range.matches([], point($0)) }
            }
        }
        #expect(try counts([]) == [1, 2, 1, 2])
        #expect(try counts([IndexedField("n", type: "datetime")]) == [0, 3, 0, 3])
    }

    /// The seconds are the `order_value`s that qdrant-edge-py 0.9.0 gives under a datetime index.
    @Test func `relaxed dates are read as Qdrant reads them`() {
        let seconds: [String: Int64] = [
            "2024-2-9": 1_707_436_800, "2024- 2- 9": 1_707_436_800, "24-2-9": -61_406_467_200,
            "+12024-2-9": 317_276_956_800, "-401-3-1": -74_816_438_400,
            "+262142-12-31": 8_210_266_790_400, "-262143-1-1": -8_334_601_228_800,
            "2024-2-9T1:2": 1_707_440_520, "2024-02-0901:02": 1_707_440_520,
            "2024-2-9t1:2:3z": 1_707_440_523, "2024-2-9\t1:2:3": 1_707_440_523,
            "2024 - 2 - 9T 1 : 2 : 3 utc ": 1_707_440_523, "2024-2-9 1:2:60": 1_707_440_580,
            "2024-2-9 1:2:3\u{2212}01: :30": 1_707_445_923, "2024-2-9 1:2:3+01:": 1_707_436_923,
        ]
        for (text, time) in seconds {
            let expected: Int64 = time * 1_000_000
            #expect(JSON.string(text).microseconds == expected, "\(text)")
        }
        for text in [
            "12024-2-9", "+262143-1-1", "-262144-1-1", "+99999999999999999999-1-1", "2024 -2-9",
            "2024-0-9", "2024-2-0", "2024-2-9 ", "2024-2-9 1:2:3+1", "2024-2-9 1:2:3+24:00",
            "2024-02-09 01:02.5", "2024-2-9 T1:2:3Z", "20240209", "2024-02-29T10:00Z",
            "2024-02-09 01:02 ", "2024-02-09 01:02:03 ", "2024-02-09t01:02:03",
            "2024-02-09t01:02:03+01",
            "2024-02-09\t01:02:03UTC", "2024-02-0901:02:03Z ", "2024 -02-09 01:02:03+01",
        ] {
            #expect(JSON.string(text).microseconds == nil, "\(text)")
        }
    }
}

import Kraft
import Testing

/// Says that each record takes 100 GiB.
private struct Hoard: RecordStateMachine {
    struct Edit: Codable, BinaryCodable {
        var key: String
        var value: Int?
    }

    var records = Records<Int>()

    static func key(of edit: Edit) -> String { edit.key }
    static func addsData(_ edit: Edit) -> Bool { edit.value != nil }
    var stateSize: StateSize? {
        StateSize(keyCount: records.count, byteCount: records.count * (100 << 30))
    }

    mutating func apply(_ edit: Edit, at _: ApplyContext) -> Int {
        records[edit.key] = edit.value
        return edit.value ?? 0
    }

    func answer(_ key: String) -> Int? { records[key] }
}

@Suite struct MemoryTests {
    @Test func `one full replica stops what adds data, until some is deleted or the node is away`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            let timeLimit = HangLimit.step
            var nodes = [try await cluster.start(1), try await cluster.start(2)]
            nodes.append(try await cluster.start(3) { $0.maxMemoryBytes = 300 << 30 })
            var keyspaces: [Keyspace<Hoard>] = []
            for node in nodes {
                keyspaces.append(
                    try await node.keyspace("hoard", .range(borders: ["m"])) { Hoard() })
            }
            let hoard = keyspaces[0]
            /// A probe that adds nothing, but says that it does.
            func code() async -> KraftError.Code? {
                do throws(KraftError) {
                    _ = try await hoard.propose(.init(key: "a", value: 1))
                    return nil
                } catch { return error.code }
            }
            for key in ["a", "z"] {
                _ = try await hoard.propose(.init(key: key, value: 1), timeout: timeLimit)
            }
            try await eventually("a refusal") { await code() == .full }
            #expect(await nodes[2].status().memory?.isFull == true)
            #expect(await nodes[0].status().memory == nil)
            #expect(try await hoard.read("z", timeout: timeLimit) == 1)

            #expect(try await hoard.propose(.init(key: "z", value: nil), timeout: timeLimit) == 0)
            try await eventually("room") { await code() == nil }
            try await eventually("room in both groups") {
                (try? await hoard.propose(.init(key: "z", value: 1))) != nil
            }
            try await eventually("another refusal") { await code() == .full }
            await cluster.stop(3)
            try await eventually("room without the node") { await code() == nil }
        }
    }
}

import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite struct TokenCopiesTests {
    private let tokens = NewKeyspace(
        "kraft", first: try! .range([KeyRange("", to: nil, group: "kraft.1")]),
        settings: KeyspaceSettings(isDividing: false))

    @Test func `the tokens of five nodes begin on all five`() {
        var scene = Scene()
        let plan = scene.begin(.createKeyspace(tokens))
        scene.serve(["kraft"], on: [1, 2, 3, 4, 5])
        guard case .record(let command) = scene.step(plan).next else {
            Issue.record("nothing to record: \(scene.step(plan))")
            return
        }
        scene.directory.take(command)
        #expect(scene.directory.table.group("kraft.1")?.founders == [1, 2, 3, 4, 5])
        #expect(scene.directory.table.group("kraft.1")?.copies == 5)
    }

    @Test func `the tokens' copies follow the number of nodes, and the group with the most`() {
        var scene = Scene()
        func copies(at seconds: UInt64) -> Int? {
            _ = scene.tick(at: seconds)
            return scene.directory.table.group("kraft.1")?.copies
        }
        scene.directory.take(.foundKeyspace(tokens, founders: [[1, 2, 3]]))
        #expect(copies(at: 1) == 5)
        _ = scene.begin(.leave(5))
        #expect(copies(at: 2) == 3)
        _ = scene.begin(.copies("a", 4))
        #expect(copies(at: 3) == 4)
        _ = scene.begin(.copies("kraft.1", 1))
        #expect([4, 5].map(copies).last == 4, "a number that is set by hand is overruled")
        #expect(scene.directory.table.tokenCopiesChange == nil)
    }

    @Test func `nodes without tokens delay their beginning only for a moment`() {
        var scene = Scene()
        _ = scene.begin(.createKeyspace(tokens))
        func founders(at seconds: UInt64) -> [NodeID]? {
            let now = Instant.zero + .seconds(seconds)
            for node: NodeID in [1, 2, 3, 4, 5] {
                var report = NodeReport(node, groups: [])
                report.profile = .init(serves: node == 5 ? ["kv"] : ["kraft", "kv"])
                scene.scheduler.take(report, [], at: now)
            }
            for command in scene.scheduler.next(scene.directory, at: now).commands {
                scene.directory.take(command)
            }
            return scene.directory.table.group("kraft.1")?.founders
        }
        #expect(founders(at: 1) == nil)
        #expect(founders(at: 6) == [1, 2, 3, 4])
    }

    @Test func `tokens that no node opens don't keep a node from its maintenance`() {
        var scene = Scene()
        scene.directory.take(.foundKeyspace(tokens, founders: [[1, 2, 3]]))
        let plan = scene.begin(.maintenance(5))
        scene.serve(["kraft", "kv"], on: [1])
        #expect(scene.step(plan).waitsFor == "news of kraft.1")
        scene.serve(["kv"], on: [1, 2, 3, 4, 5])
        #expect(scene.step(plan) == .done)
    }
}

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
        #expect(scene.directory.table.tokenCopiesChange == nil)
    }
}

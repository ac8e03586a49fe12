import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite struct PlanEndTests {
    @Test func `a migration to a dead node ends its change, and fails`() {
        var scene = Scene()
        scene.setPolicy()
        let plan = scene.begin(.migrate("a", from: 3, to: 4))
        #expect(scene.tick(at: 0).orders.count == 1)
        scene.change("a") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .unknown))
        }
        #expect(scene.tick(at: 29, dead: [4]).orders == [])
        #expect(scene.tick(at: 30, dead: [4]).orders == [.change("a", .init(remove: [4]))])
        scene.change("a") {
            $0.isChanging = false
            $0.members.removeLast()
        }
        #expect(scene.tick(at: 31, dead: [4]).orders == [])
        #expect(scene.outcome(plan) == .failed("node 4 doesn't answer"))
    }

    @Test func `a lost replica is replaced before a plan gets the group again`() {
        var scene = Scene()
        scene.setPolicy { $0.replaceAfter = .seconds(10) }
        _ = scene.begin(.migrate("a", from: 2, to: 4))
        scene.tick(at: 0)
        let removed = scene.tick(at: 10, dead: [3]).orders.flatMap { order -> [NodeID] in
            if case .change("a", let change) = order { change.remove } else { [] }
        }
        #expect(removed == [3])
    }

    @Test(
        "a plan whose orders have no effect fails, and says what it waited for",
        arguments: [
            Goal.migrate("a", from: 3, to: 4), .copies("a", 4), .leave(3), .maintenance(1),
            .rebalance, .split("a", at: nil, into: "c"), .merge("b", into: "a"),
        ])
    func standstill(goal: Goal) {
        var scene = Scene()
        scene.setPolicy()
        let plan = scene.begin(goal)
        for second: UInt64 in [0, 599] { scene.tick(at: second) }
        #expect(scene.outcome(plan) == nil)
        scene.tick(at: 900)
        #expect("\(scene.outcome(plan) ?? .done)".contains("in time, and waited for: "))
        #expect(!scene.directory.table.nodes.contains { $0.mode == .leaving })
    }

    @Test func `a replica may take long to move, but not begin again and again`() {
        var scene = Scene()
        scene.setPolicy()
        let plan = scene.begin(.migrate("a", from: 3, to: 4))
        scene.change("a") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .unknown))
        }
        for (second, percent) in [(0, 10), (800, 20), (1_600, 30), (2_000, 5), (2_499, 30)] {
            scene.change("a") { $0.members[3].progress = .snapshot(percent: percent) }
            scene.tick(at: UInt64(second))
            #expect(scene.outcome(plan) == nil)
        }
        scene.tick(at: 2_500)
        #expect(scene.outcome(plan) != nil)
    }

    @Test func `a plan for more replicas than there are nodes ends, and the wish stays`() {
        var scene = Scene()
        scene.setPolicy()
        let plan = scene.begin(.copies("a", 5))
        scene.tick(at: 0)
        scene.directory.take(.setMode(5, .left))
        scene.tick(at: 59)
        #expect(scene.outcome(plan) == nil)
        scene.tick(at: 60)
        #expect("\(scene.outcome(plan) ?? .done)".contains("the cluster has only 4 nodes"))
        #expect(scene.directory.table.group("a")?.copies == 5)
    }

    @Test func `a group that is to have fewer replicas keeps those that are current`() {
        for late in 1...2 {
            var view = ClusterView.even(nodes: 3, groups: 1)
            view.groups[0].wantedCopies = 2
            view.groups[0].replicas[late].isCurrent = false
            let change = MembershipChange(remove: [view.groups[0].replicas[late].node])
            let actions = Placement.actions(for: view, policy: PlacementPolicy())
            #expect(actions.map(\.order) == [.change("g0", change)])
        }
    }
}

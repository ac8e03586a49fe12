import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite struct PendingOrderTests {
    /// The milliseconds at which orders are repeated, if the scheduler is asked every `step` of them.
    private func repeatTimes(in scene: inout Scene, step: Int = 100) -> [Int] {
        var times: [Int] = []
        for time in stride(from: 0, to: 10_000, by: step) {
            let now: Instant = Instant.zero + .milliseconds(UInt64(time))
            for _ in scene.scheduler.takeRepeatedOrders(at: now) { times.append(time) }
        }
        return times
    }

    /// A scene in which one order is in flight. That is a transfer if the source is node 1, the leader.
    private func migration(from source: NodeID) -> Scene {
        var scene = Scene()
        scene.setPolicy()
        _ = scene.begin(.migrate("a", from: source, to: 4))
        let orders: [Action.Order] = scene.tick(at: 0).orders
        #expect(orders.count == 1)
        return scene
    }

    @Test(arguments: [NodeID(1), NodeID(3)])
    func `a transfer or change without effect is repeated three times`(source: NodeID) {
        var scene: Scene = migration(from: source)
        let times: [Int] = repeatTimes(in: &scene)
        #expect(times == [500, 1_000, 2_500])
    }

    @Test func `a late round repeats an order only once`() {
        var scene: Scene = migration(from: 1)
        let times: [Int] = repeatTimes(in: &scene, step: 3_000)
        #expect(times == [3_000])
    }

    @Test func `an order isn't repeated once a report shows its effect`() {
        var scene: Scene = migration(from: 3)
        scene.change("a") { $0.isChanging = true }
        scene.scheduler.take(NodeReport(1, groups: []), Array(scene.reports.groups), at: .zero)
        let times: [Int] = repeatTimes(in: &scene)
        #expect(times.isEmpty)
    }

    @Test func `a move of keys isn't repeated early`() {
        var scene = Scene()
        scene.setPolicy()
        _ = scene.begin(.move(KeyPart(allOf: .key), from: "b", to: "a"))
        let orders: [Action.Order] = scene.tick(at: 0).orders
        let times: [Int] = repeatTimes(in: &scene)
        #expect(orders.count == 1 && times.isEmpty)
    }

    @Test func `a transfer doesn't hold its group once a third node leads`() {
        var scene: Scene = migration(from: 1)
        scene.change("a") {
            $0.leader = 3
            $0.term = Term(3)
        }
        let change = MembershipChange(add: [.init(4, .voter)], remove: [1])
        let orders: [Action.Order] = scene.tick(at: 1).orders
        #expect(orders == [.change("a", change)])
    }
}

import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// Groups that placement must not merge away.
@Suite struct KeptGroupTests {
    /// Each group owns the keys from its start to that of the next one. Nil: it has none.
    private func publish(
        _ groups: [(name: GroupName, start: String?)], epoch: UInt64, isPinned: Bool,
        keepsPins: Bool = true, _ scene: inout Scene
    ) {
        var shapes: [GroupDescriptor] = []
        for (place, (name, start)) in groups.enumerated() {
            let id = scene.directory.table.group(name)?.id ?? GroupID(epoch * 10 + UInt64(place))
            let end = groups[(place + 1)...].compactMap(\.start).first
            let owned = start.map { part(from: $0, to: end) } ?? KeyPart(noneOf: .key)
            shapes.append(GroupDescriptor(name, id: id, epoch: Epoch(epoch), part: owned))
            let leader = scene.reports.group(name)?.leader ?? 3
            scene.report(
                GroupReport(
                    name, id: id, leader: leader, members: [.init(1), .init(2), .init(3)],
                    epoch: Epoch(epoch), owned: owned))
        }
        scene.directory.take(
            keepsPins
                ? .publishKeepingPins(shapes, isPinned: isPinned)
                : .publish(shapes, isPinned: isPinned))
    }

    private func disposable(_ scene: Scene) -> [GroupName] {
        let view = ClusterView(scene.directory, scene.reports)
        return view.borders.map { view.groups[$0.right].name }
    }

    // MARK: Pins

    @Test("a first group stays after it got placement's border", arguments: [false, true])
    func first(keepsPins: Bool) {
        var scene = Scene()
        publish([("a", ""), ("a.7", "f"), ("b", "m")], epoch: 2, isPinned: false, &scene)
        #expect(disposable(scene) == ["a.7"])
        publish(
            [("a", ""), ("a.7", nil), ("b", "f")], epoch: 3, isPinned: false, keepsPins: keepsPins,
            &scene)
        #expect(scene.directory.table.group("b")?.isPinned == keepsPins)
        #expect(disposable(scene) == [])
    }

    @Test func `a group that a person split off stays, whatever its name and borders`() {
        var scene = Scene()
        publish([("a", ""), ("a.2", "k"), ("b", "m")], epoch: 2, isPinned: true, &scene)
        publish(
            [("a", ""), ("a.7", "f"), ("a.2", "k"), ("b", "m")], epoch: 3, isPinned: false, &scene)
        scene.change("a.7") { ($0.owned, $0.epoch) = (KeyPart(noneOf: .key), Epoch(4)) }
        scene.change("a.2") { ($0.owned, $0.epoch) = (part(from: "f", to: "m"), Epoch(5)) }
        scene.tick(at: 0)
        #expect(scene.directory.table.group("a.2")?.part == part(from: "f", to: "m"))
        #expect(disposable(scene) == [])
    }

    // MARK: Hand-overs

    enum Doubt: CaseIterable { case silent, leaderless, giving, givingElsewhere }

    /// Returns the nodes that are dead.
    private func raise(_ doubt: Doubt, _ scene: inout Scene) -> [NodeID] {
        scene.tick(at: 0)
        switch doubt {
        case .silent: return [2]
        case .leaderless:
            var report = scene.reports.group("b")!
            report.leader = .none
            scene.scheduler.take(NodeReport(2, groups: []), [report], at: .zero)
            scene.reports.forget("b")
        case .giving: scene.change("b") { $0.givesTo = "a.7" }
        case .givingElsewhere: scene.change("b") { $0.givesTo = "b" }
        }
        return []
    }

    private func settle(_ scene: inout Scene) {
        scene.report(
            GroupReport(
                "b", id: GroupID(2), term: Term(2), leader: 2,
                members: [.init(1), .init(2), .init(3)], epoch: Epoch(2), owned: part(from: "m")))
    }

    @Test("an emptied group stays while another may wait for its answer", arguments: Doubt.allCases)
    func receiverStays(doubt: Doubt) {
        var scene = Scene()
        scene.setPolicy { ($0.isDividing, $0.replaceAfter) = (false, .seconds(9_000)) }
        publish([("a", ""), ("a.7", "f"), ("b", "m")], epoch: 2, isPinned: false, &scene)
        publish([("a", ""), ("a.7", nil), ("b", "m")], epoch: 3, isPinned: false, &scene)
        let dead = raise(doubt, &scene)
        let plan = scene.begin(.merge("a.7", into: "a"))
        for second: UInt64 in [10, 610] { scene.tick(at: second, dead: dead) }
        #expect(scene.directory.table.group("a.7") != nil)
        #expect("\(scene.outcome(plan) ?? .done)".contains("b to say that it gives no keys to a.7"))
        settle(&scene)
        _ = scene.begin(.merge("a.7", into: "a"))
        scene.tick(at: 611)
        #expect(scene.directory.table.group("a.7") == nil)
    }

    @Test("no merge begins while a group may be a receiver", arguments: Doubt.allCases)
    func noMerge(doubt: Doubt) {
        var scene = Scene()
        scene.setPolicy { $0.mergeAfter = .seconds(20) }
        publish([("a", ""), ("a.7", "f"), ("b", "m")], epoch: 2, isPinned: false, &scene)
        let dead = raise(doubt, &scene)
        for second: UInt64 in 1...100 { scene.tick(at: second, dead: dead) }
        #expect(Array(scene.directory.plans) == [])
        settle(&scene)
        scene.tick(at: 101)
        #expect(scene.directory.plans.map(\.goal) == [.merge("a.7", into: "a")])
    }
}

import KraftEngineTypes
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite struct PlanTests {
    @Test func `a migration passes through seven phases`() {
        var scene = Scene()
        let plan = scene.begin(.migrate("a", from: 1, to: 4))
        var phases: [PlanStep.Phase] = []
        func look() -> PlanStep {
            let step = scene.step(plan)
            if phases.last != step.phase { phases.append(step.phase) }
            return step
        }
        // The leader is to leave, so it hands over first.
        #expect(look().next == .order(.transfer("a", from: 1, to: 2)))
        scene.change("a") {
            $0.leader = 2
            $0.term = Term(2)
        }
        let change = MembershipChange(add: [.init(4, .voter)], remove: [1])
        #expect(look().next == .order(.change("a", change)))
        scene.change("a") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .unknown))
        }
        _ = look()
        scene.change("a") { $0.members[3].progress = .snapshot(percent: 40) }
        #expect(look().percent == 40)
        scene.change("a") { $0.members[3].progress = .behind(percent: 90) }
        #expect(look().waitsFor == "node 4 to get what was written meanwhile")
        scene.change("a") { $0.isJoint = true }
        _ = look()
        scene.change("a") {
            ($0.isJoint, $0.isChanging) = (false, false)
            $0.members = [.init(2), .init(3), .init(4)]
        }
        #expect(look().waitsFor == "node 1 to delete its replica")
        scene.say(1, ["b"])
        #expect(look().next == .end(.done))
        #expect(phases == PlanStep.Phase.allCases)
    }

    @Test func `a migration waits for a free place, and begins again if its target gave up`() {
        var scene = Scene()
        scene.directory.take(.createGroup(GroupDescriptor("c"), copies: 3))
        scene.serve(["c", "kv"], on: [5])
        var policy = PlacementPolicy()
        policy.migrationsAtOnce = 1
        scene.directory.take(.setPolicy(policy))
        scene.report(
            GroupReport("c", id: GroupID(3), leader: 2, members: [.init(1), .init(2), .init(3)]))
        let first = scene.begin(.migrate("b", from: 1, to: 4))
        let second = scene.begin(.migrate("c", from: 1, to: 5))
        scene.change("b") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .unknown))
        }
        #expect(
            scene.step(second).waitsFor == "a free place: node 1 takes part in other migrations")
        scene.change("b") {
            $0.isChanging = false
            $0.members.removeLast()
        }
        let change = MembershipChange(add: [.init(4, .voter)], remove: [1])
        #expect(scene.step(first).next == .order(.change("b", change)))
        guard case .order = scene.step(second).next else {
            Issue.record("the place is free")
            return
        }
    }

    @Test func `only so many migrations begin at once, however many plans there are`() {
        var directory = Scene().directory
        var policy = PlacementPolicy()
        policy.isBalancing = false
        directory.take(.setPolicy(policy))
        let names: [GroupName] = ["c", "d", "e", "f"]
        var reports: [GroupReport] = []
        for (place, name) in names.enumerated() {
            let id = GroupID(UInt64(10 + place))
            directory.take(.createGroup(GroupDescriptor(name, id: id), copies: 3))
            directory.take(.begin(.migrate(name, from: 1, to: place % 2 == 0 ? 4 : 5)))
            reports.append(
                GroupReport(name, id: id, leader: 2, members: [.init(1), .init(2), .init(3)]))
        }
        var scheduler = DirectoryScheduler(now: .zero)
        scheduler.take(NodeReport(2, groups: names), reports, at: .zero)
        // The targets haven't said yet whether their programs can open these groups.
        #expect(scheduler.next(directory, at: .zero).orders.isEmpty)
        for node: NodeID in [4, 5] {
            var report = NodeReport(node, groups: [])
            report.profile = .init(serves: names)
            scheduler.take(report, [], at: .zero)
        }
        #expect(scheduler.next(directory, at: .zero).orders.count == 2)
        #expect(scheduler.next(directory, at: .zero + .seconds(1)).orders.isEmpty)
    }

    @Test func `lost replicas are replaced although a merge of their groups waits`() {
        var scene = Scene()
        _ = scene.begin(.merge("b", into: "a"))
        let groups = Array(scene.reports.groups)
        var scheduler = DirectoryScheduler(now: .zero)
        var repaired: [GroupName] = []
        // Node 3 is dead, and the groups refuse to be merged.
        for second in 0..<305 {
            let now = Instant.zero + .seconds(UInt64(second))
            for node: NodeID in [1, 2, 4, 5] {
                scheduler.take(
                    NodeReport(node, groups: node.rawValue < 4 ? ["a", "b"] : []),
                    node == 1 ? groups : [], at: now)
            }
            for order in scheduler.next(scene.directory, at: now).orders {
                if case .change(let name, let change) = order, change.remove == [3] {
                    repaired.append(name)
                }
            }
        }
        #expect(repaired.sorted() == ["a", "b"])
    }

    @Test func `a split ends when the new group has a leader`() {
        var scene = Scene()
        let at = Array("f".utf8)
        let plan = scene.begin(.split("a", at: at, into: "c"))
        #expect(scene.step(plan).next == .order(.split("a", at: at, into: "c")))
        scene.change("a") { $0.isChanging = true }
        #expect(scene.step(plan).waitsFor == "the change of a's members to end")
        scene.change("a") {
            $0.isChanging = false
            $0.isSplitting = true
        }
        #expect(scene.step(plan).waitsFor == "a majority to have the first state of c")
        scene.directory.take(
            .publish(
                [
                    shape("a", 1, from: "", to: "f", epoch: 2),
                    shape("c", 9, from: "f", to: "m", epoch: 2),
                ],
                isPinned: true))
        #expect(scene.step(plan).waitsFor == "c to have a leader")
        scene.report(GroupReport("c", id: GroupID(9), leader: 3, members: [.init(3)]))
        #expect(scene.step(plan).next == .end(.done))
    }

    @Test func `a merge moves the keys, publishes that, and removes the group`() {
        var scene = Scene()
        let plan = scene.begin(.merge("b", into: "a"))
        #expect(scene.step(plan).next == .order(.merge("b", into: "a")))
        scene.change("b") { $0.givesTo = "a" }
        #expect(scene.step(plan).waitsFor == "a to take keys of b")
        let nothing = KeyPart(noneOf: .key)
        scene.change("b") {
            $0.givesTo = nil
            $0.owned = nothing
            $0.epoch = Epoch(3)
        }
        #expect(scene.step(plan).waitsFor == "a to say that it has the keys of b")
        // The receiver's news complete the giver's.
        #expect(scene.directory.updates(in: scene.reports).isEmpty)
        scene.change("a") {
            $0.owned = part(from: "")
            $0.epoch = Epoch(4)
        }
        let update = scene.directory.updates(in: scene.reports)
        #expect(update.count == 1)
        for command in update { scene.directory.take(command) }
        #expect(scene.step(plan).next == .order(.remove("b", GroupID(2))))
        scene.directory.take(.removeGroup("b", GroupID(2)))
        #expect(scene.step(plan).next == .end(.done))
    }

    @Test func `a group that gives all its keys away for a person stays`() {
        var scene = Scene()
        let all = KeyPart(allOf: .key)
        let plan = scene.begin(.move(all, from: "b", to: "a"))
        #expect(scene.directory.plan(plan)?.goal.kind == .merge)
        #expect(scene.step(plan).next == .order(.move(all, from: "b", to: "a")))
        scene.change("b") {
            $0.owned = KeyPart(noneOf: .key)
            $0.epoch = Epoch(3)
        }
        #expect(scene.step(plan).waitsFor == "a to say that it has the keys")
        scene.change("a") {
            $0.owned = all
            $0.epoch = Epoch(4)
        }
        for command in scene.directory.updates(in: scene.reports) { scene.directory.take(command) }
        #expect(scene.step(plan).next == .end(.done))
        #expect(scene.directory.table.group("b")?.part == KeyPart(noneOf: .key))
    }

    @Test(arguments: [true, false])
    func `keys may take long to move, but not stand still`(isMerge: Bool) {
        var scene = Scene()
        let plan = scene.begin(
            isMerge ? .merge("b", into: "a") : .move(KeyPart(allOf: .key), from: "b", to: "a"))
        var scheduler = DirectoryScheduler(now: .zero)
        func outcome(at seconds: UInt64) -> Plan.Outcome? {
            let now = Instant.zero + .seconds(seconds)
            let groups = Array(scene.reports.groups)
            for node: NodeID in [1, 2, 3, 4, 5] {
                scheduler.take(
                    NodeReport(node, groups: []), groups.filter { $0.leader == node }, at: now)
            }
            for command in scheduler.next(scene.directory, at: now).commands {
                scene.directory.take(command)
            }
            return scene.directory.plan(plan)?.outcome
        }
        #expect(outcome(at: 0) == nil)
        scene.change("b") { $0.owned = part(from: "t") }
        #expect(outcome(at: 500) == nil)
        // The other group refuses these keys, again and again.
        scene.change("b") { $0.owned = part(from: "m") }
        #expect(outcome(at: 1_000) == nil)
        scene.change("b") { $0.owned = part(from: "t") }
        #expect(outcome(at: 1_099) == nil)
        let work = isMerge ? "b is merged into a" : "b gives keys to a"
        #expect(outcome(at: 1_100) == .failed("it wasn't done in time, and waited for: \(work)"))
    }

    @Test func `keys are ordered once, however many slices they go in`() {
        var scene = Scene()
        let all = KeyPart(allOf: .key)
        _ = scene.begin(.move(all, from: "b", to: "a"))
        var scheduler = DirectoryScheduler(now: .zero)
        func orders(at seconds: UInt64) -> [Action.Order] {
            let now = Instant.zero + .seconds(seconds)
            let groups = Array(scene.reports.groups)
            for node: NodeID in [1, 2, 3, 4, 5] {
                scheduler.take(
                    NodeReport(node, groups: []), groups.filter { $0.leader == node }, at: now)
            }
            return scheduler.next(scene.directory, at: now).orders
        }
        let order = Action.Order.move(all, from: "b", to: "a")
        #expect(orders(at: 0) == [order])
        scene.change("b") { $0.givesTo = "a" }
        #expect(orders(at: 1) == [])
        scene.change("b") {
            $0.givesTo = nil
            $0.owned = part(from: "t")
        }
        #expect(orders(at: 2) == [], "the next slice hasn't begun yet")
        #expect(orders(at: 10) == [order], "whoever moved them may be gone")
    }

    @Test func `a merge tells how much data has moved`() {
        var scene = Scene()
        scene.change("b") { $0.sizeBytes = 40 << 20 }
        let plan = scene.begin(.move(KeyPart(allOf: .key), from: "b", to: "a"))
        var scheduler = DirectoryScheduler(now: .zero)
        func look() -> PlanStep {
            scheduler.take(NodeReport(2, groups: []), Array(scene.reports.groups), at: .zero)
            _ = scheduler.next(scene.directory, at: .zero)
            return scheduler.step(of: scene.directory.plan(plan)!, in: scene.directory)
        }
        #expect(look().moved == MovedBytes(0, of: 40 << 20))
        scene.change("b") {
            $0.sizeBytes = 10 << 20
            $0.givesTo = "a"
        }
        #expect(look().moved == MovedBytes(30 << 20, of: 40 << 20))
        #expect(look().percent == 75)
    }

    @Test func `groups that share no node are brought together before they merge`() {
        var scene = Scene()
        scene.change("b") {
            ($0.leader, $0.term) = (4, Term(2))
            $0.members = [.init(4), .init(5)]
        }
        let plan = scene.begin(.merge("b", into: "a"))
        let change = MembershipChange(add: [.init(1, .voter)], remove: [5])
        #expect(scene.step(plan).next == .order(.change("b", change)))
        scene.change("b") { $0.members = [.init(4), .init(1)] }
        #expect(scene.step(plan).next == .order(.merge("b", into: "a")))
        // The only node with both is down.
        scene.reports.set(silence: .seconds(9), of: 1)
        let other = MembershipChange(add: [.init(2, .voter)], remove: [1])
        #expect(scene.step(plan).next == .order(.change("b", other)))
    }

    @Test func `a group with a witness is split`() {
        var scene = Scene()
        let plan = scene.begin(.split("a", at: nil, into: "c"))
        scene.change("a") { $0.members[2].kind = .witness }
        #expect(scene.step(plan).next == .order(.split("a", at: nil, into: "c")))
    }

    @Test func `a group that was recovered under another id gets its replicas back`() {
        var scene = Scene()
        var new = GroupReport(
            "a", id: GroupID(77), incarnation: 2, leader: 1, members: [.init(1)],
            owned: part(from: "", to: "m"))
        new.leader = .none
        scene.report(new)
        #expect(scene.directory.updates(in: scene.reports).isEmpty)
        (new.leader, new.term) = (1, Term(2))
        scene.report(new)
        // A node that was lost comes back, and still knows the old group.
        scene.reports.take(
            NodeReport(2, groups: ["a"]),
            [GroupReport("a", id: GroupID(1), term: Term(9), leader: 2, members: [.init(2)])])
        let update = scene.directory.updates(in: scene.reports)
        #expect(update == [.renew("a", GroupID(77), incarnation: 2)])
        for command in update { scene.directory.take(command) }
        #expect(scene.directory.updates(in: scene.reports).isEmpty)
        #expect(scene.directory.table.group("a")?.part == part(from: "", to: "m"))
        let view = ClusterView(scene.directory, scene.reports)
        let actions = Placement.actions(for: view, policy: PlacementPolicy())
        #expect(actions.contains { $0.reason == .incomplete(count: 1, wanted: 3) })
        // Old news don't bring the old id back.
        scene.directory.take(.renew("a", GroupID(1), incarnation: 1))
        #expect(scene.directory.table.group("a")?.id == GroupID(77))
    }

    @Test func `reports of independent changes don't wait for each other`() {
        var scene = Scene()
        scene.directory.take(
            .publish(
                [shape("b", 2, from: "m", to: "t", epoch: 2), shape("c", 3, from: "t", epoch: 2)],
                isPinned: true))
        // A part of b is on its way to c, and a was split.
        scene.change("b") {
            $0.owned = part(from: "m", to: "p")
            $0.epoch = Epoch(3)
        }
        scene.change("a") {
            $0.owned = part(from: "", to: "c")
            $0.epoch = Epoch(2)
        }
        var child = GroupReport(
            "d", id: GroupID(9), leader: 1, members: [.init(1)], epoch: Epoch(2))
        child.owned = part(from: "c", to: "m")
        scene.report(child)
        let update = scene.directory.updates(in: scene.reports)
        #expect(update.count == 1)
        for command in update { scene.directory.take(command) }
        #expect(scene.directory.table.group("d")?.part == child.owned)
        #expect(scene.directory.table.group("b")?.epoch == Epoch(2))
    }

    @Test func `a node that leaves waits for its groups, one in maintenance for its leaders`() {
        var scene = Scene()
        let maintenance = scene.begin(.maintenance(1))
        #expect(scene.step(maintenance).waitsFor == "1 groups to have another leader, first a")
        scene.change("a") {
            $0.leader = 3
            $0.term = Term(2)
        }
        #expect(scene.step(maintenance).next == .end(.done))
        let leave = scene.begin(.leave(3))
        #expect(scene.step(leave).waitsFor == "2 groups to leave node 3, first a")
        for name: GroupName in ["a", "b"] {
            scene.change(name) {
                $0.members = [.init(1), .init(2), .init(4)]
                $0.configuration = LogIndex(9)
            }
        }
        #expect(scene.step(leave).next == .end(.done))
    }

    @Test func `a plan that empties a node tells how much data it has moved`() {
        var scene = Scene()
        for name: GroupName in ["a", "b"] { scene.change(name) { $0.sizeBytes = 40 << 20 } }
        let plan = scene.begin(.leave(3))
        var scheduler = DirectoryScheduler(now: .zero)
        func look() -> PlanStep {
            for group in scene.reports.groups {
                scheduler.take(NodeReport(group.leader, groups: []), [group], at: .zero)
            }
            _ = scheduler.next(scene.directory, at: .zero)
            return scheduler.step(of: scene.directory.plan(plan)!, in: scene.directory)
        }
        #expect(look().moved == MovedBytes(0, of: 80 << 20))
        scene.change("a") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .snapshot(percent: 50)))
        }
        #expect(look().moved == MovedBytes(20 << 20, of: 80 << 20))
        scene.change("a") {
            $0.isChanging = false
            $0.members = [.init(1), .init(2), .init(4)]
        }
        #expect(look().moved == MovedBytes(40 << 20, of: 80 << 20))
        #expect(look().percent == 50)
        scene.directory.take(.end(plan, .done))
        #expect(look().moved == MovedBytes(80 << 20, of: 80 << 20))
    }

    @Test func `a node doesn't leave before the directory lists all groups that it holds`() {
        var scene = Scene()
        for name: GroupName in ["a", "b"] {
            scene.change(name) {
                $0.members = [.init(1), .init(2), .init(4)]
                $0.configuration = LogIndex(9)
            }
        }
        let leave = scene.begin(.leave(3))
        scene.report(
            GroupReport("c", id: GroupID(3), leader: 1, members: [.init(3)], owned: part(from: "x"))
        )
        #expect(scene.step(leave).waitsFor == "the directory to list c")
        scene.change("c") { $0.owned = KeyPart(noneOf: .key) }
        #expect(scene.step(leave).next == .end(.done))

        let plan = Plan(id: PlanID(1), goal: .leave(3))
        let step = Directory().nextAction(for: plan, scene.reports)
        #expect(step.waitsFor == "the directory to list the groups")
    }

    @Test func `a node also leaves groups that gave their keys away before they were listed`() {
        var scene = Scene()
        for name: GroupName in ["a", "b"] {
            scene.change(name) {
                $0.members = [.init(1), .init(2), .init(4)]
                $0.configuration = LogIndex(9)
            }
        }
        let leave = scene.begin(.leave(3))
        scene.report(
            GroupReport(
                "c", id: GroupID(3), leader: 3, members: [.init(1), .init(2), .init(3)],
                owned: KeyPart(noneOf: .key)))
        #expect(scene.step(leave).next == .order(.transfer("c", from: 3, to: 1)))
        scene.change("c") {
            $0.leader = 1
            $0.term = Term(2)
        }
        let change = MembershipChange(add: [.init(4, .voter)], remove: [3])
        #expect(scene.step(leave).next == .order(.change("c", change)))
        scene.change("c") { $0.isChanging = true }
        #expect(scene.step(leave).waitsFor == "the change of c's members to end")
        scene.change("c") {
            $0.isChanging = false
            $0.members = [.init(1), .init(2), .init(4)]
        }
        #expect(scene.step(leave).next == .end(.done))
    }

    @Test func `placement leaves a group alone for a while if somebody wants that`() {
        var scene = Scene()
        var scheduler = DirectoryScheduler(now: .zero)
        func ordered(at seconds: UInt64) -> [GroupName] {
            let now = Instant.zero + .seconds(seconds)
            let groups = Array(scene.reports.groups)
            for node: NodeID in [1, 2, 3, 4, 5] {
                scheduler.take(
                    NodeReport(node, groups: node.rawValue < 4 ? ["a", "b"] : []),
                    groups.filter { $0.leader == node }, at: now)
            }
            return scheduler.next(scene.directory, at: now).orders.map(\.group).sorted()
        }
        // Nodes 4 and 5 are empty.
        #expect(ordered(at: 0) == ["a", "b"])
        scheduler.spare("a", at: .zero)
        #expect(ordered(at: 20) == ["b"])
        #expect(ordered(at: 599) == ["b"])
        #expect(ordered(at: 620) == ["a", "b"])
        scheduler.spare("a", at: .zero + .seconds(640))
        #expect(ordered(at: 640) == ["b"])
        _ = scene.begin(.leave(3))
        #expect(ordered(at: 660) == ["a", "b"])
    }

    @Test func `a replica that was removed by hand isn't put back before the directory knows`() {
        var scene = Scene()
        #expect(scene.orders(at: 0) == [])
        for name: GroupName in ["a", "b"] {
            scene.change(name) { $0.members = [.init(1), .init(2)] }
        }
        #expect(scene.orders(at: 1) == [])
        _ = scene.begin(.copies("a", 2))
        #expect(scene.orders(at: 3) == [])
        // Nobody has said that b should have fewer.
        let late = scene.orders(at: 4)
        #expect(late.map(\.group) == ["b"])
    }

    @Test func `a group that was to get more replicas keeps its own if somebody cancels that`() {
        var scene = Scene()
        #expect(scene.orders(at: 0) == [])
        let plan = scene.begin(.copies("a", 4))
        for command in scene.scheduler.cancellation(of: plan, in: scene.directory) {
            scene.directory.take(command)
        }
        #expect(scene.directory.plan(plan)?.outcome == .cancelled)
        #expect(scene.directory.table.group("a")?.copies == 3)
        for second: UInt64 in [1, 5, 9] { #expect(scene.orders(at: second) == []) }
        // It has ended, and other plans have no number.
        let split = scene.begin(.split("b", at: nil, into: "c"))
        for id in [plan, split] {
            let commands = scene.scheduler.cancellation(of: id, in: scene.directory)
            #expect(commands == [.end(id, .cancelled)])
        }
    }

    @Test func `nobody has chosen the border that a cancelled merge leaves`() {
        let all = KeyPart(allOf: .key)
        let goals: [(Goal, Bool)] = [
            (.merge("c", into: "b"), false), (.move(all, from: "c", to: "b"), false),
            // Somebody has chosen where b begins, so it mustn't disappear by itself.
            (.move(all, from: "b", to: "a"), true),
            (.move(part(from: "t", to: "x"), from: "c", to: "b"), true),
        ]
        for (goal, isPinned) in goals {
            var scene = Scene()
            scene.directory.take(
                .publish(
                    [
                        shape("b", 2, from: "m", to: "t", epoch: 2),
                        shape("c", 3, from: "t", epoch: 2),
                    ], isPinned: false))
            scene.change("b") { ($0.owned, $0.epoch) = (part(from: "m", to: "t"), Epoch(2)) }
            scene.report(
                GroupReport(
                    "c", id: GroupID(3), leader: 3, members: [.init(3)], epoch: Epoch(2),
                    owned: part(from: "t")))
            let plan = scene.begin(goal)
            scene.directory.take(.end(plan, .cancelled))
            // The slice that was on its way arrives.
            let (giver, receiver) = (goal.groups[0], goal.groups[1])
            let slice = giver == "c" ? part(from: "t", to: "v") : part(from: "m", to: "p")
            scene.change(giver) { ($0.owned, $0.epoch) = ($0.owned?.subtracting(slice), Epoch(3)) }
            scene.change(receiver) { ($0.owned, $0.epoch) = ($0.owned?.union(slice), Epoch(4)) }
            for command in scene.directory.updates(in: scene.reports) {
                scene.directory.take(command)
            }
            let group = scene.directory.table.group(giver)
            #expect(group?.epoch == Epoch(3) && group?.isPinned == isPinned, "\(goal)")
        }
    }

    @Test func `nobody hurries for long for a plan that waits for more nodes`() {
        var scene = Scene()
        for node: NodeID in [4, 5] { scene.directory.take(.setMode(node, .left)) }
        var scheduler = DirectoryScheduler(now: .zero)
        func hasUrgentWork(at seconds: UInt64) -> Bool {
            let now = Instant.zero + .seconds(seconds)
            let groups = Array(scene.reports.groups)
            for node: NodeID in [1, 2, 3] {
                scheduler.take(
                    NodeReport(node, groups: ["a", "b"]), groups.filter { $0.leader == node },
                    at: now)
            }
            _ = scheduler.next(scene.directory, at: now)
            return scheduler.hasUrgentWork
        }
        #expect(!hasUrgentWork(at: 0))
        _ = scene.begin(.copies("a", 5))
        #expect(hasUrgentWork(at: 1))
        #expect(hasUrgentWork(at: 60))
        #expect(!hasUrgentWork(at: 61))
        // This one gets on.
        _ = scene.begin(.maintenance(1))
        #expect(hasUrgentWork(at: 62))
    }

    @Test func `only a migration that nobody needs can be cancelled`() {
        var scene = Scene()
        func need() -> String? {
            scene.directory.needForMigration(of: scene.reports.group("a")!, scene.reports)
        }
        scene.change("a") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .unknown))
        }
        #expect(need() == "a has too few replicas")
        scene.change("a") { $0.members[2].isLeaving = true }
        #expect(need() == nil)
        scene.reports.set(silence: .seconds(9), of: 3)
        #expect(need() == "node 3 doesn't answer")
        scene.reports.set(silence: nil, of: 3)
        _ = scene.begin(.leave(3))
        #expect(need() == "node 3 leaves the cluster")
    }

    @Test func `how fast a new replica gets its data is the average since it is on its way`() {
        var scene = Scene()
        var scheduler = DirectoryScheduler(now: .zero)
        func rate(at seconds: UInt64) -> UInt64? {
            scheduler.take(
                NodeReport(1, groups: []), [scene.reports.group("a")!],
                at: .zero + .seconds(seconds))
            return scheduler.bytesPerSecond(to: "a")
        }
        scene.change("a") { $0.sizeBytes = 100 << 20 }
        #expect(rate(at: 1) == nil)
        scene.change("a") {
            $0.isChanging = true
            $0.members.append(.init(4, .learner, .snapshot(percent: 10)))
        }
        #expect(rate(at: 2) == nil)
        scene.change("a") { $0.members[3].progress = .snapshot(percent: 50) }
        #expect(rate(at: 6) == 10 << 20)
        scene.change("a") { $0.isChanging = false }
        #expect(rate(at: 7) == nil)
    }

    @Test func `rebalancing ends when nothing is left to improve`() {
        var scene = Scene()
        for node: NodeID in [4, 5] { scene.directory.take(.setMode(node, .left)) }
        let plan = scene.begin(.rebalance)
        #expect(scene.step(plan).next == .end(.done))
        scene.change("a") {
            $0.members.removeLast()
            $0.configuration = LogIndex(9)
        }
        #expect(
            scene.step(plan).waitsFor?.hasPrefix("1 actions, first: a gets a replica on node 3")
                == true)
    }

    @Test func `what a departure costs is known before`() {
        var view = ClusterView.even(nodes: 4, groups: 4)
        view.groups.append(.init("alone", on: [1], leader: 1, wantedCopies: 1))
        #expect(view.departure(of: 1) == .init(last: [], fewer: []))
        view.nodes[3].mode = .left
        #expect(view.departure(of: 2).fewer == ["g0", "g1", "g3"])
        view.nodes[1].silence = .seconds(1)
        view.nodes[2].silence = .seconds(1)
        #expect(view.departure(of: 1).last == ["g0", "g2", "g3", "alone"])
    }
}

import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftDirectory

/// A cluster that carries orders out, slowly and not always. The groups decide; the steward only asks.
private struct ModelCluster {
    struct Group {
        var name: GroupName
        var id: GroupID
        var members: [NodeID]
        var leader: NodeID
        var part: KeyPart
        var epoch = Epoch.first
        var term: UInt64 = 1
        var configuration: UInt64 = 1
        /// A change of the members, and how many more ticks it takes.
        var change: (MembershipChange, Int)?
    }

    var directory = Directory()
    var scheduler = DirectoryScheduler(now: .zero)
    var now = Instant.zero
    // ordered: not a protocol
    var groups: [GroupName: Group] = [:]
    var alive: Set<NodeID> = []
    var isCalm = false

    init(_ random: inout SeededRandom) {
        let nodes = (1...random.number(in: 3...7)).map { NodeID(UInt32($0)) }
        for node in nodes { join(node, &random) }
        var (shapes, start) = ([GroupDescriptor](), [UInt8]())
        for number in 1...random.number(in: 1...6) {
            let end = [UInt8(number * 20)]
            let part = KeyPart(.key, from: start, to: end)!
            shapes.append(
                GroupDescriptor(GroupName("g\(number)")!, id: GroupID(UInt64(number)), part: part))
            start = end
        }
        shapes[shapes.count - 1].part = KeyPart(.key, from: shapes.last!.part!.borders[0])
        for shape in shapes {
            let members = Array(nodes.prefix(3))
            groups[shape.name] = Group(
                name: shape.name, id: shape.id!, members: members, leader: members[0],
                part: shape.part!)
        }
        directory.take(
            .createKeyspace(KeyspaceRecord("kv", kind: .range, placement: .key), shapes, copies: 3))
    }

    mutating func join(_ node: NodeID, _ random: inout SeededRandom) {
        alive.insert(node)
        directory.take(
            .join(NodeRecord(node, address: "h\(node)", datacenter: "dc\(random.below(3))")))
    }

    // MARK: A second passes

    mutating func tick(_ random: inout SeededRandom) {
        now = now + .seconds(1)
        for name in groups.keys.sorted() { live(name, &random) }
        for node in alive.sorted() where isCalm || !random.chance(200) { report(node) }
        let decided = scheduler.next(directory, at: now)
        for command in decided.commands { _ = directory.apply(command) }
        for order in decided.orders where isCalm || !random.chance(200) { perform(order, &random) }
        // The directory has another leader, which knows nothing.
        if !isCalm, random.chance(50) { scheduler = DirectoryScheduler(now: now) }
    }

    private func hasQuorum(_ group: Group) -> Bool {
        group.members.count { alive.contains($0) } > group.members.count / 2
    }

    private mutating func live(_ name: GroupName, _ random: inout SeededRandom) {
        guard var group = groups[name] else { return }
        guard hasQuorum(group) else { return }
        if !alive.contains(group.leader) || !group.members.contains(group.leader) {
            group.leader = group.members.first { alive.contains($0) }!
            group.term += 1
        }
        if let (change, rest) = group.change {
            group.change = (change, rest - 1)
            if change.add.contains(where: { !alive.contains($0.node) }) {
                // The new member doesn't catch up: the group gives up after a while.
                if rest < -5 { group.change = nil }
            } else if rest <= 0 {
                group.members.removeAll { change.remove.contains($0) }
                group.members += change.add.map(\.node)
                group.configuration += 1
                group.change = nil
            }
        }
        groups[name] = group
    }

    private mutating func report(_ node: NodeID) {
        var all: [GroupReport] = []
        for name in groups.keys.sorted() {
            let group = groups[name]!
            guard group.members.contains(node) else { continue }
            var report = GroupReport(
                name, id: group.id, term: Term(group.term),
                leader: hasQuorum(group) ? group.leader : .none,
                members: group.members.map { .init($0) }, epoch: group.epoch, owned: group.part)
            report.configuration = LogIndex(group.configuration)
            report.isDivisible = middle(of: group.part) != nil
            if let (change, _) = group.change, group.leader == node {
                report.isChanging = true
                for place in report.members.indices
                where change.remove.contains(report.members[place].node) {
                    report.members[place].isLeaving = true
                }
                report.members += change.add.map { .init($0.node, .learner, .behind(percent: 50)) }
            }
            all.append(report)
        }
        scheduler.take(NodeReport(node, groups: all.map(\.name)), all, at: now)
    }

    /// Nil if a part is too small to be divided.
    private func middle(of part: KeyPart) -> [UInt8]? {
        guard let start = part.borders.first else { return nil }
        let middle = start + [64]
        return part.contains(position: middle) && start.count < 6 ? middle : nil
    }

    private mutating func perform(_ order: Action.Order, _ random: inout SeededRandom) {
        guard var group = groups[order.group], hasQuorum(group), group.change == nil else { return }
        switch order {
        case .change(_, let change):
            guard change.remove.allSatisfy({ group.members.contains($0) }),
                !change.add.contains(where: { group.members.contains($0.node) })
            else { return }
            group.change = (change, random.below(4))
        case .transfer(_, _, let to):
            guard group.members.contains(to), alive.contains(to) else { return }
            (group.leader, group.term) = (to, group.term + 1)
        case .split(_, let at, let new):
            guard let name = new, groups[name] == nil, let border = at ?? middle(of: group.part),
                let upper = KeyPart(.key, from: border)
            else { return }
            var child = group
            child.part = group.part.intersection(upper)
            group.part = group.part.subtracting(upper)
            guard !child.part.isEmpty, !group.part.isEmpty else { return }
            group.epoch = group.epoch.next
            (child.name, child.id, child.epoch) = (name, GroupID(random.next()), group.epoch)
            groups[name] = child
        case .merge(_, let other): move(group.part, &group, other)
        case .move(let part, _, let other): move(group.part.intersection(part), &group, other)
        case .remove, .own, .carve: return
        }
        groups[order.group] = group
    }

    private mutating func move(_ part: KeyPart, _ giver: inout Group, _ name: GroupName) {
        guard var receiver = groups[name], hasQuorum(receiver), !part.isEmpty else { return }
        giver.part = giver.part.subtracting(part)
        giver.epoch = giver.epoch.next
        receiver.part = receiver.part.union(part)
        receiver.epoch = max(giver.epoch, receiver.epoch).next
        groups[name] = receiver
    }

    /// Replicas of groups that the directory has removed are deleted.
    mutating func cleanUp() {
        for (name, group) in groups where directory.table.isRemoved(group.id) { groups[name] = nil }
    }

    // MARK: Trouble

    mutating func disturb(_ random: inout SeededRandom) {
        let nodes = directory.table.nodes.filter { $0.mode != .left }.map(\.id)
        let group = random.pick(groups.keys.sorted())
        let other = random.pick(groups.keys.sorted())
        let node = random.pick(nodes)
        switch random.below(9) {
        case 0: alive.remove(node)
        case 1, 2: alive.insert(node)
        case 3: join(NodeID(UInt32(random.number(in: 1...9))), &random)
        case 4:
            let new = GroupName("s\(random.below(1_000))")!
            _ = directory.apply(.begin(.split(group, at: nil, into: new)))
        case 5: _ = directory.apply(.begin(.merge(group, into: other)))
        case 6: _ = directory.apply(.begin(.migrate(group, from: node, to: random.pick(nodes))))
        case 7:
            _ = directory.apply(
                .begin(
                    random.pick(
                        .rebalance, .copies(group, random.pick(1, 3, 5)), .maintenance(node))))
        default:
            let rest = nodes.count { directory.table.node($0)?.mode == .active }
            if rest > 3 { _ = directory.apply(.begin(.leave(node))) }
        }
    }
}

@Suite struct StewardTests {
    @Test func `after any fault the cluster gets its wanted layout, and all plans end`() {
        FuzzRounds(150).run { mutator in
            var cluster = ModelCluster(&mutator.random)
            for _ in 0..<mutator.random.number(in: 20...150) {
                if mutator.random.chance(150) { cluster.disturb(&mutator.random) }
                cluster.tick(&mutator.random)
                cluster.cleanUp()
            }
            // All nodes come back, and nothing fails any more.
            cluster.isCalm = true
            for node in cluster.directory.table.nodes where node.mode != .left {
                cluster.alive.insert(node.id)
                if node.mode == .maintenance { cluster.directory.take(.setMode(node.id, .active)) }
            }
            for _ in 0..<400 {
                cluster.tick(&mutator.random)
                cluster.cleanUp()
            }
            check(cluster, FuzzRounds.hint(mutator))
        }
    }

    private func check(_ cluster: ModelCluster, _ hint: Comment) {
        let directory = cluster.directory
        for plan in directory.plans where plan.isRunning {
            let step = directory.nextAction(for: plan, cluster.scheduler.reports)
            // There may be too few nodes.
            if case .copies = plan.goal { continue }
            Issue.record("\(plan.goal) still waits for \(step.waitsFor ?? "nothing"). \(hint)")
        }
        #expect(directory.table.groups.map(\.name) == cluster.groups.keys.sorted(), hint)
        #expect(directory.table.isSound, hint)
        let holders = directory.table.nodes.count { $0.mode == .active }
        for group in directory.table.groups {
            guard let real = cluster.groups[group.name] else { continue }
            #expect(real.part == group.part && real.epoch == group.epoch, hint)
            #expect(real.members.count >= min(group.copies, holders), "\(real). \(hint)")
            #expect(Set(real.members).count == real.members.count, hint)
            for member in real.members {
                let mode = directory.table.node(member)?.mode
                #expect(mode == .active || mode == .maintenance, "\(real) \(member). \(hint)")
            }
        }
        var scheduler = cluster.scheduler
        #expect(scheduler.next(directory, at: cluster.now).orders == [], hint)
    }

    @Test func `everybody learns who leads which group, and soon when that changes`() {
        let names = (0..<3_000).map { GroupName("g\($0)")! }
        var scheduler = DirectoryScheduler(now: .zero)
        func report(_ leader: NodeID, _ names: some Sequence<GroupName>, _ term: UInt64) {
            let groups = names.map {
                GroupReport($0, id: GroupID(1), term: Term(term), leader: leader, members: [])
            }
            scheduler.take(NodeReport(leader, groups: []), groups, at: .zero)
        }
        report(1, names, 1)
        var cursor: UInt64 = 0
        let first = scheduler.intake.leaderLog.read(after: &cursor).hints
        #expect(first.map(\.group) == names && first.allSatisfy { $0.leader == 1 })
        report(2, names[..<7], 2)
        let next = scheduler.intake.leaderLog.read(after: &cursor).hints
        #expect(next.map(\.leader) == Array(repeating: 2, count: 7))
    }

    @Test func `the report of a candidate that has died yields to that of the leader`() {
        var reports = Reports()
        func report(from node: NodeID, term: UInt64, leader: NodeID, configuration: UInt64 = 5) {
            var group = GroupReport(
                "g", id: GroupID(1), term: Term(term), leader: leader, members: [])
            group.configuration = LogIndex(configuration)
            reports.take(NodeReport(node, groups: []), [group])
        }
        report(from: 2, term: 2, leader: .none)
        report(from: 3, term: 1, leader: 1)
        report(from: 1, term: 1, leader: 1, configuration: 4)
        #expect(reports.group("g")?.leader == NodeID.none)
        report(from: 1, term: 1, leader: 1)
        #expect(reports.group("g")?.leader == 1)
        report(from: 2, term: 2, leader: 2)
        report(from: 1, term: 1, leader: 1)
        #expect(reports.group("g")?.leader == 2)
    }

    @Test func `loads count only when they last`() {
        var history = LoadHistory(at: .zero)
        func at(_ seconds: UInt64) -> Instant { Instant.zero + .seconds(seconds) }
        for second in 0..<60 { history.take(5_000, at: at(UInt64(second))) }
        func rates() -> [UInt64] { [history.load.now, history.load.lasting, history.load.peak] }
        #expect(rates() == [5_000, 0, ClusterView.Load.limit])
        history.take(5_000, at: at(60))
        #expect(history.load.lasting == 5_000)
        history.take(10, at: at(61))
        #expect(history.load.lasting == 10)
        for second in 62..<1_300 { history.take(10, at: at(UInt64(second))) }
        #expect(rates() == [10, 10, 10])
    }
}

import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftDirectory

/// What must be true for any cluster in any condition.
@Suite struct PlacementPropertyTests {
    @Test func `placement ends, and no action harms a group`() {
        FuzzRounds(1_500).run { mutator in
            var view = ClusterView.random(&mutator.random)
            var policy = PlacementPolicy()
            policy.migrationsAtOnce = mutator.random.number(in: 1...3)
            let hint = FuzzRounds.hint(mutator)
            var rounds = 0
            while true {
                let actions = Placement.actions(for: view, policy: policy)
                #expect(actions == Placement.actions(for: view, policy: policy), hint)
                if actions.isEmpty { break }
                rounds += 1
                guard rounds < 500 else {
                    Issue.record("no end: \(actions.prefix(3)). \(hint)")
                    break
                }
                for action in actions {
                    check(action, in: view, hint)
                    view.take(effectOf: action)
                }
            }
            checkEnd(view, policy, hint)
        }
    }

    @Test(arguments: [(10_000, 0, 4_800...5_136), (10_000, 5, 16...16), (900, 0, 16...16)])
    func `thousands of idle groups are handed over at once`(
        count: Int, load: UInt64, expected: ClosedRange<Int>
    ) throws {
        let groups = try (0..<count).map { number in
            let name = try #require(GroupName("g\(100_000 + number)"))
            var group = ClusterView.Group(name, on: [1, 2, 3], leader: 1)
            group.load = .init(steady: load)
            return group
        }
        let view = ClusterView(nodes: [.init(1), .init(2), .init(3)], groups: groups)
        #expect(expected.contains(Placement.actions(for: view, policy: PlacementPolicy()).count))
    }

    private func check(_ action: Action, in view: ClusterView, _ hint: Comment) {
        let group = view.groups[action.place]
        #expect(!group.isBusy && action.description.contains(group.name.string), hint)
        #expect(action.description.contains(", because "), hint)
        if group.isPlanned {
            switch (action.order, action.reason) {
            case (.change, .lost), (.change, .incomplete): break
            case (.transfer, .leaving), (.transfer, .maintenance): break
            default: Issue.record("a plan takes care of that group: \(action). \(hint)")
            }
        }
        switch action.order {
        case .change(let name, let change):
            #expect(name == group.name, hint)
            for addition in change.add {
                let node = view.node(addition.node)
                #expect(node?.silence == nil && node?.mode == .active, "\(action). \(hint)")
                #expect(!group.replicas.contains { $0.node == addition.node }, "\(action). \(hint)")
            }
            var after = view
            after.take(effectOf: action)
            let new = after.groups[action.place]
            let (before, now) = (view.livingVoters(group), after.livingVoters(new))
            let isWithoutPlace =
                if case .leaving = action.reason { change.add.isEmpty } else { false }
            #expect(now >= min(before, group.wantedCopies) || isWithoutPlace, "\(action). \(hint)")
            #expect(now > new.replicas.count { $0.kind != .learner } / 2, "\(action). \(hint)")
            #expect(Set(new.replicas.map(\.node)).count == new.replicas.count, "\(action). \(hint)")
        case .transfer(let name, let from, let to):
            #expect(name == group.name && from == group.leader, hint)
            let heir = group.replicas.first { $0.node == to }
            #expect(heir?.kind == .voter && heir?.isCurrent == true, "\(action). \(hint)")
            #expect(view.node(to)?.mode == .active && view.isAlive(to), "\(action). \(hint)")
        case .split: #expect(group.isDivisible, hint)
        case .merge(_, let into):
            #expect(view.groups[action.otherPlace].name == into && into != group.name, hint)
        case .move, .remove, .own, .carve: Issue.record("placement orders no \(action)")
        }
    }

    /// Nothing that could be repaired is left.
    private func checkEnd(_ view: ClusterView, _ policy: PlacementPolicy, _ hint: Comment) {
        let holders = view.nodes.filter { $0.mode == .active && $0.silence == nil && $0.hasRoom }
        for group in view.groups where !group.isBusy && !group.leader.isNone {
            let voters = group.replicas.filter { $0.kind != .learner }
            let isFull = holders.allSatisfy { node in
                group.replicas.contains { $0.node == node.id }
            }
            let lost = voters.filter { replica in
                guard let node = view.node(replica.node) else { return true }
                let timeLimit =
                    node.mode == .maintenance
                    ? policy.replaceInMaintenanceAfter : policy.replaceAfter
                return node.mode == .left || node.silence.map { $0 >= timeLimit } ?? false
            }
            #expect(isFull || voters.count - lost.count >= group.wantedCopies, "\(group). \(hint)")
            let leader = view.node(group.leader)
            let hasHeir = voters.contains { replica in
                let node = view.node(replica.node)
                return replica.kind == .voter && replica.isCurrent && node?.mode == .active
                    && node?.silence == nil
            }
            #expect(leader?.mode == .active || !hasHeir, "\(group). \(hint)")
        }
    }

    /// The sum of the squares of what nodes bear.
    private func unevenness(_ view: ClusterView, _ burden: (Placement.NodeState) -> Int) -> Int {
        Placement(view, PlacementPolicy()).nodes.reduce(0) { $0 + burden($1) * burden($1) }
    }

    @Test func `each move for balance makes the burdens more even, after its own effect`() {
        FuzzRounds(500).run { mutator in
            var view = ClusterView.random(&mutator.random)
            for place in view.groups.indices { view.groups[place].home = nil }
            var policy = PlacementPolicy()
            // Splits change what counts as heavy.
            policy.isDividing = false
            for _ in 0..<20 {
                let actions = Placement.actions(for: view, policy: policy)
                let isQuiet = actions.allSatisfy {
                    if case .transfer = $0.order { true } else { false }
                }
                for action in actions {
                    let before = view
                    view.take(effectOf: action)
                    let burden: (Placement.NodeState) -> Int
                    switch action.reason {
                    case .heavy: burden = \.weight
                    // A replica that moves may take the lead along.
                    case .betterLeader where isQuiet: burden = \.burden
                    default: continue
                    }
                    #expect(
                        unevenness(view, burden) < unevenness(before, burden),
                        "\(action). \(FuzzRounds.reproduction(mutator.seed))")
                }
            }
        }
    }
}

import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// The directory, what the nodes say, and what the plan makes of it.
struct Scene {
    var directory = smallDirectory()
    var reports = Reports()
    var scheduler = DirectoryScheduler(now: .zero)

    init() {
        for id: NodeID in [4, 5] {
            directory.take(.join(NodeRecord(id, address: "host\(id):7001")))
        }
        for id: NodeID in [1, 2, 3, 4, 5] { say(id, id.rawValue < 4 ? ["a", "b"] : []) }
        report(
            GroupReport(
                "a", id: GroupID(1), leader: 1, members: [.init(1), .init(2), .init(3)],
                owned: part(from: "", to: "m")))
        report(
            GroupReport(
                "b", id: GroupID(2), leader: 2, members: [.init(1), .init(2), .init(3)],
                owned: part(from: "m")))
    }

    mutating func say(_ node: NodeID, _ groups: [GroupName]) {
        reports.take(NodeReport(node, groups: groups), [])
    }

    /// Nodes say what their programs can open.
    mutating func serve(_ names: [GroupName], on nodes: [NodeID]) {
        for id in nodes {
            var node = reports.node(id)!
            node.profile = .init(serves: names.sorted())
            reports.take(node, [])
        }
    }

    mutating func report(_ group: GroupReport) {
        let leader = reports.node(group.leader) ?? NodeReport(group.leader, groups: [])
        reports.take(leader, [group])
    }

    mutating func change(_ name: GroupName, _ body: (inout GroupReport) -> Void) {
        var group = reports.group(name)!
        body(&group)
        report(group)
    }

    mutating func begin(_ goal: Goal) -> PlanID {
        guard case .done(let version) = directory.apply(.begin(goal)) else {
            Issue.record("refused: \(goal)")
            return PlanID(0)
        }
        return PlanID(version.rawValue)
    }

    func step(_ id: PlanID) -> PlanStep { directory.nextAction(for: directory.plan(id)!, reports) }

    /// What the steward orders when all nodes have reported. Nothing is balanced.
    mutating func orders(at seconds: UInt64) -> [Action.Order] {
        var policy = PlacementPolicy()
        policy.isBalancing = false
        directory.take(.setPolicy(policy))
        let now = Instant.zero + .seconds(seconds)
        let groups = Array(reports.groups)
        for node: NodeID in [1, 2, 3, 4, 5] {
            scheduler.take(
                NodeReport(node, groups: []), groups.filter { $0.leader == node }, at: now)
        }
        return scheduler.next(directory, at: now).orders
    }

    /// The nodes that aren't dead report, and the directory takes the steward's commands.
    @discardableResult
    mutating func tick(at seconds: UInt64, dead: [NodeID] = []) -> DirectoryScheduler.Actions {
        let now = Instant.zero + .seconds(seconds)
        let groups = Array(reports.groups)
        for node: NodeID in [1, 2, 3, 4, 5] where !dead.contains(node) {
            scheduler.take(
                NodeReport(node, groups: []), groups.filter { $0.leader == node }, at: now)
        }
        let decided = scheduler.next(directory, at: now)
        for command in decided.commands { directory.take(command) }
        return decided
    }

    /// Switches balancing off, and changes the policy further.
    mutating func setPolicy(_ change: (inout PlacementPolicy) -> Void = { _ in }) {
        var policy = PlacementPolicy()
        policy.isBalancing = false
        change(&policy)
        directory.take(.setPolicy(policy))
    }

    func outcome(_ id: PlanID) -> Plan.Outcome? { directory.plan(id)?.outcome }
}

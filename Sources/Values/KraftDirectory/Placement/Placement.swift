import KraftRouting
import RaftCore

/// Decides which replicas, leaders and groups should change, from what is known about the cluster.
///
/// The first actions restore lost replicas. Then come those that constraints demand (datacenters,
/// maintenance), then splits and merges, and finally those that spread replicas and leaders. Each node and
/// group has only so much to do at once, so call this again when something has been carried out.
///
/// **It ends.** An action improves the cluster in one of these respects, after its own effect, and harms
/// none of the earlier ones. Replicas and leaders move only if the sum of the squares of the nodes' burdens
/// falls.
public struct Placement {
    let view: ClusterView
    let policy: PlacementPolicy
    /// Parallel to those of the view.
    var nodes: [NodeState]
    var groups: [GroupState]
    /// The replicas of all groups, one group after the other.
    private(set) var members: [Member]
    /// Distinct, ascending.
    let datacenters: [String]
    /// Of the nodes that can hold replicas.
    let meanWeight: Int
    /// How much heavier than another a node must be before it gives replicas away.
    let tolerance: Int
    /// Whether some node may have no memory for some replica.
    private let isSpaceLimited: Bool
    var targets: Targets
    var actions: [Action] = []

    /// What should be done now, the most urgent first. Nothing until all living nodes have reported, since
    /// a replica that nobody has mentioned yet would seem to be missing.
    public static func actions(for view: ClusterView, policy: PlacementPolicy) -> [Action] {
        guard view.nodes.allSatisfy({ $0.hasReported || $0.silence != nil || $0.mode == .left })
        else { return [] }
        var placement = Placement(view, policy)
        placement.replaceLostReplicas()
        placement.meetConstraints()
        placement.leaveRestToPlans()
        placement.relieveFullNodes()
        placement.divide()
        if policy.isBalancing {
            placement.balanceReplicas()
            placement.balanceLeaders()
        }
        return placement.actions
    }

    struct NodeState {
        var datacenter: Int
        var mode: NodeMode
        var isAlive: Bool
        /// Its replicas must be replaced.
        var isGone: Bool
        /// Whether it may get new replicas.
        var canHold: Bool
        /// The sum of its replicas' weights.
        var weight = 0
        /// The sum of the burdens of the groups that it leads.
        var burden = 0
        /// In how many more migrations it may take part.
        var freeMigrations: Int
        /// How many more idle groups it may hand over.
        var freeTransfers: Int

        var canLead: Bool { isAlive && mode == .active }
    }

    struct GroupState {
        /// The first of its members.
        var start: Int
        /// Nothing more is to be ordered for it now.
        var isTaken: Bool
        /// What a replica of it weighs, in thousandths of a usual one without data.
        var weight: Int
        /// The leader's node; -1 if there is none.
        var leader: Int
        /// What leading it takes away from a node's score, in thousandths of a point.
        var burden: Int
        /// The datacenter of its clients; -1 if unknown.
        var home: Int
    }

    struct Member {
        /// -1 if the node isn't in the view.
        var node: Int
        var kind: MemberKind
        var isCurrent: Bool

        var isVoter: Bool { kind != .learner }
    }

    // MARK: Looking

    init(_ view: ClusterView, _ policy: PlacementPolicy) {
        self.view = view
        self.policy = policy
        let largest = view.groups.lazy.map(\.sizeInMemoryBytes).max() ?? 0
        let largestOnDisk = view.groups.lazy.map(\.sizeBytes).max() ?? 0
        let factor = 2 * UInt64(policy.migrationsAtOnce + 1)
        isSpaceLimited = view.nodes.contains {
            $0.spareMemoryBytes ?? .max <= largest * factor
                || $0.spareDiskBytes ?? .max <= largestOnDisk * factor
        }
        var datacenters: [String] = []
        for name in view.nodes.map(\.datacenter).sorted() where datacenters.last != name {
            datacenters.append(name)
        }
        self.datacenters = datacenters
        nodes = view.nodes.map { node in
            NodeState(node, policy, datacenter: datacenters.firstIndex(of: node.datacenter) ?? 0)
        }
        (groups, members) = ([], [])
        groups.reserveCapacity(view.groups.count)
        members.reserveCapacity(view.groups.count * 3)
        let scale = Scale(view, policy, leaderCount: nodes.count { $0.canLead })
        for group in view.groups {
            var state = GroupState(
                start: members.count, isTaken: group.isBusy, weight: scale.weight(of: group),
                leader: -1, burden: scale.burden(of: group),
                home: group.home.flatMap { datacenters.firstIndex(of: $0) } ?? -1)
            for replica in group.replicas {
                var place = view.nodes.partition(before: replica.node)
                if place < nodes.count, view.nodes[place].id == replica.node {
                    nodes[place].weight += state.weight
                    if replica.node == group.leader { state.leader = place }
                } else {
                    place = -1
                }
                members.append(
                    Member(node: place, kind: replica.kind, isCurrent: replica.isCurrent))
            }
            if state.leader >= 0 { nodes[state.leader].burden += state.burden }
            groups.append(state)
        }
        let holders = nodes.count { $0.canHold }
        let total = nodes.reduce(0) { $0 + ($1.canHold ? $1.weight : 0) }
        meanWeight = max(1, total / max(1, holders))
        tolerance = meanWeight * policy.tolerancePercent / 100
        targets = Targets(nodes, datacenterCount: datacenters.count)
        let share = idlePerTransfer
        for node in nodes.indices { nodes[node].freeTransfers *= share }
        for group in groups.indices where !groups[group].isTaken && !canChange(group) {
            groups[group].isTaken = true
        }
    }

    /// How many idle groups count as one of `transfersAtOnce`. Nobody waits while they are handed over, and nodes
    /// with thousands of groups have few rounds.
    var idlePerTransfer: Int { 1 + 32 * (members.count / max(1, nodes.count) / 1_000) }

    func range(of group: Int) -> Range<Int> {
        groups[group].start..<(group + 1 < groups.count ? groups[group + 1].start : members.count)
    }

    /// What plans take care of isn't divided or balanced.
    private mutating func leaveRestToPlans() {
        for group in groups.indices where view.groups[group].isPlanned {
            groups[group].isTaken = true
        }
    }

    func isAlive(_ member: Member) -> Bool { member.node >= 0 && nodes[member.node].isAlive }
    /// Whether a node has the group's state machine.
    func canOpen(_ group: Int, on node: Int) -> Bool {
        !view.groups[group].barred.contains(view.nodes[node].id)
    }
    func isGone(_ member: Member) -> Bool { member.node < 0 || nodes[member.node].isGone }

    /// Whether the group has a leader and a majority that could carry anything out.
    private func canChange(_ group: Int) -> Bool {
        var (voters, living) = (0, 0)
        for place in range(of: group) where members[place].isVoter {
            voters += 1
            if isAlive(members[place]) { living += 1 }
        }
        let leader = groups[group].leader
        return leader >= 0 && nodes[leader].isAlive && living > voters / 2
    }

    /// How many of the group's replicas each datacenter has, with some changes.
    func copies(of group: Int, without removed: [Int] = [], with added: [Int] = []) -> [Int] {
        var copies = [Int](repeating: 0, count: datacenters.count)
        for place in range(of: group) {
            let node = members[place].node
            if node >= 0, !removed.contains(node) { copies[nodes[node].datacenter] += 1 }
        }
        for node in added { copies[nodes[node].datacenter] += 1 }
        return copies
    }

    // MARK: Ordering

    mutating func order(
        _ order: Action.Order, because reason: Action.Reason, at group: Int, and other: Int = 0
    ) {
        actions.append(Action(order, because: reason, at: group, and: other))
        groups[group].isTaken = true
    }

    /// Takes replicas of a group away from some nodes and gives them to others.
    mutating func move(
        _ group: Int, from old: [Int], to new: [(node: Int, kind: MemberKind)],
        because reason: Action.Reason
    ) {
        let name = view.groups[group].name
        let change = MembershipChange(
            add: new.map { .init(view.nodes[$0.node].id, $0.kind) },
            remove: old.map { view.nodes[$0].id })
        order(.change(name, change), because: reason, at: group)
        for node in old { shift(node, by: -groups[group].weight) }
    }

    /// Counts a migration that a node takes part in.
    mutating func shift(_ node: Int, by weight: Int) {
        let old = nodes[node].weight
        nodes[node].weight += weight
        nodes[node].freeMigrations -= 1
        targets.changed(node, nodes[node], from: old)
    }

    /// Chooses the node for a new replica, and counts it there: the lightest in the datacenter that has the
    /// fewest of the group. Nil if there is none, or if it is worth waiting for.
    ///
    /// - `removed`: nodes that lose their replica at the same time.
    /// - `limit`: only datacenters with fewer replicas than this.
    /// - `only`: this datacenter or none.
    mutating func takeTarget(
        for group: Int, without removed: [Int] = [], with added: [Int] = [],
        below limit: Int = .max, in only: Int? = nil
    ) -> Int? {
        let copies = copies(of: group, without: removed, with: added)
        var taken = added
        for place in range(of: group) where members[place].node >= 0 {
            taken.append(members[place].node)
        }
        if !view.groups[group].barred.isEmpty {
            taken += nodes.indices.filter { !canOpen(group, on: $0) && !taken.contains($0) }
        }
        if isSpaceLimited {
            taken += nodes.indices.filter { !hasSpace(for: group, on: $0) && !taken.contains($0) }
        }
        var holders = [Int](repeating: 0, count: datacenters.count)
        for node in taken where nodes[node].canHold { holders[nodes[node].datacenter] += 1 }
        let open = datacenters.indices.filter {
            targets.sizes[$0] > holders[$0] && $0 == only ?? $0
        }
        guard let fewest = open.map({ copies[$0] }).min(), fewest < limit else { return nil }
        var best: Int?
        for datacenter in open where copies[datacenter] == fewest {
            let node = targets.free[datacenter].first { !taken.contains($0.node) }?.node
            if let node, best.map({ nodes[node].weight < nodes[$0].weight }) ?? true { best = node }
        }
        if let best { shift(best, by: groups[group].weight) }
        return best
    }
}

extension Placement.NodeState {
    fileprivate init(_ node: ClusterView.Node, _ policy: PlacementPolicy, datacenter: Int) {
        let patience =
            node.mode == .maintenance ? policy.replaceInMaintenanceAfter : policy.replaceAfter
        self.datacenter = datacenter
        mode = node.mode
        isAlive = node.silence == nil && node.mode != .left
        isGone = node.mode == .left || node.silence.map { $0 >= patience } ?? false
        canHold = isAlive && mode == .active && node.hasRoom
        freeMigrations = policy.migrationsAtOnce - node.migrations
        freeTransfers = policy.transfersAtOnce
    }
}

/// Weighs groups against each other.
private struct Scale {
    /// Below this, differences between groups are noise.
    static let quietLoad: UInt64 = 100
    static let quietSizeBytes: UInt64 = 4 << 20

    /// The means of all groups.
    var sizeBytes: UInt64
    var load: UInt64
    /// The mean load of what one node leads.
    var leadLoad: UInt64
    var weights: PlacementPolicy.LeaderWeights

    init(_ view: ClusterView, _ policy: PlacementPolicy, leaderCount: Int) {
        let count = UInt64(max(1, view.groups.count))
        let total = view.groups.reduce(0) { $0 + $1.load.now }
        sizeBytes = max(
            Scale.quietSizeBytes, view.groups.reduce(0) { $0 + $1.sizeBytes } / count)
        load = max(Scale.quietLoad, total / count)
        leadLoad = max(Scale.quietLoad, total / UInt64(max(1, leaderCount)))
        weights = policy.leaderWeights
    }

    func weight(of group: ClusterView.Group) -> Int {
        1_000 + Int(1_000 * group.sizeBytes / sizeBytes + 1_000 * group.load.now / load)
    }

    func burden(of group: ClusterView.Group) -> Int {
        1_000 * weights.role + 1_000 * weights.load * Int(group.load.now) / Int(leadLoad)
    }
}

/// The nodes that can take a replica now, the lightest first in each datacenter.
struct Targets {
    struct Candidate: Comparable {
        var weight: Int
        var node: Int

        static func < (a: Candidate, b: Candidate) -> Bool {
            (a.weight, a.node) < (b.weight, b.node)
        }
    }

    private(set) var free: [[Candidate]]
    /// How many nodes each datacenter has for replicas, whether they can take one now or not.
    private(set) var sizes: [Int]

    init(_ nodes: [Placement.NodeState], datacenterCount: Int) {
        free = Array(repeating: [], count: datacenterCount)
        sizes = Array(repeating: 0, count: datacenterCount)
        for (place, node) in nodes.enumerated() where node.canHold {
            sizes[node.datacenter] += 1
            guard node.freeMigrations > 0 else { continue }
            free[node.datacenter].append(Candidate(weight: node.weight, node: place))
        }
        for datacenter in free.indices { free[datacenter].sort() }
    }

    var isEmpty: Bool { free.allSatisfy(\.isEmpty) }

    private func place(of candidate: Candidate, in datacenter: Int) -> Int {
        var (low, high) = (0, free[datacenter].count)
        while low < high {
            let middle = (low + high) / 2
            if free[datacenter][middle] < candidate { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// A node got heavier or lighter than `weight`, or has no time for more.
    mutating func changed(_ node: Int, _ state: Placement.NodeState, from weight: Int) {
        let old = Candidate(weight: weight, node: node)
        let place = place(of: old, in: state.datacenter)
        guard place < free[state.datacenter].count, free[state.datacenter][place] == old else {
            return
        }
        free[state.datacenter].remove(at: place)
        guard state.freeMigrations > 0 else { return }
        let new = Candidate(weight: state.weight, node: node)
        free[state.datacenter].insert(new, at: self.place(of: new, in: state.datacenter))
    }
}

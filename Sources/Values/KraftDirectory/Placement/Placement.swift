import KraftRouting
import RaftCore

/// Decides which replicas and leaders should move, and which groups should split or merge.
///
/// Placement does the work of PD's checkers and balancers. It is a pure function of a `ClusterView`
/// and a `PlacementPolicy`, so the same input always gives the same actions. `actions(for:policy:)`
/// makes these passes, the most urgent first:
/// 1. Replace the replicas on nodes that are gone, and add missing replicas. The groups with the
///    fewest live replicas come first.
/// 2. Meet constraints. Move leaders off nodes in maintenance, and drain nodes that are leaving.
///    Drop surplus replicas, give a group a replica in its preferred datacenter, and spread each
///    group over the datacenters. Give groups their witnesses and read replicas.
/// 3. Move replicas off nodes that are short of memory or disk space.
/// 4. Split groups that are large or busy, and merge neighbours that are small and quiet.
/// 5. Balance replicas and then leaders, if the policy allows balancing.
///
/// A group gets at most one action in a call, so an earlier pass wins over a later pass. A group
/// that is busy, or lacks a leader or a live majority, gets no action. Each node has a budget of
/// concurrent migrations and leader transfers. One call therefore returns only the next batch of
/// work. Call again when some of the work is done.
///
/// Balancing compares weights. A replica has a fixed base weight, plus its size and its lasting load
/// relative to the mean of all groups. A node's weight is the sum of its replicas' weights. Leaders
/// are weighed separately, as `PlacementPolicy.LeaderWeights` describes.
///
/// **Placement converges.** Each action improves the cluster in one of the respects above, and
/// harms none of the earlier ones. Balancing moves a replica or a leader only if the sum of the
/// squares of the nodes' weights falls. A tolerance keeps replicas from following every small
/// change in load.
package struct Placement {
    let view: ClusterView
    let policy: PlacementPolicy
    /// Parallel to `view.nodes`. An `Int` that stands for a node is an index into both arrays.
    var nodes: [NodeState]
    /// Parallel to `view.groups`. An `Int` that stands for a group is an index into both arrays.
    var groups: [GroupState]
    /// The replicas of all groups, one group after the other.
    private(set) var members: [Member]
    /// The names of the nodes' datacenters, distinct and ascending.
    let datacenters: [String]
    /// The mean weight of the nodes that can hold replicas. At least 1.
    let meanWeight: Int
    /// How much heavier than another a node must be before it gives replicas away.
    let tolerance: Int
    /// Whether some node may lack the memory or disk space for some replica.
    private let isSpaceLimited: Bool
    var targets: Targets
    var actions: [Action] = []

    /// The actions to execute now, the most urgent first.
    ///
    /// - Parameters:
    ///   - view: What is known about the cluster.
    ///   - policy: What the cluster should look like.
    /// - Returns: No actions until all live nodes have reported, because a replica that no report
    ///   has mentioned yet would seem to be missing.
    package static func actions(for view: ClusterView, policy: PlacementPolicy) -> [Action] {
        decide(for: view, policy: policy).actions
    }

    /// The actions, and whether a node's budget may have held others back.
    static func decide(for view: ClusterView, policy: PlacementPolicy) -> (
        actions: [Action], isLimited: Bool
    ) {
        guard view.isComplete else { return ([], false) }
        var placement = Placement(view, policy.inForce)
        placement.replaceLostReplicas()
        placement.meetConstraints()
        placement.protectGroupsWithRoles()
        placement.leaveRestToPlans()
        placement.assignRoles()
        placement.relieveFullNodes()
        placement.divide()
        if policy.isBalancing {
            placement.balanceReplicas()
            placement.balanceLeaders()
        }
        return (
            placement.actions,
            placement.nodes.contains { !$0.hasBudget(isSmall: false) || $0.freeTransfers <= 0 }
        )
    }

    /// A node's state during one call. It is updated as actions are chosen.
    struct NodeState {
        var datacenter: Int
        var mode: NodeMode
        var isAlive: Bool
        /// The node has left or has been silent for too long, so its replicas must be replaced.
        var isGone: Bool
        /// Whether the node may get new replicas.
        var canHold: Bool
        /// The sum of its replicas' weights.
        var weight = 0
        /// The sum of `GroupState.burden` over the groups that the node leads.
        var burden = 0
        /// The migrations that the node takes part in.
        var migrations: Workload
        let migrationLimit: Int
        /// The node's remaining budget of leader transfers, counted in idle groups.
        var freeTransfers: Int

        var canLead: Bool { isAlive && mode == .active }

        func hasBudget(isSmall: Bool) -> Bool {
            migrations.admits(isSmall: isSmall, limit: migrationLimit)
        }
    }

    /// A group's state during one call. Nodes and datacenters are indexes.
    struct GroupState {
        /// The index of the group's first replica in `members`.
        var start: Int
        /// The group gets no further action in this call.
        var isTaken: Bool
        /// The weight of one replica. A replica without data or load weighs 1,000.
        var weight: Int
        /// The leader's node; -1 if there is none.
        var leader: Int
        /// How much leading this group lowers a node's score, in thousandths of a point.
        var burden: Int
        /// The datacenter of its clients; -1 if unknown.
        var home: Int
    }

    /// One replica of a group.
    struct Member {
        /// -1 if the node isn't in the view.
        var node: Int
        var kind: MemberKind
        var isCurrent: Bool

        var isVoter: Bool { kind != .learner }
    }

    // MARK: Reading the view

    init(_ view: ClusterView, _ policy: PlacementPolicy) {
        self.view = view
        self.policy = policy
        let largest = view.groups.lazy.map(\.sizeInMemoryBytes).max() ?? 0
        let largestOnDisk = view.groups.lazy.map(\.sizeBytes).max() ?? 0
        // An upper bound for what `hasSpace` asks of a node, in multiples of a group's size.
        let factor = 2 * UInt64(min(policy.migrationsAtOnce, 64) * Workload.smallPerUnit + 1)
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
                var index = view.nodes.partition(before: replica.node)
                if index < nodes.count, view.nodes[index].id == replica.node {
                    nodes[index].weight += state.weight
                    if replica.node == group.leader { state.leader = index }
                } else {
                    index = -1
                }
                members.append(
                    Member(node: index, kind: replica.kind, isCurrent: replica.isCurrent))
            }
            if state.leader >= 0 { nodes[state.leader].burden += state.burden }
            groups.append(state)
        }
        var replicaCount: Int = members.count
        for index in nodes.indices {
            guard let sums = view.omitted.nodes[view.nodes[index].id] else { continue }
            nodes[index].weight +=
                1_000 * sums.replicaCount + sums.sizeBytes / Int(scale.sizeBytes / 1_000)
            nodes[index].burden += 1_000 * scale.weights.role * sums.leaderCount
            replicaCount += sums.replicaCount
        }
        idlePerTransfer = 1 + 32 * (replicaCount / max(1, nodes.count) / 1_000)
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

    /// How many transfers of idle groups count as one of `transfersAtOnce`. No client waits for
    /// such a transfer.
    let idlePerTransfer: Int

    /// Whether a node may take part in a migration of this group now.
    func hasBudget(_ node: Int, for group: Int) -> Bool {
        nodes[node].hasBudget(isSmall: view.groups[group].isSmall)
    }

    /// The indices of a group's replicas in `members`.
    func range(of group: Int) -> Range<Int> {
        groups[group].start..<(group + 1 < groups.count ? groups[group + 1].start : members.count)
    }

    /// Excludes the groups that plans are working on from the remaining passes.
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

    /// Whether the group has a live leader and a live majority, so that it can execute an order.
    private func canChange(_ group: Int) -> Bool {
        var (voters, living) = (0, 0)
        for index in range(of: group) where members[index].isVoter {
            voters += 1
            if isAlive(members[index]) { living += 1 }
        }
        let leader = groups[group].leader
        return leader >= 0 && nodes[leader].isAlive && living > voters / 2
    }

    /// Whether a member counts when the group is spread over the datacenters. Read replicas don't,
    /// because they can't keep the group available.
    func isSpread(_ member: Member, of group: Int) -> Bool {
        member.isVoter || view.groups[group].settings.readReplicas == nil
    }

    /// The group's number of replicas in each datacenter, after the given removals and additions.
    func copies(of group: Int, without removed: [Int] = [], with added: [Int] = []) -> [Int] {
        var copies = [Int](repeating: 0, count: datacenters.count)
        for index in range(of: group) where isSpread(members[index], of: group) {
            let node = members[index].node
            if node >= 0, !removed.contains(node) { copies[nodes[node].datacenter] += 1 }
        }
        for node in added { copies[nodes[node].datacenter] += 1 }
        return copies
    }

    // MARK: Ordering

    /// Adds an action to the result. The group gets no further action in this call.
    mutating func order(
        _ order: Action.Order, because reason: Action.Reason, at group: Int, and other: Int = 0
    ) {
        precondition(!groups[group].isTaken, "\(order.group) can take no further action")
        actions.append(Action(order, because: reason, at: group, and: other))
        groups[group].isTaken = true
    }

    /// Orders a membership change that moves a group's replicas from some nodes to other nodes. It
    /// charges the old nodes. The caller has already charged the new nodes.
    mutating func move(
        _ group: Int, from old: [Int], to new: [(node: Int, kind: MemberKind)],
        because reason: Action.Reason
    ) {
        let name = view.groups[group].name
        precondition(
            new.allSatisfy { !old.contains($0.node) }, "a replica of \(name) moves to its own node")
        let change = MembershipChange(
            add: new.map { .init(view.nodes[$0.node].id, $0.kind) },
            remove: old.map { view.nodes[$0].id })
        order(.change(name, change), because: reason, at: group)
        for node in old { chargeMigration(of: group, to: node, by: -groups[group].weight) }
    }

    /// Charges a migration to a node's budget, and adds `weight` to the node's weight.
    mutating func chargeMigration(of group: Int, to node: Int, by weight: Int) {
        let old = nodes[node].weight
        nodes[node].weight += weight
        nodes[node].migrations.add(isSmall: view.groups[group].isSmall)
        targets.changed(node, nodes[node], from: old)
    }

    /// Chooses the node for a new replica, and charges the migration to that node. The choice is
    /// the lightest node in the datacenters that have the fewest replicas of the group. Nil if no
    /// node fits, or if the nodes that fit are busy and worth waiting for.
    ///
    /// - `removed`: nodes that lose their replica in the same change.
    /// - `added`: nodes that were already chosen for the same change.
    /// - `limit`: consider only datacenters with fewer replicas than this.
    /// - `only`: consider only this datacenter.
    /// - `isUrgent`: if there is no other node, take one that the group's read replicas need.
    mutating func reserveTarget(
        for group: Int, without removed: [Int] = [], with added: [Int] = [],
        below limit: Int = .max, in only: Int? = nil, as kind: MemberKind = .voter,
        isUrgent: Bool = false, isMissing: Bool = false
    ) -> Int? {
        let copies = copies(of: group, without: removed, with: added)
        var taken = added
        for index in range(of: group) where members[index].node >= 0 {
            taken.append(members[index].node)
        }
        if !view.groups[group].barred.isEmpty {
            taken += nodes.indices.filter { !canOpen(group, on: $0) && !taken.contains($0) }
        }
        if isSpaceLimited, kind != .witness {
            taken += nodes.indices.filter {
                !hasSpace(for: group, on: $0, isMissing: isMissing) && !taken.contains($0)
            }
        }
        var holders = [Int](repeating: 0, count: datacenters.count)
        for node in taken where nodes[node].canHold { holders[nodes[node].datacenter] += 1 }
        var open = datacenters.indices.filter {
            targets.sizes[$0] > holders[$0] && $0 == only ?? $0
        }
        if kind != .learner, view.groups[group].settings.readReplicas != nil {
            let roomy: [Int] = open.filter { copies[$0] < voterRoom(for: group, in: $0) }
            if !roomy.isEmpty || !isUrgent { open = roomy }
        }
        guard let fewest = open.map({ copies[$0] }).min(), fewest < limit else { return nil }
        let choices: [Targets.Candidate] = open.filter { copies[$0] == fewest }.compactMap {
            datacenter in
            let free = targets.free[datacenter].lazy.filter {
                [nodes, isSmall = view.groups[group].isSmall] in
                !taken.contains($0.node) && nodes[$0.node].hasBudget(isSmall: isSmall)
            }
            return free.first { !view.nodes[$0.node].isUnstable } ?? free.first
        }
        let stable: [Targets.Candidate] = choices.filter { !view.nodes[$0.node].isUnstable }
        let best: Int? = (stable.isEmpty ? choices : stable).min { $0.weight < $1.weight }?.node
        precondition(
            best.map { nodes[$0].canHold && hasBudget($0, for: group) } ?? true,
            "the chosen node can't take a replica now")
        if let best { chargeMigration(of: group, to: best, by: groups[group].weight) }
        return best
    }
}

extension Placement.NodeState {
    fileprivate init(_ node: ClusterView.Node, _ policy: PlacementPolicy, datacenter: Int) {
        let timeLimit =
            node.mode == .maintenance ? policy.replaceInMaintenanceAfter : policy.replaceAfter
        self.datacenter = datacenter
        mode = node.mode
        isAlive = node.silence == nil && node.mode != .left
        isGone = node.mode == .left || node.silence.map { $0 >= timeLimit } ?? false
        canHold = isAlive && mode == .active && node.hasRoom
        migrations = node.workload
        migrationLimit = policy.migrationsAtOnce
        freeTransfers = policy.transfersAtOnce
    }
}

/// Weighs groups against each other.
private struct Scale {
    /// Lower bounds for the means. Below them, differences between groups are noise.
    static let quietLoad: UInt64 = 100
    static let quietSizeBytes: UInt64 = 4 << 20

    /// The means of all groups.
    var sizeBytes: UInt64
    var load: UInt64
    /// The mean load of all the groups that one node leads.
    var leadLoad: UInt64
    /// The mean load of a group, however small.
    var evenLoad: UInt64
    var weights: PlacementPolicy.LeaderWeights

    init(_ view: ClusterView, _ policy: PlacementPolicy, leaderCount: Int) {
        let count = UInt64(max(1, view.groups.count + view.omitted.groupCount))
        let total: UInt64 = view.groups.reduce(0) {
            $0 + ($1.load.average.map { UInt64($0.mean) } ?? $1.load.now)
        }
        evenLoad = total / count
        sizeBytes = max(
            Scale.quietSizeBytes,
            view.groups.reduce(UInt64(view.omitted.sizeBytes)) { $0 + $1.sizeBytes } / count)
        load = max(Scale.quietLoad, total / count)
        leadLoad = max(Scale.quietLoad, total / UInt64(max(1, leaderCount)))
        weights = policy.leaderWeights
    }

    /// How much busier than the mean a group certainly is. Load that is even over minutes thus gives all
    /// groups the same weight, however it shifts.
    private func weighedLoad(of group: ClusterView.Group) -> UInt64 {
        group.load.average.map { max(UInt64($0.lowerBound), evenLoad) - evenLoad } ?? group.load.now
    }

    func weight(of group: ClusterView.Group) -> Int {
        1_000 + Int(1_000 * group.sizeBytes / sizeBytes + 1_000 * weighedLoad(of: group) / load)
    }

    func burden(of group: ClusterView.Group) -> Int {
        1_000 * weights.role + 1_000 * weights.load * Int(weighedLoad(of: group)) / Int(leadLoad)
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

    /// The candidates of each datacenter, in ascending order. Each has budget for a small group at least.
    private(set) var free: [[Candidate]]
    /// How many nodes each datacenter has for replicas, whether they can take one now or not.
    private(set) var sizes: [Int]

    init(_ nodes: [Placement.NodeState], datacenterCount: Int) {
        free = Array(repeating: [], count: datacenterCount)
        sizes = Array(repeating: 0, count: datacenterCount)
        for (index, node) in nodes.enumerated() where node.canHold {
            sizes[node.datacenter] += 1
            guard node.hasBudget(isSmall: true) else { continue }
            free[node.datacenter].append(Candidate(weight: node.weight, node: index))
        }
        for datacenter in free.indices { free[datacenter].sort() }
    }

    var isEmpty: Bool { free.allSatisfy(\.isEmpty) }

    private func position(of candidate: Candidate, in datacenter: Int) -> Int {
        countOfLeading(free[datacenter].count) { free[datacenter][$0] < candidate }
    }

    /// Re-sorts a node whose weight was `weight`, or drops it if its migration budget is used up.
    mutating func changed(_ node: Int, _ state: Placement.NodeState, from weight: Int) {
        let old = Candidate(weight: weight, node: node)
        let index = position(of: old, in: state.datacenter)
        guard index < free[state.datacenter].count, free[state.datacenter][index] == old else {
            return
        }
        free[state.datacenter].remove(at: index)
        guard state.hasBudget(isSmall: true) else { return }
        let new = Candidate(weight: state.weight, node: node)
        free[state.datacenter].insert(new, at: self.position(of: new, in: state.datacenter))
    }
}

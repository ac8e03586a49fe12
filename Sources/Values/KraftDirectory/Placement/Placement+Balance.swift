import KraftRouting
import RaftCore

// A node's weight is the sum of its replicas' weights. Moving a replica lowers the sum of the
// squares of the nodes' weights if the source outweighs the target by more than that replica.

/// The passes of `Placement` that even out replicas and leaders, and relieve nodes that are short
/// of space.
///
/// Nodes, groups and datacenters are `Int` indexes into the placement's arrays. A group `isTaken`
/// once it can get no further action in this call. A `burden` is what leading a group costs a
/// node's score. A group's `home` is the datacenter of its clients.
extension Placement {
    // MARK: Replicas

    /// How many of the lightest nodes in a datacenter are considered for a replica.
    private static let targetsPerDatacenter = 4
    /// How many other datacenters are considered.
    private static let otherDatacenters = 8

    /// Moves replicas from heavy nodes to nodes below the mean weight of their datacenters, without crowding any
    /// datacenter. If the light nodes are busy, the replicas wait. On any other node they would
    /// soon have to move again.
    mutating func balanceReplicas() {
        var heaviest = nodes.indices.filter {
            nodes[$0].canHold && nodes[$0].hasBudget(isSmall: true)
        }
        .sorted { (nodes[$1].weight, $0) < (nodes[$0].weight, $1) }
        guard let first = heaviest.first, let last = heaviest.last,
            nodes[first].weight - nodes[last].weight > tolerance
        else { return }
        let (lists, shares) = (groupsByNode(), Shares(self))
        while !heaviest.isEmpty {
            let source: Int = heaviest.removeFirst()
            while nodes[source].hasBudget(isSmall: true),
                let move = bestMove(for: source, lists[source], shares)
            {
                let reason = Action.Reason.heavy(
                    view.nodes[source].id, percent: nodes[source].weight * 100 / meanWeight)
                precondition(
                    nodes[source].weight - nodes[move.target].weight > groups[move.group].weight
                        + tolerance, "a balancing move must lower the sum of the squared weights")
                chargeMigration(of: move.group, to: move.target, by: groups[move.group].weight)
                self.move(
                    move.group, from: [source], to: [(move.target, move.kind)], because: reason)
                // The budget for small groups is so large that one source could give more than its surplus.
                guard view.groups[move.group].isSmall else { continue }
                heaviest.insert(
                    source, at: heaviest.count { nodes[$0].weight > nodes[source].weight })
                break
            }
        }
    }

    /// Moves one replica off each node that is short of memory or disk space. It picks the largest
    /// replica that another node has room for.
    mutating func relieveFullNodes() {
        let tight = nodes.indices.filter {
            view.nodes[$0].isShortOfSpace
                && isAtRest($0) && nodes[$0].isAlive
        }
        guard !tight.isEmpty else { return }
        let lists = groupsByNode()
        for source in tight {
            let (id, lacksMemory) = (
                view.nodes[source].id, view.nodes[source].spareMemoryBytes ?? 0 < 0
            )
            let largest = lists[source].filter {
                (lacksMemory ? view.groups[$0].sizeInMemoryBytes : view.groups[$0].sizeBytes) > 0
            }
            .sorted { (view.groups[$1].sizeBytes, $0) < (view.groups[$0].sizeBytes, $1) }
            let percent = nodes[source].weight * 100 / max(1, meanWeight)
            let free = targets.free.joined().sorted().map(\.node).filter { isAtRest($0) }
            search: for group in largest where !groups[group].isTaken {
                for target in free {
                    guard kind(of: group, from: source, to: target) == .voter else {
                        continue
                    }
                    chargeMigration(of: group, to: target, by: groups[group].weight)
                    move(
                        group, from: [source], to: [(target, .voter)],
                        because: lacksMemory ? .shortOfMemory(id) : .heavy(id, percent: percent))
                    if !lacksMemory {
                        actions[actions.count - 1].detail = ", and is short of disk space"
                    }
                    break search
                }
            }
        }
    }

    /// Whether a node takes part in no migration. Only then is its reported free space accurate,
    /// because the figure doesn't include replicas in flight.
    private func isAtRest(_ node: Int) -> Bool {
        nodes[node].migrations == Workload()
    }

    /// Whether a node has enough memory and disk space for another replica of the group. The
    /// estimate is twice the group's size: a small key takes at least twice its size in memory, and
    /// on disk a snapshot is written before the old snapshot is deleted.
    ///
    /// - `isMissing`: the group lacks this replica. The node's memory may then get as full as that of
    ///   a node that has the group, or a replaced machine would never get all its replicas back.
    func hasSpace(for group: Int, on node: Int, isMissing: Bool = false) -> Bool {
        // The node's running migrations count too, as if each brought a replica of this size.
        let running: Workload = nodes[node].migrations
        let coming = UInt64(
            1 + (view.groups[group].isSmall ? running.large + running.small : running.units))
        let need = Int64(clamping: view.groups[group].sizeInMemoryBytes * 2 * coming)
        var least: Int64 = need
        for index in range(of: group) where isMissing && isAlive(members[index]) {
            guard let spare = view.nodes[members[index].node].spareMemoryBytes, spare < need
            else { continue }
            // Both figures are rounded to whole MiB.
            least = min(least, spare + need / 2 - 2 << 20)
        }
        let diskNeed = Int64(clamping: view.groups[group].sizeBytes * 2 * coming)
        return (need == 0 || view.nodes[node].spareMemoryBytes ?? .max > least)
            && (diskNeed == 0 || view.nodes[node].spareDiskBytes ?? .max > diskNeed)
    }

    /// For each node the groups that could move away from it.
    private func groupsByNode() -> [[Int]] {
        var lists = [[Int]](repeating: [], count: nodes.count)
        for group in groups.indices where !groups[group].isTaken && !view.groups[group].isAnchored {
            let range = range(of: group)
            guard range.allSatisfy({ isAlive(members[$0]) }) else { continue }
            for index in range where !leadsDirectory(members[index].node, group) {
                lists[members[index].node].append(group)
            }
        }
        return lists
    }

    /// Balancing leaves the directory's leader alone, because its successor has to learn the cluster first.
    private func leadsDirectory(_ node: Int, _ group: Int) -> Bool {
        groups[group].leader == node && view.groups[group].name == .directory
    }

    /// The replica that a node should give away, and where to; nil if none would help.
    private func bestMove(
        for source: Int, _ list: [Int], _ shares: Shares
    ) -> (group: Int, kind: MemberKind, target: Int)? {
        let home = nodes[source].datacenter
        var others = datacenters.indices.filter { $0 != home && !targets.free[$0].isEmpty }
        if others.count > Placement.otherDatacenters {
            others.sort { targets.free[$0][0] < targets.free[$1][0] }
            others.removeLast(others.count - Placement.otherDatacenters)
        }
        for datacenter in [home] + others {
            let mean: Int = max(meanWeight, shares.meanWeight(of: home, datacenter))
            var triesLeft: Int = Placement.targetsPerDatacenter
            for target in targets.free[datacenter]
            where triesLeft > 0 && !view.nodes[target.node].isUnstable {
                if shares.canGrow[target.node] { triesLeft -= 1 }
                let difference = nodes[source].weight - target.weight
                guard difference > tolerance, target.weight < mean else { break }
                if let found = replica(on: source, for: target.node, difference, list) {
                    return (found.group, found.kind, target.node)
                }
            }
        }
        return nil
    }

    /// The replica whose move makes the weights of the two nodes most equal.
    private func replica(
        on source: Int, for target: Int, _ difference: Int, _ list: [Int]
    ) -> (group: Int, kind: MemberKind)? {
        var best: (isLeader: Int, rest: Int, group: Int, kind: MemberKind)?
        for group in list where !groups[group].isTaken {
            let weight = groups[group].weight
            guard difference > weight + tolerance else { continue }
            // The difference between the two nodes' weights after the move.
            let rest = abs(difference - 2 * weight)
            // Moving a leader needs a leader transfer first, so other replicas are preferred.
            let isLeader = groups[group].leader == source ? 1 : 0
            if let best, (best.isLeader, best.rest) <= (isLeader, rest) { continue }
            guard hasBudget(source, for: group), hasBudget(target, for: group),
                let kind = kind(of: group, from: source, to: target)
            else { continue }
            best = (isLeader, rest, group, kind)
        }
        return best.map { ($0.group, $0.kind) }
    }

    /// The kind of the group's replica on `source`; nil if that replica may not move to `target`.
    private func kind(of group: Int, from source: Int, to target: Int) -> MemberKind? {
        guard hasSpace(for: group, on: target) else { return nil }
        var (here, there) = (0, 0)
        var kind: MemberKind?
        for index in range(of: group) {
            let node = members[index].node
            if node == target { return nil }
            if node == source { kind = members[index].kind }
            guard isSpread(members[index], of: group) else { continue }
            if nodes[node].datacenter == nodes[source].datacenter { here += 1 }
            if nodes[node].datacenter == nodes[target].datacenter { there += 1 }
        }
        let datacenter: Int = nodes[target].datacenter
        if datacenter != nodes[source].datacenter, view.groups[group].settings.readReplicas != nil,
            kind == .learner || there >= voterRoom(for: group, in: datacenter)
        {
            return nil
        }
        // A replica changes its datacenter only if that spreads the group better, and never if it
        // is the last replica in the datacenter of the group's clients.
        let isLastAtHome = here == 1 && nodes[source].datacenter == groups[group].home
        let isBetter =
            nodes[source].datacenter == nodes[target].datacenter || there < here && !isLastAtHome
        return isBetter && canOpen(group, on: target) ? kind : nil
    }

    // MARK: Leaders

    /// How much lower an unstable node's score is.
    static let instabilityPoints: Int = 1_000_000

    /// Moves leaders to nodes with a better score, as `PlacementPolicy.LeaderWeights` defines it.
    mutating func balanceLeaders() {
        for group in groups.indices where !groups[group].isTaken {
            let leader = groups[group].leader
            guard nodes[leader].freeTransfers > 0, let heir = bestLeader(of: group, mustStay: true)
            else {
                continue
            }
            let home: Int = groups[group].home
            let comesHome: Bool =
                nodes[heir.node].datacenter == home && nodes[leader].datacenter != home
            guard comesHome || !leadsDirectory(leader, group) else { continue }
            let gain = heir.score - score(of: leader, for: group)
            // The second condition keeps the target ahead even with this group's weight added. It
            // guarantees that balancing converges.
            guard gain >= policy.leaderWeights.threshold * 1_000, gain > groups[group].burden else {
                continue
            }
            transfer(group, to: heir.node, because: .betterLeader(points: gain / 1_000))
        }
    }

    /// Orders a leader transfer to the node `heir`, and charges it to the old leader's budget.
    mutating func transfer(_ group: Int, to heir: Int, because reason: Action.Reason) {
        let leader = groups[group].leader
        precondition(
            heir != leader && nodes[heir].canLead, "the chosen node can't take over as the leader")
        precondition(nodes[leader].freeTransfers > 0, "the leader's node has no transfers left")
        nodes[leader].freeTransfers -= view.groups[group].load.now == 0 ? 1 : idlePerTransfer
        nodes[leader].burden -= groups[group].burden
        nodes[heir].burden += groups[group].burden
        let (from, to) = (view.nodes[leader].id, view.nodes[heir].id)
        order(.transfer(view.groups[group].name, from: from, to: to), because: reason, at: group)
    }

    /// The node with the best score among the followers that could lead the group at once.
    ///
    /// - Parameter mustStay: Skips the nodes that would decline the leadership, or give it up again on their own.
    func bestLeader(of group: Int, mustStay: Bool = false) -> (node: Int, score: Int)? {
        var best: (node: Int, score: Int)?
        for index in range(of: group) {
            let member = members[index]
            guard member.kind == .voter, member.isCurrent, member.node != groups[group].leader,
                member.node >= 0, nodes[member.node].canLead
            else { continue }
            let node: ClusterView.Node = view.nodes[member.node]
            if mustStay,
                node.hasCutLink || !node.hasRoom || node.isUnstable
                    || !canOpen(group, on: member.node)
            {
                continue
            }
            let score = score(of: member.node, for: group)
            if best.map({ $0.score < score }) ?? true { best = (member.node, score) }
        }
        return best
    }

    /// A node's score as the group's leader, in thousandths of a point. Higher is better.
    private func score(of node: Int, for group: Int) -> Int {
        let isHome = groups[group].home == nodes[node].datacenter
        return (isHome ? policy.leaderWeights.datacenter * 1_000 : 0) - nodes[node].burden
            - (view.nodes[node].isUnstable ? Placement.instabilityPoints * 1_000 : 0)
    }
}

/// The weights of the nodes that can take their share of replicas, by datacenter.
///
/// The cluster's mean is no goal for all nodes. Those of a small datacenter are all above it, and so
/// are large nodes beside full ones.
private struct Shares {
    /// By node: whether it is stable, and has space for a replica of the largest size.
    let canGrow: [Bool]
    private var sums: [(weight: Int, nodeCount: Int)]

    init(_ placement: Placement) {
        let (view, nodes) = (placement.view, placement.nodes)
        let largest: Int? = view.groups.indices.max {
            view.groups[$0].sizeBytes < view.groups[$1].sizeBytes
        }
        canGrow = nodes.indices.map { node in
            nodes[node].canHold && !view.nodes[node].isUnstable
                && largest.map { placement.hasSpace(for: $0, on: node) } ?? true
        }
        sums = Array(repeating: (0, 0), count: placement.datacenters.count)
        for (node, counts) in zip(nodes, canGrow) where counts {
            sums[node.datacenter].weight += node.weight
            sums[node.datacenter].nodeCount += 1
        }
    }

    /// The mean of the nodes in two datacenters, which may be the same.
    func meanWeight(of one: Int, _ other: Int) -> Int {
        (sums[one].weight + sums[other].weight)
            / max(1, sums[one].nodeCount + sums[other].nodeCount)
    }
}

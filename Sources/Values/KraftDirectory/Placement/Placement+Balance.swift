import KraftRouting
import RaftCore

// What a node bears is a sum of weights. Moving a weight from one node to another lowers the sum of the
// squares if the first bears more than the second, by more than that weight.

extension Placement {
    // MARK: Replicas

    /// How many of the lightest nodes in a datacenter are considered for a replica.
    private static let targetsPerDatacenter = 4
    /// How many other datacenters are considered.
    private static let otherDatacenters = 8

    /// Moves replicas from heavy nodes to those that bear less than the mean, without crowding any datacenter.
    /// If these are busy, the replicas wait: elsewhere they would soon have to move again.
    mutating func balanceReplicas() {
        let heaviest = nodes.indices.filter { nodes[$0].canHold && nodes[$0].freeMigrations > 0 }
            .sorted { (nodes[$1].weight, $0) < (nodes[$0].weight, $1) }
        guard let first = heaviest.first, let last = heaviest.last,
            nodes[first].weight - nodes[last].weight > tolerance
        else { return }
        let lists = groupsByNode()
        for source in heaviest {
            while nodes[source].freeMigrations > 0, let move = relief(for: source, lists[source]) {
                let reason = Action.Reason.heavy(
                    view.nodes[source].id, percent: nodes[source].weight * 100 / meanWeight)
                shift(move.target, by: groups[move.group].weight)
                self.move(
                    move.group, from: [source], to: [(move.target, move.kind)], because: reason)
            }
        }
    }

    /// Moves a replica from each node whose memory or disk is tight to a node that has room for it: the largest that fits.
    mutating func relieveFullNodes() {
        let tight = nodes.indices.filter {
            min(view.nodes[$0].spareMemoryBytes ?? 0, view.nodes[$0].spareDiskBytes ?? 0) < 0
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
                    shift(target, by: groups[group].weight)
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

    /// A node's spare memory doesn't show replicas that are on their way.
    private func isAtRest(_ node: Int) -> Bool {
        nodes[node].freeMigrations == policy.migrationsAtOnce
    }

    /// Whether a node's memory and disk wouldn't be tight with another replica. A small key takes twice its size in memory,
    /// or more. On disk, a snapshot is written before the old one is deleted.
    func hasSpace(for group: Int, on node: Int) -> Bool {
        let coming = UInt64(max(1, policy.migrationsAtOnce - nodes[node].freeMigrations + 1))
        let need = Int64(clamping: view.groups[group].sizeInMemoryBytes * 2 * coming)
        let diskNeed = Int64(clamping: view.groups[group].sizeBytes * 2 * coming)
        return (need == 0 || view.nodes[node].spareMemoryBytes ?? .max > need)
            && (diskNeed == 0 || view.nodes[node].spareDiskBytes ?? .max > diskNeed)
    }

    /// For each node the groups that could move away from it.
    private func groupsByNode() -> [[Int]] {
        var lists = [[Int]](repeating: [], count: nodes.count)
        for group in groups.indices where !groups[group].isTaken && !view.groups[group].isAnchored {
            let range = range(of: group)
            guard range.allSatisfy({ isAlive(members[$0]) }) else { continue }
            for place in range { lists[members[place].node].append(group) }
        }
        return lists
    }

    /// The replica that a node should give away, and where to; nil if none would help.
    private func relief(
        for source: Int, _ list: [Int]
    ) -> (group: Int, kind: MemberKind, target: Int)? {
        let home = nodes[source].datacenter
        var others = datacenters.indices.filter { $0 != home && !targets.free[$0].isEmpty }
        if others.count > Placement.otherDatacenters {
            others.sort { targets.free[$0][0] < targets.free[$1][0] }
            others.removeLast(others.count - Placement.otherDatacenters)
        }
        for datacenter in [home] + others {
            for target in targets.free[datacenter].prefix(Placement.targetsPerDatacenter) {
                let difference = nodes[source].weight - target.weight
                guard difference > tolerance, target.weight < meanWeight else { break }
                if let found = replica(on: source, for: target.node, difference, list) {
                    return (found.group, found.kind, target.node)
                }
            }
        }
        return nil
    }

    /// The replica that brings two nodes closest to each other.
    private func replica(
        on source: Int, for target: Int, _ difference: Int, _ list: [Int]
    ) -> (group: Int, kind: MemberKind)? {
        var best: (isLeader: Int, rest: Int, group: Int, kind: MemberKind)?
        for group in list where !groups[group].isTaken {
            let weight = groups[group].weight
            guard difference > weight + tolerance else { continue }
            let rest = abs(difference - 2 * weight)
            // A leader has to hand over first, so other replicas are preferred.
            let isLeader = groups[group].leader == source ? 1 : 0
            if let best, (best.isLeader, best.rest) <= (isLeader, rest) { continue }
            guard let kind = kind(of: group, from: source, to: target) else { continue }
            best = (isLeader, rest, group, kind)
        }
        return best.map { ($0.group, $0.kind) }
    }

    /// What the replica is, if it may move from one node to another.
    private func kind(of group: Int, from source: Int, to target: Int) -> MemberKind? {
        guard hasSpace(for: group, on: target) else { return nil }
        var (here, there) = (0, 0)
        var kind: MemberKind?
        for place in range(of: group) {
            let node = members[place].node
            if node == target { return nil }
            if node == source { kind = members[place].kind }
            if nodes[node].datacenter == nodes[source].datacenter { here += 1 }
            if nodes[node].datacenter == nodes[target].datacenter { there += 1 }
        }
        let isLastAtHome = here == 1 && nodes[source].datacenter == groups[group].home
        let isSpread =
            nodes[source].datacenter == nodes[target].datacenter || there < here && !isLastAtHome
        return isSpread && canOpen(group, on: target) ? kind : nil
    }

    // MARK: Leaders

    /// Moves leaders to nodes with a better score. A score is what `PlacementPolicy.LeaderWeights` says.
    mutating func balanceLeaders() {
        for group in groups.indices where !groups[group].isTaken {
            let leader = groups[group].leader
            guard nodes[leader].freeTransfers > 0, let heir = bestLeader(of: group, mustStay: true)
            else {
                continue
            }
            let gain = heir.score - score(of: leader, for: group)
            // The second condition is about the time after the transfer. It makes this end.
            guard gain >= policy.leaderWeights.threshold * 1_000, gain > groups[group].burden else {
                continue
            }
            transfer(group, to: heir.node, because: .betterLeader(points: gain / 1_000))
        }
    }

    mutating func transfer(_ group: Int, to heir: Int, because reason: Action.Reason) {
        let leader = groups[group].leader
        nodes[leader].freeTransfers -= view.groups[group].load.now == 0 ? 1 : idlePerTransfer
        nodes[leader].burden -= groups[group].burden
        nodes[heir].burden += groups[group].burden
        let (from, to) = (view.nodes[leader].id, view.nodes[heir].id)
        order(.transfer(view.groups[group].name, from: from, to: to), because: reason, at: group)
    }

    /// The best other node that could lead the group at once.
    ///
    /// - Parameter mustStay: Leaves out the nodes that would hand it over again by themselves.
    func bestLeader(of group: Int, mustStay: Bool = false) -> (node: Int, score: Int)? {
        var best: (node: Int, score: Int)?
        for place in range(of: group) {
            let member = members[place]
            guard member.kind == .voter, member.isCurrent, member.node != groups[group].leader,
                member.node >= 0, nodes[member.node].canLead
            else { continue }
            if mustStay, view.nodes[member.node].hasCutLink || !view.nodes[member.node].hasRoom {
                continue
            }
            let score = score(of: member.node, for: group)
            if best.map({ $0.score < score }) ?? true { best = (member.node, score) }
        }
        return best
    }

    /// In thousandths of a point.
    private func score(of node: Int, for group: Int) -> Int {
        let isHome = groups[group].home == nodes[node].datacenter
        return (isHome ? policy.leaderWeights.datacenter * 1_000 : 0) - nodes[node].burden
    }
}

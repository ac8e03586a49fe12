import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// What happens to a `ClusterRun`'s cluster, and what placement must make of it.
extension ClusterRun {
    func runEpisodes() throws {
        if random.chance(600) { shiftLoad() }
        for _ in 0..<2 {
            switch random.below(5) {
            case 0, 1: try loseNodes()
            case 2: try overlapOrders()
            case 3: try expectStillness(for: 60)
            default: try crashRepeatedly()
            }
        }
        bursts = nil
        for group in cluster.groups { group.load = (0, 0) }
        // These leave some groups heavier than others, so they come last.
        switch random.below(6) {
        case 0, 1: try loadOneGroup()
        case 2: try loadOneNode()
        default: break
        }
    }

    func shiftLoad() {
        bursts = (random.number(in: 2...5), max(1, shape.groupCount / random.pick(5, 30, 300)))
    }

    private func changes(since second: Int) -> [MembershipChange] {
        cluster.orders.compactMap { time, order in
            guard time > second, case .change(_, let change) = order else { return nil }
            return change
        }
    }

    func expectStillness(for seconds: Int) throws {
        let (start, leader) = (cluster.seconds, cluster.directoryGroup.leader)
        pass(seconds)
        let (moved, all) = (changes(since: start).count, shape.groupCount * shape.copies)
        counts.count("replicas under even load", all)
        counts.count("replicas that even load has moved", moved)
        try require(100 * moved < all, "even load has moved \(moved) of \(all) replicas")
        try require(cluster.directoryGroup.leader == leader, "the directory's leader was moved")
    }

    // MARK: Faults

    private func survives(without nodes: [NodeID], _ groups: [ModelledGroup]) -> Bool {
        groups.allSatisfy { 2 * $0.voters.count(where: nodes.contains) < $0.voters.count }
    }

    /// A datacenter dies, or as many nodes as the data survives. Meanwhile the others restart.
    private func loseNodes() throws {
        let zone: String = random.pick(shape.datacenters)
        var lost: [NodeID] = cluster.nodes.filter { $0.datacenter == zone }.map(\.id)
        let isZone: Bool = random.chance(500) && survives(without: lost, cluster.groups)
        if !isZone {
            lost = Array(
                random.pick(cluster.directoryGroup, random.pick(cluster.groups)).voters.prefix(
                    shape.copies / 2))
        }
        guard roomyNodes.count(where: { !lost.contains($0.id) }) >= shape.copies else { return }
        counts.count(isZone ? "lost datacenters" : "lost nodes")
        for id in lost { cluster.kill(cluster[id]) }
        let (start, wait) = (cluster.seconds, Int(policy.replaceAfter.rawValue / 1_000_000_000))
        // A third restart would make a node unstable.
        var rolling: [ModelledCluster.Node] =
            counts["restarts during an outage"] == 0 && random.chance(500)
            ? cluster.nodes.filter(\.isUp) : []
        random.shuffle(&rolling)
        let batchSize: Int = rolling.count / 3 + 1
        func hasBegun() -> Bool {
            changes(since: start).contains { $0.remove.contains(where: lost.contains) }
        }
        while !pass(atMost: 6, until: hasBegun), cluster.seconds - start <= wait + 10 {
            cluster.directoryGroup.lead(
                by: random.pick(cluster.directoryGroup.voters.filter { !lost.contains($0) }))
            for _ in 0..<min(batchSize, rolling.count) {
                cluster.restart(rolling.removeLast())
                counts.count("restarts during an outage")
            }
        }
        let took: Int = cluster.seconds - start
        try require(
            (wait - 1...wait + 10).contains(took),
            "the repair is due after \(wait) s, and \(hasBegun() ? "has" : "hasn't") begun after \(took) s"
        )
        try settle()
        try require(
            lost.allSatisfy { cluster[$0].groups.isEmpty }, "the lost nodes \(lost) stay members")
        for id in lost { cluster.restart(cluster[id]) }
        try outlastProbation()
    }

    private func crashRepeatedly() throws {
        counts.count("crash loops")
        let (node, downtime, uptime) = (
            random.pick(roomyNodes), random.pick(0, 2, 6), random.number(in: 5...9)
        )
        for round in 1...5 {
            cluster.kill(node)
            pass(downtime)
            cluster.restart(node)
            pass(uptime)
            let led: Int = node.groups.count { $0.leader == node.id }
            try require(
                round < 4 || led == 0,
                "node \(node.id) leads \(led) groups after its death number \(round)")
        }
        try outlastProbation()
        // Leadership moves only from a node that leads three groups more.
        let isOwedOne: Bool = node.groups.contains { group in
            group !== cluster.directoryGroup
                && cluster.groups.count { $0.leader == group.leader } >= 3
        }
        try require(
            !isOwedOne || node.groups.contains { $0.leader == node.id },
            "node \(node.id) gets no leader again")
    }

    /// Waits until no node counts as unstable, and then until the cluster is at rest.
    private func outlastProbation() throws {
        pass(2)
        let isOver: Bool = pass(atMost: 1_300) {
            guard let office = cluster.directoryLeader?.agent.office else { return false }
            return ClusterView(office.directory, office.scheduler.reports).nodes.allSatisfy {
                $0.hasReported && !$0.isUnstable
            }
        }
        try require(isOver, "a node stays unstable")
        try settle()
    }

    // MARK: Orders

    /// Two operators create groups for ranges that overlap, across a border.
    private func overlapOrders() throws {
        let (round, start) = (counts["overlapping orders"], cluster.orders.count)
        counts.count("overlapping orders")
        for (number, ends) in [("6", "2"), ("8", "4")].enumerated() {
            let lower: String = round == 0 ? "0" : ClusterRun.border(round)
            let part: KeyPart? = KeyPart(
                .key, from: Array((lower + ends.0).utf8),
                to: Array((ClusterRun.border(round + 1) + ends.1).utf8))
            let name: GroupName = try GroupName(checking: "main.0.\(2 * round + number)")
            cluster.propose(
                .begin(
                    try cluster.directory.creation(
                        of: name, in: GroupName(checking: "main"), part: part)))
            pass(random.pick(0, 0, 1, 2))
        }
        try settle()
        let moves: Int = cluster.orders[start...].count {
            if case .move = $0.order { true } else { false }
        }
        try require(cluster.directory.plans.allSatisfy { $0.outcome == .done }, "a plan has failed")
        try require(moves <= 3, "two plans have moved keys \(moves) times")
    }

    // MARK: Lasting load

    private func loadOneGroup() throws {
        let group: ModelledGroup = random.pick(cluster.dataGroups)
        (group.load, group.hasHotKey) = (
            random.pick((1_500, 0), (0, 1_500), (750, 750)), random.chance(400)
        )
        counts.count(group.hasHotKey ? "hot keys" : "busy groups")
        let (epoch, start, load) = (group.epoch, cluster.seconds, group.load)
        let limit: Int = 80 + (load.writes == 0 ? cluster.patrolSeconds(of: group) : 0)
        let isSplit: Bool = pass(atMost: limit) { group.epoch > epoch }
        try require(
            isSplit != group.hasHotKey && cluster.seconds - start > 50,
            "\(group.name) with \(load) \(isSplit ? "is" : "isn't") split after \(cluster.seconds - start) s"
        )
        let named: [String]? = cluster.directoryLeader?.agent.office?.scheduler.alerts.filter {
            $0.code == "hot_key"
        }.map(\.group)
        try require(
            named == (isSplit ? [] : [group.name.string]),
            "the groups with a hot key are \(named ?? [])")
    }

    /// All groups that one node leads stay busy, and the directory's leader changes.
    private func loadOneNode() throws {
        let node: NodeID = random.pick(cluster.dataGroups).leader
        let busy: [ModelledGroup] = cluster.dataGroups.filter { $0.leader == node }
        guard busy.count >= 4, cluster.nodes.count >= 6 else { return }
        counts.count("busy nodes")
        for group in busy { group.load.writes = 900 }
        func isRelieved() -> Bool { busy.contains { $0.leader != node } }
        for _ in 0..<10 where !pass(atMost: 50, until: isRelieved) {
            cluster.directoryGroup.lead(by: random.pick(cluster.directoryGroup.voters))
        }
        try require(isRelieved(), "node \(node) keeps all busy groups")
    }
}

import KraftDirectory

/// Whether the groups on a node can do their work. Kraft's own groups aren't counted.
///
/// `KraftCluster.health` computes this value from the node's own status, without asking other
/// nodes. Each finding adds a sentence to `reasons`, and may worsen the verdict. `critical` means
/// that some requests can't be served; `degraded` means that something needs attention.
public struct ClusterHealth: Hashable, Sendable {
    public enum Verdict: String, Sendable { case healthy, degraded, critical }

    public private(set) var verdict = Verdict.healthy
    /// Whether this node serves requests as well as any other, and isn't making up for a lost disk.
    /// While it serves some groups, those that have lost their majority only worsen the verdict.
    public let isReady: Bool
    /// How many groups are on this node, how many of them are healthy, and how many it leads.
    public private(set) var total = 0
    public private(set) var healthy = 0
    public private(set) var leading = 0
    /// Groups with a replica known to be unreachable or far behind, and groups that this node
    /// applies late or not at all.
    public private(set) var lagging = 0
    /// Groups whose leader is unknown or not alive. A group that hears most of its voters has ten
    /// seconds to elect one before it counts.
    public private(set) var leaderless = 0
    /// Groups that this node leads and that have fewer living replicas than placement wants.
    public private(set) var incomplete = 0
    /// When the first of these shortages was seen.
    public private(set) var incompleteSinceUnixMilliseconds: UInt64?
    /// What is wrong, in words.
    public private(set) var reasons: [String] = []
    /// Risks that don't change the verdict: ports that other machines can reach without
    /// authentication or TLS, groups with only two voters or two datacenters, missing read
    /// replicas, clocks that are ahead, and hot keys.
    public package(set) var warnings: [String] = []

    /// A replica lags if it is more than this many entries behind.
    static let lagLimitEntries = 1_000
    /// The limit of listed reasons. Further ones are only counted.
    static let reasonLimit = 20

    /// Judges a node's status. `unixMilliseconds` is the wall-clock time at `now`. `shortages` are
    /// the groups led here that lack replicas, and `table` has the wanted number of replicas of
    /// each group.
    package init(
        _ status: NodeStatus, shortages: [Shortage] = [], at now: Instant = .zero,
        unixMilliseconds: UInt64 = 0, security: SecurityFindings = SecurityFindings(),
        table: DirectoryTable = DirectoryTable()
    ) {
        var observation = Readiness.Observation(status)
        observation.keyOwners = table.groups.filter { $0.keyspace != nil }.map(\.name)
        isReady = observation.fault == nil && status.refill == nil
        let absent = Set(status.peers.filter { !$0.isAlive && !$0.hasLeft }.map(\.node))
        if status.isFenced {
            let cause = status.fenceReason.map { ": \($0)" } ?? ""
            worsen(to: .critical, "this node's disk failed; it is fenced" + cause)
        }
        let left = status.diskSpace.map { " (\($0.summary))" } ?? ""
        switch status.disk {
        case .sound where status.diskSpace?.isLow == true:
            worsen(
                to: .degraded, "this node's disk is nearly full\(left); delete data or make space")
        case .sound, .failed: break
        case .full:
            worsen(
                to: .degraded,
                "this node's disk is full\(left); groups that need it take no more data")
        case .slow: worsen(to: .degraded, "this node's disk is slow; others lead where they can")
        case .stalled: worsen(to: .degraded, "this node's disk hangs; it leads nothing")
        }
        if let memory = status.memory { judge(memory.level, of: "this node") }
        for peer in status.peers where peer.isAlive { judge(peer.memory, of: "node \(peer.node)") }
        for peer in status.peers where peer.isAlive && peer.isDiskFull {
            worsen(to: .degraded, "the disk of node \(peer.node) is full")
        }
        if let conflict = status.foundingConflict {
            worsen(to: conflict.isOutvoted ? .critical : .degraded, "conflict: \(conflict)")
        }
        if status.hasLeft { worsen(to: .critical, "this node has left the cluster") }
        let refusal: NodeRefusal? = status.refusals.own ?? (status.isShutOut ? .otherFolder : nil)
        if let refusal {
            let remedy: String = status.refusals.remedy(refusal, for: status.node)
            worsen(to: .critical, "this node \(refusal.text). \(remedy)")
        }
        if status.awaitsInitialization, refusal == nil {
            worsen(to: .critical, KraftError.unfoundedText)
        }
        if status.isJoining { worsen(to: .critical, "no cluster has let this node in yet") }
        if let refill = status.refill { worsen(to: .degraded, refill) }
        judgeProtection(status)
        if let versions = MixedSQLiteVersions(status.sqliteVersions) {
            worsen(
                to: .degraded,
                "the nodes have different versions of SQLite, \(versions); finish the upgrade")
        }
        // Peers and groups only seem to fail to a node that the others don't talk to.
        let isExcluded: Bool =
            refusal != nil || status.hasLeft || status.foundingConflict?.isOutvoted == true
        if !isExcluded { judgeSilentPeers(status) }
        if verdict != .healthy { reasons += status.neededDialFailures.map(\.description) }
        for worker in status.stuckWorkers { worsen(to: .degraded, worker.description) }
        let ownReasons: [String] = reasons
        judgeUnreachable(isExcluded ? [] : status.unreachable)
        var named = absent
        for group in status.groups where !group.name.isInternal {
            if group.state == .running, status.electing.contains(group.name) {
                countElecting(group.name, table)
            } else {
                count(group, absent: absent, named: &named)
            }
        }
        // The shortages were found a moment ago. This node may have stopped leading those groups
        // since.
        let led = Set(status.groups.filter { $0.role == .leader }.map(\.name))
        let shortages = shortages.filter { !$0.group.isInternal && led.contains($0.group) }
        count(shortages, now, unixMilliseconds)
        judgeCopies(status, shortages, table)
        if isExcluded { reasons = ownReasons }
        warnOfMissingRoles(status, table)
        if let warning = status.clockWarning { warnings.append(warning) }
        if reasons.count > ClusterHealth.reasonLimit {
            let more = reasons.count - ClusterHealth.reasonLimit
            reasons.removeLast(more)
            reasons.append("and \(more) more")
        }
        if let warning = security.certificateWarning {
            worsen(to: warning.isUrgent ? .degraded : .healthy, warning.text)
        }
        if let fault = security.tlsFault {
            worsen(to: .degraded, "this node can't use its TLS files: \(fault)")
        }
        for fault in security.tokenFaults { worsen(to: .degraded, fault) }
        warnings = security.exposures + warnings
    }

    private mutating func judgeSilentPeers(_ status: NodeStatus) {
        for peer in status.peers.sorted(by: { $0.node < $1.node }) where !peer.isAlive {
            if !peer.isLinkCut, let refusal = status.refusals.peers[peer.node] {
                let remedy: String = status.refusals.remedy(refusal, for: peer.node)
                let text: String = "node \(peer.node) \(refusal.text). \(remedy)"
                if peer.hasLeft { warnings.append(text) } else { worsen(to: .degraded, text) }
            } else if !peer.hasLeft {
                worsen(
                    to: .degraded,
                    peer.isLinkCut
                        ? "the link between nodes \(status.node) and \(peer.node) is cut; others hear both"
                        : "nothing is heard from node \(peer.node)")
            }
        }
    }

    /// Checks the protection of the ports. A cluster is only as safe as its least protected node.
    private mutating func judgeProtection(_ status: NodeStatus) {
        guard let own = Protection(info: status.info) else { return }
        for peer in status.peers where peer.isAlive && !peer.hasLeft {
            guard let other = Protection(info: peer.info) else { continue }
            for text in own.differences(to: other, of: peer.node) { worsen(to: .degraded, text) }
            if let text = Protection.authorityWarning(
                own: status.info, other: peer.info, of: peer.node)
            {
                warnings.append(text)
            }
        }
    }

    /// Checks a node's memory. A node that evicts keys is meant to be nearly full, so that is no
    /// finding.
    private mutating func judge(_ level: MemoryLevel, of node: String) {
        if level.isFull {
            worsen(to: .degraded, "the memory of \(node) is full; writes that add data are refused")
        } else if level.percent >= MemoryLevel.tightPercent, !level.evicts {
            worsen(
                to: .degraded,
                "the memory of \(node) is \(level.percent) % full; delete data or add nodes")
        }
    }

    private mutating func judgeUnreachable(_ groups: [GroupName]) {
        guard let first = groups.first else { return }
        let subject: String =
            groups.count == 1
            ? "group \(first) has" : "\(groups.count) groups, such as \(first), have"
        worsen(to: .critical, "\(subject) no replica on a node that is heard")
    }

    private mutating func countElecting(_ group: GroupName, _ table: DirectoryTable) {
        total += 1
        guard !table.isComingOrGoing(group) else { return }
        worsen(to: .degraded, "group \(group) is electing a leader")
    }

    /// Classifies one group. `named` holds the nodes that were already reported as unreachable, so
    /// that each is reported once for all groups.
    private mutating func count(_ group: GroupStatus, absent: Set<NodeID>, named: inout Set<NodeID>)
    {
        total += 1
        let isStateMissing = group.state == .unrestored || group.state == .halted
        if isStateMissing {
            let reason = group.faultReason ?? "this node can't restore its state"
            worsen(to: .degraded, "group \(group.name): \(reason)")
        }
        if group.state == .divided {
            worsen(to: .critical, "group \(group.name): \(group.faultReason ?? "conflict")")
            return
        }
        if group.state == .recovering, let reason = group.faultReason {
            worsen(to: .degraded, "group \(group.name): \(reason) on this node")
            return
        }
        guard group.state == .running || isStateMissing else {
            worsen(to: .degraded, "group \(group.name) is \(group.state.rawValue) on this node")
            return
        }
        if group.role == .leader { leading += 1 }
        if let divergence = group.divergence {
            let holderCount: Int = group.members.count { $0.kind != .witness }
            let hasMajority: Bool = 2 * divergence.nodes.count < max(3, holderCount)
            let note: String =
                hasMajority
                ? "the majority can be the wrong side"
                : "no state has a majority, so no replica is stopped or replaced"
            worsen(to: .degraded, "group \(group.name): \(divergence); \(note)")
        }
        if group.leader.isNone || absent.contains(group.leader) {
            leaderless += 1
            let damaged = group.replicas.filter { $0.replicaState == .damaged }.map { "\($0.node)" }
            worsen(
                to: .critical,
                "group \(group.name) has no leader"
                    + (damaged.isEmpty
                        ? "" : "; damaged on node \(damaged.joined(separator: ", "))"))
        } else if isStateMissing {
            lagging += 1
        } else if let reason = ClusterHealth.lag(of: group) {
            lagging += 1
            worsen(to: .degraded, reason)
        } else if group.role == .leader,
            group.replicas.contains(where: { $0.replicaState == .unreachable })
        {
            lagging += 1
            for replica in group.replicas
            where replica.replicaState == .unreachable && named.insert(replica.node).inserted {
                worsen(to: .degraded, "node \(replica.node) can't be reached")
            }
        } else {
            healthy += 1
        }
    }

    private mutating func count(_ shortages: [Shortage], _ now: Instant, _ unixMilliseconds: UInt64)
    {
        incomplete = shortages.count
        guard let first = shortages.min(by: { ($0.since, $0.group) < ($1.since, $1.group) }) else {
            return
        }
        let age = (now - first.since).rawValue / 1_000_000
        incompleteSinceUnixMilliseconds = unixMilliseconds - min(age, unixMilliseconds)
    }

    /// Reports groups with too few replicas. Only a leader knows which replicas are alive. Other
    /// nodes judge by the list of members.
    private mutating func judgeCopies(
        _ status: NodeStatus, _ shortages: [Shortage], _ table: DirectoryTable
    ) {
        var short = shortages.sorted { ($0.since, $0.group) < ($1.since, $1.group) }
            .map { (group: $0.group, have: $0.living, wanted: $0.wanted) }
        for group in status.groups where group.role != .leader && !group.members.isEmpty {
            guard let wanted = table.group(group.name)?.copies, group.members.count < wanted
            else { continue }
            short.append((group.name, group.members.count, wanted))
        }
        short.removeAll { $0.group.isInternal }
        // A single node isn't reported as short of replicas: its operator knows that.
        guard let first = short.first, !status.peers.isEmpty else { return }
        // Adding a node doesn't help until the missing nodes are back.
        let peers = status.peers.filter { !$0.hasLeft }
        let lacksNode =
            peers.count + 1 < first.wanted && leaderless == 0 && peers.allSatisfy(\.isAlive)
        let subject = short.count == 1 ? "1 group has" : "\(short.count) groups have"
        worsen(
            to: .degraded,
            "\(subject) too few replicas: \(first.group) has \(first.have) of "
                + "\(first.wanted)\(lacksNode ? "; add a node" : "")")
    }

    /// Warns of groups that lack a witness or read replicas, usually for want of nodes.
    private mutating func warnOfMissingRoles(_ status: NodeStatus, _ table: DirectoryTable) {
        let settled: [GroupStatus] = status.groups.filter {
            !$0.name.isInternal && $0.change == nil
        }
        func warn(of groups: [GroupStatus], _ lack: String, _ advice: String) {
            guard let first = groups.first else { return }
            let subject: String =
                groups.count == 1
                ? "\(first.name) has" : "\(groups.count) groups, such as \(first.name), have"
            warnings.append("\(subject) \(lack); \(advice)")
        }
        warn(
            of: settled.filter { group in
                group.members.count { $0.kind != .learner } == 2
                    && table.group(group.name)?.copies ?? 2 == 2
            }, "two voters, and the loss of either stops all writes",
            "a third node can hold a witness or a third copy")
        // With more datacenters, the directory's leader raises an alert. Voters keep away from read
        // replicas on purpose.
        if Set(table.nodes.filter { $0.mode != .left }.map(\.datacenter)).count == 2 {
            warn(
                of: settled.filter {
                    table.settings(of: $0.name).readReplicas == nil
                        && table.datacenter(withMajorityOf: $0.voters) != nil
                },
                "a majority in one datacenter",
                "only a third datacenter lets a group survive the loss of any")
        }
        let short: [GroupStatus] = settled.filter { group in
            group.members.count { $0.kind == .learner }
                < table.settings(of: group.name).readReplicaCount
        }
        guard let first = short.first else { return }
        let wanted: [String] = table.settings(of: first.name).readReplicaRules.map { rule in
            let nodeCount: Int = table.nodes.count {
                $0.mode != .left && $0.datacenter == rule.datacenter
            }
            return rule.datacenter == "*"
                ? "\(rule.count) anywhere"
                : "\(rule.count) in the datacenter \(rule.datacenter), which has \(nodeCount) nodes"
        }
        warn(
            of: short, "too few read replicas",
            "each needs a node of its own, and the settings ask for \(wanted.joined(separator: ", and "))"
        )
    }

    private static func lag(of group: GroupStatus) -> String? {
        if isFar(group.appliedIndex, behind: group.commitIndex) {
            return "group \(group.name): this node is far behind in applying entries"
        }
        guard group.role == .leader else { return nil }
        for replica in group.replicas {
            if replica.replicaState == .damaged {
                return "group \(group.name): the replica of node \(replica.node) is damaged"
            }
            if replica.replicaState != .unreachable,
                isFar(replica.matchIndex, behind: group.lastIndex)
            {
                return "group \(group.name): node \(replica.node) is far behind"
            }
        }
        return nil
    }

    private static func isFar(_ index: LogIndex, behind other: LogIndex) -> Bool {
        index < other && other - index > lagLimitEntries
    }

    fileprivate mutating func worsen(to verdict: Verdict, _ reason: String) {
        if verdict == .critical || self.verdict == .healthy { self.verdict = verdict }
        reasons.append(reason)
    }
}

extension KraftCluster {
    /// Whether the groups can do their work, as far as this node knows. Asks no other node.
    public func health() async -> ClusterHealth { await health(showsKeys: true) }

    /// - Parameter showsKeys: Whether the caller may read all keys.
    package func health(showsKeys: Bool) async -> ClusterHealth {
        var health = ClusterHealth(
            await kraft.status(), shortages: kraft.agent.shortages, at: kraft.agent.now,
            unixMilliseconds: kraft.configuration.unixMilliseconds(),
            security: kraft.security, table: kraft.agent.table)
        for table in kraft.keyspaces.tables {
            for group in table.setAside where kraft.opened(group) != nil {
                health.worsen(
                    to: .degraded,
                    "group \(group) is set aside, because other groups of \(table.name) have its keys "
                        + "too: copy the records that you need from it, and remove it")
            }
        }
        let waiting = kraft.agent.state.withLock {
            $0.placed.overdue(missingIn: $0.nodeAgent.table, at: kraft.agent.now)
        }
        for (name, awaited) in waiting.prefix(ClusterHealth.reasonLimit) {
            health.worsen(to: .degraded, PlacedNames.reason(for: name, toAwait: awaited))
        }
        if waiting.count > ClusterHealth.reasonLimit {
            health.worsen(to: .degraded, "\(waiting.count) keyspaces wait for nodes to open them")
        }
        for loss in await kraft.lostGroups() {
            health.worsen(to: .critical, "this node \(loss.text). \(loss.remedy)")
        }
        for failure in await migrationFailures().prefix(ClusterHealth.reasonLimit) {
            health.worsen(to: .degraded, failure)
        }
        var counts: [String: Int] = [:]
        for alert in kraft.control.alerts.all
        where counts[alert.code, default: 0] < ClusterHealth.reasonLimit {
            counts[alert.code, default: 0] += 1
            let text: String =
                "\(alert.subject) \(alert.group) has \(alert.text(showsKeys: showsKeys))"
            if Explanation.Code(rawValue: alert.code).status == .healthy {
                health.warnings.append(text)
            } else {
                health.worsen(to: .degraded, text)
            }
        }
        return health
    }
}

extension Readiness.Observation {
    package init(_ status: NodeStatus) {
        self.init(groups: status.groups, peers: status.peers)
        refill = status.refill
        hasLeft = status.hasLeft
        // Another adapter's disk may be the one that hangs.
        isDiskStalled = status.disk == .stalled && status.adapters.isEmpty
        isExcluded =
            status.isFenced || status.hasLeft || status.isShutOut || status.awaitsInitialization
            || status.isJoining || status.foundingConflict?.isOutvoted == true
    }
}

extension NodeStatus {
    /// The dial failures that matter: those that keep this node from reaching a member, or from
    /// joining.
    package var neededDialFailures: [DialFailure] {
        guard isJoining || peers.contains(where: { !$0.isAlive && !$0.hasLeft }) else { return [] }
        let needless = peers.filter { $0.isAlive || $0.hasLeft }.map(\.address)
        return Array(dialFailures.filter { !needless.contains($0.address) }.prefix(8))
    }
}

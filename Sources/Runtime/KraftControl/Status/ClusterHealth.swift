import KraftDirectory

/// Whether the groups on a node can do their work. Kraft's own groups aren't counted.
///
/// `KraftCluster.health` computes this value from the node's own status, without asking other
/// nodes. Each finding adds a sentence to `reasons` or `warnings`, and may worsen the verdict. `critical` means
/// that some requests can't be served; `degraded` means that something needs attention.
public struct ClusterHealth: Hashable, Sendable {
    /// How well requests are served, in one word.
    public enum Verdict: String, Sendable {
        /// No fault is known. There may still be warnings.
        case healthy
        /// Something needs attention.
        case degraded
        /// Some requests can't be served.
        case critical
    }

    /// The verdict for the worst problem that was found.
    public private(set) var verdict = Verdict.healthy
    /// Whether this node serves requests as well as any other, and isn't making up for a lost disk.
    /// While it serves some groups, those that have lost their majority only worsen the verdict.
    public let isReady: Bool
    /// How many groups are on this node, how many of them are healthy, and how many it leads.
    public private(set) var total = 0
    /// How many groups on this node have no known problem.
    public private(set) var healthy = 0
    /// How many groups this node leads.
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
    public private(set) var warnings: [String] = []
    /// What `reasons` and `warnings` put into words. Metrics count them, and explanations list them.
    package private(set) var findings: [Explanation.Finding] = []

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
        for text in security.exposures { add(.openPort, text, on: [status.node]) }
        if status.isFenced {
            verdict = .critical
            let cause = status.fenceReason.map { ": \($0)" } ?? ""
            add(.diskFailed, "this node's disk failed; it is fenced" + cause)
        }
        let left = status.diskSpace.map { " (\($0.summary))" } ?? ""
        switch status.disk {
        case .sound where status.diskSpace?.isLow == true:
            add(.diskLow, "this node's disk is nearly full\(left); delete data or make space")
        case .sound, .failed: break
        case .full:
            add(
                .diskFull,
                "this node's disk is full\(left); groups that need it take no more data")
        case .slow: add(.diskSlow, "this node's disk is slow; others lead where they can")
        case .stalled: add(.diskStalled, "this node's disk hangs; it leads nothing")
        }
        if let memory = status.memory { judge(memory.level, of: "this node") }
        for peer in status.peers where peer.isAlive { judge(peer.memory, of: "node \(peer.node)") }
        for peer in status.peers where peer.isAlive && peer.isDiskFull {
            add(.diskFull, "the disk of node \(peer.node) is full")
        }
        if let conflict = status.foundingConflict {
            add(conflict.isOutvoted ? .outvoted : .foundingConflict, "conflict: \(conflict)")
        }
        if let reason = status.foreignCluster { add(.outvoted, reason) }
        if status.hasLeft { add(.hasLeft, "this node has left the cluster") }
        let refusal: NodeRefusal? = status.refusals.own ?? (status.isShutOut ? .otherFolder : nil)
        if let refusal {
            let remedy: String = status.refusals.remedy(refusal, for: status.node)
            add(refusal == .frozen ? .frozen : .shutOut, "this node \(refusal.text). \(remedy)")
        }
        if let delay = status.foundingDelay, refusal == nil, !status.isJoining {
            add(.notFounded, delay)
        }
        if status.isJoining { add(.notJoined, "no cluster has let this node in yet") }
        if let refill = status.refill { add(.refilling, refill, on: [status.node]) }
        judgeProtection(status)
        if let versions = MixedSQLiteVersions(status.sqliteVersions) {
            add(
                .sqliteVersions,
                "the nodes have different versions of SQLite, \(versions); finish the upgrade")
        }
        // Peers and groups only seem to fail to a node that the others don't talk to.
        let isExcluded: Bool =
            refusal != nil || status.hasLeft || status.foundingConflict?.isOutvoted == true
            || status.foundingDelay != nil && !status.isJoining
        if !isExcluded { judgeSilentPeers(status) }
        if verdict != .healthy { reasons += status.neededDialFailures.map(\.description) }
        for worker in status.stuckWorkers { add(.workerStuck, worker.description) }
        let own: ClusterHealth = self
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
        // A single node isn't reported as short of replicas: its operator knows that.
        if !status.peers.isEmpty {
            count(shortages, now, unixMilliseconds)
            judgeCopies(status, shortages, table)
        }
        if isExcluded { (reasons, findings) = (own.reasons, own.findings) }
        judgeLayout(status, table)
        judgeClock(status)
        if reasons.count > ClusterHealth.reasonLimit {
            let more = reasons.count - ClusterHealth.reasonLimit
            reasons.removeLast(more)
            reasons.append("and \(more) more")
        }
        if let warning = security.certificateWarning {
            add(
                warning.isUrgent ? .certificate : .certificateExpiring, warning.text,
                on: [status.node])
        }
        if let fault = security.tlsFault {
            add(.certificate, "this node can't use its TLS files: \(fault)")
        }
        for fault in security.tokenFaults { add(.tokens, fault) }
    }

    private mutating func judgeSilentPeers(_ status: NodeStatus) {
        for peer in status.peers.sorted(by: { $0.node < $1.node }) where !peer.isAlive {
            if !peer.isLinkCut, let refusal = status.refusals.peers[peer.node] {
                let remedy: String = status.refusals.remedy(refusal, for: peer.node)
                let text: String = "node \(peer.node) \(refusal.text). \(remedy)"
                add(peer.hasLeft ? .formerNode : .nodeDown, text, on: [peer.node])
            } else if !peer.hasLeft {
                add(
                    peer.isLinkCut ? .linkDown : .nodeDown,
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
            let pair: [NodeID] = [status.node, peer.node].sorted()
            for text in own.differences(to: other, of: peer.node) {
                add(.otherProtection, text, on: pair)
            }
            if let text = Protection.authorityWarning(
                own: status.info, other: peer.info, of: peer.node)
            {
                add(.otherAuthorities, text, on: pair)
            }
        }
    }

    /// Checks a node's memory. A node that evicts keys is meant to be nearly full, so that is no
    /// finding.
    private mutating func judge(_ level: MemoryLevel, of node: String) {
        if level.isFull {
            add(.memoryFull, "the memory of \(node) is full; writes that add data are refused")
        } else if level.percent >= MemoryLevel.tightPercent, !level.evicts {
            add(
                .memoryFull,
                "the memory of \(node) is \(level.percent) % full; delete data or add nodes")
        }
    }

    private mutating func judgeUnreachable(_ groups: [GroupName]) {
        guard let first = groups.first else { return }
        let subject: String =
            groups.count == 1
            ? "group \(first) has" : "\(groups.count) groups, such as \(first), have"
        add(.noQuorum, "\(subject) no replica on a node that is heard")
    }

    private mutating func countElecting(_ group: GroupName, _ table: DirectoryTable) {
        total += 1
        guard !table.isComingOrGoing(group) else { return }
        add(.electing, "group \(group) is electing a leader")
    }

    /// Classifies one group. `named` holds the nodes that were already reported as unreachable, so
    /// that each is reported once for all groups.
    private mutating func count(_ group: GroupStatus, absent: Set<NodeID>, named: inout Set<NodeID>)
    {
        total += 1
        let isStateMissing = group.state == .unrestored || group.state == .halted
        let stateCode: Explanation.Code =
            group.state == .recovering ? .stopped : .init(rawValue: group.state.rawValue)
        if isStateMissing {
            let reason = group.faultReason ?? "this node can't restore its state"
            add(stateCode, "group \(group.name): \(reason)")
        }
        if group.state == .divided {
            add(.divided, "group \(group.name): \(group.faultReason ?? "conflict")")
            return
        }
        if group.state == .recovering, let reason = group.faultReason {
            add(.stopped, "group \(group.name): \(reason) on this node")
            return
        }
        guard group.state == .running || isStateMissing else {
            add(stateCode, "group \(group.name) is \(group.state.rawValue) on this node")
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
            add(.diverged, "group \(group.name): \(divergence); \(note)")
        }
        if group.leader.isNone || absent.contains(group.leader) {
            leaderless += 1
            let hasQuorum: Bool =
                2 * group.voters.count(where: absent.contains) < group.voters.count
            let damaged = group.replicas.filter { $0.replicaState == .damaged }.map { "\($0.node)" }
            add(
                hasQuorum ? .noLeader : .noQuorum,
                "group \(group.name) has no leader"
                    + (damaged.isEmpty
                        ? "" : "; damaged on node \(damaged.joined(separator: ", "))"))
        } else if isStateMissing {
            lagging += 1
        } else if let (code, reason) = ClusterHealth.lag(of: group) {
            lagging += 1
            add(code, reason)
        } else if group.role == .leader,
            group.replicas.contains(where: { $0.replicaState == .unreachable })
        {
            lagging += 1
            for replica in group.replicas
            where replica.replicaState == .unreachable && named.insert(replica.node).inserted {
                add(.lagging, "node \(replica.node) can't be reached")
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
        guard let first = short.first else { return }
        // Adding a node doesn't help until the missing nodes are back.
        let peers = status.peers.filter { !$0.hasLeft }
        let lacksNode =
            peers.count + 1 < first.wanted && leaderless == 0 && peers.allSatisfy(\.isAlive)
        let subject = short.count == 1 ? "1 group has" : "\(short.count) groups have"
        add(
            .tooFewCopies,
            "\(subject) too few replicas: \(first.group) has \(first.have) of "
                + "\(first.wanted)\(lacksNode ? "; add a node" : "")")
    }

    /// Groups with the same warning share one finding.
    private mutating func judgeLayout(_ status: NodeStatus, _ table: DirectoryTable) {
        let layout = LayoutCheck(table)
        var found: [(code: Explanation.Code, text: String, example: GroupName, count: Int)] = []
        for group in status.groups where group.change == nil {
            let voters: [NodeID] = group.voters
            for (code, text) in layout.warnings(
                about: group.name, voters: voters, learnerCount: group.members.count - voters.count)
            {
                if let index = found.firstIndex(where: { $0.code == code }) {
                    found[index].count += 1
                } else {
                    found.append((code, text, group.name, 1))
                }
            }
        }
        for (code, text, example, count) in found {
            let subject: String =
                count == 1 ? "\(example) has" : "\(count) groups, such as \(example), have"
            add(code, "\(subject) \(text)")
        }
    }

    /// Only a warning, because the groups serve and a roll-out must not wait for days.
    private mutating func judgeClock(_ status: NodeStatus) {
        guard let (group, milliseconds) = status.clockLead else { return }
        add(
            .clockAhead,
            "the clock of group \(group) is \(milliseconds / 1_000) s ahead of the wall clocks: "
                + "check NTP; it catches up by running up to 1 % slower, so things expire that much later",
            on: [status.node], of: group.string)
    }

    private static func lag(of group: GroupStatus) -> (Explanation.Code, String)? {
        if GroupDiagnosis.isFar(group.appliedIndex.rawValue, behind: group.commitIndex.rawValue) {
            return (.lagging, "group \(group.name): this node is far behind in applying entries")
        }
        guard group.role == .leader else { return nil }
        for replica in group.replicas {
            if replica.replicaState == .damaged {
                return (
                    .damaged, "group \(group.name): the replica of node \(replica.node) is damaged"
                )
            }
            if replica.replicaState != .unreachable,
                GroupDiagnosis.isFar(replica.matchIndex.rawValue, behind: group.lastIndex.rawValue)
            {
                return (.lagging, "group \(group.name): node \(replica.node) is far behind")
            }
        }
        return nil
    }

    /// The code decides whether the finding is a warning, and how much it worsens the verdict.
    ///
    /// - Parameter nodes: The nodes at fault. Like `group`, it is needed only if the code `isPassedOn`.
    mutating func add(
        _ code: Explanation.Code, _ text: String, on nodes: [NodeID] = [], of group: String? = nil
    ) {
        findings.append(Explanation.Finding(code: code, text: text, nodes: nodes, group: group))
        switch code.status {
        case .critical: verdict = .critical
        case .degraded: if verdict == .healthy { verdict = .degraded }
        // Clients look for a certificate's end among the reasons, however far away it is.
        case .healthy: if code != .certificateExpiring { return warnings.append(text) }
        }
        reasons.append(text)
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
            status.isFenced || status.hasLeft || status.isShutOut || status.foundingDelay != nil
            || status.isJoining || status.foundingConflict?.isOutvoted == true
            || status.foreignCluster != nil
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

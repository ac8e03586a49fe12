/// Decides whether a node is ready to serve, for the server's readiness probe. A plain value: the
/// owner passes in an `Observation` and the time.
///
/// A node is ready if its groups have leaders, it can reach the groups that it doesn't hold, and it
/// has applied the logs that it started with. Until it has applied them, it knows neither its
/// newest data nor which keys its groups own.
///
/// A group that no node can serve doesn't count while the node serves others: a load balancer would
/// otherwise cut off all keys. A node that makes up for a lost disk isn't ready, so that a roll-out
/// waits before it takes the next disk.
package struct Readiness: Equatable, Sendable {
    /// What a node knows about itself at one moment.
    package struct Observation {
        /// Whether the node is fenced (its log has failed), or isn't an accepted member of a
        /// cluster.
        package var isExcluded = false
        package var hasLeft = false
        package var isDiskStalled = false
        package var groups: [GroupStatus]
        /// Whether `groups` leaves out some that run and have a working leader: see `staysReady`.
        package var omitsServedGroups: Bool = false
        package var peers: [PeerStatus]
        /// The groups that own keys, in all keyspaces.
        package var keyOwners: [GroupName] = []
        /// Whether a living peer takes requests for groups that aren't here.
        package var canForward = false
        /// What the node still lacks after the loss of a disk.
        package var refill: String?

        package init(groups: [GroupStatus], peers: [PeerStatus]) {
            (self.groups, self.peers) = (groups, peers)
        }

        /// Why the node or one of its groups can't work; nil if all can. Kraft's own groups don't
        /// count, nor do the lost groups of a partial outage.
        package var fault: String? { fault(excusing: outage.lost) }

        /// Describes a replay that differs, or a snapshot that this program refuses. Other nodes may
        /// serve its group, but a roll-out must stop.
        package var programMismatch: String? {
            for group in groups {
                if group.halt?.isReplayDifferent ?? (group.state == .unrestored),
                    let reason = group.faultReason
                {
                    return "group \(group.name): \(reason)"
                }
            }
            return nil
        }

        /// Whether calls through this node can reach a working leader of any of these groups. A group
        /// that doesn't run here counts if some reachable peer leads any group.
        ///
        /// - Parameter isHeld: Whether this node has a group's data. It is asked only about groups that
        ///   `groups` leaves out.
        package func serves(anyOf names: some Sequence<GroupName>, isHeld: (GroupName) -> Bool)
            -> Bool
        {
            guard !isExcluded else { return false }
            let absent = Set(peers.filter { !$0.isAlive }.map(\.node))
            let bypassed: Set<GroupName> = bypassedGroups(absent: absent)
            let peersLead: Bool = peers.contains {
                $0.isAlive && $0.groupsLed > 0 || $0.hasIntermediary
            }
            let listed = Dictionary(groups.map { ($0.name, $0) }) { first, _ in first }
            return names.contains { name in
                guard let group = listed[name] else { return peersLead || isHeld(name) }
                guard group.state == .running else { return peersLead }
                return bypassed.contains(name)
                    || !group.leader.isNone && !absent.contains(group.leader)
            }
        }

        /// - Parameter excused: The groups that may be without a working leader.
        fileprivate func fault(excusing excused: Set<GroupName>) -> String? {
            guard !isExcluded else { return "this node takes no part in its cluster" }
            if let programMismatch { return programMismatch }
            let absent = Set(peers.filter { !$0.isAlive && !$0.hasLeft }.map(\.node))
            let bypassed = bypassedGroups(absent: absent).intersection(keyOwners)
            for group in groups where !group.name.isInternal {
                if group.state == .divided { return "group \(group.name) has a conflict" }
                guard [.running, .unrestored, .halted].contains(group.state) else { continue }
                guard !excused.contains(group.name) else { continue }
                // A node with a stalled disk still leads only if no other node can take over.
                if isDiskStalled, group.role == .leader { return "this node's disk hangs" }
                guard !bypassed.contains(group.name) else { continue }
                if group.leader.isNone || absent.contains(group.leader) {
                    return "group \(group.name) has no leader"
                }
            }
            return nil
        }

        /// The groups here without a working leader that no other node would serve better. Those that
        /// are `lost` can't get one, and those that are `electing` may. There are none if this node
        /// is in a minority, or serves nothing else.
        fileprivate var outage: (lost: Set<GroupName>, electing: Set<GroupName>) {
            let members: [PeerStatus] = peers.filter { !$0.hasLeft }
            let absent = Set(peers.filter { !$0.isAlive }.map(\.node))
            let cut = Set(members.filter { $0.hasIntermediary || $0.isLinkCut }.map(\.node))
            let dead: Set<NodeID> = absent.subtracting(cut)
            guard 2 * members.count(where: { dead.contains($0.node) }) <= members.count + 1 else {
                return ([], [])
            }
            var (lost, electing): (Set<GroupName>, Set<GroupName>) = ([], [])
            var servesSome: Bool = omitsServedGroups
            for group in groups where !group.name.isInternal {
                let hangs: Bool = isDiskStalled && group.role == .leader
                guard hangs || group.leader.isNone || absent.contains(group.leader) else {
                    servesSome = true
                    continue
                }
                let damaged: [NodeID] = group.replicas.filter { $0.replicaState == .damaged }.map(
                    \.node)
                let missing: Int = group.voters.count { dead.contains($0) || damaged.contains($0) }
                if hangs || 2 * missing >= group.voters.count {
                    lost.insert(group.name)
                } else if !group.voters.contains(where: cut.contains) {
                    electing.insert(group.name)
                }
            }
            if !servesSome, members.contains(where: { $0.isAlive && $0.groupsLed > 0 }) {
                let held = Set(groups.map(\.name))
                servesSome = keyOwners.contains { !$0.isInternal && !held.contains($0) }
            }
            return servesSome ? (lost, electing) : ([], [])
        }

        /// The groups whose calls can still reach a majority of voters, by a relay around
        /// a cut link.
        private func bypassedGroups(absent: Set<NodeID>) -> Set<GroupName> {
            let relayed: Set<NodeID> = Set(peers.filter(\.hasIntermediary).map(\.node))
            guard !relayed.isEmpty else { return [] }
            let lost: Set<NodeID> = absent.subtracting(relayed)
            let served: [GroupStatus] = groups.filter { group in
                group.voters.contains(where: relayed.contains)
                    && 2 * group.voters.count(where: lost.contains) < group.voters.count
            }
            return Set(served.map(\.name))
        }
    }

    /// How long after the start the node waits for the program to open a recovered group. The wait
    /// is bounded, because the program may never open it.
    package static let openingTime = Nanoseconds.seconds(15)

    /// How long an election among live nodes may last before this node is unready. Requests wait
    /// for the election meanwhile.
    package static let electionTime = Nanoseconds.seconds(3)

    /// How long a node that isn't ready yet waits for the last of its groups to elect leaders.
    package static let lastElectionsTime = Nanoseconds.seconds(15)

    /// Since when some groups have been electing while others were served.
    private var electingSince: Instant?
    /// Until then, a peer that isn't heard may only be slow to connect.
    private let connectingEnd: Instant
    /// When each group was first seen without a leader. Nil unless the node was ready when it was
    /// last asked.
    private var elections: [GroupName: Instant]?
    /// Each group's last log index at the start. A group is removed once it has applied that index.
    private var ends: [GroupName: LogIndex] = [:]
    private let openingEnd: Instant

    /// - Parameter groups: As they are when the node has started.
    package init(_ groups: [GroupStatus] = [], at now: Instant = .zero) {
        openingEnd = now + Readiness.openingTime
        connectingEnd = now + Readiness.electionTime
        for group in groups where !group.name.isInternal { ends[group.name] = group.lastIndex }
    }

    /// Why the node isn't ready; nil if it is.
    ///
    /// - Parameter needsAllGroups: Whether a partial outage counts too.
    package mutating func reason(_ node: Observation, at now: Instant, needsAllGroups: Bool = false)
        -> String?
    {
        let away = Set(node.peers.filter { !$0.isAlive || !$0.isConnected }.map(\.node))
        var starts: [GroupName: Instant] = [:]
        // Excuse short elections among live voters. Leaders move all the time in a large cluster,
        // and otherwise each move would make all nodes of its group unready.
        for group in node.groups where group.leader.isNone && group.state == .running {
            guard let elections, !group.voters.contains(where: away.contains) else { continue }
            let start = elections[group.name] ?? now
            if now < start + Readiness.electionTime { starts[group.name] = start }
        }
        let unserved: Set<GroupName> = needsAllGroups ? [] : excusedOutage(of: node, at: now)
        elections = nil
        if let reason = node.fault(excusing: unserved.union(starts.keys)) ?? node.refill
            ?? unappliedLog(node.groups, at: now, excusing: unserved)
        {
            return reason
        }
        let held = Set(node.groups.map(\.name))
        guard node.canForward || node.keyOwners.allSatisfy(held.contains) else {
            return "no other node is reachable that may hold the other groups"
        }
        elections = starts
        return nil
    }

    /// The groups that may still be applying the logs that they started with.
    package var replayingGroups: [GroupName] { ends.keys.sorted() }

    /// Whether a node that was ready when it was last asked still is. False means that only `reason`
    /// can tell, and changes nothing.
    ///
    /// - Parameter node: Needs no `keyOwners`. Of the groups that run and have a working leader, it
    ///   needs only the `replayingGroups`.
    package mutating func staysReady(_ node: Observation, at now: Instant) -> Bool {
        guard elections != nil, !node.isDiskStalled,
            node.canForward || node.peers.allSatisfy(\.hasLeft)
        else { return false }
        var trial: Readiness = self
        guard trial.reason(node, at: now) == nil else { return false }
        self = trial
        return true
    }

    /// The groups of a partial outage that don't keep the node from being ready.
    private mutating func excusedOutage(of node: Observation, at now: Instant) -> Set<GroupName> {
        let (lost, electing): (Set<GroupName>, Set<GroupName>) = node.outage
        let since: Instant = electingSince ?? now
        electingSince = electing.isEmpty ? nil : since
        let wasReady: Bool = elections != nil
        if wasReady || now >= since + Readiness.lastElectionsTime { return lost.union(electing) }
        return now >= connectingEnd ? lost : []
    }

    /// Describes a group that is still applying the log that it had at startup; nil if there is
    /// none. Skips groups that apply nothing here, such as damaged groups, because other nodes
    /// serve them. Also skips the `unserved` groups, whose last entries nobody can commit.
    package mutating func unappliedLog(
        _ groups: [GroupStatus], at now: Instant = .zero, excusing unserved: Set<GroupName> = []
    ) -> String? {
        guard !ends.isEmpty else { return nil }
        let here = Dictionary(groups.map { ($0.name, $0) }) { first, _ in first }
        ends = ends.filter { name, end in
            guard let group = here[name], group.role != .witness,
                group.state == .running || group.state == .recovering && now < openingEnd
            else { return false }
            // Entries that were never committed may have been replaced by fewer others.
            return group.appliedIndex < min(end, group.lastIndex)
        }
        guard
            let (name, end) = ends.filter({ !unserved.contains($0.key) }).min(by: {
                $0.key < $1.key
            })
        else { return nil }
        return "this node is still applying its log: group \(name) is at entry "
            + "\(here[name]?.appliedIndex ?? .zero) of \(end)"
    }
}

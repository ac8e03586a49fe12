/// Decides whether a node is ready to serve, for the server's readiness probe. A plain value: the
/// owner passes in an `Observation` and the time.
///
/// A node is ready if its groups have leaders, it can reach the groups that it doesn't hold, and it
/// has applied the logs that it started with. Until it has applied them, it knows neither its
/// newest data nor which keys its groups own.
package struct Readiness: Equatable, Sendable {
    /// What a node knows about itself at one moment.
    package struct Observation {
        /// Whether the node is fenced (its log has failed), or isn't an accepted member of a
        /// cluster.
        package var isExcluded = false
        package var isDiskStalled = false
        package var groups: [GroupStatus]
        package var peers: [PeerStatus]
        /// The groups that own keys, in all keyspaces.
        package var keyOwners: [GroupName] = []
        /// Whether a living peer takes requests for groups that aren't here.
        package var canForward = false

        package init(groups: [GroupStatus], peers: [PeerStatus]) {
            (self.groups, self.peers) = (groups, peers)
        }

        /// Why the node or one of its groups can't work; nil if all can. Kraft's own groups don't
        /// count.
        package var fault: String? { fault(excusing: []) }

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

        /// - Parameter electing: The groups that may be without a leader.
        fileprivate func fault(excusing electing: Set<GroupName>) -> String? {
            guard !isExcluded else { return "this node takes no part in its cluster" }
            if let programMismatch { return programMismatch }
            let absent = Set(peers.filter { !$0.isAlive && !$0.hasLeft }.map(\.node))
            let bypassed = bypassedGroups(absent: absent)
            for group in groups where !group.name.isInternal {
                if group.state == .divided { return "group \(group.name) has a conflict" }
                guard [.running, .unrestored, .halted].contains(group.state) else { continue }
                // A node with a stalled disk still leads only if no other node can take over.
                if isDiskStalled, group.role == .leader { return "this node's disk hangs" }
                guard !bypassed.contains(group.name) else { continue }
                if group.leader.isNone && !electing.contains(group.name)
                    || absent.contains(group.leader)
                {
                    return "group \(group.name) has no leader"
                }
            }
            return nil
        }

        /// The keyspace groups whose calls can still reach a majority of voters, by a relay around
        /// a cut link.
        private func bypassedGroups(absent: Set<NodeID>) -> Set<GroupName> {
            let relayed: Set<NodeID> = Set(peers.filter(\.hasIntermediary).map(\.node))
            guard !relayed.isEmpty else { return [] }
            let lost: Set<NodeID> = absent.subtracting(relayed)
            let served: [GroupStatus] = groups.filter { group in
                group.voters.contains(where: relayed.contains)
                    && 2 * group.voters.count(where: lost.contains) < group.voters.count
            }
            return Set(served.map(\.name)).intersection(keyOwners)
        }
    }

    /// How long after the start the node waits for the program to open a recovered group. The wait
    /// is bounded, because the program may never open it.
    package static let openingTime = Nanoseconds.seconds(15)

    /// How long an election among live nodes may last before this node is unready. Requests wait
    /// for the election meanwhile.
    package static let electionTime = Nanoseconds.seconds(3)

    /// When each group was first seen without a leader. Nil unless the node was ready when it was
    /// last asked.
    private var elections: [GroupName: Instant]?
    /// Each group's last log index at the start. A group is removed once it has applied that index.
    private var ends: [GroupName: LogIndex] = [:]
    private let openingEnd: Instant

    /// - Parameter groups: As they are when the node has started.
    package init(_ groups: [GroupStatus] = [], at now: Instant = .zero) {
        openingEnd = now + Readiness.openingTime
        for group in groups where !group.name.isInternal { ends[group.name] = group.lastIndex }
    }

    /// Why the node isn't ready; nil if it is.
    package mutating func reason(_ node: Observation, at now: Instant) -> String? {
        let away = Set(node.peers.filter { !$0.isAlive || !$0.isConnected }.map(\.node))
        var starts: [GroupName: Instant] = [:]
        // Excuse short elections among live voters. Leaders move all the time in a large cluster,
        // and otherwise each move would make all nodes of its group unready.
        for group in node.groups where group.leader.isNone && group.state == .running {
            guard let elections, !group.voters.contains(where: away.contains) else { continue }
            let start = elections[group.name] ?? now
            if now < start + Readiness.electionTime { starts[group.name] = start }
        }
        elections = nil
        if let reason = node.fault(excusing: Set(starts.keys)) ?? unappliedLog(node.groups, at: now)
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

    /// Describes a group that is still applying the log that it had at startup; nil if there is
    /// none. Skips groups that apply nothing here, such as damaged groups, because other nodes
    /// serve them.
    package mutating func unappliedLog(_ groups: [GroupStatus], at now: Instant = .zero) -> String?
    {
        guard !ends.isEmpty else { return nil }
        let here = Dictionary(groups.map { ($0.name, $0) }) { first, _ in first }
        ends = ends.filter { name, end in
            guard let group = here[name], group.role != .witness,
                group.state == .running || group.state == .recovering && now < openingEnd
            else { return false }
            // Entries that were never committed may have been replaced by fewer others.
            return group.appliedIndex < min(end, group.lastIndex)
        }
        guard let (name, end) = ends.min(by: { $0.key < $1.key }) else { return nil }
        return "this node is still applying its log: group \(name) is at entry "
            + "\(here[name]?.appliedIndex ?? .zero) of \(end)"
    }
}

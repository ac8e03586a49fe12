import KraftEngineTypes
import KraftRouting
import RaftCore

// Builds the parts of a node's report from the engine's status.

extension NodeCondition {
    package init(node: NodeID, peers: [Peer]) { self.init(node: node, peers: peers, problems: []) }
}

extension NodeCondition.Peer {
    package init(_ peer: PeerStatus, isFoundedDifferently: Bool, isOnCopy: Bool) {
        self.init(
            node: peer.node, isAlive: peer.isAlive, hasLeft: peer.hasLeft,
            silence: peer.sinceHeard.map { $0.rawValue / 1_000_000 },
            clockOffset: peer.clockOffsetMilliseconds,
            isFoundedDifferently: isFoundedDifferently ? true : nil,
            isOnCopy: isOnCopy ? true : nil, roundTrip: peer.roundTrip.rawValue / 1_000_000)
    }
}

extension NodeCondition.Change {
    /// Nil unless the group's members are changing.
    package init?(of group: GroupName, _ memberships: [Membership]) {
        guard let last = memberships.last,
            memberships.count > 1 || last.goal != nil || !last.returning.isEmpty
        else { return nil }
        func nodes(_ set: MemberSet, of membership: Membership) -> [NodeID] {
            membership.members.indices.filter(set.contains).map { membership.members[$0].node }
        }
        let sets: [[NodeID]] = memberships.flatMap { membership in
            [membership.outgoing, membership.voters, membership.goal?.voters ?? MemberSet()]
                .filter { !$0.isEmpty }.map { nodes($0, of: membership) }
        }
        self.init(
            group: group.string, voterSets: sets,
            returning: memberships.flatMap { nodes($0.returning, of: $0) })
    }
}

extension NodeCondition.Group {
    /// `age` returns for how many milliseconds the group has waited for a follower. For `.none`, it
    /// returns the wait for a leader.
    package init(_ group: GroupStatus, age: (NodeID) -> UInt64?) {
        self.init(
            name: group.name.string, state: ReplicaState(group.state), leader: group.leader,
            term: group.term.rawValue, commit: group.commitIndex.rawValue,
            applied: group.appliedIndex.rawValue, last: group.lastIndex.rawValue,
            members: group.replicas.map {
                let kind = $0.kind == .voter ? "voter" : $0.kind == .learner ? "learner" : "witness"
                return .init(
                    node: $0.node, kind: kind, state: $0.replicaState,
                    match: $0.matchIndex.rawValue,
                    lag: age($0.node) ?? 0)
            },
            faultReason: group.faultReason, divergence: group.divergence?.description,
            leaderless: age(.none))
    }
}

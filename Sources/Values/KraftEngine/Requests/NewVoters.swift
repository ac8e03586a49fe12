import RaftCore

/// The voters that a group would have after a membership change, with the condition of each.
///
/// A change whose voters lack a working majority would stop the group, and couldn't be undone
/// without that majority. So the leader begins a change only if `haveMajority`. It refuses the
/// change with `rejection`, or waits if neither applies: see `Engine+Changes`.
struct NewVoters {
    enum Condition {
        /// The voter is reachable and nearly up to date.
        case current
        /// This node doesn't know yet how far the voter's log is, or the voter is damaged and about
        /// to be replaced.
        case unknown
        case behind, unreachable
    }

    private let voters: [(node: NodeID, condition: Condition)]

    init(_ voters: [(node: NodeID, condition: Condition)]) { self.voters = voters }

    /// Whether the change can be committed, and everything after it.
    var haveMajority: Bool { voters.count { $0.condition == .current } > voters.count / 2 }

    /// Why the change would stop the group. Nil if a majority is current, or may turn out to be.
    var rejection: String? {
        let (away, behind) = (nodes(.unreachable), nodes(.behind))
        guard voters.count - away.count - behind.count <= voters.count / 2 else { return nil }
        let causes =
            away.map { "node \($0) can't be reached" } + behind.map { "node \($0) is far behind" }
        return "the \(voters.count) voters after the change \(MembershipChange.wantOfMajority): "
            + causes.joined(separator: ", ")
    }

    private func nodes(_ condition: Condition) -> [NodeID] {
        voters.filter { $0.condition == condition }.map(\.node)
    }
}

extension MembershipChange {
    /// A phrase that identifies the error for a change that would stop its group. No other error
    /// contains it.
    package static var wantOfMajority: String { "would have no majority" }
}

extension Group {
    /// The voters after `change`. Nil if the change leaves the voters as they are, or can't begin
    /// for another reason. Members that gain a vote count as current, because the change either
    /// waits until they have caught up or is cancelled.
    ///
    /// - `lagLimit`: how many committed entries a current voter may lack. Only a leader can check
    ///   it.
    func voters(
        after change: MembershipChange, lagLimit: Int, isAlive: (NodeID) -> Bool
    ) -> NewVoters? {
        let position = EntryPosition(index: raft.log.lastIndex.next, term: raft.term)
        let old = raft.membership
        guard let next = try? old.begin(change, at: position), let goal = next.goal else {
            return nil
        }
        let new = next.members.indices.filter { goal.voters.contains($0) }.map { next.members[$0] }
        guard
            new != old.members.indices.filter({ old.voters.contains($0) }).map({ old.members[$0] })
        else { return nil }
        return NewVoters(
            new.map { member in
                guard member != raft.replica, let index = old.position(of: member),
                    old.voters.contains(index)
                else { return (member.node, .current) }
                guard isAlive(member.node) else { return (member.node, .unreachable) }
                return (member.node, condition(of: index, lagLimit: lagLimit))
            })
    }

    private func condition(of position: Int, lagLimit: Int) -> NewVoters.Condition {
        guard raft.isLeader, !damagedMembers.contains(raft.membership.members[position]) else {
            return .unknown
        }
        let progress = raft.progress[position]
        switch progress.state {
        case .unreachable: return .unreachable
        case .snapshot: return .behind
        case .probe: return .unknown
        case .replicate:
            let isNear =
                progress.match >= raft.commitIndex || raft.commitIndex - progress.match <= lagLimit
            return isNear ? .current : .behind
        }
    }
}

import RaftCore

/// The voters that a membership change would leave, and which of them can't help to commit it.
struct NewVoters {
    enum Condition {
        case current
        /// The leader doesn't know yet how much it has, or is about to replace it.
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
    /// These words are in the error for a change that would stop its group, and in no other.
    package static var wantOfMajority: String { "would have no majority" }
}

extension Group {
    /// Nil if the change leaves the voters as they are, or can't begin for another reason. Members
    /// that get a vote count as current, because the change waits for them or is given up.
    ///
    /// - `lagLimit`: how many committed entries a current voter may lack. Only a leader knows that.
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

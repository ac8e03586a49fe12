import RaftCore

/// Finds what it would cost the groups if a node left the cluster.
extension ReplicaSurvey {
    /// Why the other nodes must go on talking to a node; nil if the groups lose nothing without it.
    ///
    /// A node that runs must vote in no group. One that is down has no vote to take away, so it is enough
    /// that each of its groups works without it.
    ///
    /// - Parameter keyOwners: The groups that are known to have keys of a keyspace.
    package func reasonAgainst(expelling node: NodeID, keyOwners: [String]) -> String? {
        guard !isHeard(node) else {
            if let group = voters(ofGroupsWith: node).first {
                return "node \(node) is a voter of \(group.name)"
            }
            return reports[node] == nil ? "node \(node) runs, but doesn't list its groups" : nil
        }
        if let cost = costs(ofStopping: node).first {
            return "node \(node) is down, and \(cost.group) may need it (\(cost.reason))"
        }
        let held = Set(groups.map(\.name))  // ordered: looked up only
        if let group = keyOwners.first(where: { !held.contains($0) }) {
            return "node \(node) is down, and no living node has \(group)"
        }
        let others: [NodeCondition.Peer] = own.peers.filter { !$0.hasLeft && $0.node != node }
        return 2 * (others.count { isHeard($0.node) } + 1) < others.count + 1
            ? "most nodes are down, and may have groups that need node \(node)" : nil
    }

    /// The groups in which a node votes, or is about to, each with its number of voters.
    package func voters(ofGroupsWith node: NodeID) -> [(name: String, count: Int)] {
        groups.compactMap { group in
            let views: [View] = group.leader.map { [$0] } ?? group.views
            return views.first { $0.hasVoter(node) }.map {
                (group.name, $0.voterSets.map(\.count).min() ?? 0)
            }
        }
    }
}

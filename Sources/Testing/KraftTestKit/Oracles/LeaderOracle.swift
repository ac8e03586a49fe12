import RaftCore

/// Checks election safety (invariant I1) in a simulation: at most one leader per group and term
/// (Ongaro's Raft dissertation, section 3.4). `Simulation` reports each leader that it observes.
struct LeaderOracle {
    /// The leader of each term in which one was seen, by track (one incarnation of a group).
    private var seen: [[(term: Term, node: NodeID)]] = []

    mutating func addTrack() { seen.append([]) }

    /// Records that a node leads in a term. Returns whether it is the first leader seen in that
    /// term, and a finding if another node led in it.
    mutating func see(_ track: Int, node: NodeID, term: Term) -> (isNew: Bool, Finding?) {
        if let before = seen[track].last(where: { $0.term == term }) {
            guard before.node != node else { return (false, nil) }
            let message = "nodes \(before.node) and \(node) both lead in term \(term)"
            return (false, (.oneLeader, message))
        }
        seen[track].append((term, node))
        return (true, nil)
    }
}

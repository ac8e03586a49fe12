/// What `member remove` does to the groups of a node. The command lowers their numbers of replicas, and the
/// node stays a member, so it is easily mistaken for `member leave`.
struct MemberRemoval {
    /// The fewest voters with which a group survives the loss of one.
    private static let safeVoterCount: Int = 3

    let node: UInt32
    /// The groups in which the node votes, each with the number of its other voters.
    let groups: [(name: String, remaining: Int)]

    private var leave: String { "'kraft-node member leave \(node) --timeout 10m'" }

    private var weakened: [String] {
        groups.filter { $0.remaining < MemberRemoval.safeVoterCount }.map(\.name)
    }

    /// Why nothing may be removed; nil if the command may go on. Placement would keep the lower number for
    /// good, so each group that gets too few must be named.
    ///
    /// - Parameter isPlaced: Whether the cluster has a directory.
    /// - Parameter areNamed: Whether the operator has named the groups.
    func refusal(isPlaced: Bool, areNamed: Bool) -> String? {
        guard isPlaced, !areNamed, let first = weakened.first else { return nil }
        return "\(Words.many(weakened.count, "group")), such as \(first), would keep fewer than "
            + "\(MemberRemoval.safeVoterCount) replicas for good. To take node \(node) out of the cluster, "
            + "run \(leave). To give a group fewer replicas, name it with --group"
    }

    /// What the operator must know once the node is out of the groups; nil if it has voted in none.
    var warning: String? {
        guard let fewest = groups.map(\.remaining).min() else { return nil }
        return
            "warning: \(Words.many(groups.count, "group")) lost a voter that isn't replaced, and "
            + "the smallest has \(fewest) left. Node \(node) is still a member: \(leave) takes it out"
    }
}

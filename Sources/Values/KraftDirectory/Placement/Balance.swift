import RaftCore

/// How evenly the cluster is loaded and how completely it is replicated, in a few numbers. They are
/// for people and for metrics: `Placement` doesn't decide by them.
package struct Balance: Hashable, Sendable {
    /// How far the heaviest node is above the mean weight: 0.2 is 20 %. The weight counts replicas,
    /// their data and their load.
    package var replicas: Double
    /// How far the node with the most leader load is above the mean, in the same unit.
    package var leaders: Double
    /// The number of replicas that groups should have, but that are missing or down.
    package var missingReplicas: Int
    /// The number of groups with too few live replicas.
    package var incompleteGroups: Int
    /// Groups without a leader.
    package var leaderlessGroups: Int

    /// How far the largest amount is above the mean: 0.2 is 20 %. 0 if all amounts are 0.
    package static func excess(_ amounts: [Int]) -> Double {
        let total: Double = amounts.reduce(0) { $0 + Double($1) }
        guard total > 0, let most = amounts.max() else { return 0 }
        return Double(most) * Double(amounts.count) / total - 1
    }
}

extension Placement {
    /// Measures the cluster's balance, with the same weights that placement uses.
    package static func balance(of view: ClusterView, policy: PlacementPolicy) -> Balance {
        let placement = Placement(view, policy)
        var balance = Balance(
            replicas: Balance.excess(placement.nodes.filter(\.canHold).map(\.weight)),
            leaders: Balance.excess(placement.nodes.filter(\.canLead).map(\.burden)),
            missingReplicas: 0,
            incompleteGroups: 0, leaderlessGroups: 0)
        for (index, group) in view.groups.enumerated() where !group.replicas.isEmpty {
            if placement.groups[index].leader < 0 { balance.leaderlessGroups += 1 }
            let living = placement.range(of: index).count { index in
                group.isCopy(placement.members[index].kind)
                    && placement.isAlive(placement.members[index])
            }
            guard living < group.wantedCopies else { continue }
            balance.missingReplicas += group.wantedCopies - living
            balance.incompleteGroups += 1
        }
        return balance
    }

    /// The ratios of `balance`, except that a ratio is 0 if balancing could move nothing to lower
    /// it. The result is the same whether the policy turns balancing on or off.
    package static func imbalance(of view: ClusterView, policy: PlacementPolicy) -> (
        leaders: Double, replicas: Double
    ) {
        var policy = policy
        policy.isBalancing = true
        let balance = balance(of: view, policy: policy)
        var found = (leaders: 0.0, replicas: 0.0)
        for action in actions(for: view, policy: policy) {
            if case .betterLeader = action.reason { found.leaders = balance.leaders }
            if case .heavy = action.reason { found.replicas = balance.replicas }
        }
        return found
    }
}

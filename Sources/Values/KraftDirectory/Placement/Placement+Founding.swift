import KraftRouting
import RaftCore

/// Chooses the first voters of groups.
extension Placement {
    /// The first voters of each of a keyspace's groups. They are the nodes that a repair would choose.
    ///
    /// - Parameter hosts: At least `copies` nodes that can hold replicas.
    static func founders(
        of keyspace: NewKeyspace, copies: Int, among hosts: [NodeID], in view: ClusterView,
        _ policy: PlacementPolicy
    ) -> [[NodeID]] {
        var (view, policy) = (view, policy)
        // No data moves, so no node has to wait for its other migrations.
        policy.migrationsAtOnce = keyspace.groups.count
        let roomy: [NodeID] = hosts.filter { view.node($0)?.isShortOfSpace == false }
        for index in view.nodes.indices {
            view.nodes[index].hasRoom = (roomy.count >= copies ? roomy : hosts).contains(
                view.nodes[index].id)
            view.nodes[index].migrations = 0
        }
        var group = ClusterView.Group(keyspace.name, on: [], leader: .none, wantedCopies: copies)
        group.settings = keyspace.record.settings
        view.groups.append(group)
        var placement = Placement(view, policy)
        return keyspace.groups.map { _ in
            var chosen: [Int] = []
            while chosen.count < copies,
                let node = placement.reserveTarget(
                    for: view.groups.count - 1, with: chosen, isUrgent: true)
            {
                chosen.append(node)
            }
            return chosen.map { view.nodes[$0].id }
        }
    }

    /// The first voters of a group that a cluster's founders create by themselves, before they know
    /// each other's datacenters. These are as many founders as a group can have, and placement then
    /// chooses those that stay.
    ///
    /// - Parameter number: Tells the cluster's first groups apart.
    package static func firstVoters(among founders: [NodeID], number: Int = 0) -> [NodeID] {
        guard founders.count > Membership.memberLimit else { return founders }
        // Five runs of three span the datacenters, whether their nodes are numbered in blocks or in turn.
        return (0..<15).map {
            founders[(3 * number + $0 / 3 * founders.count / 5 + $0 % 3) % founders.count]
        }.sorted()
    }
}

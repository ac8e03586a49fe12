import RaftCore

/// Chooses the nodes to ask for a group that this node can't serve: first the most likely one, then
/// each of the others once. Calls and hand-overs of keys both search in this way.
package struct LeaderSearch: Sendable {
    /// The node that last served the group or failed to. `isServing` is false after a failure.
    private var holder: (node: NodeID, isServing: Bool)?

    package init() {}

    private var failing: NodeID? { holder.flatMap { $0.isServing ? nil : $0.node } }

    package mutating func wasServed(by node: NodeID) { holder = (node, true) }

    package mutating func wasNotServed(by node: NodeID) {
        // Another request may have found a working node meanwhile.
        if let holder, holder.isServing, holder.node != node { return }
        holder = (node, false)
    }

    /// The node to ask first; nil if none is more likely than the others.
    ///
    /// - Parameter needsLeader: Whether `leader` counts for more than the node that has served last.
    /// - Parameter leader: The node that is said to lead the group.
    package func first(needsLeader: Bool, leader: @autoclosure () -> NodeID?) -> NodeID? {
        let serving: NodeID? = failing == nil ? holder?.node : nil
        guard serving == nil || needsLeader, let leader = leader(), leader != failing else {
            return serving
        }
        return leader
    }

    /// The nodes to ask after `asked`. The one that has failed most recently comes last.
    package func others(among nodes: [NodeID], besides asked: NodeID) -> ArraySlice<NodeID> {
        let start: Int = failing.flatMap { nodes.firstIndex(of: $0) }.map { $0 + 1 } ?? 0
        return (nodes[start...] + nodes[..<start]).filter { $0 != asked }[...]
    }
}

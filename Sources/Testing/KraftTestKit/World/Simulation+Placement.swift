import KraftEngine
import KraftRouting
import RaftCore

/// Operations for simulations in which the cluster creates and splits groups while it runs.
extension Simulation {
    /// Registers a group name, so that a group can get it later. Returns the group's position.
    @discardableResult
    package func allow(_ name: GroupName) -> Int {
        if let group = groupNames.firstIndex(of: name) {
            wishes[group].isReusable = true
            return group
        }
        groupNames.append(name)
        wishes.append(GroupWish(voters: [], isReusable: true))
        return groupNames.count - 1
    }

    /// The version of the disk and wire format that a node uses; nil if the node isn't running.
    package func format(on node: NodeID) -> FormatVersion? {
        nodes[position(of: node)].box?.engine.format
    }

    /// Calls `body` with a node's engine and its current time. Nil if the node is down or paused.
    package func inspect<Value>(_ id: NodeID, _ body: (borrowing Engine, Instant) -> Value)
        -> Value?
    {
        let node = nodes[position(of: id)]
        guard let box = node.box, !node.isPaused else { return nil }
        return body(box.engine, instant(node))
    }
}

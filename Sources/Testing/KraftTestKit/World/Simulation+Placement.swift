import KraftEngine
import KraftRouting
import RaftCore

/// Operations for simulations with automatic placement, in which the cluster creates and splits
/// groups while it runs. `SimulatedNodeAgents` calls them to execute placement's orders.
extension Simulation {
    /// Registers a group name, so that a split or `found` can create a group with it later.
    package func allow(_ name: GroupName) {
        if let group = groupNames.firstIndex(of: name) {
            wishes[group].isReusable = true
            return
        }
        groupNames.append(name)
        wishes.append(GroupWish(voters: [], isReusable: true))
    }

    /// Creates a group on one node, unless the node has or once had a group of that name.
    package func found(_ name: GroupName, voters: [NodeID], on id: NodeID) {
        let node = nodes[position(of: id)]
        guard let box = node.box, !node.isPaused, box.engine.slot(of: name) == nil,
            !box.engine.hasEnded(name)
        else { return }
        allow(name)
        open(position(of: name.string), voters: voters, on: node)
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

    /// Like `own(_:by:at:on:timeout:)`, but the group's epoch (the version of its key ranges)
    /// becomes at least `least`.
    package func own(
        _ part: KeyPart, by group: String, at epoch: Epoch, atLeast least: Epoch, on node: NodeID,
        timeout: Nanoseconds
    ) -> RequestID {
        order(group, on: node, timeout) { engine, slot, token, now in
            engine.own(
                part, slot, at: epoch, atLeast: least, token: token, deadline: now + timeout,
                now: now)
        }
    }
}

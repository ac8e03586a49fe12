import KraftEngine
import KraftRouting
import RaftCore

/// What a cluster that arranges itself asks of its nodes.
extension Simulation {
    /// Lets a group of this name come into being, by a split or by `found`.
    package func allow(_ name: GroupName) {
        if let group = groupNames.firstIndex(of: name) {
            wishes[group].isReusable = true
            return
        }
        groupNames.append(name)
        wishes.append(GroupWish(voters: [], isReusable: true))
    }

    /// Creates a group on one node, unless it has had one of that name.
    package func found(_ name: GroupName, voters: [NodeID], on id: NodeID) {
        let node = nodes[position(of: id)]
        guard let box = node.box, !node.isPaused, box.engine.slot(of: name) == nil,
            !box.engine.hasEnded(name)
        else { return }
        allow(name)
        open(position(of: name.string), voters: voters, on: node)
    }

    /// Nil if the node isn't running.
    package func format(on node: NodeID) -> FormatVersion? {
        nodes[position(of: node)].box?.engine.format
    }

    /// Nil if the node can't answer now.
    package func inspect<Value>(_ id: NodeID, _ body: (borrowing Engine, Instant) -> Value)
        -> Value?
    {
        let node = nodes[position(of: id)]
        guard let box = node.box, !node.isPaused else { return nil }
        return body(box.engine, instant(node))
    }

    /// `own`, and the group continues at a later epoch.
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

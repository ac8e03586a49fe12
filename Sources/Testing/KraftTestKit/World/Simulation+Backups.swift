import KraftEngine
import KraftRouting
import RaftCore

/// What a node does for whoever takes or restores a backup of many groups. A node that is down or
/// paused does nothing.
extension Simulation {
    /// What a node says about a group; nil unless it leads the group.
    package func backupMark(
        of group: String, on node: NodeID, firstPart: KeyPart? = nil
    ) -> BackupMark? {
        guard let (box, replica) = usable(nodes[position(of: node)], group: position(of: group)),
            var mark = box.engine.backupMark(of: replica.slot, firstPart: firstPart)
        else { return nil }
        mark.digest = replica.machine.digest()
        mark.isEmpty = mark.digest == makeMachine(mark.name).digest()
        return mark
    }

    /// Lets a group's proposals wait on a node for so long. Nil ends that.
    package func pauseProposals(of group: String, on node: NodeID, for span: Nanoseconds?) {
        let node = nodes[position(of: node)]
        guard let (box, replica) = usable(node, group: position(of: group)) else { return }
        if let span {
            box.engine.pause(replica.slot, until: instant(node) + span)
        } else {
            box.engine.endPause(replica.slot, now: instant(node))
        }
        touch(node)
    }

    package func isAtRest(_ group: String, on node: NodeID) -> Bool {
        guard let (box, replica) = usable(nodes[position(of: node)], group: position(of: group))
        else { return true }
        return box.engine.isAtRest(replica.slot)
    }

    /// Nil if the group has changed since its mark.
    package func freeze(_ mark: BackupMark, on node: NodeID, cut: UInt64) -> FrozenGroup? {
        let group = position(of: mark.name.string)
        guard let (box, replica) = usable(nodes[position(of: node)], group: group) else {
            return nil
        }
        let checkpoint = { box.engine.diskCheckpoint(of: replica.slot) }
        var isPersisted = true
        let frozen = box.engine.freeze(replica.slot, since: mark, cut: cut) {
            isPersisted = persist(checkpoint(), replica, nodes[position(of: node)])
            return replica.machine.snapshot()
        }
        return isPersisted ? frozen : nil
    }

    /// Proposes a step of a restore. `sessionOutcome(of:)` says what becomes of it.
    @discardableResult
    package func restore(
        _ step: RestoreOrder, into group: String, on node: NodeID,
        timeout: Nanoseconds = .seconds(1)
    ) -> RequestID {
        order(group, on: node, timeout) { engine, slot, token, now in
            engine.order(step, slot, token: token, deadline: now + timeout)
        }
    }
}

import KraftEngine
import KraftRouting
import RaftCore

/// A simulated node's part in backups and restores of many groups. `SimulatedBackupHost` calls
/// these methods. A node that is down or paused does nothing.
///
/// A backup needs a *cut*: a state that all groups had at the same moment. It pauses proposals,
/// gets a *mark* from each leader (its term, epoch and count of applied commands), and then freezes
/// each group's state. The cut is valid if no mark has changed in between.
extension Simulation {
    /// The group's current mark; nil unless the node leads the group.
    ///
    /// - Parameter emptyDigest: The digest of the group's machine before its first entry.
    package func backupMark(
        of group: String, on node: NodeID, firstPart: KeyPart?, emptyDigest: UInt64?
    ) -> BackupMark? {
        guard let (box, replica) = usable(nodes[position(of: node)], group: position(of: group)),
            var mark = box.engine.backupMark(of: replica.slot, firstPart: firstPart)
        else { return nil }
        mark.digest = replica.machine.digest()
        mark.isEmpty = mark.digest == emptyDigest
        return mark
    }

    /// Ends a group's pause on a node, whoever has begun it.
    package func endPause(of group: String, on node: NodeID) {
        let node = nodes[position(of: node)]
        guard let (box, replica) = usable(node, group: position(of: group)) else { return }
        box.engine.endPause(replica.slot, now: instant(node))
        touch(node)
    }

    /// Captures the group's state for a cut. Nil if the group has changed since its mark, or if its
    /// state machine can't persist the state.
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

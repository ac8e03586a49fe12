import KraftRouting
import RaftCore

/// The files that hold a group's state in place of compacted log entries: its snapshot and, for a
/// state machine on disk, its folder.
package struct StoredState: Hashable, Sendable {
    package let group: GroupName
    package let snapshot: SnapshotName
    /// The machine is on disk, so its folder is needed too.
    package let hasFolder: Bool
}

/// Detects that somebody has deleted the files of a running group. The driver lists the files with
/// `storedStates`, checks that they exist, and reports the missing ones. A group that isn't running
/// needs no such check, because its next restore finds out.
extension Engine {
    /// The states in up to `limit` slots. `next` is the `start` of the next call: 0 after the last
    /// slot.
    package func storedStates(from start: Int, limit: Int) -> (states: [StoredState], next: Int) {
        let count = groups.slots.count
        let end = min(start + limit, count)
        var states: [StoredState] = []
        for slot in groups.slots[min(start, end)..<end] {
            if let state = storedState(of: slot) { states.append(state) }
        }
        return (states, end < count ? end : 0)
    }

    private func storedState(of slot: GroupSlot) -> StoredState? {
        groups.isLive(slot) ? groups[slot].storedState : nil
    }

    /// The group that depends on these files. Nil if it has replaced them since they were listed.
    private func slot(needing state: StoredState) -> GroupSlot? {
        guard !isFenced, let slot = groups.slot(of: state.snapshot.group),
            storedState(of: slot) == state
        else { return nil }
        return slot
    }

    /// The snapshot's file is missing. The machine still has the state, so the group takes another
    /// snapshot.
    package mutating func snapshotDeleted(of state: StoredState) {
        guard let slot = slot(needing: state), groups[slot].capture == nil,
            !groups[slot].isSnapshotUnreadable
        else { return }
        let reason = "\(state.snapshot.fileName) was deleted while the node was running"
        rare.snapshotsRenewed += 1
        effects.notices.append(.snapshotFailed(slot: slot, reason: reason))
        groups[slot].requireFreshSnapshot()
        considerCapture(slot)
        touch(slot)
    }

    /// The folder of a machine on disk is missing. The machine's writes would succeed and be lost,
    /// so the node stops.
    package mutating func folderDeleted(_ path: String, of state: StoredState, now: Instant) {
        if slot(needing: state) != nil { fileDeleted(path, now: now) }
    }
}

extension Group {
    fileprivate var storedState: StoredState? {
        guard hasCheckedState, let file = snapshot?.name else { return nil }
        return StoredState(group: name, snapshot: file, hasFolder: machine == .onDisk)
    }
}

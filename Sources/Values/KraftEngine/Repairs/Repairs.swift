import RaftCore

/// Limits how many damaged replicas this node replaces at once, in the groups that it leads.
///
/// A replica is damaged if it may have lost something that it acknowledged. Its replacement must
/// fetch the whole state, which is expensive. `Engine+Repair` asks `judge` before it begins a
/// replacement, and reports the beginning and the end. A group is identified by its slot in the
/// engine's table and by a serial number, because slots are reused.
struct Repairs {
    private struct Repair {
        var slot: GroupSlot
        var serial: UInt64
        var node: NodeID
        var since: Instant
    }

    /// Whether a repair may begin.
    enum Verdict {
        case begin
        /// Another member of the group is being replaced.
        case wait
        /// Too many groups are being repaired.
        case full
    }

    /// At most `Limits.repairsAtOnce`, plus those that another leader began.
    private var all: [Repair] = []

    var isEmpty: Bool { all.isEmpty }

    func contains(_ slot: GroupSlot) -> Bool { all.contains { $0.slot == slot } }

    mutating func begun(_ slot: GroupSlot, _ serial: UInt64, _ node: NodeID, now: Instant) {
        guard !all.contains(where: { $0.slot == slot && $0.node == node }) else { return }
        all.append(Repair(slot: slot, serial: serial, node: node, since: now))
    }

    /// Gives up repairs that have taken longer than `timeout`, and those for which `isGoingOn` is
    /// false.
    mutating func expire(
        after timeout: Nanoseconds, now: Instant,
        isGoingOn: (_ slot: GroupSlot, _ serial: UInt64, _ node: NodeID) -> Bool
    ) {
        all = all.filter { now < $0.since + timeout && isGoingOn($0.slot, $0.serial, $0.node) }
    }

    /// Only one member of a group is replaced at a time. That member's repair may begin again if it
    /// didn't finish.
    func judge(_ slot: GroupSlot, _ node: NodeID, limit: Int) -> Verdict {
        if contains(slot) {
            return all.contains { $0.slot == slot && $0.node == node } ? .begin : .wait
        }
        return all.count < limit ? .begin : .full
    }

    /// The nodes whose replicas of a group are being replaced.
    func nodes(of slot: GroupSlot, _ serial: UInt64) -> [NodeID] {
        all.filter { $0.slot == slot && $0.serial == serial }.map(\.node)
    }

    mutating func ended(_ slot: GroupSlot, _ serial: UInt64, _ node: NodeID) {
        all.removeAll { $0.slot == slot && $0.serial == serial && $0.node == node }
    }
}

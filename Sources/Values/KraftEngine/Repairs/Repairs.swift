import RaftCore

/// The damaged replicas that this node, as a leader, is replacing. Each new replica needs the whole
/// state, so only a few groups are repaired at once.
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

    /// One node of a group at a time. The same node may begin again if its repair didn't finish.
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

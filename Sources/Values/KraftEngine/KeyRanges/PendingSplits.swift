import KraftRouting
import RaftCore

/// Tracks the pending splits on this node. A split creates a child group from keys of a parent
/// group.
///
/// A child serves as soon as its state machine has its first state, but writing that state to disk
/// may take long. Until the state is durable, a restart rebuilds it from the parent's log: see
/// `Engine.keepsForChild`. Three lists track what a split still waits for:
/// - `firstStates`: the child's state machine is being given its first state.
/// - `children`: the child's first snapshot isn't durable on this node yet.
/// - `splits`: the parent's log doesn't say yet that a majority has the child's first state.
struct PendingSplits {
    /// The driver is giving the first state to the new group's state machine.
    struct PendingSplit {
        /// The name by which the driver knows the part taken out of the parent's state machine.
        var name: SnapshotName
        var state: EngineState
    }

    /// A new group whose state may not be in a snapshot here yet.
    struct Child: Hashable {
        var id: GroupID
        var parent: GroupID
    }

    /// A split for which all replicas of the parent keep their logs, until a `safe` entry ends
    /// that.
    struct Split: Hashable {
        var parent: GroupID
        /// The child's id, as all replicas of the parent derive it.
        var child: GroupID
        /// The child's id on this node. It differs if the parent was recovered from one replica.
        var here: GroupID
        var index: LogIndex
        var nextCheck = Instant.zero
    }

    private var firstStates: [PendingSplit] = []
    private(set) var children: [Child] = []
    private(set) var splits: [Split] = []
    /// How often splits and children are checked.
    private static let pause = Nanoseconds.milliseconds(50)
    private(set) var deadline = Instant.never

    // MARK: First states

    func isUnderWay(_ id: GroupID) -> Bool { firstStates.contains { $0.name.group == id } }

    mutating func begin(_ split: PendingSplit) { firstStates.append(split) }

    /// Removes and returns the first state with this name. Nil if there is none, as for the name of
    /// an ordinary snapshot.
    mutating func end(_ name: SnapshotName) -> PendingSplit? {
        firstStates.firstIndex { $0.name == name }.map { firstStates.remove(at: $0) }
    }

    // MARK: Children

    mutating func watch(_ child: Child, now: Instant) {
        if !children.contains(child) { children.append(child) }
        deadline = min(deadline, now + PendingSplits.pause)
    }

    mutating func forget(_ child: Child) { children.removeAll { $0 == child } }

    // MARK: Splits

    mutating func watch(_ split: Split, now: Instant) {
        if splits.contains(where: { $0.parent == split.parent && $0.child == split.child }) {
            return
        }
        splits.append(split)
        deadline = min(deadline, now + PendingSplits.pause)
    }

    mutating func forget(_ split: Split) { splits.removeAll { $0 == split } }

    mutating func postpone(_ split: Split, until next: Instant) {
        guard let index = splits.firstIndex(of: split) else { return }
        splits[index].nextCheck = next
    }

    /// Everything that was due has been handled.
    mutating func updateDeadline(now: Instant) {
        deadline = splits.isEmpty && children.isEmpty ? .never : now + PendingSplits.pause
    }
}

import KraftRouting
import RaftCore

/// Groups that were split off from groups on this node.
///
/// A new group serves as soon as its state machine has its first state, which may take long to write
/// to disk. Until then a restart makes it again from the parent's log: see `Engine.keepsForChild`.
struct Births {
    /// The driver is giving the first state to the new group's state machine.
    struct Birth {
        /// What the driver calls the part that was taken out of the parent's state machine.
        var name: SnapshotName
        var state: EngineState
    }

    /// A new group whose state may not be in a snapshot here yet.
    struct Child: Hashable {
        var id: GroupID
        var parent: GroupID
    }

    /// A split for which all replicas of the parent keep their logs, until a `safe` entry ends that.
    struct Split: Hashable {
        var parent: GroupID
        /// As all replicas of the parent derive it.
        var child: GroupID
        /// The child's id on this node. It differs if the parent was recovered from one replica.
        var here: GroupID
        var index: LogIndex
        var nextLook = Instant.zero
    }

    private var births: [Birth] = []
    private(set) var children: [Child] = []
    private(set) var splits: [Split] = []
    /// How often splits and children are checked.
    private static let pause = Nanoseconds.milliseconds(50)
    private(set) var deadline = Instant.never

    // MARK: First states

    func isUnderWay(_ id: GroupID) -> Bool { births.contains { $0.name.group == id } }

    mutating func begin(_ birth: Birth) { births.append(birth) }

    /// Removes and returns a birth. Nil if the name is that of a snapshot.
    mutating func end(_ name: SnapshotName) -> Birth? {
        births.firstIndex { $0.name == name }.map { births.remove(at: $0) }
    }

    // MARK: Children

    mutating func watch(_ child: Child, now: Instant) {
        if !children.contains(child) { children.append(child) }
        deadline = min(deadline, now + Births.pause)
    }

    mutating func forget(_ child: Child) { children.removeAll { $0 == child } }

    // MARK: Splits

    mutating func watch(_ split: Split, now: Instant) {
        if splits.contains(where: { $0.parent == split.parent && $0.child == split.child }) {
            return
        }
        splits.append(split)
        deadline = min(deadline, now + Births.pause)
    }

    mutating func forget(_ split: Split) { splits.removeAll { $0 == split } }

    mutating func postpone(_ split: Split, until next: Instant) {
        guard let place = splits.firstIndex(of: split) else { return }
        splits[place].nextLook = next
    }

    /// Everything that was due has been handled.
    mutating func updateDeadline(now: Instant) {
        deadline = splits.isEmpty && children.isEmpty ? .never : now + Births.pause
    }
}

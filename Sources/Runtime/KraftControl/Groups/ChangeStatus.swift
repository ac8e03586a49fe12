/// The status of a membership change, as far as one node knows.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for change in await kraft.changes() where change.state == .running {
///     print(change.id, "has reached", change.step)
/// }
/// ```
public struct ChangeStatus: Hashable, Sendable {
    /// The steps of a change, in order. A change that adds no voter skips the first.
    public enum Step: String, Sendable {
        /// New members are catching up.
        case staging
        /// Decisions need a majority of the old voters and of the new ones.
        case joint
        /// Only the new members count.
        case final
    }

    /// The change that this status describes.
    public var id: ChangeID
    /// Whether the change still runs, or how it has ended.
    public var state: ChangeState
    /// The step that the change has reached, or in which it ended.
    public var step: Step
    /// What the change waits for, in readable form: nodes that catch up, or a majority. Nil if it
    /// has ended, or if this node doesn't know.
    public var waitsFor: String?
    /// How much of the group's state the leader has sent to new members. Nil if they need no
    /// snapshot now, or if this node doesn't lead the group.
    public var moved: MovedBytes?

    /// Creates a status without any details of progress.
    public init(id: ChangeID, state: ChangeState, step: Step) {
        (self.id, self.state, self.step) = (id, state, step)
    }

    /// Derives the step from the status of the group's replica on this node, if there is one.
    init(id: ChangeID, state: ChangeState, group: GroupStatus?) {
        let step: Step
        switch state {
        case .done, .forgotten: step = .final
        case .abandoned, .lost: step = .staging
        case .running:
            if let group, group.change == id.position {
                step = group.isJoint ? .joint : .staging
            } else {
                // Either the change's last entry isn't committed yet, or its first entry hasn't
                // reached this node.
                step = (group?.commitIndex ?? .zero) < id.position.index ? .staging : .final
            }
        }
        self.init(id: id, state: state, step: step)
    }
}

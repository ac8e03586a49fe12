import KraftDirectory

/// One event loop of a `ClusterHost`, with its engine and state machines. Everything but `opened` is
/// confined to the loop.
package protocol AdapterHost: CallHost {
    /// Nil unless the group is open and can be used.
    func opened(_ group: GroupName) -> OpenedGroup?
    /// Makes the state machines of the groups that add this node.
    var machines: MachineProviders { get set }
    /// Removes a group, open or not. The token is completed when the removal is durable.
    func remove(_ slot: GroupSlot, isReplaced: Bool, token: RequestToken) throws(KraftError)
    /// Nil if the state machine can't be used now, or reports no size.
    func stateSize(of slot: GroupSlot) -> StateSize?
    /// Nil unless the group is `unrestored` because this program can't use its snapshot.
    func snapshotRefusal(of slot: GroupSlot) -> SnapshotRefusal?

    var nodeMetrics: NodeMetrics { get }
    /// Nil if the node has no memory limit.
    var memoryStatus: MemoryStatus? { get }
    var dialFailures: [DialFailure] { get }
    var fenceReason: String? { get }
    var stuckWorkers: [StuckWorker] { get }
    /// The problems that the engine has now, and what has happened lately.
    ///
    /// - Parameter slots: The groups whose problems must be up to date; nil for all.
    func recall(only slots: [GroupSlot]?) -> (
        problems: ProblemWatch, history: [NodeBulletin.Sample], events: [NodeBulletin.Event]
    )
}

/// A group that is open on this node.
package struct OpenedGroup: Sendable {
    package var name: GroupName
    package var id: GroupID
    package var slot: GroupSlot
    package var box: MachineBox

    package init(name: GroupName, id: GroupID, slot: GroupSlot, box: MachineBox) {
        (self.name, self.id, self.slot, self.box) = (name, id, slot, box)
    }
}

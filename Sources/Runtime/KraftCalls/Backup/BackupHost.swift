/// What a `BackupService`, the node's side of backups and restores, needs from its node. Real nodes
/// and the simulator each implement it. Each call concerns the node's replicas of the service's
/// groups. A host executes requests and makes no decisions.
///
/// A *mark* (`BackupMark`) is a leader's summary of a group's state, by which a later step can tell
/// whether the group has changed. A *cut* is the state of all groups at one moment.
package protocol BackupHost: Sendable {
    /// The node's keyspaces, whose `PauseService`s hold back the writes.
    var keyspaces: Keyspaces { get }

    func groupNames() async throws(KraftError) -> [GroupName]
    /// The marks of the groups that the node leads.
    func marks(withDigests: Bool) async throws(KraftError) -> [BackupMark]

    // MARK: Backups

    /// Records for the operator that a backup has read all groups that this node leads.
    func noteBackup(groupCount: Int)
    /// Returns when a linearizable read of the group could be answered here.
    func barrier(_ group: GroupName, deadline: ContinuousClock.Instant) async throws(KraftError)
    /// Captures the group's state in memory, as part of the cut with this id. Throws `unavailable`
    /// if the group has changed since its mark.
    func freeze(_ mark: BackupMark, cut: UInt64) async throws(KraftError) -> FrozenGroup

    // MARK: Restores

    /// Passes the group's current mark to `make`, and proposes the restore step that it returns.
    /// Both happen in one turn of the loop.
    func order(
        _ name: GroupName, deadline: ContinuousClock.Instant, withDigest: Bool,
        _ make: @escaping @Sendable (BackupMark) -> RestoreOrder?
    ) async throws(KraftError)
    /// Validates a piece of a backup before it is proposed. Throws unless the group expects this
    /// piece next, and its state machine can decode the slice of keys that the piece completes.
    func check(_ piece: RestorePiece, for name: GroupName) async throws(KraftError)
    /// Changes which keys a group owns: see `Reassignment`.
    func reassign(
        _ change: Reassignment.Change, deadline: ContinuousClock.Instant
    ) async throws(KraftError)
}

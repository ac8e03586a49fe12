/// What a `BackupService` needs from its node. Each call concerns the node's replicas of the
/// service's groups. A host executes requests and makes no decisions.
package protocol BackupHost: Sendable {
    func groupNames() async throws(KraftError) -> [GroupName]
    /// The marks of the groups that the node leads.
    func marks(withDigests: Bool) async throws(KraftError) -> [BackupMark]

    // MARK: Backups

    /// The transactions that hold locks here and are decided in another keyspace.
    func spanningTransactions(
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Set<TransactionID>
    /// Holds proposals back for `length`, or until `endPause`.
    func pause(for length: Duration) async
    /// Whether the groups that the node leads have applied all that they have accepted.
    func isAtRest() async -> Bool
    func endPause() async
    /// For the operator: a backup has read all groups that this node leads.
    func noteBackup(groupCount: Int)
    /// Returns when a linearizable read of the group could be answered here.
    func barrier(_ group: GroupName, deadline: ContinuousClock.Instant) async throws(KraftError)
    /// Throws `unavailable` if the group has changed since its mark.
    func freeze(_ mark: BackupMark, cut: UInt64) async throws(KraftError) -> FrozenGroup

    // MARK: Restores

    /// Proposes the order that follows from the group's mark, in the same turn.
    func order(
        _ name: GroupName, deadline: ContinuousClock.Instant, withDigest: Bool,
        _ make: @escaping @Sendable (BackupMark) -> RestoreOrder?
    ) async throws(KraftError)
    /// Throws unless the group waits for this piece, and its state machine can read the slice that
    /// the piece completes.
    func check(_ piece: RestorePiece, for name: GroupName) async throws(KraftError)
    func reassign(
        _ change: Reassignment.Change, deadline: ContinuousClock.Instant
    ) async throws(KraftError)
}

extension HostedKeyspace {
    /// See `BackupHost.spanningTransactions`.
    package func spanningTransactions(in box: MachineBox) -> [TransactionID] {
        var ids: [TransactionID] = []
        withTransactions(in: box) { state in
            ids = state.transactions.locks.filter(\.head.primary.isQualified).map(\.head.id)
        }
        return ids
    }
}

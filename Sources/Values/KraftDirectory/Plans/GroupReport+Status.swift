import KraftEngineTypes
import RaftCore

/// Converts the engine's status of a replica into the report that a node sends to the directory's
/// leader, where the scheduler uses it.
extension GroupReport {
    /// Creates a report from what a replica knows about its group. The caller fills in the size,
    /// the load and `givesTo`.
    package init(_ group: GroupStatus) {
        self.init(
            group.name, id: group.id, incarnation: group.incarnation, term: group.term,
            leader: group.leader,
            members: group.replicas.map { replica in
                var member = Member(
                    replica.node, replica.kind, GroupReport.progress(of: replica, in: group))
                member.isLeaving = group.leaving.contains(replica.node)
                return member
            },
            epoch: group.epoch, owned: group.owned)
        configuration = group.committedConfiguration
        isChanging = group.change != nil
        isJoint = group.isJoint
        isSplitting = group.splitOff != nil
    }

    /// A replica that lags by at most this many entries counts as current: it could lead within a
    /// moment.
    private static let currentLimitEntries = 1_000

    private static func progress(
        of replica: GroupStatus.Replica, in group: GroupStatus
    ) -> Progress {
        if replica.replicaState == .snapshot {
            return .snapshot(percent: replica.snapshot?.percent ?? 0)
        }
        guard replica.replicaState.receivesEntries, replica.matchIndex > .zero else {
            return .unknown
        }
        guard replica.matchIndex < group.lastIndex,
            group.lastIndex - replica.matchIndex > currentLimitEntries
        else { return .current }
        return .behind(percent: Int(replica.matchIndex.rawValue * 100 / group.lastIndex.rawValue))
    }
}

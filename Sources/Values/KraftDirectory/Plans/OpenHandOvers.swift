import KraftRouting
import RaftCore

/// A keyspace's groups that may be in a hand-over: a transfer of keys from one group (the giver) to another
/// (the receiver). Such a group either reports a hand-over, or has no live leader that could report
/// one.
///
/// Only the receiver's log decides whether the keys have moved, so the receiver must not be removed
/// until the giver has its answer. The scheduler asks `giver(to:)` before it merges a group away.
struct OpenHandOvers {
    /// `receiver` is nil if it may be any group of the keyspace.
    private var givers: [(group: GroupRecord, receiver: GroupName?)] = []

    init(in keyspace: GroupName?, _ table: DirectoryTable, _ reports: Reports) {
        for group in keyspace.map(table.groups(of:)) ?? [] where group.part != nil {
            guard let report = reports.group(group.name), report.id == group.id,
                !report.leader.isNone, reports.node(report.leader)?.silence == nil
            else {
                givers.append((group, nil))
                continue
            }
            guard let receiver = report.givesTo else { continue }
            // A leader whose node has no replica of the receiver names its own group.
            givers.append((group, receiver == group.name ? nil : receiver))
        }
    }

    /// A group that may still need an answer from `group`; nil if no group does.
    func giver(to group: GroupRecord) -> GroupName? {
        givers.first { giver, receiver in
            giver.name != group.name
                && (receiver == nil || receiver == group.name)
        }?.group.name
    }
}

/// What the plans of one round share, so that it is computed once.
struct PlanContext {
    /// Where replicas are, with those of the keyspaces that this round founds. Nil for a view of all groups.
    var foundingView: ClusterView?
    private var handOvers: [GroupName?: OpenHandOvers] = [:]  // ordered: looked up only

    /// See `OpenHandOvers.giver(to:)`.
    mutating func giver(to group: GroupRecord, _ table: DirectoryTable, _ reports: Reports)
        -> GroupName?
    {
        let open: OpenHandOvers =
            handOvers[group.keyspace] ?? OpenHandOvers(in: group.keyspace, table, reports)
        handOvers[group.keyspace] = open
        return open.giver(to: group)
    }
}

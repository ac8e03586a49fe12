import KraftRouting
import RaftCore

/// Which members of the cluster answer, and what their reports prove about a group.
struct Census {
    /// The reports of the members that answer.
    private(set) var living: [NodeReport] = []
    /// The last reports of the members that have fallen silent. Some may be placeholders.
    private(set) var silent: [NodeReport] = []

    /// Nil until each member has reported, or has been silent for a while.
    init?(_ table: DirectoryTable, _ reports: Reports) {
        for node in table.nodes where node.mode != .left {
            guard let report = reports.node(node.id), !report.isPresumed || report.silence != nil
            else { return nil }
            if report.silence == nil { living.append(report) } else { silent.append(report) }
        }
    }

    /// The groups with a keyspace's name that some member has a replica of, as far as it has told.
    func held(namedAfter keyspace: GroupName) -> NameSet {
        NameSet((living + silent).flatMap { $0.held.records(namedAfter: keyspace) })
    }

    func isLed(_ group: GroupReport) -> Bool {
        living.contains { $0.id == group.leader && $0.holds(group.name) }
    }

    /// Whether enough voters answer and have their replicas to elect a leader.
    func hasMajority(_ group: GroupReport) -> Bool {
        2 * livingVoters(of: group).count { $0.holds(group.name) } > group.voters.count
    }

    /// Whether the replicas that are left have missed their group's end: most of its voters answer, and
    /// have deleted theirs. A group whose voters are lost isn't abandoned, because it can be recovered.
    func isAbandoned(_ group: GroupReport) -> Bool {
        group.leader.isNone
            && 2 * livingVoters(of: group).count { !$0.holds(group.name) } > group.voters.count
            && living.allSatisfy { !$0.holds(group.name) || group.member($0.id) != nil }
    }

    private func livingVoters(of group: GroupReport) -> [NodeReport] {
        living.filter { group.member($0.id).map { $0.kind != .learner } ?? false }
    }
}

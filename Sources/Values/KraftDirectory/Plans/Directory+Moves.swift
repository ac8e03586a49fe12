import KraftMachines
import KraftRouting
import RaftCore

/// Describes the moves of data that are in progress, from the nodes' latest reports. The results
/// show operators how far a plan (a long-running operation) or a replica's migration has come, and
/// why the migration is needed. Nothing here changes the directory.
extension Directory {
    /// How much data a plan still has to move. Nil unless the plan is a migration, a merge or the
    /// removal of a node.
    func bytesLeft(for plan: Plan, _ reports: Reports) -> UInt64? {
        let source: NodeID
        var only: GroupName?
        switch plan.goal {
        case .migrate(let group, let from, _):
            source = from
            only = group
        case .leave(let node): source = node
        case .merge(let giver, _), .move(_, let giver, _):
            guard plan.goal.kind == .merge else { return nil }
            return plan.outcome == .done ? 0 : reports.group(giver)?.sizeBytes
        default: return nil
        }
        if plan.outcome == .done { return 0 }
        func bytesLeft(_ group: GroupReport?) -> UInt64 {
            guard let group, group.member(source) != nil else { return 0 }
            return group.arrival.total - group.arrival.count
        }
        if let only { return bytesLeft(reports.group(only)) }
        return table.groups.reduce(0) { $0 + bytesLeft(reports.group($1.name)) }
    }

    /// Why a group's current migration is necessary; nil if it only serves balancing.
    package func needForMigration(of group: GroupReport, _ reports: Reports) -> String? {
        guard let old = group.members.first(where: \.isLeaving) else {
            return "\(group.name) has too few replicas"
        }
        guard let report = reports.node(old.node), report.silence == nil else {
            return "node \(old.node) doesn't answer"
        }
        guard let mode = table.node(old.node)?.mode, mode == .active || mode == .maintenance else {
            return "node \(old.node) leaves the cluster"
        }
        return nil
    }
}

extension GroupReport {
    /// How much of the group's data its new replica has received. Zero bytes if it has no new
    /// replica.
    package var arrival: MovedBytes {
        let size = min(sizeBytes, ClusterView.sizeLimitBytes)
        // Only replicas that have caught up become voters.
        if isJoint { return MovedBytes(size, of: size) }
        let new = isChanging ? newcomer : nil
        switch new?.progress {
        case .snapshot(let percent), .behind(let percent):
            return MovedBytes(size * UInt64(min(max(percent, 0), 100)) / 100, of: size)
        case .current: return MovedBytes(size, of: size)
        case .unknown, nil: return MovedBytes(0, of: size)
        }
    }
}

import KraftEngineTypes
import KraftRouting
import RaftCore

/// Decides when the table may forget removed groups and former nodes: once it has more of them than
/// `Retention` asks for, every member has heard of them, and no member has one of their replicas.
struct HorizonPlanner: Sendable {
    /// For how long all members must have had a table. In this time the reports show whether a node that
    /// has been away is catching up. It may then still create the replicas of removed groups, by replaying splits.
    private static let settlingTime: Nanoseconds = .seconds(3)

    var retention = Retention()
    /// A version that all members have had since this time.
    private var heard: (version: Epoch, since: Instant)?

    /// The horizon to propose; nil if it stays. A call considers about `Retention.tombstones` removals at most.
    mutating func next(_ table: DirectoryTable, _ reports: Reports, at now: Instant)
        -> TableHorizon?
    {
        let surplus: Int = table.removedCount - retention.tombstones
        let departures: [Epoch] = table.nodes.filter { $0.mode == .left }.map(\.version)
        let members: [NodeReport?] = table.nodes.filter { $0.mode != .left }.map {
            reports.node($0.id)
        }
        guard surplus >= retention.tombstoneBatch || departures.count > retention.formerNodes,
            members.allSatisfy({ $0?.silence == nil })
        else {
            heard = nil
            return nil
        }
        let nodes: [NodeReport] = members.compactMap(\.self)
        guard nodes.count == members.count else { return nil }
        let least: Epoch = nodes.map { reports.tableVersions[$0.id] ?? Epoch(0) }.min() ?? Epoch(0)
        let (settled, since): (Epoch, Instant) = heard ?? (least, now)
        heard = (settled, since)
        guard now - since >= HorizonPlanner.settlingTime else { return nil }
        // A node may have joined since.
        let version: Epoch = min(settled, least)
        guard !reports.groups.contains(where: \.mayReplaySplits) else {
            heard = nil
            return nil
        }

        var horizon: TableHorizon = table.horizon
        let former: [Epoch] = departures.sorted().dropLast(retention.formerNodes)
        horizon.nodes = former.last { $0 <= version } ?? horizon.nodes
        // The removals of one version go together.
        var (count, last): (Int, Epoch?) = (0, nil)
        for removal in table.removals {
            if let complete = last, removal.version > complete {
                horizon.groups = complete
                guard count < min(surplus, retention.tombstones) else { break }
            }
            guard surplus > 0, removal.version <= version, !isNeeded(removal, table, reports, nodes)
            else { break }
            (count, last) = (count + 1, removal.version)
        }
        if count < retention.tombstones || horizon == table.horizon { heard = (least, now) }
        return horizon == table.horizon ? nil : horizon
    }

    private func isNeeded(
        _ removal: RemovedGroup, _ table: DirectoryTable, _ reports: Reports, _ nodes: [NodeReport]
    ) -> Bool {
        let name: GroupName = removal.name
        // A later group may have the name.
        if table.group(name) == nil, reports.group(name) == nil,
            nodes.contains(where: { $0.holds(name) })
        {
            return true
        }
        guard let keyspace = name.keyspaceInName, table.isFormerKeyspace(keyspace) else {
            return false
        }
        // A deleted keyspace may have had groups that were never listed.
        return table.deletion(of: keyspace) != nil
            || nodes.contains { $0.held.records(namedAfter: keyspace).contains { _ in true } }
    }
}

extension GroupReport {
    /// Whether a replica is catching up from the log of a group that tracks its keys.
    fileprivate var mayReplaySplits: Bool {
        owned != nil && members.contains { if case .behind = $0.progress { true } else { false } }
    }
}

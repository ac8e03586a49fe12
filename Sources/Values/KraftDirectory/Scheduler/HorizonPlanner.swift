import KraftEngineTypes
import KraftRouting
import RaftCore

/// Decides when the table may forget removed groups and former nodes: once it has more of them than
/// `Retention` asks for, every member has heard of them, and no member has one of their replicas.
struct HorizonPlanner: Sendable {
    /// For how long all members must have had a table. A node that has been away may still create the
    /// replicas of removed groups meanwhile, as it catches up with their parents' splits.
    private static let settlingTime: Nanoseconds = .seconds(30)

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
        guard reports.format >= .withRetention,
            surplus >= retention.tombstoneBatch || departures.count > retention.formerNodes,
            members.allSatisfy({ $0?.isPresumed == false && $0?.silence == nil })
        else {
            heard = nil
            return nil
        }
        let nodes: [NodeReport] = members.compactMap(\.self)
        let least: Epoch = nodes.map { reports.tableVersions[$0.id] ?? Epoch(0) }.min() ?? Epoch(0)
        let (version, since): (Epoch, Instant) = heard ?? (least, now)
        heard = (version, since)
        guard now - since >= HorizonPlanner.settlingTime else { return nil }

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

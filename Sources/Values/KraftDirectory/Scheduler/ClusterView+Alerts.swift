import KraftRouting
import RaftCore

/// The problems of groups that only the directory's leader can see.
extension ClusterView {
    /// The most alerts of one code.
    private static let alertLimit: Int = 20

    func alerts(_ table: DirectoryTable, _ reports: Reports) -> [GroupAlert] {
        let hot: [GroupAlert] = groups.filter { group in
            group.isHotSpot && reports.group(group.name)?.hasHotKey == true
                && group.load.lasting > group.settings.applied(to: table.policy).leastSplitLoad
        }.prefix(ClusterView.alertLimit).map {
            GroupAlert(
                .hotKey, of: $0.name, "a hot key, whose load no split can divide", detail: "")
        }
        let active: [Node] = nodes.filter { $0.mode == .active }
        // ordered: only counted
        guard Set(active.map(\.datacenter)).count >= 3 else { return hot }
        var crowded: [GroupAlert] = []
        for group in groups where crowded.count < ClusterView.alertLimit && !group.name.isInternal {
            let voters: [NodeID] = group.replicas.filter { $0.kind != .learner }.map(\.node)
            guard let datacenter = table.datacenter(withMajorityOf: voters) else { continue }
            let usable: [Node] = active.filter {
                !group.barred.contains($0.id) && group.settings.readReplicas?[$0.datacenter] == nil
            }
            // ordered: only counted
            guard Set(usable.map(\.datacenter)).count >= 3,
                2 * usable.count(where: { $0.datacenter != datacenter }) >= voters.count
            else { continue }
            crowded.append(
                GroupAlert(
                    .oneDatacenter, of: group.name, "a majority in one datacenter",
                    detail: datacenter))
        }
        return hot + crowded
    }
}

extension DirectoryTable {
    /// The datacenter that has most of these voters. Nil if none has, or if they are fewer than three.
    package func datacenter(withMajorityOf voters: [NodeID]) -> String? {
        let names: [String] = voters.compactMap { node($0)?.datacenter }
        guard voters.count >= 3 else { return nil }
        return names.first { name in 2 * names.count { $0 == name } > voters.count }
    }
}

import KraftRouting
import RaftCore

/// Chooses the groups that placement looks at, and keeps each node's sums over all the others.
///
/// A view has the groups that have changed, are busy or are being worked on, and the next ones of a
/// `Patrol`. It has all groups, which is a *scan*, only after a node or the policy has changed, and while
/// work waits for a node's budget.
struct PlacementScope: Sendable {
    /// What a group adds to `sums`.
    private struct Share {
        var holders: [NodeID]
        var leader: NodeID
        var sizeBytes: Int
    }

    /// All that concerns every group, without the figures that change all the time.
    private struct Conditions: Equatable {
        var nodes: [ClusterView.Node]
        var policy: PlacementPolicy

        init(_ nodes: [ClusterView.Node], _ policy: PlacementPolicy) {
            self.policy = policy
            self.nodes = nodes.map { exact in
                var node: ClusterView.Node = exact
                let limit: Nanoseconds =
                    node.mode == .maintenance
                    ? policy.replaceInMaintenanceAfter : policy.replaceAfter
                node.silence = node.silence.map { $0 < limit ? .zero : limit }
                (node.spareMemoryBytes, node.spareDiskBytes) = (
                    exact.isShortOfSpace ? -1 : nil, nil
                )
                return node
            }
        }
    }

    var patrol = Patrol()
    private var watched = NameSet()
    /// Equals the sum of `shares`. A listed group whose share is missing or stale is `watched`.
    private var sums = ClusterView.Sums()
    private var shares: [GroupName: Share] = [:]  // ordered: looked up only
    private var ends: [ClusterView.End: GroupName] = [:]  // ordered: looked up only
    private var lastScan: (conditions: Conditions, time: Instant)?
    private var hasBacklog: Bool = false

    /// The pause after a walk over all groups, which keeps such walks to a small part of a core.
    func scanPause(in table: DirectoryTable) -> Nanoseconds {
        patrol.covers(groupCount: table.groupCount)
            ? .zero : .microseconds(100 * UInt64(table.groupCount))
    }

    /// Has the next view include a group.
    mutating func watch(_ group: GroupName) { watched.put(group) }

    /// Has a view soon include all groups.
    mutating func requestScan() { hasBacklog = true }

    /// Follows a change of a group's record.
    mutating func replace(_ old: GroupRecord?, by new: GroupRecord?) {
        func end(of group: GroupRecord?) -> ClusterView.End? {
            guard let borders = group?.part?.borders, borders.count == 2 else { return nil }
            return ClusterView.End(keyspace: group?.keyspace, position: borders[1])
        }
        if let end = end(of: old), ends[end] == old?.name { ends[end] = nil }
        if let end = end(of: new) { ends[end] = new?.name }
        if let new { watch(new.name) } else if let old { subtract(old.name) }
    }

    /// The view for the next run of placement. Pass it to `review` afterwards.
    mutating func nextView(
        _ directory: Directory, _ reports: Reports, _ policy: PlacementPolicy, at now: Instant
    ) -> ClusterView {
        let table: DirectoryTable = directory.table
        let nodes: [ClusterView.Node] = ClusterView.nodes(directory, reports)
        let conditions = Conditions(nodes, policy)
        let hasChanged: Bool = conditions != lastScan?.conditions
        // A repair shouldn't wait as long as the next batch of a backlog.
        let pause = Nanoseconds(scanPause(in: table).rawValue / (hasChanged ? 10 : 1))
        let isDue: Bool =
            (hasChanged || hasBacklog) && lastScan.map { now >= $0.time + pause } ?? true
        if isDue || patrol.covers(groupCount: table.groupCount) {
            lastScan = (conditions, now)
            hasBacklog = false
            return summed(ClusterView(nodes, Array(table.groups), directory, reports))
        }
        watched.insert(patrol.advance(in: table.groupTable) + [.directory])
        // A group may be merged into its left neighbour.
        for group in watched.compactMap(table.group) where group.isDisposable {
            guard let start = group.part?.borders.first,
                let left = ends[.init(keyspace: group.keyspace, position: start)]
            else { continue }
            watch(left)
        }
        return summed(ClusterView(nodes, watched.compactMap(table.group), directory, reports))
    }

    /// A view that tells the nodes' weights.
    mutating func foundingView(_ directory: Directory, _ reports: Reports) -> ClusterView {
        summed(
            ClusterView(
                ClusterView.nodes(directory, reports), watched.compactMap(directory.table.group),
                directory, reports))
    }

    /// Keeps those groups of a view that need another look.
    ///
    /// - Parameter isLimited: See `Placement.decide`.
    mutating func review(_ view: ClusterView, isLimited: Bool) {
        hasBacklog =
            hasBacklog || isLimited
            || view.nodes.contains { $0.isShortOfSpace && $0.migrations > 0 }
        watched = NameSet(
            view.groups.lazy.filter { group in
                if group.isBusy || group.isPlanned || group.hasLoad { return true }
                return isLimited
                    && (group.copyCount != group.wantedCopies
                        || group.replicas.contains {
                            !view.isAlive($0.node) || view.node($0.node)?.mode == .leaving
                        })
            }.map(\.name))
    }

    /// Renews the shares of a view's groups, and gives the view the sums of the others.
    private mutating func summed(_ view: ClusterView) -> ClusterView {
        var view: ClusterView = view
        for group in view.groups { subtract(group.name) }
        view.omitted = sums
        for group in view.groups {
            let share = Share(
                holders: group.replicas.map(\.node), leader: group.leader,
                sizeBytes: Int(group.sizeBytes))
            sums.add(share.holders, leader: share.leader, sizeBytes: share.sizeBytes)
            shares[group.name] = share
        }
        return view
    }

    private mutating func subtract(_ group: GroupName) {
        guard let share = shares.removeValue(forKey: group) else { return }
        sums.add(share.holders, leader: share.leader, sizeBytes: share.sizeBytes, by: -1)
    }
}

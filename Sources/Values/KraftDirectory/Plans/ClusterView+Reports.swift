import KraftEngineTypes
import KraftRouting
import RaftCore

/// Builds the input of `Placement` on the directory's leader. The directory's table says which
/// nodes and groups should exist. The nodes' reports say where the replicas and leaders are, and
/// how large and busy the groups are.
extension ClusterView {
    /// Combines the directory's wanted state with the nodes' reports. The groups are sorted by
    /// name.
    package init(_ directory: Directory, _ reports: Reports) {
        self.init(
            ClusterView.nodes(directory, reports), Array(directory.table.groups), directory, reports
        )
    }

    /// The nodes, without their migrations.
    static func nodes(_ directory: Directory, _ reports: Reports) -> [Node] {
        let living: [NodeReport] = directory.table.nodes.compactMap {
            $0.mode == .left ? nil : reports.node($0.id)
        }
        .filter { $0.silence == nil && !$0.isPresumed }
        // An operator who asks for a rebalancing vouches for the nodes.
        let isRebalancing: Bool = directory.runningPlans.contains { $0.goal == .rebalance }
        // For each node, how many of the living call it unstable, and how many aren't peers that hear it.
        var accusers: [NodeID: Int] = [:]  // ordered: looked up only
        var deaf: [NodeID: Int] = [:]  // ordered: looked up only
        for report in living {
            for node in report.history.unstable where !isRebalancing {
                accusers[node, default: 0] += 1
            }
            for node in report.missing + [report.id] { deaf[node, default: 0] += 1 }
        }
        return directory.table.nodes.map { record in
            let report: NodeReport? = reports.node(record.id)
            var node = Node(
                record.id, datacenter: record.datacenter, mode: record.mode,
                silence: report?.silence, hasReported: report.map { !$0.isPresumed } ?? false)
            node.hasRoom = report?.hasRoom ?? false
            node.spareMemoryBytes = report?.profile?.spareMemoryBytes
            node.spareDiskBytes = report?.profile?.spareDiskBytes
            node.isUnstable = 2 * accusers[record.id, default: 0] >= max(1, living.count - 1)
            // The node misses a peer that some other live node still hears.
            node.hasCutLink = (report?.missing ?? []).contains {
                deaf[$0, default: 0] < living.count
            }
            return node
        }
    }

    /// A view of some groups, which must be sorted by name.
    init(_ nodes: [Node], _ records: [GroupRecord], _ directory: Directory, _ reports: Reports) {
        let table = directory.table
        // The groups that running plans work on. Placement mostly leaves these groups alone.
        var planned: [GroupName] = []
        for plan in directory.runningPlans {
            // Placement itself brings a group to its number of copies.
            if case .copies = plan.goal { continue }
            planned += plan.goal.groups
            if case .create(let name, _, _, _) = plan.goal { planned.append(name) }
            if case .deleteKeyspace(let name) = plan.goal {
                planned += table.claims(of: name).map(\.group)
            }
        }
        planned.sort()
        var nodes: [Node] = nodes
        let nodeReports: [NodeReport] = nodes.compactMap { reports.node($0.id) }
        var (groups, parts) = (
            [Group](), [(part: KeyPart?, isPinned: Bool, keyspace: GroupName?)]()
        )
        groups.reserveCapacity(records.count)
        // For each keyspace or single group, the nodes whose program can't open it.
        // ordered: looked up only
        var barred: [GroupName: [NodeID]] = [:]
        for record in records {
            var group = Group(
                record.name, on: [], leader: .none, wantedCopies: table.wantedCopies(of: record))
            group.home = record.home.isEmpty ? nil : record.home
            group.isAnchored = record.isAnchored
            let served = record.keyspace ?? record.name
            if barred[served] == nil {
                barred[served] = nodeReports.indices.filter { !nodeReports[$0].serves(served) }.map
                { nodeReports[$0].id }
            }
            group.barred = barred[served] ?? []
            if let keyspace = record.keyspace.flatMap(table.keyspace) {
                group.settings = keyspace.settings
                group.wantedWitnesses = record.wantedWitnesses(keyspace.settings)
            }
            // A group without a matching report stays busy, so that it gets no orders.
            group.isBusy = true
            group.replicas = record.founders.map { Replica($0, isCurrent: false) }
            if let report = reports.group(record.name), report.id == record.id {
                group.leader = report.leader
                group.replicas = report.members.filter { !$0.isLeaving }.map {
                    Replica($0.node, $0.kind, isCurrent: $0.progress == .current)
                }
                if report.isChanging || report.isJoint {
                    for member in report.members where member.isLeaving || member.kind == .learner {
                        let index = nodes.partition(before: member.node)
                        guard index < nodes.count, nodes[index].id == member.node else { continue }
                        nodes[index].workload.add(isSmall: report.isSmall)
                    }
                }
                group.isBusy = report.isChanging || report.isJoint || report.isSplitting
                group.isPlanned =
                    report.givesTo != nil || planned.containsAscending(record.name)
                group.sizeBytes = min(report.sizeBytes, ClusterView.sizeLimitBytes)
                group.peakSizeBytes = min(report.peakSizeBytes, ClusterView.sizeLimitBytes)
                group.isOnDisk = report.isOnDisk
                group.isSmall = report.isSmall
                group.isHotSpot = report.isHotSpot
                group.load = report.load.limited
                group.isDivisible = report.isDivisible && record.part != nil
            }
            groups.append(group)
            parts.append((record.part, !record.isDisposable, record.keyspace))
        }
        self.init(nodes: nodes, groups: groups, borders: ClusterView.borders(parts))
    }

    /// The cap on a reported size. It is above any real size, and keeps sums over all groups from
    /// overflowing.
    static let sizeLimitBytes: UInt64 = 1 << 42

    /// Where the keys of a group end, and those of its right neighbour begin.
    struct End: Hashable {
        var keyspace: GroupName?
        var position: [UInt8]
    }

    /// The borders at which two neighbours may be merged. Each of the two groups must own a single
    /// interval. The right group, which the merge removes, must not be pinned.
    private static func borders(
        _ parts: [(part: KeyPart?, isPinned: Bool, keyspace: GroupName?)]
    ) -> [Border] {

        guard parts.contains(where: { !$0.isPinned }) else { return [] }
        // ordered: looked up only
        var owners: [End: Int] = [:]
        for (index, group) in parts.enumerated() {
            guard let part = group.part, part.borders.count == 2 else { continue }
            owners[End(keyspace: group.keyspace, position: part.borders[1])] = index
        }
        return parts.indices.compactMap { right in
            guard !parts[right].isPinned, let part = parts[right].part,
                (1...2).contains(part.borders.count)
            else { return nil }
            let start = End(keyspace: parts[right].keyspace, position: part.borders[0])
            return owners[start].map { Border(left: $0, right: right) }
        }
    }
}

extension ClusterView.Load {
    /// The cap on a reported load. It is above any real load, and keeps sums over all groups from
    /// overflowing.
    static let limit: UInt64 = 1 << 40

    fileprivate var limited: ClusterView.Load {
        let limit = ClusterView.Load.limit
        var load: ClusterView.Load = self
        (load.now, load.lasting, load.peak) = (
            min(now, limit), min(lasting, limit), min(peak, limit)
        )
        return load
    }
}

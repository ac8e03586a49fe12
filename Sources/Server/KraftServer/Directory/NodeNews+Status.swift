import KraftDirectory
import KraftMultiRaft

/// What the status of a node doesn't say about its groups.
struct GroupMeters {
    // By group.
    var requestsPerSecond: [GroupName: Double] = [:]
    var sizes: [GroupName: Size] = [:]
    /// From the policy.
    var splitSizeBytes = PlacementPolicy().splitSizeBytes

    /// A group with fewer keys is split only for its size.
    static let manyKeys = 1_000

    struct Size {
        var keyCount: Int
        var byteCount: Int
    }
}

extension NodeNews {
    /// What a node tells the directory's leader.
    init(_ status: NodeStatus, _ meters: GroupMeters = GroupMeters()) {
        let hasRoom = status.disk == .sound && !status.isFenced
        var node = NodeReport(status.node, groups: status.groups.map(\.name), hasRoom: hasRoom)
        let members = status.peers.filter { !$0.hasLeft }
        node.missing = members.filter { !$0.isAlive }.map(\.node)
        node.strangers = members.compactMap { peer in
            peer.stranger.map {
                NodeReport.Stranger(peer.node, store: $0.store, address: $0.address)
            }
        }
        let names = Dictionary(status.groups.map { ($0.id, $0.name) }) { first, _ in first }
        self.init(
            node,
            status.groups.filter { $0.role == .leader || $0.leader.isNone }.map { group in
                var report = GroupReport(group)
                report.givesTo = group.handsOver.map { names[$0.to] ?? group.name }
                report.load.now = UInt64(max(0, meters.requestsPerSecond[group.name] ?? 0))
                if let size = meters.sizes[group.name] {
                    report.sizeBytes = UInt64(max(0, size.byteCount))
                    // Otherwise a group with a single hot key would be split again and again, once for each
                    // leader of the directory.
                    report.isDivisible =
                        size.keyCount >= GroupMeters.manyKeys
                        || size.keyCount > 1 && report.sizeBytes > meters.splitSizeBytes
                }
                return report
            })
    }
}

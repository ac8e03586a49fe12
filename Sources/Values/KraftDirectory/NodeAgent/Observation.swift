import KraftEngineTypes
import KraftRouting
import RaftCore

extension NodeAgent {
    /// What a node knows about itself, its peers and its groups at one moment. It is the input of
    /// each round of the `NodeAgent`, which turns it into a report for the directory's leader (the
    /// counterpart of PD's leader in TiKV).
    package struct Observation: Sendable {
        package var node: NodeID
        /// The address of the node's peer port; empty if unknown.
        package var address: String
        package var datacenter: String?
        /// Whether the node's disk can take more replicas.
        package var hasRoom: Bool
        package var spareMemoryBytes: Int64?
        package var spareDiskBytes: Int64?
        package var peers: [PeerStatus]
        /// All groups, or with a `scope` those that it names, those that have changed since the last
        /// observation, and those to which one of these hands keys.
        package var groups: [GroupStatus]
        /// Nil if the observation is whole.
        package var scope: Scope?
        /// With a `scope`: the groups that are gone, and the names that are no longer served.
        package var removed: [GroupName] = []
        package var closed: [GroupName] = []
        /// What nodes have said when they connected. This node may be among them.
        package var contacts: [NodeID: Contact] = [:]  // ordered: looked up only
        /// Those of the `groups` that are open.
        package var counts: [GroupName: ServedCounts] = [:]  // ordered: looked up only
        /// Those of the `groups` that are open, and whose machines declare one.
        package var partitionKeys: [GroupName: PartitionKey] = [:]  // ordered: looked up only
        /// The sizes of the groups that the node leads, if their state machines report a size.
        package var sizes: [GroupName: Size] = [:]  // ordered: looked up only
        /// The keyspaces, and the groups outside keyspaces, that the node's program can open. With a
        /// `scope`, those that it has opened since the last observation.
        package var serves: [GroupName] = []
        /// The router of the key-value store, whose groups are founded with the cluster.
        package var router: Router?
        /// How many copies the cluster is founded with; nil for one on each first voter.
        package var foundingCopies: Int?

        package init(
            node: NodeID, address: String, datacenter: String?, hasRoom: Bool, peers: [PeerStatus],
            groups: [GroupStatus]
        ) {
            (self.node, self.address, self.datacenter) = (node, address, datacenter)
            (self.hasRoom, self.peers, self.groups) = (hasRoom, peers, groups)
        }
    }

    /// What a round must observe besides the changes.
    package struct Scope: Sendable {
        package let groups: [GroupName]
        /// Whether the round samples the load. Then `groups` has all active replicas.
        package let samplesLoad: Bool
    }

    /// What a node says about itself when it connects: its HTTP address and its datacenter.
    package struct Contact: Hashable, Sendable {
        package var http: String?
        package var datacenter: String?

        package init(http: String?, datacenter: String?) {
            (self.http, self.datacenter) = (http, datacenter)
        }
    }

    /// A group that placement may want to split, for its size or its load.
    package struct SplitCandidate: Sendable {
        package let name: GroupName
        package let part: KeyPart
        package let isTooLarge: Bool
    }

    /// How much a group's state machine holds.
    package struct Size: Hashable, Sendable {
        package var keyCount: Int
        package var byteCount: Int
        package var isOnDisk: Bool
        /// False if each border would divide a partition, or part linked keys.
        package var hasBorder: Bool = true

        package init(keyCount: Int, byteCount: Int, isOnDisk: Bool = false) {
            (self.keyCount, self.byteCount, self.isOnDisk) = (keyCount, byteCount, isOnDisk)
        }
    }
}

extension NodeAgent.Observation {
    /// A group with fewer keys than this may be split for its size, but not for its load.
    private static let manyKeys = 1_000

    /// A group is small up to this size and this rate of writes. If its state machine tells no size, it is
    /// small while its log has only a few entries.
    private static let smallSizeBytes: Int = 64 << 10
    private static let smallLoad: UInt64 = 100
    private static let smallLog = LogIndex(16)

    /// What the node tells the directory's leader besides its `Inventory`.
    var head: NodeReport {
        var report = NodeReport(node, groups: [], hasRoom: hasRoom)
        let members = peers.filter { !$0.hasLeft }
        report.missing = members.filter { !$0.isAlive }.map(\.node)
        report.unknownPeers = members.compactMap { peer in
            peer.unknownPeer.map { .init(peer.node, store: $0.store, address: $0.address) }
        }
        report.profile = .init(
            serves: [], http: contacts[node]?.http ?? "", datacenter: datacenter,
            spareMemoryBytes: spareMemoryBytes, spareDiskBytes: spareDiskBytes)
        return report
    }

    /// Nil for a follower that knows its leader, which leaves the group's report to that leader.
    func report(of group: GroupStatus, writes: Double, _ policy: PlacementPolicy) -> GroupReport? {
        guard group.role == .leader || group.leader.isNone else { return nil }
        var report = GroupReport(group)
        // If this node has no replica of the group that receives the keys, it doesn't know that
        // group's name, and names the source group instead.
        report.givesTo = group.handsOver.map { handOver in
            groups.first { $0.id == handOver.to }?.name ?? group.name
        }
        report.load.now = UInt64(writes)
        report.partitionKey = partitionKeys[group.name] ?? .undeclared
        report.isSmall =
            report.load.now <= Self.smallLoad
            && sizes[group.name].map { $0.byteCount <= Self.smallSizeBytes }
                ?? (group.snapshot == nil && group.lastIndex <= Self.smallLog)
        guard let size = sizes[group.name] else { return report }
        report.sizeBytes = UInt64(max(0, size.byteCount))
        report.isOnDisk = size.isOnDisk
        // A group with few keys is divisible only if it is too large. Otherwise a group with a
        // single hot key would be split again and again, once for each leader of the directory.
        report.isDivisible =
            size.hasBorder
            && (size.keyCount >= Self.manyKeys
                || size.keyCount > 1 && report.sizeBytes > policy.splitSizeBytes)
        return report
    }

    /// The nodes of the cluster, for the directory's leader to record.
    func members(_ reports: Reports) -> [DirectoryEntries.Node] {
        func entry(_ id: NodeID, _ address: String, hasLeft: Bool) -> DirectoryEntries.Node {
            let (report, contact) = (reports.node(id), contacts[id])
            return DirectoryEntries.Node(
                id: id, address: address, http: contact?.http ?? report?.profile?.http ?? "",
                datacenter: id == node
                    ? datacenter : contact?.datacenter ?? report?.profile?.datacenter,
                hasLeft: hasLeft, hasReported: report != nil)
        }
        return [entry(node, address, hasLeft: false)]
            + peers.map { entry($0.node, $0.address, hasLeft: $0.hasLeft) }
    }

}

/// A group with fewer living replicas than it should have.
package struct Shortage: Hashable, Sendable {
    package var group: GroupName
    package var living: Int
    package var wanted: Int
    package var since: Instant
}

extension Shortage: Keyed {
    var key: GroupName { group }

    /// Nil unless this node leads the group, and the group has too few replicas on nodes that aren't `absent`.
    init?(
        of group: GroupStatus, absent: [NodeID], _ table: DirectoryTable, since: Instant
    ) {
        guard group.role == .leader, let wanted = table.group(group.name)?.copies else {
            return nil
        }
        let countsWitnesses: Bool = table.wantedWitnesses(of: group.name) == nil
        let living: Int = group.replicas.count { replica in
            replica.kind.isCopy(countingWitnesses: countsWitnesses)
                && !absent.contains(replica.node)
                && !replica.replicaState.isLostToLeader
        }
        guard living < wanted else { return nil }
        self.init(group: group.name, living: living, wanted: wanted, since: since)
    }
}

import KraftBodies
import KraftDirectory
import KraftMultiRaft

/// The cluster as one node sees it, for `/v1/cluster/info` and `/v1/cluster/members`.
struct ClusterView {
    var status: NodeStatus
    /// The address of this node's HTTP port. Other nodes announce theirs when they connect.
    var http: String
    /// The version of the routing table; nil if this node has none.
    var epoch: Epoch?
    /// What the directory, the group that records the cluster's nodes and groups, says about the
    /// nodes. Empty if the cluster has no directory.
    var table = DirectoryTable()
    /// Who probably leads the directory, for nodes that have no replica of it.
    var directoryLeader: NodeID?
    var nowUnixMilliseconds: Int64

    /// A peer that hasn't been heard from for longer than this is `dead`; before that it is
    /// `suspect`.
    static let suspicion = Nanoseconds.seconds(10)

    var info: JSON {
        var info = ClusterInfo()
        (info.clusterId, info.localId) = (status.clusterID, status.node.rawValue)
        (info.memberCount, info.members) = (memberCount, list)
        info.metaLeader = (directory?.leader ?? directoryLeader)?.number
        (info.epoch, info.format) = (epoch?.rawValue, Int(status.format.rawValue))
        info.lagging = status.lagging.map(\.rawValue)
        return info.json
    }

    /// The directory's group, if it is on this node.
    private var directory: GroupStatus? { status.groups.first { $0.name == .directory } }

    /// How many of a node's groups are Kraft's own, and how many of these it leads.
    private func internalGroups(on node: NodeID) -> (held: Int, led: Int) {
        let groups = status.groups.filter(\.name.isInternal)
        return (
            groups.count { group in group.members.contains { $0.node == node } },
            groups.count { $0.leader == node }
        )
    }

    private var memberCount: Int {
        status.peers.count { !$0.hasLeft } + (status.hasLeft ? 0 : 1)
    }

    /// All nodes known here, including former members.
    var members: JSON { list.json }

    private var list: [MemberInfo] { ([own] + status.peers.map(member)).sorted { $0.id < $1.id } }

    private var own: MemberInfo {
        var info = member(
            status.node, status.info, held: status.groups.count, led: status.groupsLed)
        (info.addr, info.http) = (status.advertise ?? status.listen, http)
        (info.status, info.lastSeenUnixMs) = (
            status.hasLeft ? "left" : "alive", nowUnixMilliseconds
        )
        info.format = Int(FormatVersion.newest.rawValue)
        return info
    }

    private func member(_ peer: PeerStatus) -> MemberInfo {
        var info = member(
            peer.node, peer.info, held: peer.hasLeft ? 0 : peer.groups,
            led: peer.isAlive && !peer.hasLeft ? peer.groupsLed : 0)
        (info.addr, info.http) = (peer.address, NodeInfo(peer.info).http)
        (info.status, info.format) = (
            ClusterView.word(for: peer), peer.newestFormat.map { Int($0.rawValue) }
        )
        info.lastSeenUnixMs = peer.sinceHeard.map {
            nowUnixMilliseconds - Int64(clamping: $0.rawValue / 1_000_000)
        }
        return info
    }

    /// A node's entry. `held` and `led` count all its groups, and the entry leaves out Kraft's own.
    ///
    /// - `announced`: the node's `NodeInfo`, as text.
    private func member(_ node: NodeID, _ announced: String, held: Int, led: Int) -> MemberInfo {
        let (own, record) = (internalGroups(on: node), table.node(node))
        var info = MemberInfo()
        (info.id, info.version) = (node.rawValue, NodeInfo(announced).version)
        (info.leads, info.replicas) = (max(0, led - own.led), max(0, held - own.held))
        info.maintenance = record?.mode == .maintenance
        info.datacenter = record.flatMap { $0.datacenter.isEmpty ? nil : $0.datacenter }
        return info
    }

    /// A peer's `status` in the answer: `left`, `alive`, `suspect` or `dead`.
    static func word(for peer: PeerStatus) -> String {
        if peer.hasLeft { return "left" }
        if peer.isAlive, peer.isConnected { return "alive" }
        if peer.isLinkCut { return "suspect" }
        guard let since = peer.sinceHeard, since < suspicion else { return "dead" }
        return "suspect"
    }
}

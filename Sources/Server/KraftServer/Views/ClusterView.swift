import KraftDirectory
import KraftMultiRaft

/// The cluster as one node sees it, for `/v1/cluster/info` and `/v1/cluster/members`.
struct ClusterView {
    var status: NodeStatus
    /// The address of this node's HTTP port. Other nodes announce theirs when they connect.
    var http: String
    /// The version of the routing table; nil if this node has none.
    var epoch: Epoch?
    /// What the directory says about the nodes. Empty if there is none.
    var table = DirectoryTable()
    /// Who probably leads the directory, for nodes that have no replica of it.
    var directoryLeader: NodeID?
    var nowUnixMilliseconds: Int64

    /// A peer that hasn't been heard from for longer than this is `dead`; before that it is
    /// `suspect`.
    static let suspicion = Nanoseconds.seconds(10)

    var info: JSON {
        [
            "cluster_id": .string(status.clusterID),
            "local_id": .node(status.node),
            "member_count": .unsigned(UInt64(memberCount)),
            "meta_leader": .node(directory?.leader ?? directoryLeader ?? NodeID.none),
            "epoch": epoch.map { .unsigned($0.rawValue) } ?? .null,
            "format": .unsigned(UInt64(status.format.rawValue)),
            "lagging": .array(status.lagging.map(JSON.node)),
            "members": members,
        ]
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

    private func isInMaintenance(_ node: NodeID) -> JSON {
        .bool(table.node(node)?.mode == .maintenance)
    }

    private func datacenter(of node: NodeID) -> JSON {
        guard let name = table.node(node)?.datacenter, !name.isEmpty else { return .null }
        return .string(name)
    }

    private var memberCount: Int {
        status.peers.count { !$0.hasLeft } + (status.hasLeft ? 0 : 1)
    }

    /// All nodes known here, including former members.
    var members: JSON {
        var members = [(status.node, own)]
        members += status.peers.map { ($0.node, member($0)) }
        return .array(members.sorted { $0.0 < $1.0 }.map(\.1))
    }

    private var own: JSON {
        let own = internalGroups(on: status.node)
        return [
            "id": .node(status.node),
            "addr": (status.advertise ?? status.listen).map(JSON.string) ?? .null,
            "http": .string(http),
            "status": status.hasLeft ? "left" : "alive",
            "last_seen_unix_ms": .integer(nowUnixMilliseconds),
            "leads": .unsigned(UInt64(max(0, status.groupsLed - own.led))),
            "replicas": .unsigned(UInt64(max(0, status.groups.count - own.held))),
            "maintenance": isInMaintenance(status.node),
            "datacenter": datacenter(of: status.node),
            "version": NodeInfo(status.info).version.map(JSON.string) ?? .null,
            "format": .unsigned(UInt64(FormatVersion.newest.rawValue)),
        ]
    }

    private func member(_ peer: PeerStatus) -> JSON {
        let lastSeen = peer.sinceHeard.map {
            nowUnixMilliseconds - Int64(clamping: $0.rawValue / 1_000_000)
        }
        let own = internalGroups(on: peer.node)
        let leads = peer.isAlive && !peer.hasLeft ? peer.groupsLed - own.led : 0
        let replicas = peer.hasLeft ? 0 : peer.groups - own.held
        return [
            "id": .node(peer.node),
            "addr": .string(peer.address),
            "http": NodeInfo(peer.info).http.map(JSON.string) ?? .null,
            "status": .string(ClusterView.word(for: peer)),
            "last_seen_unix_ms": lastSeen.map(JSON.integer) ?? .null,
            "leads": .unsigned(UInt64(max(0, leads))),
            "replicas": .unsigned(UInt64(max(0, replicas))),
            "maintenance": isInMaintenance(peer.node),
            "datacenter": datacenter(of: peer.node),
            "version": NodeInfo(peer.info).version.map(JSON.string) ?? .null,
            "format": peer.newestFormat.map { .unsigned(UInt64($0.rawValue)) } ?? .null,
        ]
    }

    static func word(for peer: PeerStatus) -> String {
        if peer.hasLeft { return "left" }
        if peer.isAlive { return "alive" }
        guard let since = peer.sinceHeard, since < suspicion else { return "dead" }
        return "suspect"
    }
}

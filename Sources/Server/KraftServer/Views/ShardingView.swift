import KraftBodies
import KraftDirectory
import KraftMultiRaft

/// Which group owns which keys, for `/v1/cluster/sharding`. `ClusterHandler` fills in the groups on
/// this node, asks other nodes about the `missing` groups, and returns `json`.
struct ShardingView {
    var router: Router
    /// The groups on this node, and what other nodes have reported about theirs.
    var groups: [GroupName: Shard]
    /// Returns the probable leader of a group that no node has reported.
    var leader: (GroupName) -> NodeID? = { _ in nil }
    /// The name of the keyspace, and those of all keyspaces on this node.
    var name = ""
    var names: [String] = []

    struct Shard {
        var leader: NodeID
        var replicas: [NodeID]
        /// Nil if the node has none of the data: it may be a witness, which votes but stores no
        /// state.
        var size: StateSize?
        var writesPerSecond: Double
    }

    /// Larger sizes from other nodes are ignored, so that sums over all groups can't overflow. No
    /// real group is this large.
    fileprivate static let sizeLimitBytes = 1 << 42

    /// The groups whose data isn't on this node.
    var missing: Set<GroupName> {
        Set(router.owners.map(\.group).filter { groups[$0]?.size == nil })
    }

    /// Fills in what other nodes say about the missing groups. A group's leader knows best.
    mutating func add(_ answers: [HTTPAnswer]) {
        let wanted = missing
        for answer in answers {
            let node = answer.header(ServerRequest.forwardedHeader)
            let rows = (try? ShardingInfo(answer: answer.body))?.groups ?? []
            // A node lists no replicas of groups that it doesn't have.
            for row in rows where !row.replicas.isEmpty {
                guard let name = GroupName(row.name), wanted.contains(name) else { continue }
                let isLeader = row.leader.map { "\($0)" == node } ?? false
                if isLeader || groups[name]?.size == nil { groups[name] = Shard(row) }
            }
        }
    }

    /// A group that owns several ranges or prefixes is listed once for each.
    var json: JSON {
        let parts = router.partsByGroup
        var info = ShardingInfo()
        (info.router, info.wholeKeys) = (router.kind.rawValue, router.hashing == .wholeKeys)
        (info.epoch, info.imbalance) = (router.version.rawValue, imbalance)
        info.groups = router.shares.map { entry($0, parts[$0.group]) }
        (info.keyspace, info.keyspaces) = (name, names)
        return info.json
    }

    /// How much larger the largest group is than the mean, in bytes: 0.2 is 20 % more. 0 if all are
    /// empty.
    var imbalance: Double {
        let parts: [GroupName: KeyPart] = router.partsByGroup
        return Balance.excess(
            router.owners.filter { parts[$0.group]?.isEmpty != true }.map {
                groups[$0.group]?.size?.byteCount ?? 0
            })
    }

    private func entry(_ share: Share, _ part: KeyPart?) -> ShardingInfo.Shard {
        var info = ShardingInfo.Shard()
        switch share.extent {
        case .fraction(let fraction): info.ringShare = fraction
        case .range(let start, let end):
            (info.start, info.end) = (
                PercentCoding.encode(start), .some(end.map(PercentCoding.encode))
            )
        case .prefix(let prefix): info.prefix = PercentCoding.encode(prefix)
        case .custom: break
        }
        let shard = groups[share.group]
        (info.name, info.leader) = (
            share.group.string, (shard?.leader ?? leader(share.group))?.number
        )
        (info.replicas, info.writesPerS) = (
            shard?.replicas.map(\.rawValue) ?? [], shard?.writesPerSecond ?? 0
        )
        (info.keys, info.bytes) = (shard?.size?.keyCount ?? 0, shard?.size?.byteCount ?? 0)
        (info.epoch, info.owns) = (share.epoch.rawValue, part?.description)
        return info
    }
}

extension ShardingView.Shard {
    fileprivate init(_ row: ShardingInfo.Shard) {
        leader = row.leader.map { NodeID($0) } ?? .none
        replicas = row.replicas.map { NodeID($0) }
        // A witness shows an empty group.
        if (1...ShardingView.sizeLimitBytes).contains(row.bytes), row.keys >= 0 {
            size = StateSize(keyCount: row.keys, byteCount: row.bytes)
        }
        writesPerSecond = row.writesPerS
    }
}

extension Router {
    /// The keys that each group owns. Empty for a custom router.
    var partsByGroup: [GroupName: KeyPart] {
        Dictionary(parts.map { ($0.group, $0.part) }) { first, _ in first }
    }
}

import Foundation
import KraftMultiRaft

/// Which group owns which keys, for `/v1/cluster/sharding`.
struct ShardingView {
    var router: Router
    /// The groups on this node, and what others have told about theirs.
    var groups: [GroupName: Shard]
    /// The leader of a group that nobody has told about, if known.
    var leader: (GroupName) -> NodeID? = { _ in nil }
    /// The name of the keyspace, and those of all keyspaces on this node.
    var name = ""
    var names: [String] = []

    struct Shard {
        var leader: NodeID
        var replicas: [NodeID]
        /// Nil if the node has none of the data: it may be a witness.
        var size: StateSize?
        var writesPerSecond: Double
    }

    /// No group has as much. Sums over all groups can't overflow below it.
    fileprivate static let sizeLimitBytes = 1 << 42

    /// The groups whose data isn't on this node.
    var missing: Set<GroupName> {
        Set(router.owners.map(\.group).filter { groups[$0]?.size == nil })
    }

    /// What another node answers to the same request.
    fileprivate struct Answer: Decodable {
        struct Row: Decodable {
            var name: String
            var leader: UInt32?
            var replicas: [UInt32]
            var keys: Int
            var bytes: Int
            var writesPerS: Double
        }

        var groups: [Row]
    }

    /// Fills in what other nodes say about the missing groups. A group's leader knows best.
    mutating func add(_ answers: [HTTPAnswer]) {
        let wanted = missing
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        for answer in answers {
            let node = answer.header(ServerRequest.forwardedHeader)
            let rows = (try? decoder.decode(Answer.self, from: Data(answer.body)))?.groups ?? []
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
        return [
            "router": .string(router.kind.rawValue),
            "whole_keys": .bool(router.hashing == .wholeKeys),
            "epoch": .unsigned(router.version.rawValue),
            "groups": .array(router.shares.map { entry($0, parts[$0.group]) }),
            "imbalance": .number(imbalance),
            "keyspace": .string(name),
            "keyspaces": .array(names.map(JSON.string)),
        ]
    }

    /// How much larger the largest group is than the mean, in bytes: 0.2 is 20 % more. 0 if all are
    /// empty.
    var imbalance: Double {
        let sizes = router.owners.map { groups[$0.group]?.size?.byteCount ?? 0 }
        let total = sizes.reduce(0, +)
        guard total > 0, let largest = sizes.max() else { return 0 }
        return Double(largest) * Double(sizes.count) / Double(total) - 1
    }

    private func entry(_ share: Share, _ part: KeyPart?) -> JSON {
        var members: [JSON.Member] = [.init(name: "name", value: .string(share.group.string))]
        members += ShardingView.extent(share.extent)
        let shard = groups[share.group]
        members += [
            .init(
                name: "leader",
                value: (shard?.leader ?? leader(share.group)).map(JSON.node) ?? .null),
            .init(name: "replicas", value: .array(shard?.replicas.map(JSON.node) ?? [])),
            .init(name: "keys", value: .unsigned(UInt64(shard?.size?.keyCount ?? 0))),
            .init(name: "bytes", value: .unsigned(UInt64(shard?.size?.byteCount ?? 0))),
            .init(name: "writes_per_s", value: .number(shard?.writesPerSecond ?? 0)),
            .init(name: "epoch", value: .unsigned(share.epoch.rawValue)),
            .init(name: "owns", value: part.map { .string($0.description) } ?? .null),
        ]
        return .object(members)
    }

    private static func extent(_ extent: Share.Extent) -> [JSON.Member] {
        switch extent {
        case .fraction(let fraction): [.init(name: "ring_share", value: .number(fraction))]
        case .range(let start, let end):
            [
                .init(name: "start", value: .string(PercentCoding.encode(start))),
                .init(
                    name: "end",
                    value: end.map { .string(PercentCoding.encode($0)) } ?? .null),
            ]
        case .prefix(let prefix):
            [.init(name: "prefix", value: .string(PercentCoding.encode(prefix)))]
        case .custom: []
        }
    }
}

extension ShardingView.Shard {
    fileprivate init(_ row: ShardingView.Answer.Row) {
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

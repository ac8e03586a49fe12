/// The parts of the node's JSON that the subcommands read.
struct GroupInfo: Decodable, Equatable {
    var name: String
    var state: String
    var role: String
    var term: UInt64
    /// Nodes of earlier versions don't say which keys a group owns.
    var epoch: UInt64?
    var owns: String?
    var leader: UInt32?
    var commitIndex: UInt64
    var appliedIndex: UInt64
    var digest: String?
    var joint: Bool
    var change: String?
    var replicas: [ReplicaInfo]
}

struct ReplicaInfo: Decodable, Equatable {
    var node: UInt32
    var kind: String
    var matchIndex: UInt64
    var state: String
}

struct SnapshotInfo: Decodable {
    var index: UInt64
    var bytes: UInt64
}

struct ShardingInfo: Decodable {
    var groups: [Shard]

    struct Shard: Decodable {
        var name: String
        /// 0 if no node that has the group's data answers in time.
        var keys: Int
    }

    /// Each name once, though a group may own several ranges.
    var names: [String] { Set(groups.map(\.name)).sorted() }
}

struct PlanInfo: Decodable {
    var id: String
    var kind: String?
    var group: String?
    var step: String
    var state: String
    var percent: Int?
    var bytesMoved: UInt64?
    var bytesTotal: UInt64?
    var waitsFor: String?
    var error: String?

    /// `12.5 MB of 64.0 MB`, if the plan moves replicas.
    var moved: String? {
        guard let bytesMoved, let bytesTotal else { return nil }
        return "\(Words.size(bytesMoved)) of \(Words.size(bytesTotal))"
    }
}

struct PlanReference: Decodable {
    var plan: String
}

struct ClusterInfo: Decodable {
    var clusterId: String
    var localId: UInt32
    var members: [MemberInfo]
    var format: Int?
    var lagging: [UInt32]?
}

struct MemberInfo: Decodable {
    var id: UInt32
    var addr: String?
    var http: String?
    var status: String
    var leads: Int
    var replicas: Int
    var maintenance: Bool?
    var version: String?
    var format: Int?
}

struct DepartureInfo: Decodable {
    /// Groups that have fewer replicas than they should, for want of nodes.
    var warnings: [String]?
}

struct HealthInfo: Decodable {
    var status: String
    var reasons: [String]
}

// The JSON answers of the HTTP routes for administering a cluster. The server writes them and the
// command line reads them. Each type names its route.
//
// A property `matchIndex` is the field `match_index`. A nil property is left out, unless it is
// `@OrNull`. See `JSONBody`.

/// Every answer with an error status.
package struct ErrorInfo: JSONBody {
    package struct Content: JSONBody {
        package var code = ""
        package var message = ""
        package var leader: String?
        package var group: String?
        package var version: UInt64?
        package var reason: String?
        package init() {}
    }

    package var error = Content()
    package init() {}
}

/// `/v1/groups/{name}`, and each item of `/v1/groups`.
package struct GroupInfo: JSONBody, Equatable {
    package struct Replica: JSONBody, Equatable {
        package var node: UInt32 = 0
        package var kind = ""
        package var matchIndex: UInt64 = 0
        package var state = ""
        package init() {}
    }

    /// A range of keys or hashes that the group owns. Keys are percent-encoded, hashes are 16
    /// hexadecimal digits.
    package struct Interval: JSONBody, Equatable {
        package var start: String
        /// Nil if the range has no upper bound.
        @OrNull package var end: String?
        package init(start: String, end: String?) { (self.start, self.end) = (start, end) }
    }

    package var name = ""
    package var id: String?
    package var incarnation: UInt64?
    package var epoch: UInt64?
    @OrNull package var owns: String?
    package var state = ""
    package var role = ""
    package var term: UInt64 = 0
    @OrNull package var leader: UInt32?
    package var commitIndex: UInt64 = 0
    package var appliedIndex: UInt64 = 0
    package var firstIndex: UInt64?
    package var lastIndex: UInt64?
    @OrNull package var snapshot: SnapshotInfo?
    @OrNull package var digest: String?
    package var replicas: [Replica] = []
    package var joint = false
    @OrNull package var change: String?
    package var membersCommitted: Bool?
    package var quiesced: Bool?
    @OrNull package var home: String?
    package var keyspace: String?
    /// Only if one group is asked for.
    package var intervals: [Interval]?
    package init() {}
}

package struct SnapshotInfo: JSONBody, Equatable {
    package var index: UInt64
    package var bytes: UInt64
    package init(index: UInt64, bytes: UInt64) { (self.index, self.bytes) = (index, bytes) }
}

/// `/v1/cluster/sharding`.
package struct ShardingInfo: JSONBody {
    package struct Shard: JSONBody {
        package var name = ""
        package var ringShare: Double?
        package var start: String?
        /// Left out unless the group has a range; null if the range has no upper bound.
        package var end: String??
        package var prefix: String?
        @OrNull package var leader: UInt32?
        package var replicas: [UInt32] = []
        /// 0 if no node that has the group's data answers in time.
        package var keys = 0
        package var bytes = 0
        package var writesPerS = 0.0
        package var epoch: UInt64?
        @OrNull package var owns: String?
        package init() {}
    }

    package var router = ""
    package var wholeKeys: Bool?
    package var epoch: UInt64?
    /// A group that owns several ranges or prefixes is listed once for each.
    package var groups: [Shard] = []
    package var imbalance: Double?
    package var keyspace: String?
    /// All keyspaces that are open on the node.
    package var keyspaces: [String]?
    package init() {}

    /// The names of the groups, without duplicates.
    package var names: [String] { Set(groups.map(\.name)).sorted() }  // ordered: sorted
}

/// `/v1/cluster/info`.
package struct ClusterInfo: JSONBody {
    package var clusterId = ""
    package var localId: UInt32 = 0
    package var memberCount: Int?
    @OrNull package var metaLeader: UInt32?
    @OrNull package var epoch: UInt64?
    package var format: Int?
    package var lagging: [UInt32]?
    package var members: [MemberInfo] = []
    package init() {}
}

/// Each item of `/v1/cluster/members`.
package struct MemberInfo: JSONBody {
    package var id: UInt32 = 0
    @OrNull package var addr: String?
    @OrNull package var http: String?
    package var status = ""
    @OrNull package var lastSeenUnixMs: Int64?
    package var leads = 0
    package var replicas = 0
    package var maintenance: Bool?
    @OrNull package var datacenter: String?
    @OrNull package var version: String?
    @OrNull package var format: Int?
    package init() {}
}

/// `/v1/health`.
package struct HealthInfo: JSONBody {
    package struct Groups: JSONBody {
        package var total = 0
        package var healthy = 0
        package var leading = 0
        package var lagging = 0
        package var leaderless = 0
        package var incomplete: Int?
        package init() {}
    }

    package var status = ""
    package var groups = Groups()
    @OrNull package var incompleteSinceUnixMs: UInt64?
    package var reasons: [String] = []
    package var warnings: [String]?
    package init() {}
}

/// `/v1/plans/{id}`, and each item of `/v1/plans`. A plan is a change that takes several steps,
/// such as a split or a migration.
package struct PlanInfo: JSONBody, Equatable {
    package var id = ""
    package var kind: String?
    @OrNull package var group: String?
    package var keyspace: String?
    package var step = ""
    @OrNull package var percent: Int?
    package var bytesMoved: UInt64?
    package var bytesTotal: UInt64?
    package var state = ""
    package var waitsFor: String?
    package var error: String?
    package var begunUnixMs: UInt64?
    package var endedUnixMs: UInt64?
    package init() {}
}

/// The answer to a request that begins a plan.
package struct PlanReference: JSONBody {
    package var plan: String
    /// The group that a split makes.
    package var group: String?
    package init(_ plan: String, group: String? = nil) { (self.plan, self.group) = (plan, group) }
}

/// `/v1/cluster/leave`.
package struct DepartureInfo: JSONBody {
    package var id: UInt32
    package var status = "left"
    /// Groups that have fewer replicas than they should, for want of nodes.
    package var warnings: [String]?
    package init(id: UInt32, warnings: [String]? = nil) {
        (self.id, self.warnings) = (id, warnings)
    }
}

/// `/v1/cluster/init`.
package struct FoundingInfo: JSONBody {
    package var founded: Bool
    package var ready: Bool
    package init(founded: Bool, ready: Bool) { (self.founded, self.ready) = (founded, ready) }
}

/// `/v1/cluster/rebuild-directory`.
package struct RebuildInfo: JSONBody {
    package var settingsKept: Bool
    package init(settingsKept: Bool) { self.settingsKept = settingsKept }
}

import RaftCore

// The JSON bodies of the HTTP requests for administering a cluster. The command line writes them
// and the server reads them. Each type names its route.
//
// A property `nodeId` is the field `node_id`, and an optional property may be left out. Unknown
// fields are refused unless a type says otherwise. See `JSONBody`.

/// `/v1/groups/{name}/transfer`.
package struct TransferRequest: JSONBody {
    /// Released clients may send other fields.
    package static var refusesOtherFields: Bool { false }

    package var to: NodeID
    package init(to: NodeID) { self.to = to }
}

/// `/v1/groups/{name}/accept-replay`.
package struct AcceptReplayRequest: JSONBody {
    package var index: UInt64
    package init(index: UInt64) { self.index = index }
}

/// `/v1/groups/{name}/elect`.
package struct ElectRequest: JSONBody {
    package static var mayBeMissing: Bool { true }

    package var node: NodeID?
    package init(node: NodeID?) { self.node = node }
}

/// `/v1/cluster/rebuild-directory`.
package struct RebuildRequest: JSONBody {
    package static var mayBeMissing: Bool { true }

    package var lost: [NodeID]?
    package init(lost: [NodeID]?) { self.lost = lost }
}

/// `/v1/groups/{name}/members`.
package struct MembersRequest: JSONBody {
    package struct Addition: JSONBody {
        package var node: NodeID
        /// The kind of member. Nil means `voter`.
        package var kind: String?
        package init(node: NodeID, kind: String) { (self.node, self.kind) = (node, kind) }
    }

    package var add: [Addition]?
    package var remove: [NodeID]?
    package init(add: [Addition], remove: [NodeID]) { (self.add, self.remove) = (add, remove) }
}

/// `/v1/groups/{name}/replication`. `copies` is the number of replicas.
package struct ReplicationRequest: JSONBody {
    package var copies: Int
    package init(copies: Int) { self.copies = copies }
}

/// `/v1/groups/{name}/split`.
package struct SplitRequest: JSONBody {
    package static var mayBeMissing: Bool { true }

    package var at: String?
    package var name: String?
    package var force: Bool?
    package init(at: String?, name: String?, force: Bool = false) {
        (self.at, self.name, self.force) = (at, name, force ? true : nil)
    }
}

/// `/v1/groups/{name}/merge`.
package struct MergeRequest: JSONBody {
    package var with: String
    package init(with: String) { self.with = with }
}

/// `/v1/groups/{name}/move`.
package struct MoveRequest: JSONBody {
    package var start: String?
    package var end: String?
    package var to: String
    package init(start: String?, end: String?, to: String) {
        (self.start, self.end, self.to) = (start, end, to)
    }
}

/// `/v1/cluster/join`, `/leave` and `/drain`.
package struct RosterRequest: JSONBody {
    package var nodeId: NodeID
    package var addr: String?
    package var http: String?
    package init(_ node: NodeID, addr: String? = nil) { (nodeId, self.addr) = (node, addr) }
}

/// `/v1/cluster/maintenance`.
package struct MaintenanceRequest: JSONBody {
    package var nodeId: NodeID
    package var enabled: Bool
    package init(_ node: NodeID, enabled: Bool) { (nodeId, self.enabled) = (node, enabled) }
}

/// `/v1/cluster/migrations`.
package struct MigrationRequest: JSONBody {
    package var group: String
    package var from: NodeID
    package var to: NodeID
    package init(group: String, from: NodeID, to: NodeID) {
        (self.group, self.from, self.to) = (group, from, to)
    }
}

/// `POST /v1/groups`.
package struct NewGroupRequest: JSONBody {
    package var name: String
    package var start: String?
    package var end: String?
    package var prefix: String?
    package var replicas: [NodeID]?
    package init(name: String) { self.name = name }
}

/// `/v1/groups/{name}/home`: the datacenter in which the group's leader should be.
package struct HomeRequest: JSONBody {
    /// Null clears the group's leader preference, so the field is required.
    @OrNull package var datacenter: String?
    package init(datacenter: String?) { self.datacenter = datacenter }

    package init(from decoder: any Decoder) throws {
        datacenter = try decoder.container(keyedBy: CodingKeys.self).decode(
            String?.self, forKey: .datacenter)
    }
}

/// `/v1/cluster/policy`, and its answer. A request leaves out what stays as it is.
package struct PolicyRequest: JSONBody {
    package var balancing: Bool?
    package var replaceAfterMs: UInt64?
    package var replaceInMaintenanceAfterMs: UInt64?
    package var migrationsAtOnce: UInt64?
    package var migrationBytesPerSecond: UInt64?
    package var dividing: Bool?
    package var splitSizeBytes: UInt64?
    package var splitLoadPercent: UInt64?
    package var leastSplitLoad: UInt64?
    package var mergeAfterMs: UInt64?
    package var leaderWeights: LeaderWeights?
    package init() {}

    package struct LeaderWeights: JSONBody {
        package var datacenter: Int?
        package var load: Int?
        package var role: Int?
        package var threshold: Int?
        package init() {}
    }
}

/// `/v1/cluster/rebalance`: the limits of this run.
package struct RebalanceRequest: JSONBody {
    package var migrationsAtOnce: Int?
    package var migrationBytesPerSecond: UInt64?
    package var transfersAtOnce: Int?
    package init() {}
}

import KraftMultiRaft

/// How a node enters its cluster. If its folder is new, its flags decide; from then on, its folder
/// does.
struct NodeEntry: Equatable {
    var record: NodeRecord
    /// Whether the record still has to be written.
    var isNew: Bool
    /// Whether it has to be written again.
    var isChanged = false
    var peers: [NodeID: String]
    var join: [String]

    /// - `stored`: the record in the data folder.
    init(_ settings: NodeSettings, stored: NodeRecord?) throws(NodeFailure) {
        peers = settings.peers
        join = settings.join
        isNew = stored == nil
        if let stored {
            record = stored
            // The cluster gets a directory, which later starts must not forget.
            if settings.placement == .automatic { record.isManualByDefault = false }
            isChanged = record != stored
            guard case .founder(let founders) = stored.origin else { return }
            if peers.isEmpty { peers = founders }
            join = []
            guard !peers.isEmpty else { throw NodeEntry.missing }
        } else if !peers.isEmpty {
            record = NodeRecord(origin: .founder(peers), routing: settings.routing)
        } else if !join.isEmpty {
            record = NodeRecord(origin: .joined, routing: nil)
        } else {
            throw NodeEntry.missing
        }
    }

    /// What all nodes of the cluster must agree on.
    var founding: Founding {
        guard case .founder = record.origin, let routing = record.routing else { return .unknown }
        return Founding(
            members: record.voters(flags: peers),
            settings: "router \(routing.name), \(routing.groupCount) groups")
    }

    private static var missing: NodeFailure {
        NodeFailure(
            NodeExit.usage,
            "peers: missing; list all nodes (1=host:port,2=host:port,…) to start a cluster, or "
                + "use --join to join one")
    }
}

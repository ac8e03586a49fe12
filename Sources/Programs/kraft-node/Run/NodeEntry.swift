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
    /// Where a founder asks for the others, if they have moved.
    var seeds: [String] = []
    /// Where other nodes reach this one; nil if that isn't known.
    var address: HostPort?

    /// - `stored`: the record in the data folder.
    init(_ settings: NodeSettings, stored: NodeRecord?) throws(NodeFailure) {
        (peers, join, isNew) = (settings.peers, settings.join, stored == nil)
        if let stored {
            record = stored
            // The cluster gets a directory, which later starts must not forget.
            if settings.placement == .automatic { record.isManualByDefault = false }
            isChanged = record != stored
        } else if join.isEmpty {
            if peers.isEmpty {
                peers = [settings.node: (settings.advertise ?? settings.listen).description]
            }
            record = NodeRecord(origin: .founder(peers), routing: settings.routing)
        } else {
            record = NodeRecord(origin: .joined, routing: nil)
        }
        if case .founder(let founders) = record.origin {
            if peers.isEmpty { peers = founders }
            (seeds, join) = (join, [])
            guard !peers.isEmpty else {
                throw NodeFailure(NodeExit.usage, "peers: " + NodeSettings.missingPeers)
            }
        }
        let listed = peers[settings.node].flatMap { HostPort($0) }
        let last = settings.known.addresses
        // A node that listens elsewhere than last time has moved.
        let hasMoved =
            settings.isListenGiven && last.listen != settings.listen
            && (last.listen != nil || !settings.join.isEmpty)
        let choices = [
            settings.advertise, settings.peers.isEmpty ? nil : listed,
            hasMoved ? settings.listen : nil,
            last.own, listed, settings.listen,
        ]
        address = choices.compactMap { $0 }.first(where: \.isDialable)
        if listed?.port == 0 { peers[settings.node] = nil }
    }

    /// What all nodes of the cluster must agree on.
    var founding: Founding {
        guard case .founder = record.origin, let routing = record.routing else { return .unknown }
        return Founding(
            members: record.voters(flags: peers),
            settings: "router \(routing.name), \(routing.groupCount) groups")
    }
}

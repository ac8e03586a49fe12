import KraftKeyValueService
import KraftMultiRaft
import KraftSettings

/// How a starting node enters its cluster: as a founder (one of the nodes that bootstrap it) or by
/// joining, with which peers, and at which address. `NodeRunner` derives the node's configuration
/// from it.
///
/// On the first start the settings decide, and the result is saved in the data folder as a
/// `NodeRecord`. On later starts that record decides.
struct NodeEntry: Equatable {
    var record: NodeRecord
    /// Whether the record still has to be written.
    var isNew: Bool
    /// Whether the stored record must be written again.
    var isChanged = false
    var peers: [NodeID: String]
    var join: [String]
    /// Addresses at which a founder asks for the other nodes, in case they have moved.
    var seeds: [String] = []
    /// Where other nodes reach this one; nil if that isn't known.
    var address: HostPort?

    /// - `stored`: the record in the data folder.
    init(_ settings: NodeSettings, stored: NodeRecord?) throws(NodeFailure) {
        (peers, join, isNew) = (settings.peers, settings.join, stored == nil)
        if let stored {
            record = stored
            // The founders' settings decide the placement, and later starts without the flag keep it.
            if let given = settings.placement, stored.origin != .joined { record.placement = given }
            isChanged = record != stored
            if stored.origin != .joined, let routing = stored.routing {
                try NodeEntry.check(settings, against: routing)
            }
        } else if join.isEmpty {
            if peers.isEmpty {
                peers = [settings.node: (settings.advertise ?? settings.listen).description]
            }
            record = NodeRecord(
                origin: .founder(peers), routing: settings.routing,
                placement: settings.placement ?? .automatic)
        } else {
            record = NodeRecord(origin: .joined, routing: nil, placement: .manual)
        }
        if case .founder(let founders) = record.origin {
            if peers.isEmpty { peers = founders }
            // A founder is a member already, so `--join` only helps it to find the others.
            (seeds, join) = (join, [])
            guard !peers.isEmpty else {
                throw NodeFailure(NodeExit.usage, "peers: " + PeerSettings.missingPeers)
            }
        }
        let listed = peers[settings.node].flatMap { HostPort($0) }
        let last = settings.known.addresses
        // A node that listens elsewhere than last time has moved.
        let hasMoved =
            settings.isListenGiven && last.listen != settings.listen
            && (last.listen != nil || !settings.join.isEmpty)
        // The candidates for the node's address, in order of precedence.
        let choices = [
            settings.advertise, settings.peers.isEmpty ? nil : listed,
            hasMoved ? settings.listen : nil,
            last.own, listed, settings.listen,
        ]
        address = choices.compactMap { $0 }.first(where: \.isDialable)
        if listed?.port == 0 { peers[settings.node] = nil }
    }

    /// Refuses an edit of the router or the number of groups, which would have no effect.
    private static func check(_ settings: NodeSettings, against founded: BootstrapRouting)
        throws(NodeFailure)
    {
        guard
            settings.isRouterGiven
                && ![settings.routing.name, settings.routing.withWholeKeys.name].contains(
                    founded.name)
                || settings.isGroupCountGiven && settings.groupCount != founded.groupCount
        else { return }
        throw NodeFailure(
            NodeExit.usage,
            "router, groups: the cluster in this data folder began with --router \(founded.name) "
                + "--groups \(founded.groupCount). Give those or none, and change the groups with "
                + "'kraft-node group split' and 'kraft-node group merge'")
    }

    /// How the cluster began. Nodes refuse peers that disagree about this.
    var founding: Founding {
        guard case .founder = record.origin, let routing = record.routing else { return .unknown }
        return Founding(
            members: record.voters(flags: peers),
            settings: "router \(routing.name), \(routing.groupCount) groups")
    }
}

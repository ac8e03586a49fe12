import KraftMultiRaft

/// The settings that say how a node finds its cluster: `peers` or `join`.
package struct PeerSettings {
    package static let nodeLimit: Int = 128

    /// All first nodes, including this one.
    package private(set) var peers: [NodeID: String] = [:]
    /// Peer ports of a cluster to join.
    package private(set) var join: [String] = []
    private let node: NodeID
    private let isFolderUsed: Bool

    /// Reads `peers` or `join`, which exclude each other. The highest layer that sets either
    /// decides, and the other setting in a lower layer is ignored. For an unused folder it also
    /// checks that the node has an id and an address that peers can dial.
    package init(
        _ reader: SettingsReader, node: NodeID, listen: HostPort, advertise: HostPort?,
        isFolderUsed: Bool
    ) {
        (self.node, self.isFolderUsed) = (node, isFolderUsed)
        let (ofPeers, ofJoin) = (
            reader.position(of: .peers) ?? .max, reader.position(of: .join) ?? .max
        )
        if ofPeers < ofJoin {
            peers = readPeers(reader)
        } else if ofJoin < ofPeers {
            join = readJoin(reader)
        } else if ofJoin < .max {
            reader.refuse(.join, "excludes peers; give one of the two")
        }
        guard !isFolderUsed,
            ![.id, .dataDirectory, .peers, .join, .listen, .advertise].contains(
                where: reader.isWrong)
        else { return }
        let own = advertise ?? peers[node].flatMap { HostPort($0) } ?? listen
        if peers.isEmpty, join.isEmpty, node != 1 {
            reader.refuse(.peers, PeerSettings.missingPeers)
        } else if !join.isEmpty, reader.text(.id) == nil {
            reader.refuse(.id, "missing; a node that joins needs a number that no other has")
        } else if own.isWildcard || own.port == 0 && !join.isEmpty {
            reader.refuse(
                .advertise,
                (advertise == nil ? "missing; " : "")
                    + "other nodes can't dial \(own). Set --advertise HOST:"
                    + "\(own.port > 0 ? "\(own.port)" : "PORT") to this node's name or address")
        }
    }

    package static let missingPeers =
        "missing; list all nodes (1=host:port,2=host:port,…) to start a cluster, or use --join to join one"

    private func readJoin(_ reader: SettingsReader) -> [String] {
        let items = reader.items(.join)
        if !(1...PeerSettings.nodeLimit).contains(items.count) {
            reader.refuse(.join, "must have 1 to \(PeerSettings.nodeLimit) nodes")
        }
        return items.compactMap { item in
            if let address = HostPort(item), address.port > 0 { return address.description }
            reader.refuse(.join, "'\(item)' is not host:port with a port from 1")
            return nil
        }
    }

    private func readPeers(_ reader: SettingsReader) -> [NodeID: String] {
        var peers: [NodeID: String] = [:]
        let items = reader.items(.peers)
        if items.count > PeerSettings.nodeLimit {
            reader.refuse(.peers, "over \(PeerSettings.nodeLimit) nodes")
        }
        for item in items.prefix(PeerSettings.nodeLimit) {
            let parts = item.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, let number = UInt32(parts[0]), number > 0,
                let address = HostPort(String(parts[1])), address.port > 0
            else {
                reader.refuse(.peers, "'\(item)' is not id=host:port with an id and a port from 1")
                continue
            }
            if peers[NodeID(number)] != nil {
                reader.refuse(.peers, "node \(number) is given twice")
            }
            if peers.values.contains(address.description) {
                reader.refuse(.peers, "\(address) is given for two nodes")
            }
            peers[NodeID(number)] = address.description
        }
        if peers[node] == nil, !reader.isWrong(.peers), !reader.isWrong(.id) {
            reader.refuse(
                .peers, "doesn't list this node, \(node); a later node needs --join instead")
        } else if reader.text(.id) == nil, !isFolderUsed, peers.count > 1, !reader.isWrong(.id) {
            reader.refuse(.id, "missing; say which of the peers this node is")
        }
        return peers
    }
}

import KraftLoop

/// Validates a configuration when a `KraftMultiRaft` is created, and derives the engine's settings
/// and the node's advertised addresses from it.
extension KraftConfiguration {
    /// Throws `configuration` for the first invalid setting. The message names the field.
    func validate() throws(KraftError) {
        try check(!node.isNone, "node: 0 is not a node")
        try check(!dataDirectory.isEmpty, "dataDirectory: is empty")
        try check(
            (1...128).contains(clusterID.utf8.count), "clusterID: must be 1 to 128 bytes long")
        try check(NetworkAddress(listen) != nil, "listen: \(listen) is not host:port")
        if let advertise {
            try check(
                NetworkAddress(advertise) != nil, "advertise: \(advertise) is not host:port")
        }
        if let clientListen {
            try check(
                NetworkAddress(clientListen) != nil,
                "clientListen: \(clientListen) is not host:port")
        }
        if let clientAdvertise {
            try check(
                NetworkAddress(clientAdvertise) != nil,
                "clientAdvertise: \(clientAdvertise) is not host:port")
        }
        try check(requestTimeout > .zero, "requestTimeout: must be above zero")
        try check(slowRequestThreshold >= .zero, "slowRequestThreshold: must not be negative")
        try check((0...1).contains(traceShare), "traceShare: must be from 0 to 1")
        try check(
            maxMemoryBytes ?? .max >= KraftConfiguration.memoryMinimumBytes,
            "maxMemoryBytes: must be at least 64 MiB")
        try check(submissionLimit > 0, "submissionLimit: must be above zero")
        try check(
            submissionSizeLimitBytes >= limits.commandSizeBytes,
            "submissionSizeLimitBytes: must hold the largest command")
        try check(inboundConnectionLimit > 0, "inboundConnectionLimit: must be above zero")
        try check(
            snapshotWriteBytesPerSecond.map { $0 > 0 } ?? true,
            "snapshotWriteBytesPerSecond: must be above zero")
        for seed in join {
            try check(NetworkAddress(seed) != nil, "join: \(seed) is not host:port")
        }
        try check(
            datacenter.map(ControlConfiguration.isDatacenter) ?? true,
            ControlConfiguration.datacenterRule)
        try validatePeers()
        try validateTLS()
        try engine.validate()
        try validateAdapters()
    }

    private func validatePeers() throws(KraftError) {
        var owners: [String: NodeID] = [:]
        for (peer, address) in peers.sorted(by: { $0.key < $1.key }) {
            try check(!peer.isNone, "peers: 0 is not a node")
            let parsed = NetworkAddress(address)
            try check(
                parsed != nil && parsed?.port != 0,
                "peers: \(address) of node \(peer) is not host:port")
            if let owner = owners.updateValue(peer, forKey: address) {
                throw KraftError(
                    .configuration, "peers: nodes \(owner) and \(peer) have the same address")
            }
        }
    }

    func check(
        _ condition: Bool, _ message: @autoclosure () -> String
    ) throws(KraftError) {
        guard condition else { throw KraftError(.configuration, message()) }
    }

    /// The engine's part of the configuration.
    var engine: EngineConfiguration {
        let others = peers.filter { $0.key != node }.sorted { $0.key < $1.key }
        var engine = EngineConfiguration(
            node: node, clusterID: clusterID,
            peers: others.map { .init(node: $0.key, address: $0.value) })
        engine.info = info
        engine.address = advertised(bound: nil) ?? listen
        engine.firstGroups = firstGroups
        (engine.seeds, engine.onlyFinds) = (join + seeds, join.isEmpty && !seeds.isEmpty)
        engine.isFoundingAssumed = founding == nil
        engine.foundingRule = awaitsInitialization ? .onInitialization : .whenAllHaveMet
        engine.founding =
            founding
            ?? (join.isEmpty && !peers.isEmpty ? Founding(members: nodes) : .unknown)
        engine.timing = timing
        engine.log = log
        engine.limits = limits
        engine.snapshots = snapshots
        return engine
    }

    /// All nodes of the cluster, including this one.
    var nodes: [NodeID] { Set(peers.keys).union([node]).sorted() }

    /// The address that other nodes are given. `bound`, the listener's address, is the fallback.
    func advertised(bound: String?) -> String? { advertise ?? peers[node] ?? bound }

    /// The address that clients are given.
    ///
    /// - Parameter bound: The address of the client port's listener. If its host is a wildcard, the
    ///   host that other nodes dial is used instead.
    func clientAddress(bound: NetworkAddress) -> String {
        if let clientAdvertise { return clientAdvertise }
        guard bound.isWildcard,
            let peer = advertised(bound: listen).flatMap({ NetworkAddress($0) })
        else { return bound.description }
        return NetworkAddress(host: peer.host, port: bound.port).description
    }
}

extension KraftConfiguration {
    /// How long the node listens before it founds a cluster, or gives its seeds to let it in. Zero if
    /// the system chooses a founder's port, because no node can remember that address.
    var listeningTime: Duration {
        let isKnown = NetworkAddress(advertised(bound: nil) ?? listen)?.port != 0
        return isKnown || !join.isEmpty ? .nanoseconds(Engine.listeningTime.rawValue) : .zero
    }
}

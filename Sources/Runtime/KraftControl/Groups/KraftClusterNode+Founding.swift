import KraftDirectory

/// Bootstrap: decides when a node with an unused data folder may create groups, and thereby found a
/// cluster.
///
/// A new node and a node that has lost its disk look the same. If the latter created its groups
/// again, it could start a second, empty cluster. So `createGroup` first waits in `untilBegun`.
extension KraftClusterNode {
    /// Founds a cluster whose nodes have `KraftConfiguration.awaitsInitialization`. A waiting
    /// `createGroup` then continues on this node, and on the other nodes as soon as this node has a
    /// group. Call this once, on any of the first nodes, and not at each start.
    ///
    /// - Returns: False if the cluster was founded already.
    /// - Throws: `conflict` if this node is to join a cluster, or other nodes remember it with
    ///   another data folder.
    @discardableResult
    public func initializeCluster() async throws(KraftError) -> Bool {
        let node = try await host.startedAdapters(for: nil)
        try await pause(until: node.listensUntil, nil)
        if let refusal = await node.inspect({ $0.ownRefusal })?.compactMap({ $0 }).first {
            throw KraftError(
                .conflict, "the cluster exists: " + refusal.reason(on: configuration.node))
        }
        guard await !node.hasBegun() else { return false }
        guard !configuration.joins else {
            throw KraftError(.conflict, "this node is to join a cluster, so it can't found one")
        }
        return try await beginCluster(on: node)
    }

    /// Whether `createGroup` waits for `initializeCluster`.
    package var awaitsInitialization: Bool {
        get async {
            configuration.awaitsInitialization ? await host.adapters?.hasBegun() == false : false
        }
    }

    /// Waits until groups may be created. A node that founds a cluster by itself listens for a
    /// while first. If the node has merely lost its data, that gives the peers that remember it
    /// time to shut it out.
    package func untilBegun(_ group: GroupName) async throws(KraftError) {
        while true {
            let node = try await host.startedAdapters(for: group)
            if await node.hasBegun() { return }
            if !configuration.awaitsInitialization, node.listensUntil <= Environment.now {
                try await beginCluster(on: node)
                return
            }
            try await pause(until: Environment.now + .milliseconds(20), group)
        }
    }

    /// Waits like `untilBegun`, and says whether this founder may create the cluster's first groups.
    package func mayCreateFirstGroups() async throws(KraftError) -> Bool {
        try await untilBegun(.directory)
        return await inspect { $0.hasReturnedToGrownCluster } != true
    }

    /// The first voters of each of the groups with which a cluster begins.
    package func firstVoters(of groups: [GroupName], among founders: [NodeID]) -> [GroupName:
        [NodeID]]
    {
        Dictionary(
            uniqueKeysWithValues: groups.enumerated().map {
                ($1, Placement.firstVoters(among: founders, number: $0))
            })
    }

    /// Founds the cluster, in the newest format. Returns false if it was founded already.
    @discardableResult
    private func beginCluster(on node: NodeAdapters) async throws(KraftError) -> Bool {
        // The format comes first, because other tasks create groups as soon as the node has begun.
        if !configuration.joins, !configuration.hasSeeds {
            for adapter in node.all {
                try await adapter.change { engine, _ in engine.foundCluster() }
            }
        }
        return node.begin()
    }

    private func pause(
        until end: ContinuousClock.Instant, _ group: GroupName?
    ) async throws(KraftError) {
        do { try await Environment.sleep(until: end) } catch { throw .cancelled(group) }
    }
}

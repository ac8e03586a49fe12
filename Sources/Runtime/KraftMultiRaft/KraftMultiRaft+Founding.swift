import KraftLoop

/// When a node with an unused data folder may create groups, and thereby begin a cluster.
extension KraftMultiRaft {
    /// Begins a cluster whose nodes have `KraftConfiguration.awaitsInitialization`: `createGroup` goes
    /// on here, and on the others as soon as this node has a group. Call it once, on any of the first
    /// nodes, and not at each start. Returns false if the cluster has begun already.
    ///
    /// Throws `conflict` if this node is to join a cluster, or others remember it with another folder.
    @discardableResult
    public func initializeCluster() async throws(KraftError) -> Bool {
        let node = try await started()
        try await pause(until: node.listensUntil, nil)
        guard await node.all({ $0.engine.isShutOut })?.contains(true) != true else {
            throw KraftError(.conflict, "the cluster exists: " + Engine.shutOutReason)
        }
        guard await !node.hasBegun() else { return false }
        guard configuration.join.isEmpty else {
            throw KraftError(.conflict, "this node is to join a cluster, so it can't found one")
        }
        return node.begin()
    }

    /// Whether `createGroup` waits for `initializeCluster`.
    package var awaitsInitialization: Bool {
        get async {
            configuration.awaitsInitialization ? await running?.hasBegun() == false : false
        }
    }

    /// Waits until groups may be created. A node that begins a cluster by itself listens first, so that
    /// nodes that remember it can stop it.
    func untilBegun(_ group: GroupName) async throws(KraftError) {
        while true {
            let node = try await started(group)
            if await node.hasBegun() { return }
            if !configuration.awaitsInitialization, node.listensUntil <= .now {
                node.begin()
                return
            }
            try await pause(until: .now + .milliseconds(20), group)
        }
    }

    private func pause(
        until end: ContinuousClock.Instant, _ group: GroupName?
    ) async throws(KraftError) {
        do { try await Task.sleep(until: end) } catch { throw .cancelled(group) }
    }
}

extension KraftConfiguration {
    /// How long the node listens before it begins a cluster. Nobody remembers a port that the system
    /// chooses, and a node that joins begins nothing.
    var listeningTime: Duration {
        let isKnown = NetworkAddress(advertised(bound: nil) ?? listen)?.port != 0
        return isKnown && join.isEmpty ? .nanoseconds(Engine.listeningTime.rawValue) : .zero
    }
}

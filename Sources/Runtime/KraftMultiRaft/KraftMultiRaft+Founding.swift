import KraftLoop

/// Bootstrap: decides when a node with an unused data folder may create groups, and thereby found a
/// cluster.
///
/// A new node and a node that has lost its disk look the same. If the latter created its groups
/// again, it could start a second, empty cluster. So `createGroup` first waits in `untilBegun`.
extension KraftMultiRaft {
    /// Founds a cluster whose nodes have `KraftConfiguration.awaitsInitialization`. A waiting
    /// `createGroup` then continues on this node, and on the other nodes as soon as this node has a
    /// group. Call this once, on any of the first nodes, and not at each start.
    ///
    /// - Returns: False if the cluster was founded already.
    /// - Throws: `conflict` if this node is to join a cluster, or other nodes remember it with
    ///   another data folder.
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

    /// Waits until groups may be created. A node that founds a cluster by itself listens for a
    /// while first. If the node has merely lost its data, that gives the peers that remember it
    /// time to shut it out.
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

    /// Why the cluster can't create the groups of a feature yet; nil if it can. These may be the
    /// first groups of a lone node, which then founds its cluster as `createGroup` does.
    func rejection(
        toCreating feature: String, of format: FormatVersion
    ) async throws(KraftError) -> KraftError? {
        guard let node = running else { throw .notRunning() }
        let isJoining: Bool = !configuration.join.isEmpty || !configuration.seeds.isEmpty
        let isFounding: Bool =
            await !awaitsInitialization && !isJoining && node.listensUntil <= .now
        let found: KraftError?? = await onDriver { driver in
            guard let rejection = driver.rejection(to: feature, of: format) else { return nil }
            if isFounding {
                driver.noteInput()
                driver.engine.foundCluster()
            }
            return rejection.with(code: .unavailable)
        }
        guard let found else { throw .notRunning() }
        return found
    }

    private func pause(
        until end: ContinuousClock.Instant, _ group: GroupName?
    ) async throws(KraftError) {
        do { try await Task.sleep(until: end) } catch { throw .cancelled(group) }
    }
}

extension KraftConfiguration {
    /// How long the node listens before it founds a cluster. Zero if the system chooses the port,
    /// because no node can remember that address. Also zero for a node that joins, because it
    /// founds nothing.
    var listeningTime: Duration {
        let isKnown = NetworkAddress(advertised(bound: nil) ?? listen)?.port != 0
        return isKnown && join.isEmpty ? .nanoseconds(Engine.listeningTime.rawValue) : .zero
    }
}

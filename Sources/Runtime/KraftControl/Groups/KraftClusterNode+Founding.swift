import KraftDirectory

/// Bootstrap: decides when nodes with unused data folders begin a cluster.
///
/// That is when all first nodes have met, or at `initializeCluster`. Until then the engines hold no
/// elections (`Engine+Beginning`), so a program can open its nodes one after another.
extension KraftClusterNode {
    /// Founds a cluster whose nodes have `KraftConfiguration.awaitsInitialization`, or one that is to
    /// begin without some of its first nodes. The other nodes follow as soon as this node has a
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
        node.wasInitialized.store(true, ordering: .relaxed)
        return try await beginCluster(on: node)
    }

    /// Whether `createGroup` waits for `initializeCluster`.
    package var awaitsInitialization: Bool {
        get async {
            configuration.awaitsInitialization ? await host.adapters?.hasBegun() == false : false
        }
    }

    /// Whether an operator vouches that the cluster was new when it began.
    var isInitializedByHand: Bool {
        configuration.awaitsInitialization
            || host.adapters?.wasInitialized.load(ordering: .relaxed) == true
    }

    /// See `Engine.foundingDelay`.
    package var foundingDelay: String? { get async { await inspect { $0.foundingDelay } ?? nil } }

    /// Says whether the cluster has begun. A node with an unused folder listens for a while first, so
    /// that peers which remember another folder can shut it out. If the cluster hasn't begun by then,
    /// a task goes on watching.
    ///
    /// - Throws: `configuration` if the node's seeds belong to another cluster than its folder.
    func listenForCluster(_ group: GroupName) async throws(KraftError) -> Bool {
        let node: NodeAdapters = try await host.startedAdapters(for: group)
        try await checkSeeds(on: node)
        while try await !beginIfDue(on: node) {
            guard Environment.now < node.listensUntil else {
                watchForBeginning(on: node)
                return false
            }
            try await pause(until: Environment.now + .milliseconds(20), group)
        }
        return true
    }

    /// Waits until groups may be created. With `awaitsInitialization`, that is when the cluster has
    /// begun.
    package func untilGroupsMayBeCreated(_ group: GroupName) async throws(KraftError) {
        while try await !listenForCluster(group), configuration.awaitsInitialization {
            try await pause(until: Environment.now + .milliseconds(20), group)
        }
    }

    /// Waits like `untilGroupsMayBeCreated`, and says whether this founder may create the cluster's
    /// first groups.
    package func mayCreateFirstGroups() async throws(KraftError) -> Bool {
        try await untilGroupsMayBeCreated(.directory)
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

    private func checkSeeds(on node: NodeAdapters) async throws(KraftError) {
        guard configuration.joins || configuration.hasSeeds else { return }
        await Backoff().poll(until: node.listensUntil + configuration.requestTimeout) {
            await inspect { $0.isCheckingSeeds } != true
        }
        if case let reason?? = await inspect({ $0.foreignCluster }) {
            throw KraftError(.configuration, reason)
        }
    }

    /// Begins the cluster if all first nodes have met. Returns whether it has begun, here or elsewhere.
    private func beginIfDue(on node: NodeAdapters) async throws(KraftError) -> Bool {
        if await node.hasBegun() { return true }
        guard !configuration.awaitsInitialization,
            configuration.joins || node.listensUntil <= Environment.now,
            await inspect({ $0.hasMetFounders }) == true
        else { return false }
        try await beginCluster(on: node)
        return true
    }

    private func watchForBeginning(on node: NodeAdapters) {
        let isWatched: Bool = node.isWatched.exchange(true, ordering: .relaxed)
        guard !isWatched else { return }
        Environment.spawn { [host] in
            var logged: String?
            await Backoff(from: .milliseconds(20), upTo: .milliseconds(100)).poll {
                guard host.adapters != nil else { return true }
                if (try? await host.beginIfDue(on: node)) != false { return true }
                if let delay = await host.foundingDelay, delay != logged {
                    host.logger.notice("\(delay)")
                    logged = delay
                }
                return false
            }
        }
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
        return await node.begin()
    }

    private func pause(
        until end: ContinuousClock.Instant, _ group: GroupName?
    ) async throws(KraftError) {
        do { try await Environment.sleep(until: end) } catch { throw .cancelled(group) }
    }
}

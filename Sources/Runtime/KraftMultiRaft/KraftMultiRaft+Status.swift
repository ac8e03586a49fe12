/// Status, digests and counters of this node. No other node is asked.
///
/// A node has one or more adapters, each an event loop with its own log and groups. Their state may
/// be read only on their loops, so each call visits the loops in turn and merges the results.
extension KraftMultiRaft {
    /// The node's status. Lists every group that exists here, opened or not.
    public func status() async -> NodeStatus {
        guard let running, var status = await running.shared.status() else { return idleStatus }
        for runtime in running.runtimes.dropFirst() {
            guard let adapter = runtime.adapter, let part = await runtime.status() else {
                return idleStatus
            }
            status.add(part, of: adapter)
        }
        status.isJoining =
            !configuration.join.isEmpty && status.peers.isEmpty && status.groups.isEmpty
        status.awaitsInitialization = await awaitsInitialization
        return status
    }

    /// The status of a node that hasn't started, or has shut down.
    private var idleStatus: NodeStatus {
        NodeStatus(
            node: configuration.node, clusterID: configuration.clusterID, bootID: 0, listen: nil,
            advertise: configuration.advertised(bound: nil), isFenced: isFenced, hasLeft: false,
            groupsLed: 0, peers: [], groups: [], metrics: NodeMetrics())
    }

    /// The status of one group on this node.
    ///
    /// - Throws: `notFound` if the group isn't on this node.
    public func status(of name: String) async throws(KraftError) -> GroupStatus {
        let name = try GroupName(checking: name)
        let status = try await running(name) { driver in
            driver.engine.slot(of: name).map { driver.engine.status(of: $0) }
        }
        guard let status else { throw .noSuchGroup(name) }
        return status
    }

    /// The hash of a group's whole content, and the index up to which it was applied.
    ///
    /// - Throws: `notFound` if the group isn't open here or this node is its witness, `unavailable`
    ///   while its state is being restored from a snapshot.
    public func digest(
        of name: String
    ) async throws(KraftError) -> (digest: UInt64, appliedIndex: LogIndex) {
        let name = try GroupName(checking: name)
        let (digest, index) = try await running(name) { driver in
            Result { () throws(KraftError) in try driver.digest(of: name) }
        }.get()
        return (try await digest.value(), index)
    }

    /// Whether a group's state is on disk, so that its digest takes long.
    package func isOnDisk(_ name: GroupName) async -> Bool {
        (try? await runtime(of: name))?.registry.find(name)?.box.kind == .onDisk
    }

    /// Counters of every group since the node started.
    public func metrics() async -> [GroupName: GroupMetrics] {
        let parts = await running?.all { driver in
            driver.engine.slots.map { slot in
                (driver.engine.name(of: slot), driver.engine.metrics(of: slot))
            }
        }
        return Dictionary(parts?.flatMap { $0 } ?? []) { first, _ in first }
    }

    private func running<Value: Sendable>(
        _ name: GroupName, _ body: @escaping @Sendable (NodeDriver) -> Value
    ) async throws(KraftError) -> Value {
        guard let value = try await runtime(of: name).run(body) else { throw .notRunning(name) }
        return value
    }
}

extension NodeRuntime {
    /// The status of a node that has only this adapter; nil if the adapter has ended.
    fileprivate func status() async -> NodeStatus? {
        await run { [configuration, boundAddress, bootID] driver in
            NodeStatus(
                node: configuration.node, clusterID: configuration.clusterID, bootID: bootID,
                listen: boundAddress, advertise: configuration.advertised(bound: boundAddress),
                isFenced: driver.isFenced, hasLeft: driver.engine.hasLeft,
                isShutOut: driver.engine.isShutOut,
                dialFailures: driver.dials.failures(at: driver.now),
                foundingConflict: driver.engine.foundingConflict,
                groupsLed: driver.engine.groupsLed,
                peers: driver.engine.peerStatus(now: driver.now),
                groups: driver.groupStatuses, metrics: driver.nodeMetrics,
                log: driver.engine.logStatus, disk: driver.engine.diskCondition,
                diskSpace: driver.engine.diskSpace, fenceReason: driver.fenceReason,
                memory: driver.memoryStatus,
                format: driver.engine.format, lagging: driver.engine.nodes(lagging: .newest),
                info: driver.engine.info)
        }
    }
}

extension NodeDriver {
    /// Every group on this node, by name.
    var groupStatuses: [GroupStatus] {
        // Sort the names first, because a `GroupStatus` is expensive to move.
        let named = engine.slots.map { (name: engine.name(of: $0), slot: $0) }
        return named.sorted { $0.name < $1.name }.map { engine.status(of: $0.slot) }
    }
}

/// Status and counters of this node. No other node is waited for.
///
/// A node has one or more adapters, each an event loop with its own log and groups. Their state may
/// be read only on their loops, so each call visits the loops in turn and merges the results.
extension KraftClusterNode {
    /// The node's status. Lists every group that exists here, opened or not.
    public func status() async -> NodeStatus { await status(withGroups: true) }

    package func status(withGroups: Bool) async -> NodeStatus {
        guard let adapters = host.adapters,
            let parts = await adapters.run({ $0.status(withGroups: withGroups) })
        else {
            return idleStatus
        }
        var status: NodeStatus = parts[0]
        for (adapter, part) in zip(adapters.all, parts) {
            if let name = adapter.name { status.add(part, of: name) }
        }
        status.isJoining =
            configuration.joins && status.peers.isEmpty && status.groups.isEmpty
        status.awaitsInitialization = await awaitsInitialization
        status.refill = watchRefill(status)
        if withGroups { status.unreachable = host.control.unreachable.groups(given: status.peers) }
        return status
    }

    /// The status of a node that hasn't started, or has shut down.
    private var idleStatus: NodeStatus {
        var status = NodeStatus.idle(
            node: node, clusterID: configuration.clusterID, bootID: 0, listen: nil,
            advertise: host.address)
        status.isFenced = host.isFenced
        return status
    }

    /// The status of one group on this node.
    ///
    /// - Throws: `notFound` if the group isn't on this node.
    public func status(of name: String) async throws(KraftError) -> GroupStatus {
        let name = try GroupName(checking: name)
        let found: GroupStatus?? = try await adapter(of: name).run { adapter in
            adapter.host.inspect { engine in engine.slot(of: name).map { engine.status(of: $0) } }
                .map(adapter.explained)
        }
        guard let status = found else { throw .notRunning(name) }
        guard let status else { throw .noSuchGroup(name) }
        return status
    }

    /// The groups on this node that may be of a keyspace, by name.
    package func groups(near table: KeyspaceTable) async -> [GroupStatus] {
        let parts: [[GroupStatus]]? = await host.adapters?.run { adapter in
            adapter.statuses(of: adapter.host.inspect { $0.candidates(for: table) })
        }
        return (parts ?? []).joined().sorted { $0.name < $1.name }
    }

    /// What `Readiness.staysReady` needs, at a cost that doesn't grow with the healthy groups. Nil if
    /// the node doesn't run.
    ///
    /// - Parameter names: Groups to include even if they are healthy.
    package func briefObservation(including names: [GroupName]) async -> Readiness.Observation? {
        var node = Readiness.Observation(await status(withGroups: false))
        let leaders: [NodeID] = [self.node] + node.peers.filter(\.isAlive).map(\.node)
        let parts: [(groups: [GroupStatus], servesOthers: Bool)?]? = await host.adapters?.run {
            $0.unservedGroups(leaders: leaders, including: names)
        }
        for part in parts ?? [nil] {
            guard let part else { return nil }
            node.groups += part.groups
            if part.servesOthers { node.omitsServedGroups = true }
        }
        return node
    }

    /// Counters of every group since the node started.
    public func metrics() async -> [GroupName: GroupMetrics] {
        let parts = await host.adapters?.inspect { engine in
            engine.slots.map { (engine.name(of: $0), engine.metrics(of: $0)) }
        }
        return Dictionary(parts?.flatMap { $0 } ?? []) { first, _ in first }
    }

    /// The sizes of this node's replicas. Leaves out replicas without data, and replicas whose
    /// state machines report no size.
    package func stateSizes(of groups: [GroupName]) async -> [GroupName: StateSize] {
        let parts: [[(GroupName, StateSize)]]? = await host.adapters?.run { adapter in
            groups.compactMap { name in
                adapter.host.inspect { $0.slot(of: name) }.flatMap(adapter.stateSize)
                    .map { (name, $0) }
            }
        }
        return Dictionary(parts?.flatMap { $0 } ?? []) { first, _ in first }
    }
}

extension AdapterControl {
    /// The status of a node that has only this adapter. Read it on the loop.
    package var status: NodeStatus { status(withGroups: true) }

    var clockLead: (group: GroupName, milliseconds: UInt64)? {
        let now: Instant = host.now
        return host.inspect { $0.greatestClockLead(now: now) }
    }

    fileprivate func status(withGroups: Bool) -> NodeStatus {
        var status: NodeStatus = identity
        (status.isFenced, status.fenceReason) = (host.isFenced, host.fenceReason)
        (status.dialFailures, status.peers) = (host.dialFailures, host.peers)
        (status.metrics, status.memory) = (host.nodeMetrics, host.memoryStatus)
        if withGroups { (status.stuckWorkers, status.clockLead) = (host.stuckWorkers, clockLead) }
        let now: Instant = host.now
        host.inspect { engine in
            status.refusals = Refusals(
                of: status.node, engine, failures: status.dialFailures, now: now)
            (status.hasLeft, status.isShutOut) = (engine.hasLeft, engine.isShutOut)
            (status.groups, status.groupsLed) = (
                withGroups ? engine.groupStatuses : [], engine.groupsLed
            )
            (status.disk, status.diskSpace) = (engine.diskCondition, engine.diskSpace)
            (status.format, status.lagging) = (engine.format, engine.nodes(lagging: .newest))
            (status.log, status.info) = (engine.logStatus, engine.info)
            status.foundingConflict = engine.foundingConflict
            (status.foundingDelay, status.foreignCluster) = (
                engine.foundingDelay, engine.foreignCluster
            )
            status.sqliteVersions = engine.sqliteVersions
            if engine.isSuccessor { status.successorStores = [engine.storeID] }
        }
        for index in status.groups.indices where status.groups[index].state == .unrestored {
            status.groups[index] = explained(status.groups[index])
        }
        let leaderless: [GroupStatus] = status.groups.filter(\.leader.isNone)
        guard !leaderless.isEmpty else { return status }
        let problems: ProblemWatch = host.recall(only: nil).problems
        let heard: [NodeID] = [status.node] + status.peers.filter(\.isAlive).map(\.node)
        status.electing = Set(
            leaderless.filter { problems.isElecting($0, heard: heard, now: host.now) }.map(\.name))
        return status
    }

    fileprivate func statuses(of slots: [GroupSlot]) -> [GroupStatus] {
        slots.map { slot in explained(host.inspect { $0.status(of: slot) }) }
    }

    fileprivate func unservedGroups(leaders: [NodeID], including names: [GroupName])
        -> (groups: [GroupStatus], servesOthers: Bool)?
    {
        guard let found = try? host.change({ engine, _ in engine.unservedGroups(leaders: leaders) })
        else { return nil }
        let listed: Set<GroupSlot> = Set(found.slots)
        let named: [GroupSlot] = host.inspect { engine in names.compactMap { engine.slot(of: $0) } }
        return (
            statuses(of: found.slots + named.filter { !listed.contains($0) }), found.servesOthers
        )
    }

    /// Adds why this program can't use the group's snapshot, if it can't.
    fileprivate func explained(_ group: GroupStatus) -> GroupStatus {
        guard group.state == .unrestored, group.faultReason == nil,
            let refusal = host.snapshotRefusal(of: group.slot)
        else { return group }
        var group: GroupStatus = group
        group.faultReason = "this node can't restore its state: \(refusal)"
        return group
    }

    func stateSize(of slot: GroupSlot) -> StateSize? {
        host.inspect { $0.holdsData(slot) } ? host.stateSize(of: slot) : nil
    }
}

extension Engine {
    /// Every group on this node, by name.
    var groupStatuses: [GroupStatus] {
        // Sort the names first, because a `GroupStatus` is expensive to move.
        let named = slots.map { (name: name(of: $0), slot: $0) }
        return named.sorted { $0.name < $1.name }.map { status(of: $0.slot) }
    }
}

import KraftControl

/// How the nodes of a `SimulatedCluster` change from one version of a program to the next.
public struct SimulatedDeployment: Hashable, Sendable {
    fileprivate var isRolling: Bool = false
    fileprivate var isPlanned: Bool = true

    /// Each node shuts down, starts with the next version and becomes ready before the next node.
    public static let oneByOne = SimulatedDeployment(isRolling: true)
    /// All nodes shut down, and then all start with the next version.
    public static let allAtOnce = SimulatedDeployment()
    /// All nodes are killed after a second, so the next version applies their logs again.
    public static let afterCrash = SimulatedDeployment(isPlanned: false)
}

/// Replaces the state machine of a keyspace, as the deployment of another program does.
extension SimulatedCluster {
    /// Restarts all nodes with another state machine for a keyspace, and waits until they serve it.
    ///
    /// - Parameter keyspace: The keyspace with the machine that runs now.
    /// - Parameter deployment: How the nodes stop and start.
    /// - Parameter make: Makes an empty state machine of the next version.
    /// - Parameter meanwhile: Runs after each restart. Use it to send requests while both versions run.
    /// - Returns: The keyspace with the next version's types.
    /// - Throws: A `SimulationFailure` if a node refuses the version, a replica halts, or replicas
    ///   differ. The nodes then stay as they are, and the earlier version can be rolled out
    ///   `allAtOnce`.
    public func rollOut<Next: KeyedStateMachine & Sendable>(
        _ keyspace: SimulatedKeyspace<some KeyedStateMachine>,
        _ deployment: SimulatedDeployment = .oneByOne, to make: @escaping @Sendable () -> Next,
        meanwhile: () async throws -> Void = {}
    ) async throws -> SimulatedKeyspace<Next> {
        let next = try KeyspaceDefinition(
            keyspace.name, keyspace.routing, settings: keyspace.settings, make)
        try await deploy([next], deployment, meanwhile: meanwhile)
        return keyspace.ofVersion(Next.self)
    }

    /// Restarts the nodes with these definitions in place of those that have the same names.
    package func deploy(
        _ next: [KeyspaceDefinition], _ deployment: SimulatedDeployment,
        meanwhile: () async throws -> Void = {}
    ) async throws {
        try await deploy(deployment, definitions: { _ in next }, meanwhile: meanwhile)
    }

    /// Like `deploy(_:_:meanwhile:)`, but asks for each node's definitions before it restarts.
    package func deploy(
        _ deployment: SimulatedDeployment, definitions: (NodeID) throws -> [KeyspaceDefinition],
        meanwhile: () async throws -> Void
    ) async throws {
        var order: [NodeID] = members
        random.shuffle(&order)
        if !deployment.isPlanned { await sleep(for: .seconds(1)) }
        for batch in deployment.isRolling ? order.map({ [$0] }) : [order] {
            if deployment.isPlanned { await shutDown(batch) }
            for node in batch {
                simulation.kill(node)
                let next: [KeyspaceDefinition] = try definitions(node)
                if !next.isEmpty { simulation.hasChangedProgram = true }
                deployed[node, default: [:]].merge(next.map { ($0.name, $0) }) { $1 }
            }
            for node in batch { restart(node) }
            try await waitUntilServing(batch)
            try await meanwhile()
            guard deployment.isRolling, batch.last != order.last else { continue }
            // Real nodes run side by side for long enough that their leaders compare them.
            await sleep(for: .seconds(3))
            try await waitUntilServing(batch)
        }
        try await waitUntilServing(order)
        try await compareReplicas()
    }

    /// The nodes that haven't left the cluster.
    var members: [NodeID] {
        let gone: [NodeID] = nodes.flatMap(simulation.peers).filter(\.hasLeft).map(\.node)
        return allProcesses.map(\.id).filter { !gone.contains($0) }
    }

    /// Stops these nodes as planned, and waits until their processes have ended.
    private func shutDown(_ nodes: [NodeID]) async {
        let stopping: [SimulatedProcess] = nodes.map(process)
        for node in nodes { simulation.stopAsPlanned(node) }
        await Backoff(every: .milliseconds(10)).poll { !stopping.contains(where: \.isRunning) }
    }

    /// Throws if replicas differ. A real cluster would notice that only at its next comparison.
    private func compareReplicas() async throws(SimulationFailure) {
        var groups: [Int] = simulation.groupNames.indices.filter { group in
            allProcesses.contains { $0.definition(of: simulation.groupNames[group]) != nil }
        }
        try await Backoff().poll(until: Environment.now + .seconds(5)) {
            () throws(SimulationFailure) in
            var lagging: [Int] = []
            for group in groups where try !compareReplicas(of: group) { lagging.append(group) }
            groups = lagging
            return groups.isEmpty
        }
    }

    /// Returns false if the running replicas haven't applied the same commands.
    private func compareReplicas(of group: Int) throws(SimulationFailure) -> Bool {
        let name: GroupName = simulation.groupNames[group]
        let replicas: [(node: NodeID, replica: Replica<AnyMachine>)] = simulation.nodes.compactMap {
            node in
            guard let replica = node.replica(of: group),
                let status = simulation.status(of: name.string, on: node.id),
                status.state == .running, status.role != .witness
            else { return nil }
            return (node.id, replica)
        }
        for (one, other) in zip(replicas, replicas.dropFirst()) {
            let (a, b): (Replica<AnyMachine>, Replica<AnyMachine>) = (one.replica, other.replica)
            guard a.track == b.track, a.appliedIndex == b.appliedIndex else { return false }
            // A digest also covers what transactions have stored in an earlier program's encoding.
            guard a.machine.digest() != b.machine.digest() else { continue }
            let outlines: [StateOutline] = [a, b].map {
                simulation.outline(of: $0.machine, at: a.appliedIndex)
            }
            guard outlines[0].verdict(against: outlines[1]) == .different else { continue }
            throw SimulationFailure(
                "\(name) has diverged: nodes \(one.node) and \(other.node) have different states at "
                    + "entry \(a.appliedIndex); change `apply` only with a Migration")
        }
        return true
    }

    /// Has these nodes take a snapshot of each keyspace's groups, as far as they can.
    package func takeSnapshots(on nodes: [NodeID]) async {
        let requests: [RequestID] = nodes.flatMap { node in
            process(of: node).definedGroups.filter { $0.state == .running }
                .map { simulation.snapshot($0.name.string, on: node) }
        }
        await Backoff().poll(until: Environment.now + .seconds(5)) {
            requests.allSatisfy(simulation.isEnded)
        }
    }

    /// Waits until these nodes are ready and have applied their logs. Throws as soon as any node finds
    /// that its program doesn't fit.
    package func waitUntilServing(_ nodes: [NodeID]) async throws(SimulationFailure) {
        var incompatibility: String?
        await wait(atMost: SimulatedCluster.recoveryLimit) {
            incompatibility =
                allProcesses.lazy.compactMap(\.divergence).first
                ?? allProcesses.lazy.compactMap(\.incompatibility).first
            return incompatibility != nil
                ? nil : nodes.compactMap { process(of: $0).reasonNotServing() }.first
        }
        if let incompatibility { throw SimulationFailure(incompatibility) }
    }
}

extension SimulatedProcess {
    /// Why this process's program doesn't fit the stored data or the other nodes; nil if it does.
    fileprivate var incompatibility: String? {
        guard isRunning else { return nil }
        if let refusal { return "node \(id) refuses the program: \(refusal.message)" }
        for group in definedGroups {
            let isFaulty: Bool = [.halted, .divided, .unrestored].contains(group.state)
            let refusal: SnapshotRefusal? =
                loop.isStarting ? nil : loop.snapshotRefusal(of: group.slot)
            if let reason = (isFaulty ? group.faultReason : nil) ?? refusal?.description {
                return "\(group.name) is \(group.state.rawValue) on node \(id): \(reason)"
            }
        }
        return nil
    }

    fileprivate var divergence: String? {
        guard isRunning else { return nil }
        return definedGroups.lazy.compactMap { group in
            group.divergence.map { "\(group.name) has diverged: \($0)" }
        }.first
    }

    fileprivate func reasonNotServing() -> String? {
        reasonNotReady().map { "node \(id) isn't ready: \($0)" }
    }
}

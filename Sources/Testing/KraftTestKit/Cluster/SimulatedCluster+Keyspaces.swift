import KraftControl
import KraftDirectory

/// A keyspace of a `SimulatedCluster`: a set of groups that divide all keys among them. It gives a
/// test the production `Keyspace` API, as seen from a node or from an outside client.
public struct SimulatedKeyspace<Machine: KeyedStateMachine>: Sendable {
    let name: String
    let routing: KeyspaceRouting
    let settings: KeyspaceSettings
    let cluster: SimulatedCluster

    /// The keyspace in the node's current process. Its calls fail once that process has ended.
    /// If a roll-out has given the node another state machine, this is `onClient`.
    public func on(_ node: NodeID) -> Keyspace<Machine> {
        let process: SimulatedProcess = cluster.process(of: node)
        return process.definition(of: name)?.machine == Machine.self
            ? typed(process.keyspace(name)) : onClient
    }

    /// The keyspace on `SimulatedCluster.anyNode`. A transaction can use several such keyspaces, and
    /// commits through the node of the first.
    public var onAnyNode: Keyspace<Machine> {
        let process: SimulatedProcess = cluster.process(of: cluster.anyNode)
        let own: LoopKeyspace = on(process.id).onLoop
        let isOnNode: Bool = process.definition(of: name)?.machine == Machine.self
        return Keyspace(
            LoopKeyspace(own.table, own.caller) { [cluster] name in
                guard isOnNode else { return cluster.clientKeyspace(name) }
                return process.definition(of: name).map { _ in process.keyspace(name) }
            })
    }

    /// The keyspace as a client outside the cluster uses it.
    public var onClient: Keyspace<Machine> { typed(cluster.clientKeyspace(name)) }

    /// The same keyspace with the types of another version of its machine.
    package func ofVersion<Other: KeyedStateMachine>(_: Other.Type) -> SimulatedKeyspace<Other> {
        SimulatedKeyspace<Other>(name: name, routing: routing, settings: settings, cluster: cluster)
    }

    private func typed(_ keyspace: LoopKeyspace) -> Keyspace<Machine> {
        Keyspace(keyspace.table, keyspace.caller)
    }
}

/// Creates, splits and merges keyspaces as an operator would. Each change is proposed to the
/// directory, the group that holds the cluster's metadata. The directory records it as a *plan*,
/// which placement then executes step by step.
extension SimulatedCluster {
    /// How long the directory may take to accept a command, and a plan to end.
    private static let planTimeout = Duration.seconds(120)

    /// Opens a keyspace on all nodes, now and after each restart, and waits until placement has
    /// created its groups. They are called `accounts.1`, `accounts.2` and so on for a keyspace
    /// `accounts`.
    ///
    /// - Throws: `badRequest` for an illegal name or impossible borders, `conflict` if the keyspace
    ///   is open already.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ routing: KeyspaceRouting, settings: KeyspaceSettings = .init(),
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> SimulatedKeyspace<Machine> {
        try await open(KeyspaceDefinition(name, routing, settings: settings, make))
        let keyspace: GroupName = try GroupName(checking: name)
        _ = try await directory(until: now + SimulatedCluster.planTimeout) {
            $0.table.isReady(keyspace: keyspace)
        }
        return SimulatedKeyspace(name: name, routing: routing, settings: settings, cluster: self)
    }

    /// Changes how placement balances, splits and merges groups by itself.
    public func setPolicy(_ policy: PlacementPolicy) async throws(KraftError) {
        if let fault = policy.fault { throw KraftError(.badRequest, fault) }
        try await propose(.setPolicy(policy), until: now + SimulatedCluster.planTimeout)
    }

    /// Splits a group at a key, or in the middle of its data, and waits until that is done.
    ///
    /// - Returns: The name of the group that owns the keys from the split point on.
    /// - Throws: What a real cluster throws, or `conflict` if the plan has failed.
    @discardableResult
    public func split(_ group: String, at key: String? = nil) async throws(KraftError) -> String {
        let name = try GroupName(checking: group)
        var child = name
        try await execute { table throws(KraftError) in
            child = table.newName(besides: name, 0) ?? name
            let part = table.group(name)?.part?.with(keyFunction(of: name))
            let position = key.map {
                Array($0.utf8).withUnsafeBytes((part ?? KeyPart(noneOf: .key)).position(ofKey:))
            }
            guard position == nil || position != part?.borders.first else {
                throw KraftError(.conflict, "at: the group begins there already", group: name)
            }
            return .split(name, at: position, into: child)
        }
        return child.string
    }

    private func keyFunction(of group: GroupName) -> KeyFunction? {
        clientKeyspace(String(group.string.prefix { $0 != "." })).router.keyFunction
    }

    /// Gives all keys of a group to another one of its keyspace, and waits until that is done.
    ///
    /// - Throws: What a real cluster throws, or `conflict` if the plan has failed.
    public func merge(_ group: String, into other: String) async throws(KraftError) {
        let goal = Goal.merge(try GroupName(checking: group), into: try GroupName(checking: other))
        try await execute { _ throws(KraftError) in goal }
    }

    /// Begins a plan, and waits until it has ended.
    func execute(
        _ makeGoal: (DirectoryTable) throws(KraftError) -> Goal
    ) async throws(KraftError) {
        let deadline = now + SimulatedCluster.planTimeout
        let first = try await directory(until: deadline) { $0.table.group(.directory) != nil }
        let goal = try makeGoal(first.table)
        func plan(in directory: Directory) -> KraftDirectory.Plan? {
            directory.plans.first {
                $0.goal == goal && $0.id.rawValue > first.table.version.rawValue
            }
        }
        do throws(KraftError) { try await propose(.begin(goal), until: deadline) } catch {
            // An earlier attempt whose answer was lost may have begun the plan.
            guard plan(in: try await directory(until: deadline) { _ in true }) != nil else {
                throw error
            }
        }
        let last = try await directory(until: deadline) { plan(in: $0)?.isRunning == false }
        if case .failed(let reason)? = plan(in: last)?.outcome {
            throw KraftError(.conflict, "the plan to \(goal) has failed: \(reason)")
        }
    }

    /// Waits until the directory's state on its leader meets a condition, and returns that state.
    private func directory(
        until deadline: Duration, where holds: (Directory) -> Bool
    ) async throws(KraftError) -> Directory {
        while now < deadline, !Task.isCancelled {
            if let directory = self.directory, holds(directory) { return directory }
            await sleep(for: .milliseconds(20))
        }
        let dead = nodes.filter { !simulation.isRunning($0) }
        let reason = dead.isEmpty ? "" : "; these nodes are down: \(dead)"
        throw KraftError(.outcomeUnknown, "a change of the cluster isn't done in time\(reason)")
    }

    /// Proposes a command to the directory, and retries until it is answered or the deadline
    /// passes.
    private func propose(_ command: DirectoryCommand, until deadline: Duration)
        async throws(KraftError)
    {
        while true {
            _ = try await directory(until: deadline) { _ in true }
            do throws(KraftError) {
                return try await node(anyNode).cluster.propose(command, .seconds(1))
            } catch {
                if [.badRequest, .notFound, .conflict].contains(error.code) { throw error }
            }
            await sleep(for: .milliseconds(20))
        }
    }
}

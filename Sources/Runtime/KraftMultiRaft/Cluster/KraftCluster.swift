import KraftDirectory

@_exported import struct KraftDirectory.KeyspaceSettings
@_exported import struct KraftDirectory.PlacementPolicy

extension KraftMultiRaft {
    /// The calls that look at the whole cluster, or change its shape.
    public var cluster: KraftCluster { KraftCluster(kraft: self) }
}

/// The whole cluster, as seen from one of its nodes. Any node accepts any of these calls, and asks
/// others as needed.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for await step in try await kraft.cluster.drain(2).progress { print(step) }
/// ```
///
/// `timeout` is the time that a call may take, not its plan; nil means the configuration's
/// `requestTimeout`. Calls about placement throw `notImplemented` unless the cluster has
/// `KraftConfiguration.Placement.automatic`, and `unavailable` if its directory has no leader in time.
public struct KraftCluster: Sendable {
    let kraft: KraftMultiRaft

    func deadline(_ timeout: Duration?) -> ContinuousClock.Instant {
        .now + (timeout ?? kraft.configuration.requestTimeout)
    }

    /// Makes a call that begins a plan.
    func begin(
        _ call: ClusterCall, _ addressee: Addressee, _ timeout: Duration?
    ) async throws(KraftError) -> ClusterPlan {
        ClusterPlan(try await self.call(call, addressee, deadline(timeout)), of: self)
    }

    func propose(_ command: DirectoryCommand, _ timeout: Duration?) async throws(KraftError) {
        try await call(.propose(Coded(command)), .directory, deadline(timeout), answer: Bool.self)
    }

    // MARK: Nodes

    /// Moves everything away from a node, which then leaves the cluster. Repeating the call gives the
    /// same plan. Throws `conflict` if only this node has the data of some group.
    public func drain(_ node: NodeID, timeout: Duration? = nil) async throws(KraftError)
        -> ClusterPlan
    {
        var plan = try await begin(.drain(node), .directory, timeout)
        plan.emptiesOwnNode = node == kraft.node
        return plan
    }

    /// Moves leaders away from a node, and keeps its replicas for longer when it is down; or ends that.
    public func setMaintenance(
        of node: NodeID, _ isOn: Bool, timeout: Duration? = nil
    ) async throws(KraftError) {
        let deadline = deadline(timeout)
        try await call(.maintain(node, isOn), .directory, deadline, answer: Bool.self)
        // Afterwards this node's replica knows it, and shows it.
        _ = try? await DirectoryCalls(cluster: self, deadline: deadline).read()
    }

    // MARK: Replicas

    /// Spreads replicas and leaders, even if the policy doesn't.
    public func rebalance(timeout: Duration? = nil) async throws(KraftError) -> ClusterPlan {
        try await begin(.begin(Coded(.rebalance)), .directory, timeout)
    }

    /// Moves a replica to another node.
    public func migrate(
        _ group: String, from source: NodeID, to target: NodeID, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        let goal = Goal.migrate(try GroupName(checking: group), from: source, to: target)
        return try await begin(.begin(Coded(goal)), .directory, timeout)
    }

    /// Gives a group 1 to 8 replicas. Takes the place of an earlier such plan that hasn't ended.
    public func setCopies(
        of group: String, to count: Int, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        // Any larger number is refused like this one.
        let goal = Goal.copies(try GroupName(checking: group), min(count, 255))
        return try await begin(.begin(Coded(goal)), .directory, timeout)
    }

    /// Cancels the plan of `setCopies`, and returns its id; nil if there is none. The group keeps the
    /// replicas that it has.
    @discardableResult
    public func cancelCopies(
        of group: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan.ID? {
        try await call(.cancelCopies(group), .directory, deadline(timeout))
    }

    /// Like `KraftMultiRaft.changeMembers`, on any node. Placement keeps the resulting number of
    /// replicas. If the group has these members already, returns the plan that made it so.
    public func changeMembers(
        of group: String, add: [MembershipChange.Addition] = [], remove: [NodeID] = [],
        timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        try await change(
            try GroupName(checking: group), .init(add: add, remove: remove), setsCopies: true,
            timeout: timeout)
    }

    package func change(
        _ group: GroupName, _ change: MembershipChange, setsCopies: Bool, timeout: Duration?
    ) async throws(KraftError) -> ClusterPlan {
        let call = ClusterCall.change(Coded(.change(group, change)), setsCopies: setsCopies)
        return try await begin(call, .holder(group), timeout)
    }

    /// The replicas that are on their way to another node.
    public func migrations(timeout: Duration? = nil) async throws(KraftError) -> [Migration] {
        try await call(.migrations, .directory, deadline(timeout))
    }

    /// Gives up a migration that placement has begun by itself, and leaves the group's replicas where
    /// they are for ten minutes. Throws `conflict` if the group needs the migration.
    @discardableResult
    public func cancelMigration(
        of group: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan.ID {
        try await call(.cancelMigration(group), .directory, deadline(timeout))
    }

    /// Names the datacenter of a group's clients, where its leader then prefers to be; nil for none.
    public func setHome(
        of group: String, to datacenter: String?, timeout: Duration? = nil
    ) async throws(KraftError) {
        if let datacenter, !KraftConfiguration.isDatacenter(datacenter) {
            throw KraftError(.badRequest, KraftConfiguration.datacenterRule)
        }
        try await call(
            .home(group, datacenter ?? ""), .directory, deadline(timeout), answer: Bool.self)
    }

    // MARK: Keys

    /// Splits a group of a keyspace in two. The plan's `newGroup` gets this key and all behind it that the
    /// group owns. Returns when the split has taken effect, so it can't be cancelled.
    ///
    /// - `key`: nil for the median. In a keyspace that is divided by hashes, its hash is the border.
    /// - `name`: of the new group; nil for the old one's with another number.
    ///
    /// Throws `conflict`, and nothing has changed, if the group can't be split there.
    public func split(
        _ group: String, at key: String? = nil, into name: String? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        let call = ClusterCall.split(group, key: key.map { Array($0.utf8) }, into: name)
        return try await begin(call, .holder(try GroupName(checking: group)), timeout)
    }

    /// Gives all keys of a group to another one. With automatic placement the first group is then
    /// removed, and its name is free again.
    public func merge(
        _ giver: String, into receiver: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        try await give(nil, giver, receiver, timeout)
    }

    /// Gives what a group owns of these keys to another group of its keyspace.
    ///
    /// With automatic placement this goes on whichever node dies. Otherwise some node must have both
    /// groups, and the plan fails if that one restarts.
    public func move(
        _ part: KeyPart, from giver: String, to receiver: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        try await give(Coded(part), giver, receiver, timeout)
    }

    private func give(
        _ part: Coded<KeyPart>?, _ giver: String, _ receiver: String, _ timeout: Duration?
    ) async throws(KraftError) -> ClusterPlan {
        let name = try GroupName(checking: giver)
        guard giver != receiver else {
            throw KraftError(
                .conflict, "a group can't be merged with itself, or give itself keys", group: name)
        }
        guard await hasDirectory() else {
            return try await begin(
                .move(part: part, from: giver, to: receiver), .holder(name), timeout)
        }
        return try await begin(.give(part: part, from: giver, to: receiver), .directory, timeout)
    }

    /// Makes a group for some keys, a tenant's say, which it takes over from the groups that have them.
    ///
    /// - `name`: says which keyspace is meant: `accounts.7` is a group of `accounts`.
    /// - `part`: nil for a group that gets its keys later, by `move`.
    /// - `replicas`: where it begins; empty leaves that to placement.
    ///
    /// Throws `conflict` if the name is in use.
    public func createGroup(
        _ name: String, owning part: KeyPart?, replicas: [NodeID] = [], timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        guard try !GroupName(checking: name).isInternal,
            let keyspace = kraft.keyspaces.host(forGroup: name)?.table.name
        else {
            throw KraftError(.badRequest, "name: \(name) fits no keyspace that is open here")
        }
        let call = ClusterCall.create(
            name, keyspace: keyspace, part: part.map(Coded.init), replicas: replicas)
        return try await begin(call, .directory, timeout)
    }

    /// Deletes a group of a keyspace. A neighbour owns its keys afterwards, and its name is free again.
    /// Throws `conflict` while it holds data, and for the last group.
    public func deleteGroup(
        _ name: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        try await delete(name, .ifEmpty, deadline(timeout))
    }

    /// Like `deleteGroup`, for a group whose data is deleted first.
    ///
    /// - `discard`: called once nothing else is in the way. Returns false if it can't delete the data.
    package func deleteGroup(
        _ name: String, timeout: Duration, discard: () async throws -> Bool
    ) async throws(KraftError) -> ClusterPlan {
        let deadline = deadline(timeout)
        try await call(.delete(name, .trial), .directory, deadline, answer: ClusterPlan.Begun?.self)
        do {
            if try await discard() { return try await delete(name, .emptied, deadline) }
        } catch {
            throw KraftError(
                .outcomeUnknown, "the group stays, but may have lost its data: \(error)")
        }
        return try await delete(name, .ifEmpty, deadline)
    }

    private func delete(
        _ name: String, _ mode: ClusterCall.Deletion, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> ClusterPlan {
        try await begin(.delete(name, mode), .directory, deadline.timeLeft)
    }

    // MARK: Settings

    /// What the cluster should look like, and how fast it may change.
    public func policy(timeout: Duration? = nil) async throws(KraftError) -> PlacementPolicy {
        try await call(.policy, .directory, deadline(timeout), answer: Coded<PlacementPolicy>.self)
            .get()
    }

    /// Replaces the policy. Throws `badRequest` for a setting that makes no sense.
    public func setPolicy(
        _ policy: PlacementPolicy, timeout: Duration? = nil
    ) async throws(KraftError) {
        if let fault = policy.fault { throw KraftError(.badRequest, fault) }
        try await propose(.setPolicy(policy), timeout)
    }

    /// Replaces what a keyspace has in the place of the policy.
    public func setSettings(
        of keyspace: String, to settings: KeyspaceSettings, timeout: Duration? = nil
    ) async throws(KraftError) {
        if let fault = settings.fault { throw KraftError(.badRequest, fault) }
        try await propose(.setKeyspace(try GroupName(checking: keyspace), settings), timeout)
    }
}

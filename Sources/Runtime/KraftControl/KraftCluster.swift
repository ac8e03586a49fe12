import KraftDirectory

@_exported import struct KraftDirectory.KeyspaceSettings
@_exported import struct KraftDirectory.PlacementPolicy
@_exported import struct KraftDirectory.RebalanceLimits

/// Manages the whole cluster through one of its nodes. Any node accepts any of these calls, and
/// forwards it to other nodes as needed.
///
/// A change that takes time, such as a drain or a migration, returns a `ClusterPlan` as soon as the
/// change has begun. The plan continues without the caller, who can watch it, wait for it or cancel
/// it.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for await step in try await kraft.cluster.drain(2).progress { print(step) }
/// ```
///
/// `timeout` limits the call, not its plan; nil means the configuration's `requestTimeout`. Calls
/// about placement throw `notImplemented` unless the cluster has
/// `KraftConfiguration.Placement.automatic`, and `unavailable` if its directory has no leader in
/// time. The directory is the Raft group that places replicas, like PD in TiKV.
public struct KraftCluster: Sendable {
    package let kraft: any ClusterHost

    package init(_ host: any ClusterHost) { kraft = host }

    func deadline(_ timeout: Duration?) -> ContinuousClock.Instant {
        Environment.now + (timeout ?? kraft.configuration.requestTimeout)
    }

    /// Makes a call that begins a plan.
    func begin(
        _ call: ClusterCall, _ addressee: Addressee, _ timeout: Duration?
    ) async throws(KraftError) -> ClusterPlan {
        ClusterPlan(try await self.call(call, addressee, deadline(timeout)), of: self)
    }

    package func propose(_ command: DirectoryCommand, _ timeout: Duration?) async throws(KraftError)
    {
        try await call(.propose(Coded(command)), .directory, deadline(timeout), answer: Bool.self)
    }

    // MARK: Nodes

    /// Moves all replicas away from a node, which then leaves the cluster. Repeating the call gives
    /// the same plan.
    ///
    /// - Returns: The plan. Its `warnings` name the groups that will have too few replicas.
    /// - Throws: `conflict` if only that node has the data of some group.
    public func drain(_ node: NodeID, timeout: Duration? = nil) async throws(KraftError)
        -> ClusterPlan
    {
        var plan = try await begin(.drain(node), .directory, timeout)
        plan.emptiesOwnNode = node == kraft.node
        return plan
    }

    /// Turns a node's maintenance mode on or off. In this mode, placement moves leaders away from
    /// the node, and waits longer before it replaces the node's replicas when the node is down.
    public func setMaintenance(
        of node: NodeID, _ isOn: Bool, timeout: Duration? = nil
    ) async throws(KraftError) {
        let deadline = deadline(timeout)
        try await call(.maintain(node, isOn), .directory, deadline, answer: Bool.self)
        // Read the directory, so that this node's replica has the change when the call returns.
        _ = try? await DirectoryCalls(cluster: self, deadline: deadline).read()
    }

    // MARK: Replicas

    /// Spreads replicas and leaders evenly over the nodes, even if the policy doesn't ask for that.
    public func rebalance(timeout: Duration? = nil) async throws(KraftError) -> ClusterPlan {
        try await begin(.begin(Coded(.rebalance)), .directory, timeout)
    }

    /// Like `rebalance(timeout:)`, with limits that replace those of the policy until the plan ends.
    /// They hold for all migrations and leader transfers of that time.
    ///
    /// - Throws: `badRequest` for an invalid limit; `conflict` if a rebalancing is running already.
    public func rebalance(limits: RebalanceLimits, timeout: Duration? = nil)
        async throws(KraftError) -> ClusterPlan
    {
        guard limits != RebalanceLimits() else { return try await rebalance(timeout: timeout) }
        if let fault = limits.fault { throw KraftError(.badRequest, fault) }
        return try await begin(.rebalance(Coded(limits.command)), .directory, timeout)
    }

    /// Moves a group's replica from `source` to `target`.
    public func migrate(
        _ group: String, from source: NodeID, to target: NodeID, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        let goal = Goal.migrate(try GroupName(checking: group), from: source, to: target)
        return try await begin(.begin(Coded(goal)), .directory, timeout)
    }

    /// Sets a group's number of replicas, from 1 to 8. Replaces an earlier such plan that hasn't
    /// ended.
    public func setCopies(
        of group: String, to count: Int, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        // Clamping loses nothing: 255 is refused like any larger number.
        let goal = Goal.copies(try GroupName(checking: group), min(count, 255))
        return try await begin(.begin(Coded(goal)), .directory, timeout)
    }

    /// Cancels the plan of `setCopies`. The group keeps the replicas that it has.
    ///
    /// - Returns: The id of the cancelled plan; nil if there is no such plan.
    @discardableResult
    public func cancelCopies(
        of group: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan.ID? {
        try await call(.cancelCopies(group), .directory, deadline(timeout))
    }

    /// Begins a change of a group's members, with any number of additions and removals. New voters
    /// are learners until they have caught up. The change continues even if the leader changes.
    ///
    /// It works with manual placement too. Automatic placement keeps the resulting number of
    /// replicas. If the group has these members already, returns the plan that made it so.
    ///
    /// - Throws: `conflict` while another change is in progress, or if no majority of the resulting
    ///   voters is alive and current; `badRequest` if the change doesn't fit the members or names a
    ///   node outside the cluster; `unavailable` if there is no leader; `outcomeUnknown` if the
    ///   leader was lost meanwhile.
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

    /// Cancels a migration that placement has begun by itself. Placement then leaves the group's
    /// replicas where they are for ten minutes.
    ///
    /// - Returns: The id of the cancelled membership change.
    /// - Throws: `conflict` if the group needs the migration; `notFound` if there is no such
    ///   migration.
    @discardableResult
    public func cancelMigration(
        of group: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan.ID {
        try await call(.cancelMigration(group), .directory, deadline(timeout))
    }

    /// Sets the datacenter that a group's leader prefers, usually that of the group's clients. Nil
    /// removes the preference.
    public func setHome(
        of group: String, to datacenter: String?, timeout: Duration? = nil
    ) async throws(KraftError) {
        if let datacenter, !ControlConfiguration.isDatacenter(datacenter) {
            throw KraftError(.badRequest, ControlConfiguration.datacenterRule)
        }
        try await call(
            .home(group, datacenter ?? ""), .directory, deadline(timeout), answer: Bool.self)
    }

    // MARK: Keys

    /// Splits a group of a keyspace in two. The plan's `newGroup` gets `key` and all later keys
    /// that the group owns. Returns when the split has taken effect, so the split can't be
    /// cancelled.
    ///
    /// - Parameter group: The group to split.
    /// - Parameter key: The child's first key; nil for the median. In a keyspace that is divided by
    ///   hashes, the hash of this key is the border.
    /// - Parameter name: The child's name; nil for the parent's name with a further number.
    /// - Parameter timeout: How long the call may take.
    ///
    /// - Throws: `conflict` if the group can't be split there. Then nothing has changed.
    public func split(
        _ group: String, at key: String? = nil, into name: String? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        try await split(group, at: key, into: name, force: false, timeout: timeout)
    }

    /// Like `split(_:at:into:timeout:)`. `force` counts only until all nodes are upgraded: the split
    /// may then part keys that one command has used together, and such commands are refused afterwards.
    /// A border inside a partition is refused all the same.
    public func split(
        _ group: String, at key: String?, into name: String? = nil, force: Bool,
        timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        let call = ClusterCall.split(
            group, key: key.map { Array($0.utf8) }, into: name, force: force ? true : nil)
        return try await begin(call, .holder(try GroupName(checking: group)), timeout)
    }

    /// Moves all keys of `giver` to `receiver`. With automatic placement, `giver` is then removed,
    /// and its name is free again.
    public func merge(
        _ giver: String, into receiver: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        try await give(nil, giver, receiver, timeout)
    }

    /// Moves the keys in `part` that `giver` owns to another group of the same keyspace.
    ///
    /// With automatic placement, the plan survives the loss of any node. Otherwise some node must
    /// have both groups, and the plan fails if that node restarts.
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

    /// Creates a group for certain keys, such as those of one tenant. The group takes the keys over
    /// from their current owners.
    ///
    /// - Parameter name: The group's name, which also selects the keyspace: `accounts.7` is a group
    ///   of `accounts`.
    /// - Parameter part: The keys; nil for a group that gets its keys later, by `move`.
    /// - Parameter replicas: The nodes of the first replicas; empty leaves the choice to placement.
    /// - Parameter timeout: How long the call may take.
    /// - Throws: `conflict` if the name is in use, or `part` would divide a partition or keys that one
    ///   call has used; `badRequest` if the name fits no keyspace that
    ///   is open on this node.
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

    /// Deletes an empty group of a keyspace, or a group that was given to `place` with all its data.
    /// Another group of the keyspace owns the group's keys afterwards. The name is free again.
    ///
    /// - Returns: The plan. That of a placed group is done when all living nodes have deleted their
    ///   replicas. The other nodes delete theirs when they return.
    /// - Throws: `conflict` while a keyspace's group holds data, and for its last group.
    public func deleteGroup(
        _ name: String, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        let deadline = deadline(timeout)
        do throws(KraftError) { return try await delete(name, .ifEmpty, deadline) } catch {
            guard error.code == .conflict, await isPlaced(name, until: deadline) else {
                throw error
            }
            return try await delete(name, .emptied, deadline)
        }
    }

    /// Like `deleteGroup`, for a group whose data is deleted first.
    ///
    /// - `discard`: called once nothing else is in the way. Returns false if it can't delete the
    ///   data.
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

    /// The placement policy: what the cluster should look like, and how fast it may change.
    public func policy(timeout: Duration? = nil) async throws(KraftError) -> PlacementPolicy {
        try await call(.policy, .directory, deadline(timeout), answer: Coded<PlacementPolicy>.self)
            .get()
    }

    /// Replaces the placement policy.
    ///
    /// - Throws: `badRequest` for an invalid setting.
    public func setPolicy(
        _ policy: PlacementPolicy, timeout: Duration? = nil
    ) async throws(KraftError) {
        if let fault = policy.fault { throw KraftError(.badRequest, fault) }
        try await propose(.setPolicy(policy), timeout)
    }

    /// Replaces a keyspace's own settings, which override the placement policy.
    ///
    /// - Throws: `badRequest` for an invalid setting.
    public func setSettings(
        of keyspace: String, to settings: KeyspaceSettings, timeout: Duration? = nil
    ) async throws(KraftError) {
        if let fault = settings.fault { throw KraftError(.badRequest, fault) }
        try await propose(.setKeyspace(try GroupName(checking: keyspace), settings), timeout)
    }
}

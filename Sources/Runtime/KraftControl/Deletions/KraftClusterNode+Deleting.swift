import KraftDirectory

/// Deletes keyspaces. With a directory, a call only begins a plan and waits for it. So the deletion
/// goes on whatever happens to the caller. See docs/decisions/0044-conductor.md.
extension KraftClusterNode {
    /// Deletes a keyspace with all its data, on all nodes. Requests to the keyspace then throw
    /// `notFound`. Opening it again, even after a restart, waits for the deletion and creates an
    /// empty keyspace. Needs automatic placement.
    ///
    /// First the groups stop taking writes, and finish the transactions that they share with other
    /// keyspaces. For this step the keyspace must be open on this node, and all its groups must
    /// answer. The call then waits a few seconds at most for the plan to end. The plan can't be
    /// cancelled.
    ///
    /// - Parameter name: The keyspace to delete.
    /// - Parameter force: Skips the first step. Unfinished transactions may then be undone in other
    ///   keyspaces. If most voters of a group are silent, the name can't be used again until they
    ///   have returned, or have left the cluster.
    /// - Parameter timeout: How long to wait for the plan to begin, and for the first step.
    /// - Returns: The plan that deletes the groups.
    /// - Throws: `outcomeUnknown` if the first step isn't done in time, or the directory stops answering.
    ///   A plan that has begun goes on by itself. It may not have begun, so call this again.
    public func deleteKeyspace(
        _ name: String, force: Bool = false, timeout: Duration? = nil
    ) async throws(KraftError) -> ClusterPlan {
        let keyspace = try GroupName(checking: name)
        let deadline = cluster.deadline(timeout)
        if !force {
            try await cluster.call(
                .check(Coded(.deleteKeyspace(keyspace))), .directory, deadline, answer: Bool.self)
            try await openIfInFamily(name, deadline)
            guard keyspaces.host(named: name) != nil else {
                throw KraftError(.conflict, "\(name) isn't open on this node: open it, or force it")
            }
        }
        let plan: ClusterPlan = try await beginDeletion(of: keyspace, isForced: force, deadline)
        let announced: ContinuousClock.Instant = Environment.now + announcementTime
        if force {
            try await awaitAnnouncement(of: keyspace, plan)
        } else {
            // Sealed groups acknowledge no write, whichever nodes have heard of the deletion.
            try await awaitSeal(of: keyspace, plan, max(deadline, announced))
            try await awaitDeletion(of: keyspace, plan, announced)
        }
        return plan
    }

    /// Deletes a keyspace, with automatic or manual placement. The keyspace must share no
    /// transactions with other keyspaces.
    ///
    /// Every node makes this call, and may repeat it. Without a directory, each node deletes its
    /// own replicas, and the name must not be used again.
    ///
    /// With a directory, the first call is a forced `deleteKeyspace`. For a minute after a deletion has
    /// closed the keyspace on a node, a call there spares a keyspace that other nodes have created
    /// meanwhile, unless the node has opened it too.
    public func discardKeyspace(_ name: String) async throws(KraftError) {
        let keyspace = try GroupName(checking: name)
        guard let plan = try await beginDiscarding(name) else {
            try await awaitDeletion(of: keyspace, nil, Environment.now + announcementTime)
            return
        }
        try await awaitAnnouncement(of: keyspace, plan)
    }

    /// Like `discardKeyspace`, but doesn't wait for the plan. Returns nil if none is needed.
    package func beginDiscarding(_ name: String) async throws(KraftError) -> ClusterPlan? {
        let table = try KeyspaceTable(name, .hash(groups: 1))
        let keyspace = try GroupName(checking: name)
        guard await cluster.hasDirectory() else {
            try await discardReplicas(of: table, keyspace)
            return nil
        }
        try await waitUntilStarted()
        let deadline = cluster.deadline(nil)
        try await agent.awaitFreshTable(until: deadline)
        let known: DirectoryTable = agent.table
        guard known.version > Epoch(0) else {
            throw KraftError(.unavailable, "the directory doesn't answer", group: .directory)
        }
        let isOpen: Bool = keyspaces.host(named: name) != nil
        guard isOpen || !host.control.deletions.hasLost(keyspace) else {
            if known.keyspace(keyspace) != nil, known.deletion(of: keyspace) == nil {
                logger.warning(
                    "the keyspace stays, because other nodes have created it again: deleteKeyspace deletes it",
                    metadata: ["keyspace": "\(name)"])
            }
            return nil
        }
        do throws(KraftError) {
            // This node may have missed a deletion, and then means the keyspace that it has open.
            let firstEpoch: Epoch? = isOpen ? known.keyspace(keyspace)?.firstEpoch : nil
            return try await beginDeletion(of: keyspace, firstEpoch, isForced: true, deadline)
        } catch {
            guard error.code == .notFound else { throw error }
            await closeDeleted(keyspace)
            return nil
        }
    }

    /// Deletes this node's replicas of a keyspace, in a cluster without a directory.
    private func discardReplicas(of table: KeyspaceTable, _ name: GroupName)
        async throws(KraftError)
    {
        await forgetKeyspace(name)
        // A group of another keyspace may have been given such a name.
        await learnClaims(in: keyspaces.adopted)
        for group in await groups(near: table)
        where table.contains(group.name) && keyspaces.table(of: group.name) == nil {
            try await removeGroup(group.name, group.id, isReplaced: false)
        }
    }

    private func beginDeletion(
        of name: GroupName, _ firstEpoch: Epoch? = nil, isForced: Bool,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> ClusterPlan {
        try await waitUntilStarted()
        let command = DeletionCommand.begin(name, firstEpoch: firstEpoch, isForced: isForced)
        return try await cluster.begin(.deletion(Coded(command)), .directory, deadline.timeLeft)
    }

    private func awaitSeal(
        of name: GroupName, _ plan: ClusterPlan, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        // The nodes that hold the first group seal too, but they may be down, or slow to hear of the plan.
        try await awaitDeletion(of: name, plan, deadline, while: [])
        let table: DirectoryTable = agent.table
        if let deletion = table.deletion(of: name), deletion.stage == .sealing {
            Environment.spawn {
                try? await seal(for: deletion, below: table.epochLimit(of: deletion))
            }
        }
        guard try await !awaitDeletion(of: name, plan, deadline, while: [.sealing]) else { return }
        throw KraftError(
            .outcomeUnknown,
            "the groups of \(name) aren't sealed yet. The deletion goes on by itself, as plan "
                + "\(plan.id). If a group is lost for good, force it")
    }

    /// Waits until a forced deletion is over, or until all nodes that reach the directory have heard of it.
    /// Until then, an opening might return the keyspace that is being deleted.
    private func awaitAnnouncement(of name: GroupName, _ plan: ClusterPlan) async throws(KraftError)
    {
        if try await awaitDeletion(of: name, plan, Environment.now + announcementTime) { return }
        let deadline: ContinuousClock.Instant = cluster.deadline(nil)
        guard (try? await plan.status(timeout: deadline.timeLeft)) != nil,
            try await awaitDeletion(of: name, plan, deadline, while: [])
        else {
            throw KraftError(
                .outcomeUnknown,
                "the directory doesn't answer, so nodes may still serve \(name). The deletion goes on "
                    + "by itself, as plan \(plan.id)")
        }
    }

    /// This long after a deletion has begun, no node has a lease on an earlier table.
    private var announcementTime: Duration {
        extended(Duration(NodeAgent.tableLease) + .seconds(1))
    }

    /// Waits until this node has acted on a table in which the plan's deletion is at none of these
    /// stages. Returns whether it has. Without a plan, any deletion of the keyspace counts.
    @discardableResult
    private func awaitDeletion(
        of name: GroupName, _ plan: ClusterPlan?, _ deadline: ContinuousClock.Instant,
        while stages: [Deletion.Stage] = [.sealing, .sealed, .forced]
    ) async throws(KraftError) -> Bool {
        let id: PlanID? = if case .directory(let id)? = plan?.id.form { id } else { nil }
        agent.hurry()
        do throws(KraftError) {
            return try await agent.wait(until: deadline) { state in
                guard state.learned.version.rawValue >= id?.rawValue ?? 0 else { return false }
                guard let deletion = state.learned.deletion(of: name) else { return true }
                return deletion.plan != id ?? deletion.plan || !stages.contains(deletion.stage)
            }
        } catch { throw KraftError(.outcomeUnknown, "the deletion of \(name) goes on by itself") }
    }
}

extension DirectoryCalls {
    /// Answers `ClusterCall.deletion`.
    func advance(_ command: DeletionCommand) async throws(KraftError) -> ClusterPlan.Begun {
        let version: Epoch
        do throws(KraftError) {
            version = try await propose(entry: ByteWriter.bytes(of: command) ?? [])
        } catch {
            guard error.code == .notFound, let other = command.forWaitingKeyspace,
                try await isWaiting(keyspace: command.keyspace)
            else { throw error }
            return try await advance(other)
        }
        // The command has taken effect, so no error may say otherwise.
        let plans: [Plan] = (try? await read()).map { Array($0.plans) } ?? []
        let goal = Goal.deleteKeyspace(command.keyspace)
        guard
            let plan = plans.last(where: { $0.goal == goal && $0.id.rawValue <= version.rawValue })
        else {
            throw KraftError(
                .outcomeUnknown, "the deletion of \(command.keyspace) goes on by itself")
        }
        return .init(id: .init(.directory(plan.id)))
    }

    /// Whether a keyspace waits for nodes to open it, and can be deleted all the same.
    func isWaiting(keyspace: GroupName) async throws(KraftError) -> Bool {
        let office: NodeAgent.Office = try await office()
        return office.directory.isWaiting(keyspace: keyspace, office.scheduler.reports)
    }

    /// Answers `ClusterCall.holdouts`.
    func holdouts(of keyspace: GroupName) async throws(KraftError) -> [NodeID] {
        let office: NodeAgent.Office = try await office()
        return office.directory.table.deletion(of: keyspace).map {
            office.directory.holdouts(of: $0, office.scheduler.reports)
        } ?? []
    }
}

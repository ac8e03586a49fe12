import KraftDirectory

/// Deletes groups that the program has given to `KraftCluster.place`.
///
/// One command removes such a group from the directory's table, and leaves a tombstone. Each node agent
/// deletes its replica when it sees the tombstone. So the group needs no quorum, and no stored plan.
extension KraftCluster {
    /// Whether the directory lists a placed group of this name.
    package func isPlaced(_ name: String, until deadline: ContinuousClock.Instant) async -> Bool {
        await kraft.agent.catchUp(until: deadline)
        return GroupName(name).flatMap(kraft.agent.table.group)?.isPlacedByProgram == true
    }

    /// The deletion runs while a living node has a replica. `isFinal` forbids asking other nodes.
    func status(
        ofRemoval name: GroupName, _ id: GroupID, isFinal: Bool,
        _ deadline: ContinuousClock.Instant
    ) async -> ClusterPlan.Status {
        let plan = ClusterPlan.ID(.removal(name, id))
        let status = ClusterPlan.Status(plan, kind: "delete_group", group: name, step: "cleanup")
        @Sendable func waiting(for node: NodeID) -> ClusterPlan.Status {
            status.running(nil, waitsFor: "node \(node) to delete its replica")
        }
        if (try? await kraft.status(of: name.string))?.id == id {
            kraft.agent.hurry()
            return waiting(for: kraft.node)
        }
        let end: ContinuousClock.Instant = deadline - deadline.timeLeft / 2
        let others: [NodeID] = isFinal ? [] : await kraft.livingPeers()
        let answers: [ClusterPlan.Status?] = await others.mapAtOnce { node in
            do throws(KraftError) {
                return try await self.attempt(.status(plan, isFinal: true), .node(node), end)
            } catch { return waiting(for: node) }
        }
        return answers.compactMap(\.self).first { $0.state == .running } ?? status.ended(.done)
    }
}

extension KraftClusterNode {
    /// Releases what `place` has stored for the groups that a newer table has removed. The next group of
    /// such a name may have another state machine, or may not be placed.
    func forgetPlacedGroups(removedIn table: DirectoryTable, after old: DirectoryTable) async {
        for name in table.differences(from: old).groups {
            guard let group = old.group(name), group.isPlacedByProgram, table.isRemoved(group.id)
            else { continue }
            agent.state.withLock { $0.placed[name] = nil }
            _ = await host.adapters?.run { $0.host.machines.remove(for: name.string) }
            host.control.soleVoters.note(nil, of: name)
            if host.control.soleVoters.forget(name) { await retractSoleVoter(note: name) }
        }
    }

    /// Removes a placed group from the directory, if all its voters have called `removeGroup`. A voter
    /// that merely lacks a replica doesn't count, because it may have lost its data folder.
    func unlist(ifRemovedByAll group: GroupStatus, on adapter: AdapterControl) async {
        let name: GroupName = group.name
        guard
            agent.table.group(name)?.isPlacedByProgram
                ?? agent.state.withLock({ $0.placed[name] != nil }),
            await cluster.isPlaced(name.string, until: cluster.deadline(nil)),
            agent.table.group(name)?.id == group.id, group.voters.contains(node)
        else { return }
        for voter in group.voters where voter != node {
            let told: [ReusedName]? = await ask(voter, about: [name]) {
                .reusedNames($0, adapter: adapter.name)
            }
            guard let state = told?.first, state.id == nil, state.incarnation > group.incarnation
            else { return }
        }
        do throws(KraftError) { try await cluster.propose(.removeGroup(name, group.id), nil) } catch
        {
            logger.warning(
                "the directory may still list a removed group: call cluster.deleteGroup",
                metadata: ["group": "\(name)", "reason": "\(error.message)"])
        }
    }

    // MARK: Using the name again

    /// Keeps `createGroup` from opening the replica of a group whose deletion this node has missed. While
    /// the directory doesn't answer, a node opens what it has.
    func deleteReplicas(
        ofDeletedGroups names: [GroupName], voters: [NodeID], on adapter: AdapterControl
    ) async throws(KraftError) {
        guard await cluster.hasDirectory() else { return }
        let deadline: ContinuousClock.Instant = cluster.deadline(nil)
        if agent.table.version == Epoch(0) {
            let isFirstUse: Bool? = await adapter.inspect { engine in
                names.allSatisfy { engine.hasNeverHeld($0, voters: voters) }
            }
            guard isFirstUse == false, await !connectedPeers().isEmpty else { return }
            try await agent.awaitFirstTable(until: deadline)
        }
        let known: DirectoryTable = agent.table
        if names.contains(where: { known.group($0)?.isPlacedByProgram == true }) {
            await agent.catchUp(until: deadline)
        }
        let table: DirectoryTable = agent.table
        for name in names where table.wasRemoved(name) {
            guard let own = try? await status(of: name.string), own.owned == nil,
                table.isRemoved(own.id)
            else { continue }
            do throws(KraftError) { try await removeGroup(name, own.id, isReplaced: true) } catch {
                // The node agent deletes the replica too.
                guard error.code == .notFound else { throw error }
            }
        }
    }

    /// Keeps `createGroup` from making a group with the id of a deleted one, which the node agent would delete.
    func skipDeletedIncarnations(
        of names: [GroupName], voters: [NodeID], on adapter: AdapterControl
    )
        async throws(KraftError)
    {
        let table: DirectoryTable = agent.table
        let reused: [GroupName] = names.filter(table.wasRemoved)
        guard !reused.isEmpty else { return }
        try await adapter.change { engine, _ in
            for name in reused where engine.slot(of: name) == nil {
                var next: UInt64 = engine.nextIncarnation(of: name)
                while let id = Engine.firstID(of: name, voters: voters, incarnation: next),
                    table.isRemoved(id)
                { next += 1 }
                engine.raiseNextIncarnation(of: name, to: next)
            }
        }
    }
}

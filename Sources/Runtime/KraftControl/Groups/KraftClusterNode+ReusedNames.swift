import KraftDirectory

/// What a node knows about a name whose first group is gone.
struct ReusedName: Codable, Sendable {
    var name: String
    /// That of the node's replica, or else of the group that it would create.
    var incarnation: UInt64
    /// Nil if the node has no replica.
    var id: UInt64?
    var members: [NodeID] = []
}

/// Lets `createGroup` catch up with groups that were removed and created again while this node was away.
extension KraftClusterNode {
    /// Makes sure that this node opens the present group of each name. Its replica of an earlier one is
    /// deleted if a majority of that group's voters has removed it.
    ///
    /// - Throws: `conflict` if only half have, or the present group doesn't have this node; `unavailable` if it began with other
    ///   voters, and this node doesn't get its replica in time.
    func followReusedNames(_ names: [GroupName], voters: [NodeID], on adapter: AdapterControl)
        async throws(KraftError)
    {
        // A group with a leader wasn't removed by a majority.
        let doubted: [GroupName] =
            await adapter.inspect { engine in
                names.filter { name in
                    guard let slot = engine.slot(of: name) else { return voters.count > 1 }
                    return engine.isSuperseded(slot)
                        || engine.leader(of: slot).node.isNone && voters.count > 1
                }
            } ?? []
        guard !doubted.isEmpty else { return }
        let peers: [NodeID] = await connectedPeers()
        let answers: [[ReusedName]?] = await peers.mapAtOnce { peer in
            await self.ask(peer, about: doubted) { .reusedNames($0, adapter: adapter.name) }
        }
        var known: [String: [(node: NodeID, state: ReusedName)]] = [:]
        if answers.contains(where: { $0?.isEmpty == false }), await cluster.hasDirectory() {
            try await agent.awaitFirstTable(until: cluster.deadline(nil))
        }
        let table: DirectoryTable = agent.table
        for (peer, answer) in zip(peers, answers) {
            for var state in answer ?? [] {
                // The peer is about to delete this replica.
                if let id = state.id, table.isRemoved(GroupID(id)) {
                    state = ReusedName(name: state.name, incarnation: state.incarnation + 1)
                }
                known[state.name, default: []].append((peer, state))
            }
        }
        for name in doubted {
            if let others = known[name.string] {
                try await follow(name, others, voters: voters, on: adapter)
            }
        }
    }

    private func follow(
        _ name: GroupName, _ others: [(node: NodeID, state: ReusedName)], voters: [NodeID],
        on adapter: AdapterControl
    ) async throws(KraftError) {
        let latest: UInt64? = others.map(\.state.incarnation).max()
        guard
            let present = others.first(where: {
                $0.state.incarnation == latest && $0.state.id != nil
            })?.state
        else {
            // Placement may have moved a deleted group away from this node, which then has no tombstone of it.
            guard let latest, agent.table.wasRemoved(name) else { return }
            return try await adapter.change { engine, _ in
                if engine.slot(of: name) == nil {
                    engine.raiseNextIncarnation(of: name, to: latest)
                }
            }
        }
        let isMember: Bool = present.members.contains(node)
        if let own = try? await status(of: name.string) {
            let removers: Int = others.count {
                own.voters.contains($0.node) && $0.state.incarnation > own.incarnation
            }
            guard 2 * removers >= max(1, own.voters.count) else { return }
            guard isMember, 2 * removers > own.voters.count else {
                throw KraftError(
                    .conflict,
                    "the group was removed, and created again on the nodes \(present.members): call removeGroup here",
                    group: name)
            }
            do throws(KraftError) { try await removeGroup(name, own.id, isReplaced: true) } catch {
                guard error.code == .notFound else { throw error }
            }
            logger.notice(
                "a group that was removed is deleted here", metadata: ["group": "\(name)"])
        }
        guard isMember,
            await adapter.inspect({ $0.nextIncarnation(of: name) <= present.incarnation }) == true
        else { return }
        guard
            Engine.firstID(of: name, voters: voters, incarnation: present.incarnation)?.rawValue
                == present.id
        else {
            return try await awaitInvitation(to: name, on: adapter)
        }
        try await adapter.change { engine, _ in
            engine.raiseNextIncarnation(of: name, to: present.incarnation)
        }
    }

    private func awaitInvitation(to name: GroupName, on adapter: AdapterControl)
        async throws(KraftError)
    {
        let isHere: Bool = await Backoff().poll(until: cluster.deadline(nil)) {
            await adapter.inspect { $0.slot(of: name) != nil } == true
        }
        guard isHere else { throw .awaitsReplica(name) }
    }

    /// Answers another node's `followReusedNames`.
    func reusedNames(among names: [String], adapter: String?) async -> [ReusedName] {
        let found: [ReusedName]? = try? await self.adapter(named: adapter).inspect { engine in
            names.compactMap { GroupName($0) }.map { name in
                guard let status = engine.slot(of: name).map({ engine.status(of: $0) }) else {
                    return ReusedName(
                        name: name.string, incarnation: engine.nextIncarnation(of: name))
                }
                return ReusedName(
                    name: name.string, incarnation: status.incarnation, id: status.id.rawValue,
                    members: status.members.map(\.node))
            }
        }
        return found?.filter { $0.incarnation > 1 } ?? []
    }
}

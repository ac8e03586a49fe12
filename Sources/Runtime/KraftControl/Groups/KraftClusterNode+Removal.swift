import KraftDirectory

/// What a node has to do with a group that another node is about to remove.
struct RemovalConcerns: Codable, Sendable {
    /// The node has another group of that name.
    var hasTwin: Bool
    /// The leaders of its groups that are handing keys to that group, as it knows them.
    var givers: [NodeID]
    /// Its groups of the same keyspace that know their keys.
    var siblings: [String]
}

/// Removes replicas from this node, unless keys would be left without an owner.
extension KraftClusterNode {
    /// Removes a group from this node. A new group with this name will have another id. The
    /// directory forgets a placed group once all its voters have removed it.
    ///
    /// - Throws: `conflict` if the group is the only owner of some keys of a keyspace, or keys
    /// are on their way to or from it; `unavailable` if only a node that doesn't answer can tell.
    public func removeGroup(_ name: String) async throws(KraftError) {
        let name: GroupName = try GroupName(checking: name)
        let group: GroupStatus? = try? await status(of: name.string)
        if let group { try await checkRemoval(of: group) }
        let adapter: AdapterControl = try await adapter(of: name)
        try await removeGroup(name, nil, isReplaced: false)
        host.control.soleVoters.note(nil, of: name)
        guard let group else { return }
        await retractSoleVoter(of: group)
        await unlist(ifRemovedByAll: group, on: adapter)
    }

    private func checkRemoval(of group: GroupStatus) async throws(KraftError) {
        let (name, keyspace): (GroupName, String?) = (
            group.name, await keyspace(dependingOn: group)
        )
        guard keyspace != nil || group.owned != nil else { return }
        let asked: [NodeID] = await connectedPeers()
        let concerns: [RemovalConcerns?] = await asked.mapAtOnce {
            try? await self.cluster.attempt(
                .removal(name.string, id: group.id.rawValue), .node($0),
                Environment.now + self.extended(.seconds(1))) as RemovalConcerns
        }
        let heard: [NodeID] = [node] + zip(asked, concerns).filter { $1 != nil }.map(\.0)
        // A follower may not know yet that the hand-over has ended, so its leader's word counts if there is one.
        for (peer, answer) in zip(asked, concerns)
        where answer?.givers.contains(where: { $0 == peer || !heard.contains($0) }) == true {
            throw KraftError(.conflict, "keys are on their way to the group", group: name)
        }
        guard !concerns.contains(where: { $0?.hasTwin == true }) else { return }
        if let keyspace {
            throw KraftError(
                .conflict,
                "keys of \(keyspace) would lose their only owner. Use cluster.merge or cluster.deleteGroup for the group, "
                    + "changeMembers for this replica, or discardKeyspace for all of \(keyspace)",
                group: name)
        }
        // Keys move through a node that has both groups.
        guard group.state != .divided, let table = keyspaces.table(of: name),
            let silent = await peers().first(where: { peer in
                !peer.hasLeft && !heard.contains(peer.node)
                    && group.members.contains { $0.node == peer.node }
            })
        else { return }
        let known = Set(
            await self.concerns(about: name, group.id).siblings
                + concerns.flatMap { $0?.siblings ?? [] })
        if let giver = table.claims.first(where: { !known.contains($0.group.string) }) {
            throw KraftError(
                .unavailable,
                "node \(silent.node) doesn't tell whether \(giver.group) is handing keys to the group",
                group: name)
        }
    }

    /// Answers another node's `checkRemoval`.
    func concerns(about name: GroupName, _ id: GroupID) async -> RemovalConcerns {
        let groups: [GroupStatus] = await status().groups
        let table: KeyspaceTable? = keyspaces.table(of: name)
        return RemovalConcerns(
            hasTwin: groups.contains { $0.name == name && $0.id != id },
            givers: groups.filter { $0.handsOver?.to == id }.map(\.leader),
            siblings: groups.filter { $0.role != .witness && table?.contains($0.name) == true }.map(
                \.name.string))
    }

    /// The keyspace that has keys in this node's replica of a group, and in no other group.
    private func keyspace(dependingOn status: GroupStatus) async -> String? {
        let name: GroupName = status.name
        guard status.state != .divided else { return nil }
        // This also lists an emptied group that the routing has dropped, for the caller's further checks.
        await learnClaims(near: name)
        guard status.owned?.isEmpty != true else { return nil }
        if let hosted = keyspaces.host(forGroup: name.string), hosted.table.contains(name) {
            let isOwner: Bool =
                hosted.table.router.part(of: name).map { !$0.isEmpty }
                ?? (hosted.table.router.epoch(of: name) != nil)
            let isOnItsAdapter: Bool =
                (try? await adapter(of: name).host.adapterIndex) == hosted.adapterIndex
            return isOwner && isOnItsAdapter ? hosted.table.name : nil
        }
        if let listed = agent.table.group(name) {
            return listed.id == status.id ? listed.keyspace?.string : nil
        }
        // The keyspace may not be open yet.
        guard let named = name.keyspaceInName, keyspaces.table(named: named.string) == nil,
            await host.description(of: named) != nil
        else { return nil }
        return named.string
    }

    /// Removes this node's replica of a group, open or not.
    ///
    /// - Parameter id: A later group with the same name has another id, and is left alone.
    /// - Parameter epoch: The epoch at which the replica was observed. If the replica's keys have
    ///   changed since, the replica stays and the call throws `conflict`.
    package func removeGroup(
        _ name: GroupName, _ id: GroupID?, at epoch: Epoch? = nil, isReplaced: Bool
    ) async throws(KraftError) {
        let adapter: AdapterControl = try await adapter(of: name)
        try await adapter.request(about: name) { token throws(KraftError) in
            let slot: GroupSlot = try adapter.slot(of: name)
            let status: GroupStatus = adapter.host.inspect { $0.status(of: slot) }
            guard id ?? status.id == status.id else { throw .noSuchGroup(name) }
            guard epoch ?? status.epoch == status.epoch else {
                throw KraftError(.conflict, "the group's keys have changed", group: name)
            }
            guard adapter.host.inspect({ $0.mayRemove(slot, isReplaced: isReplaced) }) else {
                throw KraftError(
                    .conflict,
                    "the group's last split isn't over, or keys are on their way to or from it",
                    group: name)
            }
            try adapter.host.remove(slot, isReplaced: isReplaced, token: token)
        }
    }

}

/// A group that is in use on a node, as that node describes it to one that is about to create it.
struct ExistingGroup: Codable, Sendable {
    /// The most names in one question to another node.
    fileprivate static let namesPerCall: Int = 4_096

    var name: String
    var id: UInt64
    var members: [NodeID]
    /// Whether the replica's log has anything but the empty entry of each term.
    var isUsed: Bool
    var hasEntries: Bool
}

/// Keeps `createGroup` from founding a second group of a name.
///
/// A group's id comes from its first voters. If a program's `voters` or `peers` are edited, a node that
/// lacks the group would create another, empty one. Both would stop serving if they met, and otherwise
/// the empty one would serve.
extension KraftClusterNode {
    /// Asks the other nodes whether they use groups of these names that began with other voters. Only
    /// the nodes that are alive are heard.
    ///
    /// - Throws: `conflict` if there is such a group, and a second one could get a majority without its
    ///   members; `unavailable` if this node is a member, but doesn't get its replica in time.
    package func checkFirstVoters(
        _ voters: [NodeID]?, of names: [GroupName], _ options: GroupOptions
    ) async throws(KraftError) {
        guard let first = names.first else { return }
        let adapter: AdapterControl = try await adapter(named: options.adapter)
        try await untilGroupsMayBeCreated(first)
        let voters: [NodeID] = voters ?? adapter.nodes
        guard voters.contains(node) else { return }
        try await deleteReplicas(ofDeletedGroups: names, voters: voters, on: adapter)
        try await followReusedNames(names, voters: voters, on: adapter)
        try await skipDeletedIncarnations(of: names, voters: voters, on: adapter)
        @Sendable func lacking(among names: [GroupName]) async -> [GroupName] {
            await adapter.inspect { engine in
                names.filter { engine.hasNeverHeld($0, voters: voters) }
            } ?? []
        }
        let missing: [GroupName] = await lacking(among: names)
        guard !missing.isEmpty else { return }
        let found: [[ExistingGroup]] = await connectedPeers().mapAtOnce {
            await self.ask($0, about: missing) { .existing($0, adapter: adapter.name) } ?? []
        }
        let deadline: ContinuousClock.Instant = cluster.deadline(nil)
        for group in found.joined() {
            guard let name = GroupName(group.name),
                Engine.firstID(of: name, voters: voters)?.rawValue != group.id
            else { continue }
            if group.members.contains(node) {
                // The group's leader invites its members.
                await Backoff().poll(until: deadline) { await lacking(among: [name]).isEmpty }
            }
            guard await !lacking(among: [name]).isEmpty else { continue }
            guard !group.members.contains(node) else {
                throw .awaitsReplica(name)
            }
            let fault: String =
                "the group exists on the nodes \(group.members), and began with other voters. "
                + "Add this node with changeMembers"
            // Groups without a common node never meet, so nothing else would show the mistake.
            guard group.members.contains(where: voters.contains) else {
                if options.acceptsLoss { continue }
                throw KraftError(
                    .conflict, "voters: \(fault), or give the second group another name",
                    group: name)
            }
            // A group that can't elect a leader takes no data, and a program may just not use it.
            guard 2 * voters.count(where: { !group.members.contains($0) }) <= voters.count else {
                throw KraftError(.conflict, "voters: \(fault)", group: name)
            }
            logger.warning(
                "the group won't serve on this node",
                metadata: ["group": "\(name)", "reason": "\(fault)"])
        }
    }

    /// Asks a node about any number of groups. Nil if it doesn't answer.
    func ask<Answer: Codable & Sendable>(
        _ peer: NodeID, about names: [GroupName], _ call: ([String]) -> ClusterCall
    ) async -> [Answer]? {
        var found: [Answer] = []
        for start in stride(from: 0, to: names.count, by: ExistingGroup.namesPerCall) {
            let part: [String] = names[start...].prefix(ExistingGroup.namesPerCall).map(\.string)
            guard
                let answer: [Answer] = try? await cluster.attempt(
                    call(part), .node(peer),
                    Environment.now + extended(.seconds(1)))
            else { return nil }
            found += answer
        }
        return found
    }

    /// Answers another node's `checkFirstVoters`. A group without entries has served nobody, and one
    /// whose name was used before has an id that no first voters give.
    func existingGroups(among names: [String], adapter: String?) async -> [ExistingGroup] {
        let found: [ExistingGroup]? = try? await self.adapter(named: adapter).inspect { engine in
            names.compactMap { name in
                GroupName(name).flatMap { engine.existingGroup($0) }.flatMap {
                    $0.hasEntries ? $0 : nil
                }
            }
        }
        return found ?? []
    }
}

extension KraftError {
    static func awaitsReplica(_ group: GroupName) -> KraftError {
        KraftError(
            .unavailable, "this node waits for its replica from the group's leader", group: group)
    }
}

extension Engine {
    /// Nil unless the group is here, and is the first of its name.
    func existingGroup(_ name: GroupName) -> ExistingGroup? {
        guard let slot = slot(of: name), case let status = status(of: slot), status.incarnation == 1
        else { return nil }
        let last: UInt64 = status.lastIndex.rawValue
        var isUsed: Bool = status.snapshot != nil || last > status.term.rawValue
        for index in stride(from: 1, to: isUsed ? 1 : last, by: 1) where !isUsed {
            isUsed =
                termOfEntry(at: LogIndex(index), in: slot)
                == termOfEntry(at: LogIndex(index + 1), in: slot)
        }
        return ExistingGroup(
            name: name.string, id: status.id.rawValue, members: status.members.map(\.node),
            isUsed: isUsed, hasEntries: last > 0)
    }
}

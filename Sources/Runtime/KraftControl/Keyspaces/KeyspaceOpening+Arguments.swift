import KraftDirectory

/// Refuses a program whose edited arguments would be ignored, because they count only when the
/// keyspace is created. Edited settings and members are accepted once the keyspace has them.
extension KeyspaceOpening {
    /// Call it after `checkWithDirectory`.
    ///
    /// - Returns: What to `remember` once the keyspace has opened. Nil if the nodes that could confirm
    ///   an edit don't answer.
    /// - Throws: `conflict` for an edit that doesn't fit the keyspace.
    func checkArguments(against origin: KeyspaceOrigin) async throws(KraftError) -> ArgumentHistory?
    {
        // Kraft chooses the arguments of its own keyspaces, and a family's are for its next keyspace.
        guard given.division != nil, !Keyspaces.isOwn(given.name),
            kraft.families.family(of: given.name) == nil
        else { return nil }
        let arguments = ArgumentHistory.Arguments(
            layout: given.layout, settings: request.settings, voters: request.voters)
        let history: ArgumentHistory? = await kraft.arguments(of: wanted.name)
        guard given.means(origin.table),
            origin.table === given || history?.knows(arguments, \.layout) != false
        else { throw KeyspaceTable.otherBorders(given.name, nil, first: origin.table) }
        let next = ArgumentHistory(arguments, after: history)
        guard next != history else { return next }
        guard await kraft.cluster.hasDirectory() else {
            return try await fitsMembers(of: origin, arguments, history) ? next : nil
        }
        let fresh = ArgumentHistory(arguments, after: nil)
        guard let history, hasBegun else { return fresh }
        guard try await kraft.refreshTable(until: deadline) else { return nil }
        // The node may have missed the deletion of the keyspace that it has opened before.
        guard let listed = kraft.agent.table.keyspace(wanted.name),
            [nil, listed.firstEpoch.rawValue].contains(history.firstEpoch)
        else { return fresh }
        let parts: [KeyPart] = kraft.agent.table.claims(of: wanted.name).map(\.part)
        guard history.knows(arguments, \.layout) || given.beginsWith(parts) else {
            throw KeyspaceTable.otherBorders(given.name, nil)
        }
        let unapplied: [String] = unappliedSettings(of: listed).filter(
            history.editedSettings(in: arguments).contains)
        guard unapplied.isEmpty else {
            throw KraftError(
                .conflict,
                "\(unapplied.joined(separator: ", ")): edited, but the keyspace \(given.name) exists "
                    + "with other settings. Undo the edit, and call cluster.setSettings. After that, "
                    + "the program may name the new values")
        }
        return next
    }

    func remember(_ arguments: ArgumentHistory) async {
        var history: ArgumentHistory = arguments
        if let listed = kraft.agent.table.keyspace(wanted.name) {
            history.firstEpoch = listed.firstEpoch.rawValue
        }
        guard await kraft.arguments(of: wanted.name) != history else { return }
        await kraft.setArguments(history, of: wanted.name)
    }

    /// The settings in which the program differs from the keyspace, beyond naming the policy's value.
    private func unappliedSettings(of listed: KeyspaceRecord) -> [String] {
        let policy: PlacementPolicy = kraft.agent.table.policy
        return request.settings.completed(by: policy).differences(
            from: listed.settings.completed(by: policy))
    }

    /// Judges `voters` and `copies` under manual placement. False if no node can tell.
    private func fitsMembers(
        of origin: KeyspaceOrigin, _ arguments: ArgumentHistory.Arguments,
        _ history: ArgumentHistory?
    ) async throws(KraftError) -> Bool {
        func fits(_ members: [NodeID]) -> Bool {
            arguments.voters.map { $0 == members.sorted() }
                ?? [request.settings.copies, requestedVoters.count].contains(members.count)
        }
        // Without a record, other `copies` may only mean that the cluster has grown.
        let isEdited: Bool =
            history.map {
                !$0.knows(arguments, \.voters) || !$0.knows(arguments, \.settings?.copies)
            }
            ?? (arguments.voters != nil)
        guard isEdited, !origin.voters.isEmpty, !fits(origin.voters) else { return true }
        let names: [GroupName] = origin.table.firstGroups
        let told: [[ExistingGroup]] = await kraft.connectedPeers().mapAtOnce { [kraft, adapter] in
            await kraft.ask($0, about: names) { .existing($0, adapter: adapter.name) } ?? []
        }
        let groups: [ExistingGroup] =
            await kraft.existingGroups(among: names.map(\.string), adapter: adapter.name)
            + told.joined()
        guard groups.isEmpty || groups.contains(where: { fits($0.members) }) else {
            throw KraftError(
                .conflict,
                "\(arguments.voters == nil ? "copies" : "voters"): the keyspace \(given.name) was "
                    + "created on the nodes \(origin.voters.map(\.rawValue)). Give the value that it "
                    + "was created with, and change its groups with cluster.changeMembers")
        }
        return !groups.isEmpty
    }
}

extension KraftClusterNode {
    /// Whether the node has a current copy of the directory's table by the deadline.
    fileprivate func refreshTable(until deadline: ContinuousClock.Instant) async throws(KraftError)
        -> Bool
    {
        try await agent.awaitFirstTable(until: deadline)
        // A lease may be older than a change that the program has just made through another node.
        return await agent.catchUp(until: deadline)
    }

    /// Refuses an edit of the copies with which a server founds its cluster, unless the cluster's first
    /// keyspace has been changed to fit it.
    package func checkFoundingCopies(_ copies: Int?) async throws(KraftError) {
        let arguments = ArgumentHistory.Arguments(
            layout: "", settings: KeyspaceSettings(copies: copies), voters: nil)
        let history: ArgumentHistory? = await host.arguments(of: .defaultKeyspace)
        let next = ArgumentHistory(arguments, after: history)
        guard next != history else { return }
        if let copies, history?.knows(arguments, \.self) == false, await foundingDelay == nil,
            await cluster.hasDirectory()
        {
            guard try await refreshTable(until: cluster.deadline(nil)) else { return }
            if let other = agent.table.groups.first(where: {
                $0.keyspace == .defaultKeyspace && $0.copies != copies
            }) {
                throw KraftError(
                    .configuration,
                    "copies: edited, but counts only for a new cluster, and \(other.name) has "
                        + "\(other.copies). Undo the edit, and change each group with 'kraft-node "
                        + "group replication'")
            }
        }
        await host.setArguments(next, of: .defaultKeyspace)
    }
}

extension KeyspaceSettings {
    fileprivate func completed(by policy: PlacementPolicy) -> KeyspaceSettings {
        var settings: KeyspaceSettings = self
        settings.copies = copies ?? policy.copies
        settings.splitSizeBytes = splitSizeBytes ?? policy.splitSizeBytes
        settings.leastSplitLoad = leastSplitLoad ?? policy.leastSplitLoad
        settings.mergeAfter = mergeAfter ?? policy.mergeAfter
        settings.isDividing = isDividing ?? policy.isDividing
        return settings
    }
}

extension Keyspaces {
    fileprivate static func isOwn(_ name: String) -> Bool {
        name == ownName || name.hasPrefix(ownName + "-")
    }
}

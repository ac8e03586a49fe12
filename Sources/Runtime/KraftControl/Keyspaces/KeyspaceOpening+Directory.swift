import KraftDirectory

/// The steps of an opening that involve the directory.
extension KeyspaceOpening {
    private var agent: DirectoryAgent { kraft.agent }

    // MARK: Before the keyspace is registered

    /// Throws if the directory would refuse the keyspace, or lists it with another router. Returns
    /// false if the keyspace's groups are being deleted.
    func checkWithDirectory() async throws(KraftError) -> Bool {
        guard kraft.configuration.placement != .manual else { return true }
        try Directory.checkCreation(of: wanted)
        // The keyspace may have been deleted a moment ago, or while this node was down. Writes to its
        // old groups would be deleted with them.
        let holdsGroups = await kraft.holdsGroups(of: origin.table)
        if holdsGroups || isListed, !request.isMember, await kraft.cluster.hasDirectory() {
            try await agent.awaitFreshTable(until: deadline)
            // A rebuilt directory removes a keyspace of its old table without waiting for leases.
            if agent.hasFreshTable, let listed = agent.table.keyspace(wanted.name),
                agent.table.isInherited(listed.version)
            {
                await agent.catchUp(until: deadline)
            }
        }
        // Groups that await their seal are opened, because they couldn't apply it otherwise.
        if let deletion = agent.table.deletion(of: wanted.name), deletion.stage != .sealing {
            return false
        }
        if !holdsGroups, !request.isOnDemand { try await checkLimits() }
        if await !kraft.outdatesListing(of: origin.table) { try checkRouter() }
        return true
    }

    /// Whether this node's copy of the directory's table has the keyspace at this moment.
    private var isListed: Bool { agent.table.keyspace(wanted.name) != nil }

    /// Throws if one of the directory's limits keeps the keyspace from being created.
    private func checkLimits() async throws(KraftError) {
        guard await kraft.cluster.hasDirectory(),
            let sizeBytes = await kraft.inspect({ $0.commandSizeLimitBytes })
        else { return }
        func refusal() -> Refusal? {
            agent.table.refusal(of: wanted, commandSizeBytes: sizeBytes)
        }
        guard refusal() != nil else { return }
        // The keyspace may exist, or another may have been deleted.
        try await agent.awaitFreshTable(until: kraft.cluster.deadline(nil))
        await agent.catchUp(until: kraft.cluster.deadline(nil))
        if let refusal = refusal() { throw KraftError(refusal) }
    }

    /// Throws `conflict` if the directory lists the keyspace with another kind of positions.
    private func checkRouter() throws(KraftError) {
        guard let placement = agent.table.keyspace(wanted.name)?.placement else { return }
        try origin.table.check(placement, of: nil)
    }

    // MARK: After its groups on this node are open

    /// Returns false if a deletion has closed the keyspace.
    func execute(_ listing: OpeningPlan.Listing, for keyspace: Registration)
        async throws(KraftError) -> Bool
    {
        switch listing {
        case .never:
            return true
        case .dormant:
            if request.isMember, isListed {
                keyspace.table.beginFounding()
                if agent.table.isReady(keyspace: wanted.name) { keyspace.table.endFounding() }
            }
            return place(keyspace, as: nil)
        case .requested:
            return place(keyspace, as: .keyspace(wanted))
        case .awaited, .awaitedIfListed:
            guard place(keyspace, as: .keyspace(wanted)) else { return false }
            // The listing is no fact of the plan, because it may arrive while the groups are opened.
            if listing == .awaited || isListed { try await awaitFounding(of: keyspace.table) }
            return true
        }
    }

    /// Gives the keyspace to the node's agent. Returns false if a deletion has closed the keyspace.
    private func place(_ keyspace: Registration, as entry: Placed.Entry?) -> Bool {
        let placed = Placed(electsAtOnce: request.options.priority == GroupOptions().priority) {
            [weak kraft, open = keyspace.open] group, voters in
            if let kraft { _ = await open(kraft, group, voters) }
        }
        agent.place(wanted.name, placed, as: entry)
        // `closeDeleted` closes the table before it ends the placement, so this order misses neither.
        guard keyspace.table.isClosed else { return true }
        // The placement may be that of a later opening.
        if kraft.keyspaces.host(named: wanted.name.string) == nil { endPlacement() }
        return false
    }

    /// Makes the agent take no more replicas of the keyspace.
    private func endPlacement() { agent.state.withLock { $0.placed[wanted.name] = nil } }

    /// Waits for the directory to have the groups founded. If that takes too long, or the cluster
    /// hasn't begun, the opening returns all the same, and the keyspace's calls wait instead.
    private func awaitFounding(of table: KeyspaceTable) async throws(KraftError) {
        table.beginFounding()
        defer { if agent.table.isReady(keyspace: wanted.name) { table.endFounding() } }
        guard hasBegun else { return }
        try await agent.awaitFounding(
            of: wanted.name, until: deadline, timeout: kraft.configuration.requestTimeout)
    }

    /// Tells the routing table which groups the directory lists, and closes the keyspace if they
    /// contradict the table. Without a directory, no groups are listed.
    func learnListedClaims(of table: KeyspaceTable) async throws(KraftError) {
        await Backoff().poll(until: deadline) { await !kraft.outdatesListing(of: table) }
        do throws(KraftError) {
            if let listed = agent.table.keyspace(wanted.name),
                await !kraft.outdatesListing(of: table)
            {
                try table.check(listed.partitionKey)
            }
            try table.learn(agent.table.claims(of: wanted.name))
        } catch {
            // Other nodes have just created the keyspace differently.
            endPlacement()
            kraft.keyspaces.remove(named: table.name)
            throw error
        }
        if agent.table.isReady(keyspace: wanted.name) { request.dormancy?.end() }
    }
}

extension Directory {
    /// Tries a creation on an empty directory, so that an invalid keyspace fails at once. The cluster's
    /// directory would refuse it in every round.
    static func checkCreation(of keyspace: NewKeyspace) throws(KraftError) {
        var trial = Directory()
        if case .refused(let refusal) = trial.apply(.begin(.createKeyspace(keyspace))) {
            throw KraftError(refusal)
        }
    }
}

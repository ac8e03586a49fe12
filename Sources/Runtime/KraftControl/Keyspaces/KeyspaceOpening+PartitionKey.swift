import KraftDirectory

/// Compares the program's partition key with the one that the keyspace was created with, before any group is opened.
extension KeyspaceOpening {
    private var table: KeyspaceTable { origin.table }

    /// Call it after `checkWithDirectory`.
    ///
    /// - Throws: `conflict` for another partition key; `unavailable` if only silent nodes could confirm this one.
    func checkPartitionKey() async throws(KraftError) {
        if let open = kraft.keyspaces.table(named: table.name) {
            return try table.check(open.partitionKey)
        }
        let facts: DeclarationFacts = try await gatherDeclarationFacts()
        if facts.asksPeers, !facts.isPlaced, let own = facts.own {
            try table.checkRivals(among: [own] + facts.others)
        }
        switch OpeningPlan.Declaration(facts) {
        case .created(let partitionKey, let isStored):
            try table.check(partitionKey)
            if isStored {
                await storePartitionKey(keepsRouter: facts.holdsGroups || !facts.isPlaced)
            }
        case .unconfirmed:
            throw KraftError(
                .unavailable,
                "the keyspace \(table.name) seems to have been created without a partition key, and this program "
                    + "declares \(table.partitionKey). Only nodes that don't answer could know of a declaration"
            )
        }
    }

    private func gatherDeclarationFacts() async throws(KraftError) -> DeclarationFacts {
        var facts = DeclarationFacts(
            declared: table.partitionKey, isPlaced: await kraft.cluster.hasDirectory(),
            holdsGroups: await kraft.holdsGroups(of: table))
        // Other openings wait for the directory later, and `learnListedClaims` checks them.
        if facts.isPlaced, hasBegun, !facts.holdsGroups, facts.declared.isDeclared,
            !request.isMember
        {
            try await kraft.agent.awaitFreshTable(until: deadline)
        }
        let directory: DirectoryTable = kraft.agent.table
        let record: KeyspaceRecord? = directory.keyspace(wanted.name)
        if let record, await !kraft.outdatesListing(of: table) {
            (facts.listed, facts.isInherited) = (
                record.partitionKey, directory.isInherited(record.version)
            )
        } else if record != nil || directory.mayHaveMissedCreation(of: wanted.name) {
            facts.own = await kraft.report(on: wanted.name)
        }
        facts.mayHaveMissedDeclaration = facts.isPlaced ? directory.isRebuilt : request.isOnDemand
        guard facts.asksPeers else { return facts }
        let peers: [NodeID] =
            facts.declared.isDeclared ? await kraft.connectedPeers() : await kraft.livingPeers()
        facts.others = await kraft.reports(on: wanted.name, from: peers)
        facts.peerCount = await kraft.peers().count { !$0.hasLeft }
        return facts
    }

    /// - Parameter keepsRouter: False if a stored router may be that of a deleted keyspace.
    private func storePartitionKey(keepsRouter: Bool) async {
        let stored: KeyspaceDescription? = await kraft.description(of: wanted.name)
        let declaration = KeyspaceDescription(only: table.partitionKey)
        let fits: Bool = keepsRouter && stored?.partitionKey == table.partitionKey
        if stored != declaration, !fits { await kraft.store(declaration, of: wanted.name) }
    }
}

extension KraftClusterNode {
    /// Closes the keyspaces that the directory turns out to list with another partition key. They were opened
    /// while the directory was silent, or before another program created them.
    func closeKeyspaces(declaredOtherwiseIn table: DirectoryTable, after old: DirectoryTable) {
        for listed in table.differences(from: old).keyspaces.compactMap(table.keyspace)
        where !table.isInherited(listed.version) && table.deletion(of: listed.name) == nil {
            guard let open = keyspaces.table(named: listed.name.string) else { continue }
            do throws(KraftError) { try open.check(listed.partitionKey) } catch {
                open.close(with: error)
                keyspaces.remove(named: open.name)
                agent.state.withLock { $0.placed[listed.name] = nil }
                logger.error(
                    "the keyspace is closed",
                    metadata: ["keyspace": "\(listed.name)", "reason": "\(error.message)"])
            }
        }
    }
}

extension StateMachine {
    /// Whether the machine is of a kind that can have a partition key.
    static var mayDeclarePartitionKey: Bool {
        (traits.records != nil || traits.isRelational) && traits.builtIn == nil
    }
}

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

    /// Closes the keyspace and throws `conflict` if another partition key was declared in place. Only the groups'
    /// logs record that, so call this when they are open. A replica whose log shows it only later halts then.
    func checkDeclarationInPlace(of keyspace: Registration) async throws(KraftError) {
        guard keyspace.isFirstCall, keyspace.table.isDeclaredInPlace else { return }
        let declared: PartitionKey = keyspace.table.declaration
        // A few groups are enough, and a node that starts before the others mustn't wait long for them.
        _ = await Array(keyspace.heldGroups.prefix(8)).mapAtOnce { group in
            (try? await kraft.catchUp(with: group, timeout: kraft.extended(.seconds(1)))) != nil
        }
        let logged: [PartitionKey]? = await adapter.inspect { engine in
            keyspace.heldGroups.compactMap { engine.slot(of: $0) }.map {
                engine.loggedPartitionKey(of: $0)
            }
        }
        guard let other = logged?.first(where: { $0.isDeclared && $0 != declared }) else { return }
        throw await close(
            keyspace.table,
            with: KraftError(
                .conflict,
                "the keyspace \(table.name) has the partition key \(other), and this program declares "
                    + "\(declared). Start the earlier program, or restore a backup into another keyspace: "
                    + "see docs/guides/choosing-keys.md#declaring-a-partition-key-later"))
    }

    /// Closes a keyspace whose stored state refuses this program, and returns the error.
    func close(_ table: KeyspaceTable, with error: KraftError) async -> KraftError {
        table.close(with: error)
        kraft.keyspaces.remove(named: table.name)
        kraft.agent.state.withLock { $0.placed[wanted.name] = nil }
        await adapter.stopRestoredGroups(of: table)
        return error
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

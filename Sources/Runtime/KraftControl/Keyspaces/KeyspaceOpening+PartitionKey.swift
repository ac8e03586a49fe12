import KraftDirectory

/// Refuses a program that declares another partition key than the keyspace was created with, before any group is opened.
///
/// The directory's table has the declaration. But there may be no directory, and it may be silent or rebuilt. So each
/// node also stores a declaration before it opens a group, and groups without one are those of an undeclared keyspace.
extension KeyspaceOpening {
    private var table: KeyspaceTable { origin.table }

    /// Call it after `checkWithDirectory`.
    ///
    /// - Throws: `conflict` for another partition key; `unavailable` if only silent nodes could confirm this one.
    func checkPartitionKey() async throws(KraftError) {
        if let open = kraft.keyspaces.table(named: table.name) {
            return try table.check(open.partitionKey)
        }
        let isPlaced: Bool = await kraft.cluster.hasDirectory()
        let holdsGroups: Bool = await kraft.holdsGroups(of: table)
        // Other openings wait for the directory later, and `learnListedClaims` checks them.
        if isPlaced, hasBegun, !holdsGroups, table.partitionKey.isDeclared, !request.isMember {
            try await kraft.agent.awaitFreshTable(until: deadline)
        }
        let directory: DirectoryTable = kraft.agent.table
        var created: PartitionKey?
        if let listed = directory.keyspace(wanted.name), await !kraft.outdatesListing(of: table) {
            try table.check(listed.partitionKey)
            // The record of a lost directory may be outdated, and must not replace what this node knows.
            if directory.isInherited(listed.version), holdsGroups { return }
            created = listed.partitionKey
        } else if directory.keyspace(wanted.name) != nil
            || directory.mayHaveMissedCreation(of: wanted.name)
        {
            created = try await describedPartitionKey(isPlaced: isPlaced)
            if let created { try table.check(created) }
        }
        if created != nil || !holdsGroups {
            await storePartitionKey(keepsRouter: holdsGroups || !isPlaced)
        }
    }

    /// The partition key by the descriptions of this node and the others. Nil if they don't know the keyspace.
    private func describedPartitionKey(isPlaced: Bool) async throws(KraftError) -> PartitionKey? {
        let own: KeyspaceReport = await kraft.report(on: wanted.name)
        let stored: PartitionKey? = own.partitionKey(isPlaced: isPlaced)
        if stored == table.partitionKey { return stored }
        let isDeclared: Bool = table.partitionKey.isDeclared
        // In the other cases, `origin` has asked the other nodes, or the directory has missed nothing.
        guard
            isDeclared || stored != nil
                || (isPlaced ? kraft.agent.table.isRebuilt : request.isOnDemand)
        else {
            return nil
        }
        let peers: [NodeID] = isDeclared ? await kraft.connectedPeers() : await kraft.livingPeers()
        let reports: [KeyspaceReport] = [own] + (await kraft.reports(on: wanted.name, from: peers))
        if !isPlaced { try table.checkRivals(among: reports) }
        // A node may have stored only a declaration, just before another program created the keyspace.
        let ranked: [KeyspaceReport] = reports.filter { $0.description != nil } + reports
        if let known = ranked.compactMap({ $0.partitionKey(isPlaced: isPlaced) }).first {
            return known
        }
        // A damaged description proves nothing. The groups halt if their logs have another declaration.
        let isDamaged: Bool = await kraft.holdsGroups(of: table) && own.isUndescribed == false
        guard isDeclared, !isDamaged,
            reports.contains(where: { $0.isUndescribed == true })
        else { return nil }
        // A leader may have given these groups to a node that has never opened the keyspace.
        guard reports.count > (await kraft.peers().count { !$0.hasLeft }) else {
            throw KraftError(
                .unavailable,
                "the keyspace \(table.name) seems to have been created without a partition key, and this program "
                    + "declares \(table.partitionKey). Only nodes that don't answer could confirm that declaration"
            )
        }
        return .undeclared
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

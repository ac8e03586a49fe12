import KraftDirectory

/// What a node opens a keyspace with, once it has compared its program's arguments with what the
/// keyspace was created with.
struct KeyspaceOrigin: Sendable {
    enum Source {
        /// This node's stored description, or the program while a directory checks it.
        case settled
        /// The program or another node. The description is stored when the keyspace has opened.
        case firstOpening
        /// The program, although this node has older groups of the keyspace.
        case unverified
    }

    var table: KeyspaceTable
    /// The voters with which first groups are bootstrapped.
    var voters: [NodeID]
    var source: Source
}

extension KraftClusterNode {
    /// Finds out what a keyspace was created with. Creates and stores nothing.
    ///
    /// - Parameter voters: The first voters that the program's arguments imply.
    /// - Parameter isOnDemand: Whether the keyspace is created only at its first use.
    func origin(
        of given: KeyspaceTable, voters: [NodeID], isOnDemand: Bool
    ) async throws(KraftError) -> KeyspaceOrigin {
        let name: GroupName = try GroupName(checking: given.name)
        var origin = KeyspaceOrigin(table: given, voters: voters, source: .settled)
        let isPlaced: Bool = await cluster.hasDirectory()
        // A node that was down while the directory deleted the keyspace still has its description.
        if isPlaced, await !holdsGroups(of: given) {
            // `checkPartitionKey` replaces that of a declared keyspace.
            if !given.partitionKey.isDeclared { await host.store(nil, of: name) }
            return origin
        }
        if let stored = await host.description(of: name)?.whole {
            origin.voters = stored.voters
            do throws(KraftError) { origin.table = try stored.table(insteadOf: given) } catch {
                // A directory checks the kind of router itself.
                guard isPlaced else { throw error }
            }
            if origin.table !== given, await groupsPrefer(given, to: origin.table) {
                return KeyspaceOrigin(table: given, voters: [], source: .firstOpening)
            }
        } else if !isPlaced {
            origin = try await undescribedOrigin(of: given, name, voters, isOnDemand: isOnDemand)
        }
        return origin
    }

    /// The origin of a keyspace that has no description on this node.
    private func undescribedOrigin(
        of given: KeyspaceTable, _ name: GroupName, _ voters: [NodeID], isOnDemand: Bool
    ) async throws(KraftError) -> KeyspaceOrigin {
        if isOnDemand {
            guard await holdsGroups(of: given) else {
                return KeyspaceOrigin(table: given, voters: voters, source: .settled)
            }
            // A crash may have interrupted a first use, whose voters needn't be the founders.
            let first: [NodeID]? = await firstVoters(ofHeld: given)
            return KeyspaceOrigin(table: given, voters: first ?? voters, source: .unverified)
        }
        let reports: [KeyspaceReport] = await reports(on: name)
        try given.checkRivals(among: reports)
        let holders: [KeyspaceReport] = reports.filter { $0.firstGroupID != nil }
        let isVouchedFor: Bool = holders.contains { $0.description != nil }
        // Leaders give a node its replicas even before it opens the keyspace.
        if !isVouchedFor, await holdsGroups(of: given) {
            return KeyspaceOrigin(table: given, voters: voters, source: .unverified)
        }
        var found: KeyspaceDescription = KeyspaceDescription(given, voters: voters)
            .deferring(to: reports, firstGroup: given.firstGroups[0])
        let table: KeyspaceTable = try found.table(insteadOf: given)
        if !isVouchedFor {
            // Nodes without a description tell only which keys their groups have.
            let claims: [Claim] = await claimsOfAllNodes(in: table)
            guard table.fits(claims) else { throw KeyspaceTable.otherBorders(table.name, nil) }
            if holders.isEmpty, !claims.isEmpty { found.voters = [] }
        }
        // Invalid voters stay as they are, so that they are refused.
        let isSame: Bool = found.voters == voters.sorted()
        return KeyspaceOrigin(
            table: table, voters: isSame ? voters : found.voters, source: .firstOpening)
    }

    /// Stores a keyspace's description, unless it names a node that the cluster doesn't have. Such
    /// a mistake must stay open to correction.
    func describe(_ table: KeyspaceTable, voters: [NodeID]) async {
        let areKnown: Bool? = await inspect { engine in voters.allSatisfy { engine.isKnown($0) } }
        guard areKnown == true, let name = GroupName(table.name) else { return }
        await host.store(KeyspaceDescription(table, voters: voters), of: name)
    }

    /// Answers another node's `reports(on:)`.
    func report(on keyspace: GroupName) async -> KeyspaceReport {
        let first: GroupStatus? = try? await status(of: "\(keyspace).1")
        let stored: KeyspaceDescription? = await host.description(of: keyspace)
        var report = KeyspaceReport(
            description: stored?.whole, firstGroupID: first?.incarnation == 1 ? first?.id : nil)
        report.isUndescribed = false
        report.programDeclaration = keyspaces.partitionKey(named: keyspace.string)?.code
        // Any table of this name knows which groups are the keyspace's.
        guard let table = try? KeyspaceTable(keyspace.string, .hash(groups: 1)),
            await holdsGroups(of: table)
        else { return report }
        if let stored {
            report.declaration = stored.partitionKey.isDeclared ? stored.partitionKey.code : nil
        } else {
            report.isUndescribed = await !host.hasDescriptionFile(of: keyspace)
        }
        return report
    }

    func holdsGroups(of table: KeyspaceTable) async -> Bool {
        await host.adapters?.inspect { engine in
            engine.candidates(for: table).contains { table.contains(engine.name(of: $0)) }
        }?.contains(true) ?? false
    }

    /// What the other nodes know about a keyspace.
    private func reports(on keyspace: GroupName) async -> [KeyspaceReport] {
        await reports(on: keyspace, from: await connectedPeers())
    }

    func reports(on keyspace: GroupName, from peers: [NodeID]) async -> [KeyspaceReport] {
        await peers.mapAtOnce { peer -> KeyspaceReport? in
            try? await self.cluster.attempt(
                .describe(keyspace.string), .node(peer),
                Environment.now + self.extended(.seconds(1)))
                as KeyspaceReport
        }.compactMap(\.self)
    }

    /// Whether the groups' logs contradict the stored table, but not the given one. That happens if
    /// this node first opened the keyspace with mistaken borders, while it reached no other node.
    private func groupsPrefer(_ given: KeyspaceTable, to stored: KeyspaceTable) async -> Bool {
        if await cluster.hasDirectory() { await agent.catchUp(until: cluster.deadline(nil)) }
        let listed: [Claim] = GroupName(given.name).map(agent.table.claims(of:)) ?? []
        let found: [Claim] = await listed + claimsOfAllNodes(in: given)
        return given.fits(found) && !stored.fits(found)
    }

    /// The keys that a keyspace's groups have recorded, on this node and on those that answer.
    func claimsOfAllNodes(in table: KeyspaceTable) async -> [Claim] {
        let request = KeyspaceRequest(table.firstGroups[0], .claims, timeout: extended(.seconds(1)))
        let answers: [KeyspaceAnswer] = await connectedPeers().mapAtOnce {
            await self.ask($0, request)
        }
        var found: [Claim] = await claims(in: table)
        for case .done(let bytes) in answers {
            found += bytes.withUnsafeBytes { [Claim](bytes: $0) }
        }
        return found.filter { table.contains($0.group) }
    }

    /// The living peers. Just after a start, it first gives all peers a moment to connect.
    func connectedPeers() async -> [NodeID] {
        await Backoff().poll(until: host.adapters?.listensUntil ?? Environment.now) {
            await peers().allSatisfy { $0.isAlive || $0.hasLeft }
        }
        return await livingPeers()
    }
}

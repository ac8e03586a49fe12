import KraftDirectory

/// Founds the keyspaces that begin at their first use, in a cluster without a directory. That may be long
/// after the cluster's founders have left. This file gathers the facts, and `FirstUseVerdict` decides.
extension KraftClusterNode {
    /// Opens the first groups of a keyspace that are missing here, if this node is a first voter.
    ///
    /// - Returns: The number of first voters, or 0 if this node isn't one of them.
    /// - Throws: `unavailable` while the members don't agree on the first voters.
    func foundAtFirstUse<Machine: StateMachine & Sendable>(
        _ hosted: HostedKeyspace, _ options: GroupOptions, _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Int {
        // Judged first, because a node hears of a directory only from the peers that it has met.
        let delay: String? = await reasonToDelayFirstUse()
        guard await !cluster.hasDirectory() else { return 0 }
        let table: KeyspaceTable = hosted.table
        let proposal: FirstUseProposal = await firstUseProposal()
        let attempts: FirstUseAttempts = host.control.firstUses
        attempts.begin(table.name, voters: proposal.voters)
        defer { attempts.end(table.name, voters: proposal.voters) }
        let reports: [FirstUseReport] = try await firstUseReports(on: table.name)
        let voters: [NodeID]
        switch FirstUseVerdict(on: node, proposal, reports) {
        case .found(let chosen): voters = chosen
        case .notHere: return 0
        case .wait(let reason):
            throw KraftError(.unavailable, "\(table.name) can't begin yet: \(reason)")
        }
        if let delay, await !holdsGroups(of: table) {
            throw KraftError(.unavailable, "\(table.name) can't begin yet: \(delay)")
        }
        if Machine.mayDeclarePartitionKey, try await !mayFoundOnDemand(table) { return 0 }
        hosted.dormancy?.noteReplica()
        if let unverified = hosted.unverified {
            try await unverified.verifyIfDifferent([], on: host)
            return voters.count
        }
        let held: Set<GroupName> = Set(await groups(near: table).map(\.name))
        let missing: [GroupName] = await creatable(
            among: table.firstGroups.filter { !held.contains($0) })
        let errors: [KraftError?] = await missing.mapAtOnce {
            await self.openMember($0, voters, options, make)
        }
        for case let error? in errors { throw error }
        if !missing.isEmpty { await describe(table, voters: voters) }
        return voters.count
    }

    func firstUseProposal() async -> FirstUseProposal {
        let founders: [NodeID] = await onDemandVoters()
        let others: [PeerStatus] = await peers()
        let lacksFounder: Bool = others.contains { $0.hasLeft && founders.contains($0.node) }
        // A node that knows neither founders nor peers is still joining.
        guard lacksFounder || (founders.isEmpty && !others.isEmpty),
            await !cluster.hasDirectory()
        else { return FirstUseProposal(founders: founders, members: nil) }
        let mayAskAll: Bool? = await inspect { engine in
            // Just after a start, the directory's replica isn't open yet.
            engine.slot(of: GroupName.directory) == nil && !engine.hasLeft
        }
        let members: [NodeID] = others.filter { !$0.hasLeft }.map(\.node) + [node]
        return FirstUseProposal(
            founders: founders, members: mayAskAll == true ? members.sorted() : nil)
    }

    /// This node's report, and those of the other nodes that answer.
    private func firstUseReports(on keyspace: String)
        async throws(KraftError) -> [FirstUseReport]
    {
        let own: FirstUseReport = try await firstUseReport(on: keyspace)
        guard own.firstVoters == nil else { return [own] }
        // The founders ask too: one of them may have left and joined again since the keyspace began.
        let living: [NodeID] = await livingPeers()
        let answers: [FirstUseReport?] = await living.mapAtOnce { peer -> FirstUseReport? in
            try? await self.cluster.attempt(
                .firstUse(keyspace), .node(peer), Environment.now + self.extended(.seconds(1)))
                as FirstUseReport
        }
        return [own] + answers.compactMap { $0 }
    }

    /// Answers `ClusterCall.firstUse`. The keyspace needn't be open here.
    func firstUseReport(on keyspace: String) async throws(KraftError) -> FirstUseReport {
        // Any table of this name knows which groups are the keyspace's.
        let table = try KeyspaceTable(keyspace, .hash(groups: 1))
        // In this order, an attempt that is missed has ended and left its groups, or begins with these
        // members or later ones.
        let members: [NodeID]? = await firstUseProposal().members
        let attempts: [[NodeID]] = host.control.firstUses.voters(for: keyspace)
        let holds: Bool = await holdsGroups(of: table)
        var voters: [NodeID]?
        if holds { voters = await firstVoters(ofHeld: table) }
        // A node that has stopped seems to have no groups.
        guard host.adapters != nil else { throw .notRunning() }
        return FirstUseReport(
            node: node, members: members, attempts: attempts, holdsGroups: holds,
            firstVoters: voters)
    }

    /// The voters with which this node's groups of a keyspace began; nil if it can't tell. A group's id
    /// comes from its first voters, and so confirms a guess.
    func firstVoters(ofHeld table: KeyspaceTable) async -> [NodeID]? {
        let held: [GroupStatus] = await groups(near: table).filter { table.isNamed($0.name) }
        let unchanged: GroupStatus? = held.first {
            $0.id == Engine.firstID(of: $0.name, voters: $0.voters)
        }
        if let unchanged { return unchanged.voters }
        var guesses: [[NodeID]] = [await onDemandVoters()]
        if let name = GroupName(table.name), let stored = await host.description(of: name) {
            guesses.append(stored.voters)
        }
        return guesses.first { voters in
            held.contains { $0.id == Engine.firstID(of: $0.name, voters: voters) }
        }
    }

    /// Founds the group of `ownKeyspace` if a founder has left, because its opening founds nothing then.
    /// Repeat the call until the group answers.
    package func foundOwnKeyspace<Machine: StateMachine & Sendable>(
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) {
        guard await firstUseProposal().members != nil,
            let hosted = keyspaces.host(named: Keyspaces.ownName)
        else { return }
        _ = try await foundAtFirstUse(hosted, GroupOptions(), make)
    }
}

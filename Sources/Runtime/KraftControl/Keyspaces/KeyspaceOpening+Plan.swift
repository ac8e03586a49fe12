/// Gathers the facts for an `OpeningPlan`, and executes the plan.
extension KeyspaceOpening {
    // MARK: Facts

    func gatherFacts(about keyspace: Registration) async throws(KraftError) -> OpeningFacts {
        var facts = OpeningFacts(
            node: kraft.node, directory: await directoryState(), isOnDemand: request.isOnDemand,
            source: origin.source, wasAlone: wasAlone, isFirstCall: keyspace.isFirstCall,
            wasUnverified: keyspace.unverified != nil, heldGroups: keyspace.heldGroups,
            isMember: request.isMember)
        // With a directory, a replica here proves that an on-demand keyspace was created, so its calls
        // needn't wait for that. This is the only change here: calls may arrive during the waits below.
        if facts.directory == .known, !facts.heldGroups.isEmpty { request.dormancy?.end() }
        // The last three facts matter only if this opening may found groups, so the plan is asked on the way.
        // `origin` has the voters. But the node may have learned since then that it is no first node of the cluster.
        if OpeningPlan.laterOccasion(for: facts) == nil, await kraft.mayFoundGroups(for: request) {
            facts.voters = origin.voters
        }
        facts.creatableGroups = await kraft.creatable(among: keyspace.table.firstGroups)
        // This question may go to all nodes and fail, so it is asked only if it can change the plan.
        if case .atOnce = OpeningPlan(facts).founding {
            facts.hasBegunElsewhere = try await hasBegunElsewhere(keyspace.table)
        }
        return facts
    }

    private func directoryState() async -> OpeningFacts.DirectoryState {
        guard kraft.configuration.placement != .manual else { return .unused }
        return await kraft.cluster.hasDirectory() ? .known : .unknown
    }

    /// Asks the other nodes whether they have used a group whose name belongs to this keyspace.
    private func hasBegunElsewhere(_ table: KeyspaceTable) async throws(KraftError) -> Bool {
        guard await kraft.inspect({ $0.hasReturnedToGrownCluster }) == true else { return false }
        return try await kraft.cluster.survey().begunGroups.contains(where: table.isNamed)
    }

    // MARK: Execution

    /// Returns the keyspace's handle for the loop; nil if a deletion has closed the keyspace.
    ///
    /// - Parameter checksLinks: The result of `holdFormat`.
    func execute(_ plan: OpeningPlan, for keyspace: Registration, checksLinks: Bool)
        async throws(KraftError)
        -> LoopKeyspace?
    {
        assertSafety(of: plan, for: keyspace)
        try await openGroups(of: keyspace, founding: plan.founding)
        if checksLinks { try await checkLinks(of: keyspace) }
        try await checkDeclarationInPlace(of: keyspace)
        try await learnLocalClaims(of: keyspace)
        for step in plan.followUps { try await execute(step, for: keyspace) }
        // False means that the directory has deleted the keyspace meanwhile.
        guard try await execute(plan.listing, for: keyspace) else { return nil }
        try await learnListedClaims(of: keyspace.table)
        if let hosted = kraft.keyspaces.host(named: wanted.name.string),
            hosted.table === keyspace.table
        {
            hosted.noteOpened()
        }
        return LoopKeyspace(keyspace.table, adapter.calls.caller)
    }

    /// Traps if the plan could found a keyspace twice. It reads only values that are fixed for this
    /// attempt, so nothing that happens meanwhile can make it fail.
    private func assertSafety(of plan: OpeningPlan, for keyspace: Registration) {
        let name: String = keyspace.table.name
        if plan.followUps.contains(.foundOnceHeard) {
            precondition(keyspace.isFirstCall, "a second task would found \(name)")
            precondition(
                !plan.followUps.contains(.storeDescription),
                "\(name) would be described before a majority is heard")
        }
        guard case .atOnce(let groups, let voters) = plan.founding else { return }
        precondition(!request.isOnDemand, "\(name) would be founded before its first use")
        precondition(
            keyspace.unverified == nil && origin.source != .unverified,
            "\(name) would be founded without verification")
        precondition(
            plan.listing == .never || plan.listing == .requested,
            "\(name) would be founded both here and by the directory")
        precondition(
            voters == origin.voters && voters.contains(kraft.node),
            "node \(kraft.node) would found \(name) with \(voters) instead of \(origin.voters)")
        precondition(
            Set(keyspace.table.firstGroups).subtracting(keyspace.heldGroups).isSuperset(of: groups),
            "some of \(groups) exist here, or aren't first groups of \(name)")
    }

    /// Reopens the groups that are on this node, and founds those that the plan names.
    private func openGroups(of keyspace: Registration, founding: OpeningPlan.Founding)
        async throws(KraftError)
    {
        // A group that already exists here keeps its members.
        var groups: [(name: GroupName, voters: [NodeID])] = keyspace.heldGroups.map { ($0, []) }
        if case .atOnce(let missing, let voters) = founding {
            groups += missing.map { ($0, voters) }
        }
        let errors = await groups.mapAtOnce { await keyspace.open(kraft, $0.name, $0.voters) }
        for case let error? in errors { throw error }
    }

    /// Tells the routing table which keys the groups on this node own.
    ///
    /// An unverified keyspace may have *extra* groups, which an edited program has founded for borders that this
    /// one lacks. Other groups may have their keys too, so the verification decides whether calls go to them.
    private func learnLocalClaims(of keyspace: Registration) async throws(KraftError) {
        let table: KeyspaceTable = keyspace.table
        let claims: [Claim] = await kraft.claims(in: table)
        try table.learn(claims.filter { keyspace.unverified == nil || !table.isExtra($0) })
    }

    private func execute(_ step: OpeningPlan.FollowUp, for keyspace: Registration)
        async throws(KraftError)
    {
        switch step {
        case .verify:
            try await keyspace.unverified?.verifyIfDifferent(keyspace.heldGroups, on: kraft)
        case .removeUnusedTwins:
            kraft.removeUnusedTwins(of: keyspace.heldGroups, on: adapter)
        case .verifyInBackground:
            keyspace.unverified?.verifyInBackground(on: kraft)
        case .foundOnceHeard:
            // `origin` is only a guess here, so the task begins again with what the program has asked for.
            kraft.foundOnceHeard(keyspace.table, as: self) { [kraft] in
                await keyspace.open(kraft, $0, $1)
            }
        case .storeDescription:
            await kraft.describe(keyspace.table, voters: origin.voters)
        }
    }
}

import KraftDirectory

/// The steps that all ways to open a keyspace share. See "The path of an opening" in
/// docs/architecture.md.
extension KraftClusterNode {
    /// Opens a keyspace. If the keyspace is being deleted, waits for that to end and opens it again.
    func open<Machine: StateMachine & Sendable>(
        _ given: KeyspaceTable, _ request: OpeningRequest,
        _ make: @escaping @Sendable () -> Machine, hosted: KeyspaceOpening.MakeHosted
    ) async throws(KraftError) -> LoopKeyspace {
        guard !request.isMember else {
            // It must not wait for a deletion, because no other keyspace is to take the name.
            if let opened = try await attemptToOpen(given, request, make, hosted) { return opened }
            throw KraftError(.notFound, "the keyspace \(given.name) is deleted")
        }
        return try await afterDeletions(of: given) { table async throws(KraftError) in
            // An earlier attempt may have found the groups of a keyspace that is deleted now.
            if table !== given { request.dormancy?.reset() }
            return try await attemptToOpen(table, request, make, hosted)
        }
    }

    /// Registers the keyspace, opens its groups that are on this node, and has missing groups
    /// created. Returns nil if a deletion has closed the keyspace.
    private func attemptToOpen<Machine: StateMachine & Sendable>(
        _ given: KeyspaceTable, _ request: OpeningRequest,
        _ make: @escaping @Sendable () -> Machine, _ hosted: KeyspaceOpening.MakeHosted
    ) async throws(KraftError) -> LoopKeyspace? {
        let name: String = given.name
        try Machine.checkMigrations(of: make)
        try request.check(name: name, with: configuration)
        let adapter: AdapterControl = try await adapter(named: request.options.adapter)
        // This covers all groups that are opened below. Any later folder is made by this program.
        let fault: String? = try await creationFault(of: Machine.self, named: name, on: adapter) {
            given.isNamed($0)
        }
        if !request.isMember, let fault = fault ?? Machine.fault(ofKeyspaceName: name) {
            try await refuseCreation(ofKeyspace: given, for: fault)
        }

        keyspaces.beginOpening(given)
        defer { keyspaces.endOpening(given) }
        func checkedOpening(of table: KeyspaceTable) async throws(KraftError) -> KeyspaceOpening? {
            let opening: KeyspaceOpening = try await prepareOpening(of: table, request, on: adapter)
            guard try await opening.checkWithDirectory() else { return nil }
            if Machine.mayDeclarePartitionKey { try await opening.checkPartitionKey() }
            return opening
        }
        let checked: KeyspaceOpening?
        do throws(KraftError) { checked = try await checkedOpening(of: given) } catch {
            // Such a keyspace opens as it was created, and its groups log the declaration.
            guard error.reason == .createdUndeclared, let table = given.declaringInPlace else {
                throw error
            }
            checked = try await checkedOpening(of: table)
        }
        guard let opening = checked else { return nil }
        if let expiring = Machine.traits.expiring { try await opening.checkExpiry(of: expiring) }
        let arguments: ArgumentHistory? = try await opening.checkArguments(against: opening.origin)
        let checksLinks: Bool =
            Machine.mayDeclarePartitionKey ? await opening.holdFormat(for: Machine.traits) : false
        let keyspace: KeyspaceOpening.Registration = try await opening.register(make, hosted)
        let plan = OpeningPlan(try await opening.gatherFacts(about: keyspace))
        let opened: LoopKeyspace? = try await opening.execute(
            plan, for: keyspace, checksLinks: checksLinks)
        // A founding that is put off judges the arguments again, once the others are heard.
        if let arguments, opened != nil, plan.founding != .later(.onceHeard) {
            await opening.remember(arguments)
        }
        return opened
    }

    /// Finds out with which routing and first voters the keyspace is to be opened. Creates nothing.
    private func prepareOpening(
        of given: KeyspaceTable, _ request: OpeningRequest, on adapter: AdapterControl
    ) async throws(KraftError) -> KeyspaceOpening {
        let voters: [NodeID] = await requestedVoters(of: request, on: adapter)
        let hasBegun: Bool =
            request.isOnDemand ? true : try await listenForCluster(given.firstGroups[0])
        // Judged before the others are asked, because they may connect meanwhile.
        var wasAlone: Bool =
            !hasBegun && voters.contains(node)
            && (configuration.awaitsInitialization || configuration.joins)
        if request.voters != nil, !wasAlone { wasAlone = await couldFoundUnnoticed(with: voters) }
        if given.partitionKey.isDeclared, !wasAlone, await !holdsGroups(of: given) {
            wasAlone = await couldMissRivals()
        }
        let origin: KeyspaceOrigin = try await origin(
            of: given, voters: voters, isOnDemand: request.isOnDemand)
        let wanted = NewKeyspace(
            try GroupName(checking: given.name), first: origin.table.first,
            settings: request.settings
        ).declaring(given.partitionKey)
        return KeyspaceOpening(
            kraft: host, given: given, request: request, adapter: adapter, requestedVoters: voters,
            hasBegun: hasBegun, wasAlone: wasAlone, origin: origin, wanted: wanted,
            deadline: Environment.now + configuration.requestTimeout)
    }

    /// The first voters that the program's arguments imply.
    private func requestedVoters(of request: OpeningRequest, on adapter: AdapterControl) async
        -> [NodeID]
    {
        if request.isOnDemand { return await onDemandVoters() }
        // The members must agree on these voters: see `foundOwnKeyspace`.
        if case .own = request.kind, await firstUseProposal().members != nil { return [] }
        if let voters = request.voters { return voters }
        guard await mayFoundGroups(for: request) else { return [] }
        return Placement.firstVoters(
            among: Array(adapter.nodes.prefix(request.settings.copies ?? .max)))
    }

    /// Whether this node may be a first voter as long as it knows of no directory.
    func mayFoundGroups(for request: OpeningRequest) async -> Bool {
        guard configuration.placement != .manual, request.voters == nil else { return true }
        // A node that has joined may not know yet whether there is a directory.
        return await !founders().isEmpty
    }

    /// Opens a group, and returns the error if that fails. It is no error if this node was removed
    /// from the group: the replica comes back when the node is added again. The caller has checked
    /// the machine with `checkMigrations` and `creationFault`.
    package func openMember<Machine: StateMachine & Sendable>(
        _ name: GroupName, _ voters: [NodeID], _ options: GroupOptions,
        _ make: @Sendable () -> Machine
    ) async -> KraftError? {
        do throws(KraftError) {
            _ = try await openReplica(name, voters, options, isChecked: true, make)
            return nil
        } catch {
            let wasRemoved =
                error.code == .conflict || (error.code == .badRequest && voters.isEmpty)
            return wasRemoved && opened(name) == nil ? nil : error
        }
    }
}

import KraftDirectory

/// Keeps a node's open keyspaces of each family in line with the directory's table.
/// See docs/decisions/0093-families-of-keyspaces.md.
///
/// Only `create` asks the directory for a keyspace that no node has. All other openings are of the kind
/// `member`, so a node that is behind can't bring a deleted keyspace back.
extension KraftClusterNode {
    var families: FamilyRegistry { host.control.families }

    // MARK: The program's calls

    /// Registers a family, opens its keyspaces that have replicas here, and has the others opened later.
    func register(_ given: FamilyDefinition) async throws(KraftError) -> FamilyDefinition {
        guard configuration.placement != .manual else {
            throw KraftError(.notImplemented, "a family of keyspaces needs automatic placement")
        }
        let sample: GroupName = try given.name(of: "0")
        try OpeningRequest(kind: .member, settings: given.settings)
            .check(name: sample.string, with: configuration)
        try Directory.checkCreation(of: given.wanted(sample))
        let adapter: AdapterControl = try await adapter(named: given.options.adapter)
        try await host.openClientPort()
        let family: FamilyDefinition = try families.add(given)
        do throws(KraftError) {
            for hosted in keyspaces.hosts where family.contains(hosted.table.name) {
                try family.check(hosted)
            }
            try await openHeldKeyspaces(of: family, on: adapter)
        } catch {
            if agent.state.withLock({ $0.placed[family.announcement] == nil }) {
                families.remove(family)
            }
            throw error
        }
        // Another call may have failed meanwhile.
        try families.add(family)
        agent.place(family.announcement, Placed(), as: nil)
        families.enqueue(Array(agent.table.keyspaceNames(prefix: family.prefix)))
        agent.hurry()
        return family
    }

    private func openHeldKeyspaces(of family: FamilyDefinition, on adapter: AdapterControl)
        async throws(KraftError)
    {
        let groups: [GroupName] =
            await adapter.inspect { engine in engine.slots.map { engine.name(of: $0) } } ?? []
        let held: [GroupName] = Set(groups.compactMap(\.keyspaceInName)).sorted().filter {
            family.contains($0.string)
        }
        guard !held.isEmpty else { return }
        // Some of them may have been deleted while this node was down.
        if await cluster.hasDirectory() {
            try await agent.awaitFreshTable(until: cluster.deadline(nil))
        }
        let errors: [KraftError?] = await held.mapAtOnce(limit: FamilyRegistry.workerLimit) {
            await self.reviewOrPostpone($0, in: family)
        }
        for case let error? in errors { throw error }
    }

    func create(_ name: GroupName, in family: FamilyDefinition) async throws(KraftError)
        -> LoopKeyspace
    {
        // A node that has just started may not have heard of the directory yet.
        try await Backoff().retry(until: cluster.deadline(nil)) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            guard host.adapters != nil else { throw .notRunning() }
            return await cluster.hasDirectory() ? .done(()) : .retry(after: .noDirectory)
        }
        do throws(KraftError) {
            let deadline: ContinuousClock.Instant = cluster.deadline(nil)
            let keyspace: LoopKeyspace = try await family.open(host, name, .ordinary(voters: nil))
            // The opening doesn't wait if this node has unlisted replicas.
            if try await agent.wait(until: deadline, for: { $0.learned.isReady(keyspace: name) }) {
                return keyspace
            }
            let reason: String =
                await foundingDelay ?? keyspace.table.foundingDelay ?? "\(name) doesn't serve yet"
            throw KraftError(.outcomeUnknown, "\(reason). It may still be created: repeat the call")
        } catch {
            // This node must not go on asking: the keyspace may be created and deleted before it hears of that.
            agent.state.withLock { $0.placed.withdraw(name) }
            if agent.table.deletion(of: name) == nil,
                try await standing(of: name, in: family) == .gone
            {
                await forgetKeyspace(name)
            }
            families.enqueue([name])
            throw error
        }
    }

    /// Returns a keyspace of a family that exists, and opens it if necessary.
    func find(
        _ name: GroupName, in family: FamilyDefinition, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> LoopKeyspace {
        if let open = try await living(name, in: family) { return open }
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<LoopKeyspace> in
            // Another node may have created the keyspace a moment ago.
            let isCurrent: Bool =
                await agent.table.offers(keyspace: name) ? false : agent.catchUp(until: deadline)
            if let error = await reviewOrPostpone(name, in: family) { throw error }
            if let open = try await living(name, in: family) { return .done(open) }
            if isCurrent, try await isMissing(name, in: family, deadline) {
                throw KraftError(.notFound, "there is no keyspace \(name)")
                    .with(reason: .noSuchKeyspace)
            }
            return .retry(
                after: KraftError(
                    .unavailable, "the directory can't tell yet whether \(name) exists"))
        }
    }

    /// Opens a keyspace if it belongs to a family and exists. For requests that may come before the node has
    /// heard of the keyspace.
    func openIfInFamily(_ name: String, _ deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        guard let family = families.family(of: name), let keyspace = GroupName(name),
            !isOpened(keyspace)
        else { return }
        _ = try await find(keyspace, in: family, deadline)
    }

    private func isOpened(_ name: GroupName) -> Bool {
        keyspaces.host(named: name.string)?.isOpened == true
    }

    /// The keyspace, if it is open here and isn't being deleted.
    private func living(_ name: GroupName, in family: FamilyDefinition) async throws(KraftError)
        -> LoopKeyspace?
    {
        guard let hosted = keyspaces.host(named: name.string), hosted.isOpened,
            agent.table.deletion(of: name) == nil
        else { return nil }
        try family.check(hosted)
        return try await loopKeyspace(named: name)
    }

    /// Whether the keyspace doesn't exist, given that the table is current.
    private func isMissing(
        _ name: GroupName, in family: FamilyDefinition, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Bool {
        let table: DirectoryTable = agent.table
        if let deletion = table.deletion(of: name) { return table.isCurrent(deletion) }
        guard table.keyspace(name) == nil else { return false }
        guard table.mayHaveMissedCreation(of: name) else { return true }
        return try await !askToAdopt(name, in: family, deadline)
    }

    /// Has the directory list a keyspace if that has groups. Returns false if it certainly has none.
    private func askToAdopt(
        _ name: GroupName, in family: FamilyDefinition, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Bool {
        let call = ClusterCall.adopt(Coded(.createKeyspace(try family.wanted(name))))
        let mayExist: Bool? = try? await cluster.attempt(call, .directory, deadline) as Bool
        return mayExist ?? true
    }

    // MARK: Following the table

    /// Starts tasks that review the keyspaces which are due. The agent calls it after each round.
    func reviewFamilies() {
        for _ in 0..<families.addWorkers(hasFreshTable: agent.hasFreshTable) {
            Environment.spawn(on: .control) { [self] in
                while let name = families.next() {
                    guard host.adapters != nil, let family = families.family(of: name.string),
                        let error = await reviewOrPostpone(name, in: family)
                    else { continue }
                    logger.error(
                        "this program can't open a keyspace of its family",
                        metadata: ["keyspace": "\(name)", "reason": "\(error.message)"])
                }
            }
        }
    }

    /// Returns an error that would recur. After any other, the review is repeated later.
    private func reviewOrPostpone(_ name: GroupName, in family: FamilyDefinition) async
        -> KraftError?
    {
        do throws(KraftError) {
            if try await review(name, in: family) { return nil }
        } catch {
            if [.configuration, .conflict, .badRequest].contains(error.code) { return error }
        }
        families.postpone(name)
        return nil
    }

    /// Opens or closes a keyspace, as the table and this node's replicas demand. Returns false if the table
    /// leaves in doubt whether the keyspace exists.
    private func review(_ name: GroupName, in family: FamilyDefinition) async throws(KraftError)
        -> Bool
    {
        guard await cluster.hasDirectory() else {
            return try await !holdsGroups(of: family.makeTable(name))
        }
        let opens: Bool = try await standing(of: name, in: family) != .gone
        if opens, !isOpened(name) {
            _ = try await family.open(host, name, .member)
        }
        // The table may have changed during the opening, when there was nothing to close yet.
        switch try await standing(of: name, in: family) {
        case .listed:
            // This node may have to found a group.
            if !agent.table.isReady(keyspace: name) { agent.hurry() }
            return isOpened(name)
        case .heldOnly:
            if agent.hasFreshTable {
                _ = try await askToAdopt(name, in: family, cluster.deadline(nil))
            }
            return false
        case .gone:
            if opens || keyspaces.host(named: name.string)?.isMember == true {
                await closeDeleted(name)
            }
            // A rebuilt directory may have inherited the deletion of an earlier keyspace of this name.
            return agent.table.deletion(of: name).map(agent.table.isCurrent) ?? true
        }
    }

    private func standing(of name: GroupName, in family: FamilyDefinition) async throws(KraftError)
        -> MemberStanding
    {
        let isHeld: Bool =
            try await agent.table.keyspace(name) == nil
            ? holdsGroups(of: family.makeTable(name)) : false
        let table: DirectoryTable = agent.table
        // Groups that await their seal must be open, because they couldn't apply it otherwise.
        guard table.deletion(of: name)?.stage ?? .sealing == .sealing else { return .gone }
        if table.keyspace(name) != nil { return .listed }
        return isHeld && table.mayHaveMissedCreation(of: name) ? .heldOnly : .gone
    }
}

/// What a node knows about a keyspace of a family.
private enum MemberStanding {
    case listed
    /// The node has replicas of it, but the table is behind, was rebuilt, or is younger than the keyspace.
    case heldOnly
    /// It was deleted, or has never existed.
    case gone
}

extension DirectoryCalls {
    /// Answers `ClusterCall.adopt`. It begins no plan, because a plan would found a keyspace that has no groups.
    func adopt(_ goal: Goal) async throws(KraftError) -> Bool {
        guard case .createKeyspace(let keyspace) = goal else {
            throw KraftError(.badRequest, "not the creation of a keyspace")
        }
        let office: NodeAgent.Office = try await office()
        let (mayExist, command) = office.directory.adoption(
            ofUnlisted: keyspace, office.scheduler.reports)
        if let command { try await propose(command) }
        return mayExist
    }
}

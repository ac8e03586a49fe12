import KraftDirectory

/// Opens keyspaces. A keyspace divides its keys among several Raft groups.
///
/// Who creates the groups depends on placement. With manual placement, each of the first voters
/// bootstraps them itself. With automatic placement, the node registers the keyspace with its
/// agent, and the directory (the Raft group that places replicas, like PD in TiKV) has the groups
/// created.
extension KraftClusterNode {
    /// Opens a keyspace: a named set of keys that several groups serve together. Every node makes
    /// the same call, in any order, and again after each restart. The keyspace is created if it
    /// doesn't exist.
    ///
    /// The groups are called `accounts.1`, `accounts.2` and so on for a keyspace `accounts`, and
    /// those that are split off them later `accounts.2.5`. Give no other group such a name, and
    /// don't remove these.
    ///
    /// Waits until the node has started, and the keyspace's groups here have read their snapshots.
    /// With automatic placement, the call also waits for the groups to be created, until no creation has
    /// advanced for `requestTimeout`. They are created when enough nodes have made the call.
    /// If the keyspace is being deleted, the call first waits for that to end, and then creates an empty one.
    ///
    /// - Parameter name: The keyspace's name.
    /// - Parameter division: How the keys are divided when the keyspace is created.
    /// - Parameter voters: The members of each group when the keyspace is created; nil means all
    ///   nodes of the configuration. Automatic placement chooses the members itself.
    /// - Parameter options: The options of each group.
    /// - Parameter make: Makes an empty state machine for each group. It must not block.
    /// - Returns: A handle that routes each request to the group that owns its key.
    ///
    /// - Throws: `badRequest` for an illegal name or impossible borders; `conflict` if one of the
    ///   groups is open with another type, or the keyspace's groups contradict `division`;
    ///   `configuration` if the node can't listen for clients, this program can't decode a
    ///   group's snapshot, or a SQL schema is wrong or older than a folder's; `unavailable` if a
    ///   deletion of the keyspace isn't over after `requestTimeout`.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ division: KeyDivision, voters: [NodeID]? = nil,
        options: GroupOptions = .init(), _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        try await open(name, KeyspaceRouting(division), voters, KeyspaceSettings(), options, make)
    }

    /// Opens a keyspace with its own number of replicas and split size, instead of the cluster's
    /// policy. These settings apply only when the keyspace is created. `KraftCluster.setSettings`
    /// changes them later.
    ///
    /// - Parameter name: The keyspace's name.
    /// - Parameter division: How the keys are divided at first.
    /// - Parameter copies: How many replicas each group has, 1 to 8. With manual placement, the
    ///   groups are created on that many of the configuration's nodes.
    /// - Parameter splitSizeBytes: Placement splits a group that has more data than this. At least
    ///   1 KiB; nil for the policy's limit.
    /// - Parameter options: The options of each group.
    /// - Parameter make: Makes an empty state machine for each group. It must not block.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ division: KeyDivision, copies: Int, splitSizeBytes: UInt64? = nil,
        options: GroupOptions = .init(), _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        let settings = KeyspaceSettings(copies: copies, splitSizeBytes: splitSizeBytes)
        return try await keyspace(name, division, settings: settings, options: options, make)
    }

    /// Opens a keyspace with its own `KeyspaceSettings`, which apply when the keyspace is created.
    ///
    /// `voters` are the first members of each group if placement is manual.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ division: KeyDivision, settings: KeyspaceSettings,
        voters: [NodeID]? = nil,
        options: GroupOptions = .init(), _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        try await open(name, KeyspaceRouting(division), voters, settings, options, make)
    }

    /// Opens a keyspace with any router: prefixes, consistent hashing, or the machine's own
    /// `KeyFunction`. Otherwise it is like `keyspace(_:_:voters:options:_:)`.
    ///
    /// - Parameter name: The keyspace's name.
    /// - Parameter routing: How the keys are divided at first. Later changes take precedence.
    /// - Parameter copies: How many replicas each group has. It overrides that of `settings`.
    /// - Parameter settings: The keyspace's own settings, which apply when it is created.
    /// - Parameter voters: The first members of each group if placement is manual.
    /// - Parameter options: The options of each group.
    /// - Parameter make: Makes an empty state machine for each group. It must not block.
    /// - Throws: Also `conflict` if the keyspace was created with another router or key function.
    @_disfavoredOverload
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ routing: KeyspaceRouting, copies: Int? = nil,
        settings: KeyspaceSettings = .init(), voters: [NodeID]? = nil,
        options: GroupOptions = .init(), _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        var settings: KeyspaceSettings = settings
        settings.copies = copies ?? settings.copies
        return try await open(name, routing, voters, settings, options, make)
    }

    /// Opens a keyspace of machines that keep their own locks, like the key-value store.
    package func keyspace<Machine: LockingStateMachine>(
        locking name: String, _ routing: KeyspaceRouting, settings: KeyspaceSettings,
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> LoopKeyspace {
        let table = try KeyspaceTable(
            name, routing: routing, lockedReply: Machine.lockedReply, owner: host.control.tableOwner
        )
        return try await open(table, nil, settings, GroupOptions(), make) { table, _, attachment in
            AdoptedKeyspace<Machine>(table, attachment: attachment)
        }
    }

    /// Like `keyspace`, but the groups are created only when some node first uses the keyspace.
    /// Until then the keyspace costs nothing, and isn't listed. This suits a service that many
    /// clusters never use.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        onDemand name: String, _ division: KeyDivision, _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> OnDemandKeyspace<Machine> {
        let dormancy = Dormancy { kraft, dormancy throws(KraftError) in
            let voters = await kraft.onDemandVoters()
            guard voters.contains(kraft.node), await !kraft.cluster.hasDirectory(),
                let host = kraft.keyspaces.host(named: name)
            else { return 0 }
            dormancy.noteReplica()
            if let unverified = host.unverified {
                try await unverified.verifyIfDifferent([], on: kraft)
                return voters.count
            }
            let table: KeyspaceTable = host.table
            let held = Set(await kraft.status().groups.map(\.name))
            let new = await kraft.creatable(among: table.firstGroups.filter { !held.contains($0) })
            let errors = await new.mapAtOnce {
                await kraft.openMember($0, voters, GroupOptions(), make)
            }
            for case let error? in errors { throw error }
            if !new.isEmpty { await kraft.describe(table, voters: voters) }
            return voters.count
        }
        let keyspace = try await open(
            name, KeyspaceRouting(division), nil, KeyspaceSettings(), GroupOptions(),
            dormancy: dormancy
        ) {
            dormancy.noteReplica()
            return make()
        }
        return OnDemandKeyspace(host, keyspace, keyspaces.host(named: name)?.dormancy ?? dormancy)
    }

    /// The first voters of an on-demand keyspace in a cluster without a directory.
    func onDemandVoters() async -> [NodeID] {
        // Prefer the recorded founders: the current peers may differ from node to node.
        let recorded: [NodeID] = await inspect { $0.founding.members } ?? []
        return Placement.firstVoters(among: recorded.isEmpty ? await founders() : recorded)
    }

    /// Opens the keyspace that Kraft keeps its tokens in. It has one group.
    package func ownKeyspace<Machine: KeyedStateMachine & Sendable>(
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        try await open(
            Keyspaces.ownName, .range(borders: []), nil, KeyspaceSettings(isDividing: false),
            GroupOptions(), isOwn: true, make)
    }

    private func open<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ routing: KeyspaceRouting, _ voters: [NodeID]?,
        _ settings: KeyspaceSettings, _ options: GroupOptions, isOwn: Bool = false,
        dormancy: Dormancy? = nil, _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        let table = try KeyspaceTable(
            name, routing: routing, function: .of(Machine.self), owner: host.control.tableOwner)
        let opened: LoopKeyspace = try await open(
            table, voters, settings, options, isOwn: isOwn, dormancy: dormancy, make
        ) { KeyedKeyspace<Machine>($0, adapterIndex: $1, attachment: $2) }
        return Keyspace<Machine>(opened.table, opened.caller)
    }

    /// Opens a keyspace that isn't being deleted. `dormancy` is set for an on-demand keyspace, whose
    /// groups are created at its first use.
    package func open<Machine: StateMachine & Sendable>(
        _ given: KeyspaceTable, _ voters: [NodeID]?, _ settings: KeyspaceSettings,
        _ options: GroupOptions, isOwn: Bool = false, dormancy: Dormancy? = nil,
        _ make: @escaping @Sendable () -> Machine,
        hosted: (KeyspaceTable, _ adapterIndex: Int, KeyspaceAttachment) -> HostedKeyspace
    ) async throws(KraftError) -> LoopKeyspace {
        try await afterDeletions(of: given) { table async throws(KraftError) in
            // An earlier attempt may have found the groups of a keyspace that is deleted now.
            if table !== given { dormancy?.reset() }
            return try await attemptToOpen(
                table, voters, settings, options, isOwn, dormancy, make, hosted)
        }
    }

    /// Registers the keyspace, opens its groups that are on this node, and has missing groups
    /// created. Returns nil if a deletion has closed the keyspace.
    private func attemptToOpen<Machine: StateMachine & Sendable>(
        _ given: KeyspaceTable, _ voters: [NodeID]?, _ settings: KeyspaceSettings,
        _ options: GroupOptions, _ isOwn: Bool, _ dormancy: Dormancy?,
        _ make: @escaping @Sendable () -> Machine,
        _ hosted: (KeyspaceTable, _ adapterIndex: Int, KeyspaceAttachment) -> HostedKeyspace
    ) async throws(KraftError) -> LoopKeyspace? {
        let name: String = given.name
        try Machine.checkMigrations(of: make)
        if let fault = settings.fault { throw KraftError(.badRequest, fault) }
        if configuration.placement == .manual, settings.asksForRoles {
            throw KraftError(
                .notImplemented, "read replicas and witnesses by a setting need automatic placement"
            )
        }
        // Kraft's own keyspace has a reserved name. Programs of an earlier release (format 3) may
        // already use that name, so it stays free on nodes without placement and without a gate.
        let isFree = configuration.placement == .manual && !configuration.hasGate
        guard name != Keyspaces.ownName || isOwn || isFree else {
            throw KraftError(.badRequest, "the name \(name) is reserved")
        }
        let adapter: AdapterControl = try await adapter(named: options.adapter)
        // This covers all groups that are opened below. Any later folder is made by this program.
        try await checkSchema(of: Machine.self, named: name, on: adapter) { given.isNamed($0) }
        let usual: [NodeID] = Placement.firstVoters(
            among: Array(adapter.nodes.prefix(settings.copies ?? .max)))
        let named: [NodeID] =
            dormancy != nil
            ? await onDemandVoters() : await firstVoters(voters ?? usual, areGiven: voters != nil)
        if dormancy == nil, named.contains(self.node), await !cluster.hasDirectory() {
            try await untilBegun(given.firstGroups[0])
        }
        // Judged before the others are asked, because they may connect meanwhile.
        let wasAlone: Bool = voters == nil ? false : await couldFoundUnnoticed(with: named)
        let origin: KeyspaceOrigin = try await origin(
            of: given, voters: named, areChosen: voters != nil || settings.copies != nil,
            isOnDemand: dormancy != nil)
        let fresh: KeyspaceTable = origin.table
        let wanted = NewKeyspace(
            try GroupName(checking: name), first: fresh.first, settings: settings)
        let options = options.with(firstPart: fresh.firstPart)
        let deadline = Environment.now + configuration.requestTimeout
        if configuration.placement != .manual {
            // Try the plan on an empty directory, so that an invalid keyspace fails here. The
            // cluster's directory would refuse it in every round.
            var trial = Directory()
            if case .refused(let refusal) = trial.apply(.begin(.createKeyspace(wanted))) {
                throw KraftError(refusal)
            }
            // The keyspace may have been deleted a moment ago, or while this node was down. Writes to its old
            // groups would be deleted with them.
            let isHere: Bool = await holdsGroups(of: fresh)
            if isHere || agent.table.keyspace(wanted.name) != nil, await cluster.hasDirectory() {
                try await agent.awaitFreshTable(until: deadline)
            }
            // Groups that await their seal are opened, because they couldn't apply it otherwise.
            guard agent.table.deletion(of: wanted.name)?.stage ?? .sealing == .sealing else {
                return nil
            }
            if !isHere, dormancy == nil { try await checkLimits(for: wanted) }
            if await !outdatesListing(of: fresh) { try checkRouter(of: fresh) }
        }
        try await host.openClientPort()
        let guarded = UnverifiedKeyspace(fresh, voters: named) { kraft, group, voters in
            await kraft.openMember(group, voters, options, make)
        }
        let attachment = KeyspaceAttachment(
            fresh, dormancy: dormancy, unverified: origin.source == .unverified ? guarded : nil)
        let (table, isNew) = try keyspaces.enter(
            hosted(fresh, adapter.host.adapterIndex, attachment))
        let unverified: UnverifiedKeyspace? = keyspaces.host(named: name)?.unverified
        // `isNew` is true only in the first call. So nothing may fail before the provider is
        // installed, unless the node is stopping.
        let found = await adapter.run { [host] adapter in
            adapter.calls.startSweeping(delegate: SweepHandler(kraft: host))
            adapter.calls.migrator.watchKeyspaces()
            // For groups that are split off, or add this node, while it runs.
            if isNew {
                adapter.host.machines.add(
                    MachineProvider { table.isNamed($0) ? make() : nil }, for: name + ".")
            }
            return adapter.host.inspect { $0.names(after: name).filter(table.isNamed) }
        }
        guard let found else { throw .notRunning() }
        try await openSnapshots(among: found, of: table, on: adapter, options, make)
        let isPlaced = await cluster.hasDirectory()
        if !found.isEmpty, isPlaced { dormancy?.end() }
        let isDormant = dormancy != nil && found.isEmpty
        let isDeferred: Bool = wasAlone && origin.source == .firstOpening && found.isEmpty
        let first =
            dormancy != nil || isPlaced || unverified != nil || isDeferred
            ? [] : await firstVoters(origin.voters, areGiven: voters != nil)
        let known = Set(found)
        var new = await creatable(
            among: first.contains(self.node) ? table.firstGroups.filter { !known.contains($0) } : []
        )
        // Emptied founders must not begin a keyspace again whose groups have moved to later nodes.
        if !new.isEmpty, await inspect({ $0.hasReturnedToGrownCluster }) == true,
            try await cluster.survey().begunGroups.contains(where: table.isNamed)
        {
            new = []
        }
        let errors = await (found + new).mapAtOnce { [first] group -> KraftError? in
            // A group that already exists here keeps its members.
            await self.openMember(group, known.contains(group) ? [] : first, options, make)
        }
        for case let error? in errors { throw error }
        try table.learn(await claims(in: table).filter { unverified == nil || !table.isExtra($0) })
        if dormancy == nil { try await unverified?.verifyIfDifferent(found, on: host) }
        if isNew, !isPlaced { removeUnusedTwins(of: found, on: adapter) }
        if isNew { unverified?.verifyInBackground(on: host) }
        if isDeferred, isNew {
            foundOnceHeard(table, voters: named) { [host] in
                await host.openMember($0, $1, options, make)
            }
        } else if !isDeferred, origin.source == .firstOpening {
            await describe(table, voters: origin.voters)
        }
        if configuration.placement != .manual {
            let placed = Placed(electsAtOnce: options.priority == GroupOptions().priority) {
                [weak host] in
                _ = await host?.openMember($0, $1, options, make)
            }
            agent.place(wanted.name, placed, as: isDormant ? nil : .keyspace(wanted))
            guard !table.isClosed else {
                agent.state.withLock { $0.placed[wanted.name] = nil }
                return nil
            }
        }
        // A leader may have given this node some groups while the others are still being founded.
        if isPlaced, !isDormant, found.isEmpty || agent.table.keyspace(wanted.name) != nil {
            table.beginFounding()
            defer { if agent.table.isReady(keyspace: wanted.name) { table.endFounding() } }
            try await agent.awaitFounding(
                of: wanted.name, until: deadline, timeout: configuration.requestTimeout)
        }
        await Backoff().poll(until: deadline) { await !outdatesListing(of: table) }
        do throws(KraftError) { try table.learn(agent.table.claims(of: wanted.name)) } catch {
            // Other nodes have just created the keyspace differently. Take no more of its replicas.
            agent.state.withLock { $0.placed[wanted.name] = nil }
            keyspaces.remove(named: name)
            throw error
        }
        if agent.table.isReady(keyspace: wanted.name) { dormancy?.end() }
        return LoopKeyspace(table, adapter.calls.caller)
    }

    /// Opens the groups that have snapshots, and closes the keyspace if this program can't decode one
    /// of them. The other groups are opened afterwards, so that a refused program doesn't touch them.
    private func openSnapshots<Machine: StateMachine & Sendable>(
        among groups: [GroupName], of table: KeyspaceTable, on adapter: AdapterControl,
        _ options: GroupOptions, _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) {
        guard Machine.isCheckedAtOpening, !groups.isEmpty else { return }
        let stored: [GroupName] =
            await adapter.inspect { engine in
                groups.filter {
                    engine.slot(of: $0).flatMap { engine.status(of: $0).snapshot } != nil
                }
            } ?? []
        let errors = await stored.mapAtOnce { await self.openMember($0, [], options, make) }
        for case let error? in errors { throw error }
        do throws(KraftError) {
            try await adapter.checkSnapshots(of: stored, for: Machine.self)
        } catch {
            guard error.code == .configuration else { throw error }
            await adapter.stopRestoredGroups(of: table)
            keyspaces.remove(named: table.name)
            throw error
        }
    }

    /// Throws if one of the directory's limits keeps a keyspace from being created.
    private func checkLimits(for keyspace: NewKeyspace) async throws(KraftError) {
        guard await cluster.hasDirectory(),
            let (format, sizeBytes) = await inspect({ ($0.format, $0.commandSizeLimitBytes) })
        else { return }
        func refusal() -> Refusal? {
            agent.table.refusal(of: keyspace, in: format, commandSizeBytes: sizeBytes)
        }
        guard refusal() != nil else { return }
        // The keyspace may exist, or another may have been deleted.
        try await agent.awaitFreshTable(until: cluster.deadline(nil))
        await agent.catchUp(until: cluster.deadline(nil))
        if let refusal = refusal() { throw KraftError(refusal) }
    }

    /// Throws `conflict` if the directory lists the keyspace with another kind of positions.
    private func checkRouter(of table: KeyspaceTable) throws(KraftError) {
        guard let placement = GroupName(table.name).flatMap(agent.table.keyspace)?.placement else {
            return
        }
        try table.check(placement, of: nil)
    }

    /// The voters with which this node bootstraps groups if it knows of no directory. Empty if it
    /// must bootstrap none.
    private func firstVoters(_ named: [NodeID], areGiven: Bool) async -> [NodeID] {
        guard configuration.placement != .manual, !areGiven else { return named }
        // A node that has joined may not know yet whether there is a directory.
        return await founders().isEmpty ? [] : named
    }

    /// Opens a group, and returns the error if that fails. It is no error if this node was removed
    /// from the group: the replica comes back when the node is added again. The caller has checked
    /// the machine with `checkMigrations` and `checkSchema`.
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

extension KraftCluster {
    /// Hands a group that `createGroup` makes over to placement. Placement keeps `copies` replicas
    /// of the group on the nodes that have made this call. Make the call after each start, because
    /// it also opens this node's replica, if there is one.
    ///
    /// The group's handle works only while this node has a replica: get it with
    /// `KraftMultiRaft.group`. `setCopies` changes the number of replicas later.
    ///
    /// - Throws: `badRequest` for an illegal name or number; `notImplemented` if placement is
    ///   manual; `configuration` if this program can't decode the group's snapshot.
    public func place<Machine: StateMachine & Sendable>(
        _ group: String, copies: Int, options: GroupOptions = .init(),
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) {
        let name = try GroupName(checking: group)
        try Machine.checkMigrations(of: make)
        guard kraft.configuration.placement != .manual else { throw .noDirectory }
        if let fault = KeyspaceSettings(copies: copies).fault {
            throw KraftError(.badRequest, fault)
        }
        guard !name.isInternal else {
            throw KraftError(.badRequest, "the name \(name) is reserved")
        }
        if let table = kraft.keyspaces.table(of: name) ?? kraft.keyspaces.table(named: group) {
            throw KraftError(.badRequest, "the name \(name) belongs to the keyspace \(table.name)")
        }
        let adapter: AdapterControl = try await kraft.adapter(named: options.adapter)
        if kraft.opened(name) == nil {
            try await kraft.checkSchema(of: Machine.self, named: group, on: adapter) { $0 == name }
        }
        let isHere = await adapter.run { adapter in
            adapter.host.machines.add(MachineProvider { $0 == name ? make() : nil }, for: group)
            return adapter.host.inspect { $0.slot(of: name) != nil }
        }
        if isHere ?? false, let error = await kraft.openMember(name, [], options, make) {
            throw error
        }
        try await adapter.checkSnapshots(of: [name], for: Machine.self)
        kraft.agent.place(name, Placed(), as: .group(copies: copies))
    }
}

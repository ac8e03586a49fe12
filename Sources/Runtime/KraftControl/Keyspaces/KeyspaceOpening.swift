import KraftDirectory

/// One attempt to open a keyspace on this node. It keeps what the attempt has found out at its
/// start, so that the later steps agree on it.
///
/// Whether the cluster has a directory isn't kept. A node that follows the others' placement can
/// learn of a directory during any wait, so each step that depends on that asks for itself.
struct KeyspaceOpening: Sendable {
    /// Makes the object that serves the keyspace's calls on this node.
    typealias MakeHosted = (KeyspaceTable, _ adapterIndex: Int, KeyspaceAttachment) ->
        HostedKeyspace

    /// The keyspace as the node has registered it. If the program has opened the keyspace before,
    /// `table` is that of the first call, and so is `unverified` if that call had one.
    struct Registration: Sendable {
        let table: KeyspaceTable
        let unverified: UnverifiedKeyspace?
        let isFirstCall: Bool
        /// The keyspace's groups that had a replica on this node when it was registered.
        let heldGroups: [GroupName]
        /// Opens a group with the program's state machine. It takes the node as an argument, so the
        /// node can keep it without a reference cycle.
        let open: UnverifiedKeyspace.Open
    }

    let kraft: any ClusterHost
    /// The table that the program's arguments describe. That of `origin` overrules it.
    let given: KeyspaceTable
    let request: OpeningRequest
    let adapter: AdapterControl
    /// The first voters that the program's arguments imply. Those of `origin` overrule them.
    let requestedVoters: [NodeID]
    /// False if the cluster has yet to begin, so that the opening must not wait for the directory.
    let hasBegun: Bool
    /// See `OpeningFacts.wasAlone`.
    let wasAlone: Bool
    let origin: KeyspaceOrigin
    /// The keyspace that a directory is asked to create.
    let wanted: NewKeyspace
    /// Limits the waits for the directory.
    let deadline: ContinuousClock.Instant

    /// Throws `configuration` if this program's `expiryMigration` would stop the expiries of the program that
    /// has run the groups on this node. Call it after `checkWithDirectory`.
    func checkExpiry(of machine: any ExpiringStateMachine.Type) async throws(KraftError) {
        // The groups of a keyspace that is being deleted, or was deleted, say nothing about the next one.
        let (table, directory): (KeyspaceTable, DirectoryTable) = (origin.table, kraft.agent.table)
        guard !machine.expiryMigration.isEmpty, directory.deletion(of: wanted.name) == nil else {
            return
        }
        let marks: [Int64]? = await adapter.inspect { engine in
            engine.candidates(for: table).filter {
                table.isNamed(engine.name(of: $0)) && !directory.isRemoved(engine.id(of: $0))
            }.compactMap { engine.expiryMark(of: $0) }
        }
        for mark in marks ?? [] {
            guard let fault = machine.expiryFault(after: mark) else { continue }
            throw KraftError(
                .configuration,
                "\(machine.typeName) can't open the keyspace \(table.name): \(fault)")
        }
    }

    /// Registers the keyspace with the node, so that it accepts the keyspace's calls and replicas.
    /// Opens the groups that have snapshots, and founds nothing.
    func register<Machine: StateMachine & Sendable>(
        _ make: @escaping @Sendable () -> Machine, _ hosted: MakeHosted
    ) async throws(KraftError) -> Registration {
        try await kraft.openClientPort()
        let options = request.options.with(keysOf: origin.table)
        let open: UnverifiedKeyspace.Open = { kraft, group, voters in
            await kraft.openMember(group, voters, options, make)
        }
        let attachment = KeyspaceAttachment(
            origin.table, dormancy: request.dormancy, isMember: request.isMember,
            unverified: origin.source == .unverified
                ? UnverifiedKeyspace(origin.table, voters: origin.voters, open: open) : nil)
        let entry: HostedKeyspace = hosted(origin.table, adapter.host.adapterIndex, attachment)
        try kraft.families.family(of: origin.table.name)?.check(entry)
        let (table, isFirstCall) = try kraft.keyspaces.enter(entry)
        // Replicas may have arrived since a first call that needed no verification.
        let unverified: UnverifiedKeyspace? =
            kraft.keyspaces.host(named: table.name)?.unverified ?? attachment.unverified
        // Only the first call installs the provider. So nothing may fail before that, unless the
        // node is stopping.
        let held: [GroupName]? = await adapter.run { [kraft] adapter in
            adapter.calls.startSweeping(delegate: SweepHandler(kraft: kraft))
            adapter.calls.migrator.watchKeyspaces()
            // For groups that are split off, or add this node, while it runs. A deletion closes the
            // table before it removes the provider, so none is left behind.
            if isFirstCall, !table.isClosed {
                adapter.host.machines.add(
                    MachineProvider { table.isNamed($0) ? make() : nil }, for: table.name + ".",
                    options: options)
            }
            return adapter.host.inspect { $0.names(after: table.name).filter(table.isNamed) }
        }
        guard let held else { throw .notRunning() }
        let keyspace = Registration(
            table: table, unverified: unverified, isFirstCall: isFirstCall, heldGroups: held,
            open: open)
        try await openSnapshots(of: keyspace, for: Machine.self)
        return keyspace
    }

    /// Opens the groups that have snapshots, and closes the keyspace if this program can't decode one
    /// of them. The other groups are opened afterwards, so that a refused program doesn't touch them.
    private func openSnapshots<Machine: StateMachine & Sendable>(
        of keyspace: Registration, for machine: Machine.Type
    ) async throws(KraftError) {
        guard Machine.isCheckedAtOpening, !keyspace.heldGroups.isEmpty else { return }
        let stored: [GroupName] =
            await adapter.inspect { engine in
                keyspace.heldGroups.filter {
                    engine.slot(of: $0).flatMap { engine.status(of: $0).snapshot } != nil
                }
            } ?? []
        let errors = await stored.mapAtOnce { await keyspace.open(kraft, $0, []) }
        for case let error? in errors { throw error }
        do throws(KraftError) {
            try await adapter.checkSnapshots(of: stored, for: Machine.self)
        } catch {
            guard error.code == .configuration else { throw error }
            await adapter.stopRestoredGroups(of: keyspace.table)
            kraft.keyspaces.remove(named: keyspace.table.name)
            throw error
        }
    }
}

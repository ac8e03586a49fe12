import KraftDirectory

extension KraftCluster {
    /// Hands a group that `createGroup` makes over to placement. Placement keeps `copies` replicas
    /// of the group on the nodes that have made this call. Make the call after each start, because
    /// it also opens this node's replica, if there is one.
    ///
    /// The group's handle works only while this node has a replica: get it with
    /// `KraftMultiRaft.group`. `setCopies` changes the number of replicas later, and `deleteGroup` deletes the group.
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
        // If the name's last group was deleted, this node must have forgotten it first.
        if kraft.agent.state.withLock({ $0.placed[name] != nil }) {
            await kraft.agent.catchUp(until: deadline(nil))
        }
        let adapter: AdapterControl = try await kraft.adapter(named: options.adapter)
        if kraft.opened(name) == nil {
            let fault: String? = try await kraft.creationFault(
                of: Machine.self, named: group, on: adapter
            ) { $0 == name }
            if let fault { try await kraft.refuseCreation(ofGroup: name, for: fault, on: adapter) }
        }
        let isHere = await adapter.run { adapter in
            adapter.host.machines.add(
                MachineProvider { $0 == name ? make() : nil }, for: group, options: options)
            return adapter.host.inspect { $0.slot(of: name) != nil }
        }
        if isHere ?? false, let error = await kraft.openMember(name, [], options, make) {
            throw error
        }
        try await adapter.checkSnapshots(of: [name], for: Machine.self)
        kraft.agent.place(name, Placed(), as: .group(copies: copies))
    }
}

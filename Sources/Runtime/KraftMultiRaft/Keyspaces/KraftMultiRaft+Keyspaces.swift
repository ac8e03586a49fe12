extension KraftMultiRaft {
    /// Opens a keyspace: a named set of keys that several groups serve together. Each of its first nodes makes
    /// the same call, in any order, and again after each restart. So does every other node that wants to use
    /// the keyspace.
    ///
    /// The groups are called `accounts.1`, `accounts.2` and so on for a keyspace `accounts`, and those that are
    /// split off them later `accounts.2.5`. Give no other group such a name, and don't remove these.
    ///
    /// - `division`: how the keys are divided at first. Later changes take precedence.
    /// - `voters`: the first members of each group; nil means all nodes of the configuration.
    /// - `make`: makes an empty state machine for each group. It must not block.
    ///
    /// Waits until the node has started. Throws `badRequest` for an illegal name or impossible borders,
    /// `conflict` if one of the groups is open with another type or the keyspace began with other borders,
    /// `configuration` if the node can't listen for clients.
    public func keyspace<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ division: KeyDivision, voters: [NodeID]? = nil,
        options: GroupOptions = .init(), _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> Keyspace<Machine> {
        let fresh = try KeyspaceTable(name, division, owner: hub)
        let node = try await started()
        let runtime = try node.runtime(adapter: options.adapter)
        let opened = await node.shared.run { [keyspaces, configuration] driver in
            Result { () throws(KraftError) in try keyspaces.openClientPort(driver, configuration) }
        }
        try opened?.get()
        let (table, isNew) = try keyspaces.enter(
            KeyedKeyspace<Machine>(fresh, place: runtime.driver.place))
        // A later call won't be the first one. So nothing may fail before what only this one starts, unless the node
        // is stopping.
        let keyspace = Keyspace<Machine>(table, runtime.caller)
        let found = await runtime.run { driver in
            runtime.sweeper.start()
            // For groups that are split off, or add this node, while it runs.
            if isNew { driver.provide(MachineProvider { table.contains($0) ? make() : nil }) }
            return driver.engine.slots.map { driver.engine.name(of: $0) }.filter(table.contains)
        }
        guard let found else { throw .notRunning() }
        let voters = voters ?? runtime.configuration.nodes
        let known = Set(found)
        var groups = found
        if voters.contains(self.node) {
            groups += table.firstGroups.filter { !known.contains($0) }
        }
        let errors = await groups.mapAtOnce { group -> KraftError? in
            // What exists here already keeps its members.
            await self.openMember(group, known.contains(group) ? [] : voters, options, make)
        }
        for case let error? in errors { throw error }
        try table.learn(await claims())
        return keyspace
    }

    /// Opens a group of a keyspace, unless this node was removed from it. Then it comes back when it is added
    /// again.
    private func openMember<Machine: StateMachine & Sendable>(
        _ name: GroupName, _ voters: [NodeID], _ options: GroupOptions,
        _ make: @Sendable () -> Machine
    ) async -> KraftError? {
        do throws(KraftError) {
            _ = try await createGroup(name.string, voters: voters, options: options, make)
            return nil
        } catch {
            let wasRemoved =
                error.code == .conflict || (error.code == .badRequest && voters.isEmpty)
            let isOpen = (try? running?.runtime(of: name))?.registry.find(name) != nil
            return wasRemoved && !isOpen ? nil : error
        }
    }

    /// The status of a group. A keyspace's group begins to keep track of its keys if it doesn't yet.
    func trackedStatus(
        of name: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupStatus {
        var pause = GrowingPause()
        while true {
            let status = try await status(of: name.string)
            guard status.owned == nil, let table = keyspaces.table(of: name) else { return status }
            var failure = KraftError(.unavailable, "the group's keys aren't known yet", group: name)
            if let part = table.firstPart(of: name) {
                // Its keys may have gone to other groups before it was removed.
                guard status.incarnation == 1 else {
                    throw KraftError(
                        .conflict, "the group was removed and made again, so nobody knows its keys",
                        group: name)
                }
                do throws(KraftError) {
                    try await own(part, by: name.string, timeout: deadline.timeLeft)
                } catch { failure = error.knownToHaveNoEffect }
            }
            // If the group keeps track of its keys already, this node lags behind.
            try await pause.wait(after: failure, deadline: deadline)
        }
    }

}

extension GroupStatus {
    /// What the group says about its keys; nil if it doesn't keep track of them.
    var claim: Claim? { owned.map { Claim(group: name, epoch: epoch, part: $0) } }
}

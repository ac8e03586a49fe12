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
        let fresh = try KeyspaceTable(name, division)
        let node = try await started()
        let runtime = try node.runtime(adapter: options.adapter)
        let serveClient: Keyspaces.ServeClient = { [weak self] request in
            await self?.serveClient(request) ?? NodeAnswer(KeyspaceAnswer(.notRunning()))
        }
        let opened = await node.shared.run { [keyspaces, configuration] driver in
            Result { () throws(KraftError) in
                try keyspaces.openPorts(driver, configuration, serveClient: serveClient)
            }
        }
        try opened?.get()
        let backups = BackupService(
            contains: { fresh.contains($0) }, firstPart: { fresh.firstPart(of: $0) })
        let (table, isNew) = try keyspaces.enter(fresh) { [weak self] request in
            guard let self else { return KeyspaceAnswer(.notRunning()) }
            if case .backup(let step) = request.work {
                let timeout = Duration.milliseconds(Int64(clamping: request.timeoutMilliseconds))
                return await backups.answer(step, on: self, timeout: timeout)
            }
            return await self.serve(request, Machine.self)
        }
        // A later call won't be the first one. So nothing may fail before what only this one starts, unless the node
        // is stopping.
        let keyspace = Keyspace<Machine>(table, NodeGroups<Machine>(self, table))
        let found = await runtime.run { driver in
            // For groups that are split off, or add this node, while it runs.
            if isNew { driver.provide(MachineProvider { table.contains($0) ? make() : nil }) }
            return driver.engine.slots.map { driver.engine.name(of: $0) }.filter(table.contains)
        }
        guard let found else { throw .notRunning() }
        if isNew {
            let sweeper = TransactionSweeper(keyspace, table, runtime, node: self.node)
            Task { await sweeper.run() }
        }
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

    // MARK: Other nodes and clients

    /// Where programs outside the cluster reach this node's keyspaces, as `host:port`; nil if they can't, or while
    /// no keyspace was opened.
    public var clientAddress: String? { keyspaces.clientAddress }

    private func serveClient(_ request: KeyspaceRequest) async -> NodeAnswer {
        if case .nodes = request.work {
            return NodeAnswer(.done(await keyspaces.clientNodes { await self.clientNodes() }))
        }
        if case .backup = request.work {
            return NodeAnswer(KeyspaceAnswer(KraftError(.badRequest, "only nodes take backups")))
        }
        let answer = await keyspaces.serve(request)
        // The port itself knows who leads the groups on its own adapter.
        guard let group = GroupName(request.group), let node = running,
            let runtime = try? node.runtime(of: group), runtime !== node.shared
        else { return NodeAnswer(answer) }
        let leader = await runtime.run { $0.leader(of: group) }
        return NodeAnswer(answer, leader: leader.flatMap { $0 })
    }

    /// The nodes that clients can reach, encoded.
    private func clientNodes() async -> [UInt8] {
        let peers = PeerTransport(kraft: self)
        let request = KeyspaceRequest(nil, .clientAddress, timeout: .milliseconds(300))
        var nodes = await peers.nodes().mapAtOnce { node -> ClientAddress? in
            let answer = try? await peers.ask(node, request)
            guard case .done(let utf8)? = answer?.content, !utf8.isEmpty else { return nil }
            return ClientAddress(node, String(decoding: utf8, as: UTF8.self))
        }
        nodes.append(clientAddress.map { ClientAddress(node, $0) })
        return ByteWriter.bytes(of: nodes.compactMap { $0 }) ?? []
    }

    private func serve<Machine: KeyedStateMachine & Sendable>(
        _ request: KeyspaceRequest, _: Machine.Type
    ) async -> KeyspaceAnswer {
        do throws(KraftError) { return .done(try await answer(request, Machine.self)) } catch {
            return KeyspaceAnswer(error)
        }
    }

    /// Carries out another node's request. Throws `notFound` if the group isn't here.
    private func answer<Machine: KeyedStateMachine & Sendable>(
        _ request: KeyspaceRequest, _: Machine.Type
    ) async throws(KraftError) -> [UInt8] {
        let name = try GroupName(checking: request.group)
        if case .claims = request.work { return try await claimBytes(beside: name) }
        let group = try self.group(name, of: TransactionalMachine<Machine>.self)
        let deadline =
            ContinuousClock.now + .milliseconds(Int64(clamping: request.timeoutMilliseconds))
        switch request.work {
        case .claims, .track:
            _ = try await trackedStatus(of: name, deadline: deadline)
            return try await claimBytes(beside: name)
        case .open(session: 0):
            var writer = ByteWriter()
            if let birth = await sessionBirth(for: name) { writer.write(birth.milliseconds) }
            return writer.bytes
        case .open(let session):
            try await group.openCommandSession(SessionID(session), deadline: deadline)
            return []
        case .transact(let command, let session, let sequence, let epoch):
            let command = ByteReader.value(TransactionCommand.self, of: command, as: .command)
            guard let command else {
                throw KraftError(.badRequest, "the command can't be decoded", group: name)
            }
            let tag = SessionTag(session: SessionID(session), sequence: sequence)
            let reply = try await group.transact(
                command, in: session == 0 ? nil : tag, Epoch(epoch), deadline: deadline)
            return ByteWriter.bytes(of: reply) ?? []
        case .propose(let command, let session, let sequence, let epoch):
            let decoded = ByteReader.value(Machine.Command.self, of: command, as: .command)
            guard let decoded else {
                throw KraftError(.badRequest, "the command can't be decoded", group: name)
            }
            try await check(Machine.key(of: decoded), isIn: name, at: Epoch(epoch))
            let (_, reply) = try await group.proposeIndexed(
                TransactionalMachine<Machine>.Command.own(decoded),
                as: SessionTag(session: SessionID(session), sequence: sequence),
                route: Epoch(epoch), timeout: deadline.timeLeft)
            return ByteWriter.bytes(of: reply) ?? []
        case .read(let query, let freshness, let epoch):
            guard let query = ByteReader.value(Machine.Query.self, of: query, as: .command) else {
                throw KraftError(.badRequest, "the query can't be decoded", group: name)
            }
            let answer = try await group.answer(
                to: query, ReadConsistency(freshness), Epoch(epoch), deadline: deadline)
            guard let bytes = ByteWriter.bytes(of: answer) else {
                throw KraftError(.badRequest, "the answer can't be encoded", group: name)
            }
            return bytes
        case .division, .clientAddress, .nodes, .backup:
            throw KraftError(.badRequest, "no group answers this", group: name)
        }
    }

    /// Programs outside the cluster decide by themselves what a command's key is, perhaps as an older version did.
    /// Throws `badRequest` if the group doesn't own the key, although the program knows what the group owns.
    private func check(
        _ key: [UInt8], isIn name: GroupName, at epoch: Epoch
    ) async throws(KraftError) {
        guard let table = keyspaces.table(of: name),
            table.route(key).route != Route(group: name, epoch: epoch)
        else { return }
        // The group refuses the command, since its keys have changed.
        if table.epoch(of: name) > epoch { return }
        // The table may be old.
        guard let claim = try await status(of: name.string).claim else { return }
        _ = try? table.learn([claim])
        guard claim.epoch == epoch, !claim.part.contains(key) else { return }
        throw KraftError(
            .badRequest, "the client and this node differ about the command's key: see key(of:)",
            group: name)
    }

    /// What the groups here that are in the same keyspace say about their keys.
    private func claimBytes(beside group: GroupName) async throws(KraftError) -> [UInt8] {
        guard let table = keyspaces.table(of: group) else { throw .noSuchGroup(group) }
        return await claims().filter { table.contains($0.group) }.bytes
    }
}

extension GroupStatus {
    /// What the group says about its keys; nil if it doesn't keep track of them.
    var claim: Claim? { owned.map { Claim(group: name, epoch: epoch, part: $0) } }
}

import KraftDirectory

/// Replaces a directory that is lost. See docs/decisions/0079-placement-at-size.md.
extension KraftCluster {
    /// Rebuilds the directory after most or all of its replicas were lost. It lists the groups that the
    /// living nodes have, and takes the settings from the newest copy of the old table. Running plans end.
    ///
    /// - Parameter lost: The nodes that are gone for good. They are expelled from the cluster with their
    ///   replicas, unless they answer. It must list the silent nodes on which the old directory may still
    ///   work. A keyspace that only these nodes had is deleted.
    /// - Parameter timeout: How long the call may take. If it fails, repeat it.
    /// - Returns: False if all nodes have restarted since the loss. The groups are then listed as they
    ///   report themselves, and the policy, homes and changed settings must be set again.
    /// - Throws: `conflict` if a majority of the directory's replicas is alive, or `lost` lacks a node.
    @discardableResult
    public func rebuildDirectory(lost: [NodeID] = [], timeout: Duration = .seconds(30))
        async throws(KraftError) -> Bool
    {
        try await kraft.waitUntilStarted()
        guard await hasDirectory() else { throw .noDirectory }
        // Calls on different nodes meet on the same one.
        let first: NodeID = await kraft.connectedPeers().reduce(kraft.node, min)
        return try await attempt(.rebuildDirectory(lost: lost), .node(first), deadline(timeout))
    }

    func rebuildDirectoryHere(lost: [NodeID], until deadline: ContinuousClock.Instant)
        async throws(KraftError)
        -> Bool
    {
        guard !kraft.control.isRebuilding.exchange(true, ordering: .acquiring) else {
            throw KraftError(.conflict, "the directory is being rebuilt")
        }
        defer { kraft.control.isRebuilding.store(false, ordering: .releasing) }
        guard await kraft.inspect({ $0.isShutOut || $0.hasLeft }) == false else {
            throw KraftError(
                .conflict,
                "node \(kraft.node) isn't admitted to the cluster: ask a node that has kept its data"
            )
        }
        var traces: [DirectoryTrace] = [await directoryTrace()]
        for node in await kraft.connectedPeers() {
            traces.append(try await attempt(.directoryTrace, .node(node), deadline))
        }
        let living: [NodeID] = traces.map(\.node)
        let silent: [NodeID] = await kraft.peers().filter {
            !$0.hasLeft && !living.contains($0.node)
        }.map(\.node).sorted()
        try DirectoryLoss(traces: traces, silent: silent).check(lost: lost)
        // From here on, nothing that their directory does reaches the other nodes.
        for node in silent where lost.contains(node) { try await expel(node) }
        let source: DirectoryTrace = traces.reduce(traces[0]) {
            ($1.generation, $1.version) > ($0.generation, $0.version) ? $1 : $0
        }
        let table: DirectoryTable = try await table(of: source.node, deadline)
        let incarnation: UInt64 = DirectoryTable.incarnation(
            after: traces.reduce(source.version) { max($0, $1.incarnation) },
            unixSeconds: kraft.configuration.unixMilliseconds() / 1_000, on: kraft.node)
        // The table may come from the replica that is about to be deleted.
        await DirectoryRound(kraft).adopt(table)
        try await foundDirectory(incarnation, with: table, living: living, deadline)
        kraft.logger.warning("the directory is rebuilt", metadata: ["version": "\(source.version)"])
        await kraft.agent.catchUp(until: deadline - KraftCluster.pause)
        // The caller's next opening must not find a keyspace that only the old table has.
        await KraftCluster.backoff.poll(
            until: min(deadline - KraftCluster.pause, Environment.now + kraft.extended(.seconds(5)))
        ) { kraft.agent.office?.isInStep(with: living) ?? true }
        return source.version > 0
    }

    /// Creates a directory whose only member is this node. Placement adds the others.
    private func foundDirectory(
        _ incarnation: UInt64, with table: DirectoryTable, living: [NodeID],
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        if let old = try? await kraft.status(of: GroupName.directory.string) {
            try await kraft.removeGroup(.directory, old.id, isReplaced: true)
        }
        let adapter: AdapterControl = try await kraft.adapter(named: nil)
        try await adapter.change { engine, _ in
            engine.raiseNextIncarnation(of: .directory, to: incarnation)
            engine.vouchForCreation(of: .directory)
        }
        let group: OpenedGroup = try await kraft.openReplica(
            .directory, [kraft.node], GroupOptions()
        ) { Directory() }
        guard let sizeBytes = await adapter.inspect({ $0.commandSizeLimitBytes }) else {
            throw .notRunning()
        }
        await KraftCluster.backoff.poll(until: deadline) {
            (try? await kraft.status(of: group.name.string).role) == .leader
        }
        let departed: [NodeID] = await kraft.peers().filter(\.hasLeft).map(\.node)
        for entry in table.rebuildingEntries(
            for: group.id, incarnation: incarnation, living: living, departed: departed,
            sizeBytes: sizeBytes)
        {
            try await DirectoryCalls(cluster: self, deadline: deadline).propose(entry: entry)
        }
    }

    func directoryTrace() async -> DirectoryTrace {
        let table: DirectoryTable = await table()
        var trace = DirectoryTrace(
            node: kraft.node, version: table.version.rawValue, generation: table.generation,
            incarnation: await kraft.inspect { $0.nextIncarnation(of: .directory) - 1 } ?? 0,
            toldVoters: kraft.agent.state.withLock { $0.nodeAgent.directoryVoters })
        guard let own = try? await kraft.status(of: GroupName.directory.string) else {
            return trace
        }
        trace.incarnation = max(trace.incarnation, own.incarnation)
        let isEmpty: Bool =
            await kraft.localDirectory()?.table.awaitsRebuilding(incarnation: own.incarnation)
            == true
        let isInterrupted: Bool =
            isEmpty && own.voters.count == 1 && own.appliedIndex >= own.lastIndex
        if own.state != .damaged, !isInterrupted, !table.supersedes(own.incarnation) {
            trace.replica = .init(incarnation: own.incarnation, voters: own.voters)
        }
        return trace
    }

    /// The table of a rebuilt directory, if one of these nodes has one that is ahead of this node's.
    func rebuiltTable(on nodes: [NodeID]) async -> DirectoryTable? {
        let end: ContinuousClock.Instant = Environment.now + kraft.extended(.milliseconds(500))
        let traces: [DirectoryTrace?] = await nodes.mapAtOnce {
            try? await attempt(.directoryTrace, .node($0), end) as DirectoryTrace
        }
        for case let trace? in traces
        where trace.generation > kraft.agent.table.generation {
            return try? await table(of: trace.node, deadline(nil))
        }
        return nil
    }

    private static let tablePieceBytes: Int = 2 << 20

    /// Answers `ClusterCall.table`.
    func tablePiece(from offset: Int) async -> [UInt8] {
        let table: DirectoryTable = await table()
        var writer = ByteWriter()
        writer.write(table.version.rawValue)
        return writer.bytes
            + (ByteWriter.bytes(of: table.changes(since: Epoch(0))) ?? []).dropFirst(max(0, offset))
            .prefix(KraftCluster.tablePieceBytes)
    }

    private func table(of node: NodeID, _ deadline: ContinuousClock.Instant)
        async throws(KraftError) -> DirectoryTable
    {
        var bytes: [UInt8] = []
        var version: ArraySlice<UInt8> = []
        while bytes.count < DirectoryChanges.sizeLimitBytes {
            let piece: [UInt8] = try await attempt(
                .table(offset: bytes.count), .node(node), deadline)
            // Each piece begins with the table's version.
            guard bytes.isEmpty || piece.starts(with: version) else {
                throw KraftError(.unavailable, "the table of node \(node) is changing")
            }
            version = piece.prefix(8)
            bytes += piece.dropFirst(8)
            if piece.count - 8 < KraftCluster.tablePieceBytes { break }
        }
        var table = DirectoryTable()
        guard let changes = ByteReader.value(DirectoryChanges.self, of: bytes, as: .reply),
            table.take(changes)
        else {
            throw KraftError(.conflict, "the table of node \(node) is inconsistent")
        }
        return table
    }
}

extension KraftClusterNode {
    /// Whether a rebuilt directory lists a keyspace with another router, borders or partition key, and this node has only
    /// groups of a later keyspace of that name. The directory learns of those once they are open.
    func outdatesListing(of keyspace: KeyspaceTable) async -> Bool {
        let table: DirectoryTable = agent.table
        guard let listed = GroupName(keyspace.name).flatMap(table.keyspace),
            table.isInherited(listed.version),
            listed.placement != keyspace.first.placement
                || listed.partitionKey != keyspace.partitionKey
                || !keyspace.fits(table.claims(of: listed.name))
        else { return false }
        let held: [GroupName] = await status().groups.map(\.name).filter(keyspace.isNamed)
        return !held.isEmpty && held.allSatisfy { table.group($0) == nil }
    }

    /// Stops the keyspaces' groups whose only voter is this node, which has left the cluster. They need no
    /// other node, and so would go on serving keys that the cluster has given to other groups.
    func stopSoleVoters() async {
        for group in await status().groups
        where group.voters == [node] && group.state == .running
            && keyspaces.table(of: group.name) != nil
        {
            try? await adapter(of: group.name).change(group.name) { engine, slot, now in
                engine.stopGroup(slot, now: now)
            }
        }
    }
}

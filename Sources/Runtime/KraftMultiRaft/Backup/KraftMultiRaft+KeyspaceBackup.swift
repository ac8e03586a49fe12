import KraftDirectory

/// What `KraftMultiRaft.restore` has found in the backup of a keyspace.
public struct RestoreReport: Hashable, Sendable {
    /// Whether all groups had these states at the same moment. Otherwise the keyspace may have a
    /// write and lack an earlier one, or have half a transaction.
    public let isOneCut: Bool
    /// How many transactions were under way. Each was finished if it had been committed, and undone
    /// otherwise.
    public let openTransactionCount: Int
}

/// Backs up and restores all groups of a keyspace together.
///
/// `ClusterBackup` and `ClusterRestore` run the protocols. This extension gives them a local folder
/// and a way to reach the other nodes. A backup is a cut: the states that all groups had at one
/// moment.
extension KraftMultiRaft {
    /// Writes a backup of a keyspace into a folder: the state that all its groups had at one moment
    /// during this call. Requests, splits and moves go on; writes wait for a few round trips. Any
    /// node that has opened the keyspace can take it.
    ///
    /// <!-- snippet:
    /// func use<Accounts: KeyedStateMachine & Sendable>(
    ///     _ kraft: KraftMultiRaft, _ accounts: Keyspace<Accounts>
    /// ) async throws {
    ///     …
    /// }
    /// -->
    /// ```swift
    /// try await kraft.backup(of: accounts, to: "backups/monday")
    /// ```
    ///
    /// - Parameter keyspace: The keyspace to back up.
    /// - Parameter folder: A new or empty folder, or that of a failed backup. It gets a file
    ///   `<group>.snap` for each group.
    /// - Parameter timeout: The limit for each step, capped at 30 seconds.
    /// - Throws: `conflict` if the folder isn't empty, or the keyspace is being restored;
    ///   `unavailable` if a group has no leader; `storage` if the files can't be written.
    public func backup<Machine: KeyedStateMachine & Sendable>(
        of keyspace: Keyspace<Machine>, to folder: String, timeout: Duration = .seconds(30)
    ) async throws(KraftError) {
        try await backup(keyspace: keyspace.name, to: folder, timeout: timeout)
    }

    package func backup(keyspace: String, to folder: String, timeout: Duration)
        async throws(KraftError)
    {
        let nodes = try await KeyspaceNodes(self, keyspace)
        let unfinished: UnfinishedBackup = try await BackupQueue.run {
            Result { () throws(KraftError) in try UnfinishedBackup(folder) }
        }.get()
        do throws(KraftError) {
            _ = try await ClusterBackup([(nodes, BackupFolder(folder))], timeout: timeout).run()
            try await BackupQueue.run {
                Result { () throws(KraftError) in try unfinished.finish() }
            }.get()
        } catch {
            await BackupQueue.run { unfinished.abandon() }
            throw error
        }
    }

    /// Restores a backup into an empty keyspace, which may have another name, other groups and
    /// other members. All files are checked before anything changes. The keyspace then serves
    /// nothing until all its groups are whole. If the call fails or its node dies, make it again on
    /// any node.
    ///
    /// - Parameter keyspace: The keyspace to restore into.
    /// - Parameter folder: A folder that `backup(of:to:timeout:)` has written. Or a folder with the
    ///   bytes of each group's `GroupBackup` in a file `<group>.snap`; then the keyspace must have
    ///   the name and the first division of the old one.
    /// - Parameter timeout: The limit for each step, capped at 30 seconds.
    /// - Throws: `storage` if a file is damaged or missing; `tooLarge` if a group would get more
    ///   than 2 GiB that can't be divided, or a node's memory is too small;
    ///   `conflict` if a group has data; `unavailable` if a group has no leader.
    @discardableResult
    public func restore<Machine: KeyedStateMachine & Sendable>(
        _ keyspace: Keyspace<Machine>, from folder: String, timeout: Duration = .seconds(30)
    ) async throws(KraftError) -> RestoreReport {
        let nodes = try await KeyspaceNodes(self, keyspace.name)
        let make = try await machineMaker(nodes.table, Machine.self)
        return try await restore(keyspace: keyspace.name, from: folder, timeout: timeout, make)
    }

    package func restore<Machine: SplittableStateMachine & TransactionalState & Sendable>(
        keyspace: String, from folder: String, timeout: Duration,
        _ make: @escaping @Sendable () -> Machine
    ) async throws(KraftError) -> RestoreReport {
        let nodes = try await KeyspaceNodes(self, keyspace)
        let contents = try await BackupQueue.run {
            Result { () throws(KraftError) in
                let files = BackupFolder(folder)
                return try files.contents(
                    of: try files.snapshotNames(), firstPart: nodes.table.firstPart, make: make)
            }
        }.get()
        if let gap = contents.gap {
            throw KraftError(.storage, "\(folder): the backup isn't whole: \(gap)")
        }
        if !contents.isOneCut {
            configuration.logger.warning(
                "the backup isn't one cut: it holds each group at another moment",
                metadata: ["folder": "\(folder)"])
        }
        let restore = ClusterRestore(contents, into: nodes, timeout: timeout)
        let groups: [LedGroup] = try await restore.check(mayCancel: true)
        var sizes: [String: Int] = [:]
        try await restore.rehearse(for: groups) { group, load in
            sizes[group.mark.name.string] = load.memoryBytes
        }
        try await checkMemory(for: sizes, of: groups)
        try await restore.run()
        return RestoreReport(
            isOneCut: contents.isOneCut, openTransactionCount: contents.openTransactionCount)
    }

    private func checkMemory(for sizes: [String: Int], of groups: [LedGroup])
        async throws(KraftError)
    {
        // The nodes' data may include a part of the backup then, so it isn't counted.
        let isResumed: Bool = !groups.allSatisfy(\.mark.isEmpty)
        var memory = RestoreMemory()
        for report in try await cluster.bulletins(.node) {
            memory.setLimit(
                report.dataLimitBytes, used: isResumed ? 0 : report.dataBytes,
                of: report.condition.node)
        }
        let holders: [[NodeID]] = await groups.mapAtOnce(limit: 64) {
            await self.cluster.holders(of: $0.mark.name, accordingTo: $0.leader)
        }
        for (group, nodes) in zip(groups, holders) {
            memory.add(sizes[group.mark.name.string] ?? 0, on: nodes)
        }
        try memory.check()
    }

    /// Makes empty state machines as the keyspace's groups hold them.
    private func machineMaker<Machine: KeyedStateMachine & Sendable>(
        _ table: KeyspaceTable, _: Machine.Type
    ) async throws(KraftError) -> @Sendable () -> TransactionalMachine<Machine> {
        typealias Box = TypedMachineBox<TransactionalMachine<Machine>>
        let group = table.firstGroups[0]
        let providers = await running?.all { $0.machines.candidates(for: group) } ?? []
        guard let provider = providers.joined().first(where: { $0.make(group) is Box })
        else { throw KraftError(.conflict, "the keyspace is open with another type", group: group) }
        let scratch: String? = await running?.all({ $0.snapshots.folder.scratchPath })?.first
        return {
            guard let box = provider.make(group) as? Box else {
                preconditionFailure("a keyspace makes state machines of one type")
            }
            box.tables?.scratchFolder = scratch
            return box.withArrangeable { $0 }
        }
    }
}

/// Reaches the nodes that have a keyspace, over the connections between them.
private struct KeyspaceNodes: BackupNodes {
    let kraft: KraftMultiRaft
    let table: KeyspaceTable

    init(_ kraft: KraftMultiRaft, _ name: String) async throws(KraftError) {
        guard let table = kraft.keyspaces.table(named: name) else {
            throw KraftError(.notFound, "the keyspace \(name) isn't open on this node")
        }
        _ = try await kraft.started()
        (self.kraft, self.table) = (kraft, table)
    }

    func all() async -> [NodeID] { await [kraft.node] + kraft.livingPeers() }

    func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer {
        let request = KeyspaceRequest(table.firstGroups[0], .backup(request), timeout: timeout)
        guard node != kraft.node else { return await kraft.keyspaces.serve(request) }
        return await kraft.ask(node, request)
    }
}

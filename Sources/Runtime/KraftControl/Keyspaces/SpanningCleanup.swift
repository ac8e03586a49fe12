import KraftDirectory

/// Finishes an abandoned transaction whose other keyspaces this node can't reach by itself.
///
/// Only a node that has opened a keyspace can route its keys, because that may take the program's
/// key function. So each command of the `TransactionCleaner` goes to such a node.
///
/// For a deleted keyspace, the answers are known. It was sealed first: from then on it committed
/// nothing, and all that it had committed was finished. So an attempt that still has locks elsewhere
/// is aborted. A keyspace that takes the name later can't commit that attempt either, because a
/// coordinator chooses the primary's group before it takes any lock.
struct SpanningCleanup: KeyOwners {
    /// What the directory says about a keyspace's name. Cases and labels are part of the wire format.
    enum Listing: Codable {
        case deleted
        /// Groups at lower epochs belong to a deleted keyspace of the same name.
        case current(firstEpoch: UInt64)
    }

    let kraft: any ClusterHost
    /// The keyspace of the group that has the leftover.
    let keyspace: GroupName

    private var deadline: ContinuousClock.Instant { Environment.now + kraft.extended(.seconds(3)) }

    /// To the cleaner, each keyspace is one group.
    func route(_ key: [UInt8]) -> Route {
        let name: GroupName? = KeyBytes(key)?.keyspace.flatMap { GroupName($0) }
        return Route(group: name ?? keyspace, epoch: .first)
    }

    func clean(_ leftover: TransactionLeftover) async throws(KraftError) {
        for name in leftover.otherKeyspaces { _ = try GroupName(checking: name) }
        var cleaner = TransactionCleaner(leftover)
        var orders: ArraySlice<TransactionCleaner.Order> = cleaner.begin(self)[...]
        var failure: KraftError?
        while let (route, command) = orders.popFirst() {
            do throws(KraftError) {
                let reply = try await send(command, of: leftover.head, to: route.group)
                orders += cleaner.take(.reply(reply), self)
            } catch {
                failure = error
                orders += cleaner.take(.failed(error), self)
            }
        }
        if let failure { throw failure }
    }

    private func send(_ command: TransactionCommand, of head: TransactionHead, to name: GroupName)
        async throws(KraftError) -> TransactionReply
    {
        var command: TransactionCommand = command
        var keys: [KeyBytes] = [head.primary.plain]
        if case .refuse = command {
            command = .refuse(
                TransactionHead(id: head.id, primary: keys[0], deadline: head.deadline))
        } else if case .finish(let id, let isCommitted, let all) = command {
            keys = all.filter { route($0.bytes).group == name }.map(\.plain)
            guard !keys.isEmpty else { return .finished }
            command = .finish(id, isCommitted: isCommitted, keys)
        }
        // This node's copy of the table may be older than the lock, so the directory itself is read.
        var listing = Listing.current(firstEpoch: 0)
        if name != keyspace, await kraft.cluster.hasDirectory() {
            listing = try await kraft.cluster.attempt(.listing(name.string), .directory, deadline)
        }
        guard case .current(let firstEpoch) = listing else {
            if case .refuse = command { return .aborted }
            return .finished
        }
        let call = ClusterCall.clean(
            Coded(command), keys: keys.map(\.bytes), keyspace: name.string, firstEpoch: firstEpoch)
        let peers: [NodeID] = name == keyspace ? [] : await kraft.livingPeers()
        for node in [kraft.node] + peers {
            let reply =
                try? await kraft.cluster.attempt(call, .node(node), deadline)
                as Coded<TransactionReply>
            if let reply { return try reply.get() }
        }
        throw KraftError(.unavailable, "no node reaches the keyspace \(name)")
    }
}

extension DirectoryCalls {
    func listing(of keyspace: GroupName) async throws(KraftError) -> SpanningCleanup.Listing {
        let table: DirectoryTable = try await read().table
        if table.isFormerKeyspace(keyspace) {
            guard table.mayHaveMissedCreation(of: keyspace) else { return .deleted }
            let office: NodeAgent.Office = try await self.office()
            guard office.directory.mayHaveUnlistedGroups(of: keyspace, office.scheduler.reports)
            else { return .deleted }
        }
        return .current(firstEpoch: table.keyspace(keyspace)?.firstEpoch.rawValue ?? 0)
    }
}

extension KraftClusterNode {
    /// Answers `ClusterCall.clean`.
    func clean(
        by command: TransactionCommand, about keys: [KeyBytes], in name: String,
        from firstEpoch: Epoch
    )
        async throws(KraftError) -> TransactionReply
    {
        guard let keyspace = keyspaces.host(named: name),
            let caller = host.adapters?.all[keyspace.adapterIndex].calls.caller
        else { throw Keyspaces.notOpen }
        let reply: TransactionReply? = await caller.onLoop(or: nil) {
            caller.sendCleanup(command, about: keys, in: keyspace.table, from: firstEpoch, then: $0)
        }
        guard let reply else { throw KraftError(.unavailable, "a group of \(name) doesn't answer") }
        return reply
    }
}

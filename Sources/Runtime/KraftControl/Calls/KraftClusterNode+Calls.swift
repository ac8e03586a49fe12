/// Routing beyond one group: adopts existing groups as a keyspace (a set of keys that several
/// groups serve together), and sends control requests to other nodes.
///
/// The `ask` methods are the RPC layer of `KraftCluster`, backups and on-demand keyspaces. They use
/// the peer connections of the node's main event loop, the shared adapter.
extension KraftClusterNode {
    /// Makes a keyspace out of groups that the program opens itself, on the shared adapter and
    /// under any names. No other group on this node may have the same type of state machine.
    ///
    /// Every node makes the same call, and again after each restart. Waits until the node has
    /// started.
    ///
    /// - Parameter name: The keyspace's name.
    /// - Parameter first: How the keys were divided when the cluster was founded.
    /// - Parameter machine: The type of the groups' state machines.
    /// - Throws: `conflict` if the keyspace is open with other borders or another type.
    @_documentation(visibility: internal)
    public func adoptKeyspace<Machine: LockingStateMachine>(
        _ name: String, first: Router, of machine: Machine.Type
    ) async throws(KraftError) -> LoopKeyspace {
        let table = KeyspaceTable(
            name, first: first, lockedReply: Machine.lockedReply, owner: host.control.tableOwner)
        return try await adopt(table, of: machine)
    }

    package func adopt<Machine: LockingStateMachine>(_ table: KeyspaceTable, of _: Machine.Type)
        async throws(KraftError) -> LoopKeyspace
    {
        let shared = try await adapter(named: nil)
        let keyspace = LoopKeyspace(
            try keyspaces.enter(
                AdoptedKeyspace<Machine>(table, attachment: KeyspaceAttachment(table))
            ).table, shared.calls.caller)
        _ = await shared.run { [host] in
            $0.calls.startSweeping(delegate: SweepHandler(kraft: host))
            keyspace.learn()
        }
        _ = try? keyspace.table.learn(agent.table.claims(of: GroupName(checking: table.name)))
        return keyspace
    }

    /// Updates the routing tables of all keyspaces with the claims of the groups on this node. A
    /// claim is a group's own statement of the keys that it owns.
    ///
    /// - Parameter group: Limits that to this group's keyspace.
    package func learnClaims(near group: GroupName? = nil) async {
        guard let group else { return await learnClaims(in: keyspaces.hosts) }
        await learnClaims(in: [keyspaces.host(forGroup: group.string)].compactMap(\.self))
    }

    /// Like `learnClaims(near:)`, for the keyspace with this name.
    package func learnClaims(of keyspace: String) async {
        await learnClaims(in: [keyspaces.host(named: keyspace)].compactMap(\.self))
    }

    func learnClaims(in hosts: [HostedKeyspace]) async {
        // A visit to a loop costs more than a keyspace does, but a long visit delays requests.
        let batchSize: Int = 256
        for (index, adapter) in (host.adapters?.all ?? []).enumerated() {
            let tables: [KeyspaceTable] = hosts.filter { $0.adapterIndex == index }.map(\.table)
            for start in stride(from: 0, to: tables.count, by: batchSize) {
                _ = await adapter.run {
                    for table in tables[start...].prefix(batchSize) {
                        LoopKeyspace(table, $0.calls.caller).learn()
                    }
                }
            }
        }
    }

    /// Updates a keyspace's routing table with the claims of the groups on the other nodes. A claim
    /// is a group's own statement of the keys that it owns.
    package func learnFromOthers(_ table: KeyspaceTable, timeout: Duration) async {
        let request = KeyspaceRequest(table.firstGroups[0], .claims, timeout: timeout)
        await withTaskGroup { tasks in
            for node in await livingPeers() {
                tasks.addTask {
                    guard case .done(let bytes) = await self.ask(node, request) else { return }
                    _ = try? table.learn(bytes.withUnsafeBytes { [Claim](bytes: $0) })
                }
            }
        }
    }

    // MARK: Other nodes

    /// Extends a timeout according to the measured delays of the slowest link and disk.
    package func extended(_ timeout: Duration) -> Duration {
        Duration(Nanoseconds(timeout).extended(for: host.roundTime))
    }

    /// The other members of the cluster that this node considers alive.
    package func livingPeers() async -> [NodeID] {
        await peers().filter { $0.isAlive && !$0.hasLeft }.map(\.node)
    }

    /// Sends a request to a node, which may be this node. The answer is `notFound` if that node
    /// hasn't seen the request.
    package func ask(_ node: NodeID, _ request: KeyspaceRequest) async -> KeyspaceAnswer {
        await host.adapters?.shared.calls.caller.ask(node, request).content
            ?? KeyspaceAnswer(.notRunning())
    }

    /// Sends a request to a node's cluster layer. Throws
    /// `notFound` if the node didn't execute the request, and `outcomeUnknown` if its answer was
    /// lost.
    package func ask(
        _ node: NodeID, cluster request: [UInt8], timeout: Duration
    ) async throws(KraftError) -> [UInt8] {
        try await ask(node, KeyspaceRequest(nil, .cluster(request), timeout: timeout)).get(nil)
    }

    /// Sends a request to the cluster layer of one node after another, until a node doesn't throw
    /// `notFound`. Tries this node, then the group's likeliest leader, then all others.
    package func ask(
        holderOf group: GroupName, cluster request: [UInt8], deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        guard let caller = host.adapters?.shared.calls.caller else { throw .notRunning(group) }
        return try await caller.ask(group, in: nil, .cluster(request), timeout: deadline.timeLeft)
    }

    // MARK: Clients

    /// The nodes that clients can reach, encoded.
    func clientNodes() async -> [UInt8] {
        let request = KeyspaceRequest(nil, .clientAddress, timeout: extended(.milliseconds(300)))
        let nodes = await (livingPeers() + [node]).mapAtOnce { node -> ClientAddress? in
            guard case .done(let utf8) = await self.ask(node, request), !utf8.isEmpty else {
                return nil
            }
            return ClientAddress(node, String(decoding: utf8, as: UTF8.self))
        }
        return ByteWriter.bytes(of: nodes.compactMap { $0 }) ?? []
    }
}

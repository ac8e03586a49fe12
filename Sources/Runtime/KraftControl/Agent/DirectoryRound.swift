import KraftDirectory
import Logging

/// One round of the node agent (`NodeAgent`), which is this node's part of automatic placement. The
/// agent reports to the directory, the Raft group that places replicas, much as a TiKV store sends
/// heartbeats to PD. `DirectoryAgent` starts the rounds.
///
/// A round observes this node's groups, peers and free space, passes the observation to the node
/// agent, and executes the effects that come back. An effect may produce further effects. A failed
/// effect is only logged, because a later round tries again.
struct DirectoryRound {
    /// How long the directory, another node or a group may take to answer.
    private static let timeout = Duration.seconds(2)

    let kraft: any ClusterHost
    private var cluster: KraftCluster { kraft.cluster }
    var deadline: ContinuousClock.Instant {
        Environment.now + kraft.extended(DirectoryRound.timeout)
    }

    init(_ kraft: any ClusterHost) { self.kraft = kraft }

    func run() async {
        let status = await kraft.status(withGroups: false)
        guard !status.hasLeft else { return await kraft.stopSoleVoters() }
        guard kraft.adapters != nil else { return }
        kraft.control.unreachable.review(status.peers, on: kraft)
        let observation = await observe(status)
        await perform(
            withNodeAgent { $0.look(observation, at: kraft.agent.now) }, on: observation.groups)
        kraft.control.alerts.replace(
            [.hotKey, .oneDatacenter, .planFailing],
            with: kraft.agent.state.withLock { $0.nodeAgent.office?.scheduler.alerts } ?? [],
            on: kraft)
        let plans =
            kraft.agent.state.withLock {
                $0.nodeAgent.office.map { Array($0.directory.runningPlans) }
            } ?? []
        kraft.ownPlans.times.begun(plans.map { .init(.directory($0.id)) }, in: cluster)
        await registerPlaced()
    }

    /// Gives the node agent a table from elsewhere than the directory's leader.
    func adopt(_ table: DirectoryTable) async {
        await perform(withNodeAgent { $0.take(newer: table, at: kraft.agent.now) }, on: [])
    }

    /// - Parameter groups: As they were observed.
    private func perform(_ first: [NodeAgent.Effect], on groups: [GroupStatus]) async {
        var effects: ArraySlice<NodeAgent.Effect> = first[...]
        let epochs = [GroupID: Epoch](groups.lazy.map { ($0.id, $0.epoch) }) { first, _ in first }
        while let effect = effects.popFirst(), !Task.isCancelled {
            var batch: [NodeAgent.Effect] = [effect]
            while let next = effects.first, next.joinsBatch(of: effect) {
                batch.append(effects.removeFirst())
            }
            switch effect {
            case .propose:
                _ = await attempt(batch) { () async throws(KraftError) in try await propose(batch) }
            case .found, .delete, .advance:
                _ = await batch.mapAtOnce { effect in
                    await attempt([effect]) { () async throws(KraftError) in
                        try await perform(effect, epochs)
                    }
                }
                electLeaders(after: batch)
            case .order, .seal:
                // A group that doesn't answer must not hold up this node's rounds.
                Environment.spawn {
                    _ = await attempt([effect]) { () async throws(KraftError) in
                        try await perform(effect, [:])
                    }
                }
            default:
                effects += await attempt(batch) { () async throws(KraftError) in
                    try await perform(effect, epochs)
                }
            }
        }
    }

    /// Runs `body`, which executes these effects, and returns further effects.
    private func attempt(
        _ effects: [NodeAgent.Effect], _ body: () async throws(KraftError) -> [NodeAgent.Effect]
    ) async -> [NodeAgent.Effect] {
        do throws(KraftError) {
            for effect in effects { kraft.note(.willPerform(effect)) }
            let further: [NodeAgent.Effect] = try await body()
            for effect in effects { kraft.note(.didPerform(effect)) }
            return further
        } catch {
            note("placement will try again", error)
            return []
        }
    }

    private func propose(_ effects: [NodeAgent.Effect]) async throws(KraftError) -> [NodeAgent
        .Effect]
    {
        var commands: [DirectoryCommand] = []
        for case .propose(let command) in effects { commands.append(command) }
        try await DirectoryCalls(cluster: cluster, deadline: deadline).propose(all: commands)
        return []
    }

    private func electLeaders(after effects: [NodeAgent.Effect]) {
        var groups: [GroupName] = []
        for case .found(let group, let keyspace, _) in effects
        where kraft.agent.state.withLock({ $0.placed[keyspace]?.electsAtOnce == true }) {
            groups.append(group)
        }
        if !groups.isEmpty { kraft.electFirstLeaders(of: groups) }
    }

    private func withNodeAgent(
        _ body: (inout NodeAgent) -> [NodeAgent.Effect]
    ) -> [NodeAgent.Effect] {
        kraft.agent.state.withLock { body(&$0.nodeAgent) }
    }

    private func note(_ message: Logger.Message, _ error: KraftError) {
        let group: Logger.Metadata = error.group.map { ["group": "\($0)"] } ?? [:]
        kraft.configuration.logger.debug(message, metadata: group.merging(error))
    }

    /// Executes one effect. Returns the effects that the node agent derives from its result.
    private func perform(
        _ effect: NodeAgent.Effect, _ epochs: [GroupID: Epoch]
    ) async throws(KraftError) -> [NodeAgent.Effect] {
        let directory = DirectoryCalls(cluster: cluster, deadline: deadline)
        switch effect {
        case .report(let bytes):
            let answer: [UInt8]? = await send(.report(bytes), to: .directory)
            return withNodeAgent { $0.take(answer: answer) }
        case .readDirectory:
            let found = try? await directory.read()
            return withNodeAgent { $0.take(found, at: kraft.agent.now) }
        case .propose: return try await propose([effect])
        case .advance(let command):
            try await directory.propose(entry: ByteWriter.bytes(of: command) ?? [])
        case .forget(let horizon):
            try await directory.propose(entry: ByteWriter.bytes(of: horizon) ?? [])
        case .seal(let deletion, let limit): try await kraft.seal(for: deletion, below: limit)
        case .expel(let node, let command):
            try await cluster.expel(node)
            try await directory.propose(command)
        case .readmit(let unknownPeer):
            try await kraft.readmit(
                unknownPeer.node,
                UnknownPeer(store: unknownPeer.store, address: unknownPeer.address))
        case .order(let orders):
            let end: Instant = kraft.agent.now + NodeAgent.orderLifetime
            _ = await orders.mapAtOnce(limit: NodeAgent.ordersAtOnce) { order -> Bool? in
                guard kraft.agent.now < end else { return nil }
                return await send(.order(Coded(order)), to: .holder(order.group))
            }
        case .found(let group, let keyspace, let voters):
            let open = kraft.agent.state.withLock { $0.placed[keyspace]?.open }
            guard let open, try await prepareFounding(of: group, in: keyspace) else { break }
            if kraft.agent.state.withLock({ $0.nodeAgent.isListedSinceStart(group) }),
                let index = kraft.keyspaces.host(named: keyspace.string)?.adapterIndex
            {
                try await kraft.adapters?.all[index].change { engine, _ in
                    engine.vouchForCreation(of: group)
                }
            }
            await open(group, voters)
        case .findRebuiltTable(let nodes):
            if let table = await cluster.rebuiltTable(on: nodes) { await adopt(table) }
        case .delete(let group, let id, let isReplaced):
            if let keyspace = group.keyspaceInName, let epoch = epochs[id],
                kraft.agent.table.hasDeleted(keyspace, at: epoch)
            {
                kraft.control.deletions.noteLoss(of: keyspace)
                // A node that was down has closed nothing. A keyspace that is open, or opening, has a partition key.
                if kraft.agent.table.keyspace(keyspace) == nil,
                    kraft.keyspaces.partitionKey(named: keyspace.string) == nil
                {
                    await kraft.store(nil, of: keyspace)
                    await kraft.setArguments(nil, of: keyspace)
                }
            }
            try await kraft.removeGroup(group, id, at: epochs[id], isReplaced: isReplaced)
            kraft.configuration.logger.info(
                "a group that was removed is deleted here", metadata: ["group": "\(group)"])
        case .close(let keyspace): await kraft.closeDeleted(keyspace)
        case .limitMigrations(let rate):
            try await kraft.limitMigrations(bytesPerSecond: Int(clamping: rate))
        case .learn(let table):
            let old: DirectoryTable = kraft.agent.state.withLock { $0.learned }
            kraft.closeKeyspaces(declaredOtherwiseIn: table, after: old)
            kraft.keyspaces.learn(table, after: old)
            await kraft.forgetPlacedGroups(removedIn: table, after: old)
            kraft.agent.state.withLock { $0.learned = table }
            if !kraft.families.isEmpty {
                kraft.families.enqueue(table.differences(from: old).keyspaces)
            }
            if let locks = GroupName(LockTable.keyspace), table.isReady(keyspace: locks) {
                kraft.lockKeyspace.open(on: kraft)
            }

        case .leaders(let leaders): kraft.keyspaces.learn(leaders)
        case .log(let reason):
            kraft.configuration.logger.info(
                "the cluster is rearranged", metadata: ["action": "\(reason)"])
        }
        return []
    }

    /// Gives a first group the incarnation that the table asks for. False if that group has ended here.
    private func prepareFounding(of group: GroupName, in keyspace: GroupName)
        async throws(KraftError) -> Bool
    {
        guard let incarnation = kraft.agent.table.foundingIncarnation(of: group) else {
            return await !kraft.creatable(among: [group]).isEmpty
        }
        guard let index = kraft.keyspaces.host(named: keyspace.string)?.adapterIndex,
            let adapter = kraft.adapters?.all[index]
        else { return false }
        try await adapter.change { engine, _ in
            engine.raiseNextIncarnation(of: group, to: incarnation)
        }
        return await adapter.inspect { $0.nextIncarnation(of: group) == incarnation } == true
    }

    /// Sends a report to the directory's leader, or an order to a node that has the order's group.
    /// Returns nil if there is no answer.
    private func send<Answer: Codable & Sendable>(_ call: ClusterCall, to addressee: Addressee)
        async -> Answer?
    {
        do throws(KraftError) {
            let answer: Answer = try await cluster.attempt(call, addressee, deadline)
            return answer
        } catch {
            note("a report or an order wasn't taken", error)
            return nil
        }
    }

    /// Asks the directory to list what the program has given to placement.
    private func registerPlaced() async {
        let due: [(name: GroupName, entry: Placed.Entry)] = kraft.agent.state.withLock { state in
            let table: DirectoryTable = state.nodeAgent.table
            return table.version > Epoch(0)
                ? state.placed.takeRegistrations(missingIn: table, at: kraft.agent.now) : []
        }
        guard !due.isEmpty else { return }
        _ = await due.mapAtOnce { name, entry in
            do throws(KraftError) {
                switch entry {
                case .keyspace(let keyspace): try await register(keyspace)
                case .group(let copies):
                    guard let own = try? await kraft.status(of: name.string), own.role == .leader
                    else { return }
                    let group = GroupDescriptor(name, id: own.id, incarnation: own.incarnation)
                    try await request(.createGroup(group, copies: copies))
                }
            } catch { note("the directory doesn't list it yet", error) }
        }
    }

    private func register(_ keyspace: NewKeyspace) async throws(KraftError) {
        let goal = Goal.createKeyspace(keyspace)
        let call = ClusterCall.admit(Coded(goal), version: kraft.agent.table.version.rawValue)
        let awaited: [NodeID] = try await cluster.attempt(call, .directory, deadline)
        // This node is among them only until its own report has arrived.
        let others: [NodeID] = awaited.contains(kraft.node) ? [] : awaited
        kraft.agent.state.withLock { $0.placed.note(others, awaitedBy: keyspace.name) }
        kraft.keyspaces.table(named: keyspace.name.string)?.foundingDelay =
            others.isEmpty ? nil : PlacedNames.reason(for: keyspace.name, toAwait: others)
    }

    private func request(_ command: DirectoryCommand) async throws(KraftError) {
        _ = try await cluster.attempt(.propose(Coded(command)), .directory, deadline) as Bool
    }
}

extension NodeAgent.Effect {
    /// Whether both can wait for the same write to disk.
    fileprivate func joinsBatch(of first: Self) -> Bool {
        switch (first, self) {
        case (.propose, .propose), (.found, .found), (.delete, .delete), (.advance, .advance): true
        default: false
        }
    }
}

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

    private let kraft: any ClusterHost
    private var cluster: KraftCluster { kraft.cluster }
    private var deadline: ContinuousClock.Instant {
        Environment.now + kraft.extended(DirectoryRound.timeout)
    }

    init(_ kraft: any ClusterHost) { self.kraft = kraft }

    func run() async {
        let status = await kraft.status()
        guard !status.hasLeft, kraft.adapters != nil else { return }
        let observation = await observe(status)
        await perform(
            withNodeAgent { $0.look(observation, at: kraft.agent.now) }, on: status.groups)
        kraft.control.alerts.replace(
            [.hotKey, .oneDatacenter], with: kraft.agent.office?.scheduler.alerts ?? [], on: kraft)
        let plans = kraft.agent.office?.directory.plans.filter(\.isRunning) ?? []
        kraft.ownPlans.times.begun(plans.map { .init(.directory($0.id)) }, in: cluster)
        await registerPlaced(status)
    }

    /// Gives the node agent a table from elsewhere than the directory's leader.
    func adopt(_ table: DirectoryTable) async {
        await perform(withNodeAgent { $0.take(newer: table, at: kraft.agent.now) }, on: [])
    }

    /// - Parameter groups: As they were observed.
    private func perform(_ first: [NodeAgent.Effect], on groups: [GroupStatus]) async {
        var effects: ArraySlice<NodeAgent.Effect> = first[...]
        while let effect = effects.popFirst(), !Task.isCancelled {
            do throws(KraftError) {
                kraft.note(.willPerform(effect))
                effects += try await perform(effect, on: groups)
                kraft.note(.didPerform(effect))
            } catch {
                note("placement will try again", error)
            }
        }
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

    // MARK: Observing

    private func observe(_ status: NodeStatus) async -> NodeAgent.Observation {
        var node = NodeAgent.Observation(
            node: status.node, address: kraft.address ?? "",
            datacenter: kraft.configuration.datacenter, format: status.format,
            hasRoom: status.disk == .sound && !status.isFenced,
            peers: status.peers, groups: status.groups)
        node.spareMemoryBytes = status.memory?.spareBytes
        // Rounded down to whole MiB, like the spare memory.
        node.spareDiskBytes = status.diskSpace.map { (Int64($0.spareBytes) >> 20) << 20 }
        for (id, info) in status.peers.map({ ($0.node, $0.info) }) + [(status.node, status.info)] {
            let datacenter = info.part("datacenter")
            node.contacts[id] = .init(
                http: info.part("http"),
                datacenter: datacenter.flatMap { ControlConfiguration.isDatacenter($0) ? $0 : nil })
        }
        node.counts = await kraft.requestCounts()
        node.foundingCopies = kraft.configuration.foundingCopies
        await sampleBusyReplicas(among: status.groups)
        let led = status.groups.filter { $0.role == .leader }.map(\.name)
        for (name, size) in await kraft.stateSizes(of: led) {
            node.sizes[name] = .init(
                keyCount: size.keyCount, byteCount: size.byteCount,
                isOnDisk: size.byteCount > 0 && size.memoryBytes == 0)
        }
        let candidates = kraft.agent.state.withLock { $0.nodeAgent.splitCandidates(in: node) }
        for name in kraft.control.links.review(candidates, on: kraft) {
            node.sizes[name]?.hasBorder = false
        }
        node.serves = kraft.agent.state.withLock { Array($0.placed.keys) }
        if let store = kraft.keyspaces.table(named: GroupName.defaultKeyspace.string) {
            if led.contains(.directory) {
                await kraft.learnClaims()
                // A directory that was rebuilt without a table must list the groups that were split off elsewhere.
                if kraft.agent.table.isRebuilt, kraft.agent.table.keyspace(.defaultKeyspace) == nil
                {
                    await kraft.learnFromOthers(store, timeout: deadline.timeLeft)
                }
            }
            node.serves.append(GroupName.defaultKeyspace)
            node.router = store.router
        }
        return node
    }

    private func sampleBusyReplicas(among groups: [GroupStatus]) async {
        let busy: [(name: GroupName, rate: Double)]? = kraft.agent.state.withLock { state in
            let busy = state.nodeAgent.busyReplicas(among: groups)
            defer { state.samplesKeys = !busy.isEmpty }
            return state.samplesKeys || !busy.isEmpty ? busy : nil
        }
        if let busy { _ = await kraft.adapters?.run { $0.calls.sampleKeys(of: busy) } }
    }

    // MARK: Acting

    /// Executes one effect. Returns the effects that the node agent derives from its result.
    private func perform(
        _ effect: NodeAgent.Effect, on groups: [GroupStatus]
    ) async throws(KraftError) -> [NodeAgent.Effect] {
        let directory = DirectoryCalls(cluster: cluster, deadline: deadline)
        switch effect {
        case .report(let bytes):
            let answer = await send(.report(bytes))
            return withNodeAgent { $0.take(answer: answer) }
        case .readDirectory:
            let found = try? await directory.read()
            return withNodeAgent { $0.take(found, at: kraft.agent.now) }
        case .propose(let command): try await directory.propose(command)
        case .expel(let node, let command):
            try await cluster.expel(node)
            try await directory.propose(command)
        case .readmit(let unknownPeer):
            try await kraft.readmit(
                unknownPeer.node,
                UnknownPeer(store: unknownPeer.store, address: unknownPeer.address))
        case .order(let orders):
            _ = await orders.mapAtOnce(limit: NodeAgent.ordersAtOnce) { await send(.order($0)) }
        case .found(let group, let keyspace, let voters):
            let open = kraft.agent.state.withLock { $0.placed[keyspace]?.open }
            guard let open, await !kraft.creatable(among: [group]).isEmpty else { break }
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
            let epoch = groups.first { $0.id == id }?.epoch
            try await kraft.removeGroup(group, id, at: epoch, isReplaced: isReplaced)
            kraft.configuration.logger.info(
                "a group that was removed is deleted here", metadata: ["group": "\(group)"])
        case .close(let keyspace):
            kraft.agent.state.withLock { $0.placed[keyspace] = nil }
            kraft.keyspaces.remove(named: keyspace.string)
            await kraft.store(nil, of: keyspace)
            if keyspace.string == LockTable.keyspace { kraft.lockKeyspace.close() }
        case .limitMigrations(let rate):
            try await kraft.limitMigrations(bytesPerSecond: Int(clamping: rate))
        case .learn(let table):
            kraft.keyspaces.learn(table)
            if let locks = GroupName(LockTable.keyspace), table.isReady(keyspace: locks) {
                kraft.lockKeyspace.open(on: kraft)
            }
            for keyspace in table.readyKeyspaces {
                kraft.keyspaces.host(named: keyspace.string)?.dormancy?.end()
            }
        case .leaders(let leaders): kraft.keyspaces.learn(leaders)
        case .log(let reason):
            kraft.configuration.logger.info(
                "the cluster is rearranged", metadata: ["action": "\(reason)"])
        }
        return []
    }

    /// Sends a report to the directory's leader, or an order to a node that has the order's group.
    /// If only nodes of an earlier release can handle the message, the server's courier delivers it
    /// over HTTP. Returns the answer to a report; nil if there is none.
    private func send(_ message: DirectoryAgent.Message) async -> [UInt8]? {
        let deadline = deadline
        do throws(KraftError) {
            switch message {
            case .report(let bytes):
                return try await cluster.attempt(.report(bytes), .directory, deadline) as [UInt8]
            case .order(let order):
                _ =
                    try await cluster.attempt(.order(Coded(order)), .holder(order.group), deadline)
                    as Bool
                return nil
            case .copies: preconditionFailure("no round sends this")
            }
        } catch {
            guard error.code == .earlierRelease else {
                note("a report or an order wasn't taken", error)
                return nil
            }
            return await kraft.agent.state.withLock { $0.courier }?(message, deadline)
        }
    }

    /// Asks the directory to list what the program has given to placement.
    private func registerPlaced(_ status: NodeStatus) async {
        let table = kraft.agent.table
        guard table.version > Epoch(0) else { return }
        let now: Instant = kraft.agent.now
        let all = kraft.agent.state.withLock {
            $0.placed.filter { $1.entry != nil && $1.nextRegistration <= now }
        }
        for (name, placed) in all.sorted(by: { $0.key < $1.key }) {
            guard let entry = placed.entry else { continue }
            let command: DirectoryCommand
            switch entry {
            case .keyspace(let keyspace) where table.keyspace(name) == nil:
                command = .begin(.createKeyspace(keyspace))
            case .group(let copies) where table.group(name) == nil:
                guard let own = status.groups.first(where: { $0.name == name }), own.role == .leader
                else { continue }
                let descriptor = GroupDescriptor(name, id: own.id, incarnation: own.incarnation)
                command = .createGroup(descriptor, copies: copies)
            case .keyspace, .group:
                kraft.agent.state.withLock { $0.placed[name]?.entry = nil }
                continue
            }
            kraft.agent.state.withLock { $0.placed[name]?.nextRegistration = now + NodeAgent.tick }
            do throws(KraftError) {
                _ =
                    try await cluster.attempt(.propose(Coded(command)), .directory, deadline)
                    as Bool
            } catch { note("the directory doesn't list it yet", error) }
        }
    }
}

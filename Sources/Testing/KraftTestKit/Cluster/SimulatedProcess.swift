import KraftCalls
import KraftDirectory

/// How each simulated node opens a keyspace, which is a set of groups that divide all keys among
/// them.
package struct KeyspaceDefinition: Sendable {
    let name: String
    /// Makes the routing table with which a process or a client begins.
    let makeTable: @Sendable (_ owner: any AnyObject & Sendable) -> KeyspaceTable
    let makeHost: @Sendable (KeyspaceTable) -> HostedKeyspace
    let makeBox: @Sendable () -> MachineBox

    /// Defines a keyspace whose machine is wrapped to support transactions.
    ///
    /// - Throws: `badRequest` for an illegal name or impossible borders.
    package init<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ division: KeyspaceRouting, _ make: @escaping @Sendable () -> Machine
    ) throws(KraftError) {
        let table = try KeyspaceTable(name, routing: division, function: .of(Machine.self))
        self.name = name
        makeTable = {
            KeyspaceTable(
                name, first: table.first, division: division, lockedReply: table.lockedReply,
                owner: $0)
        }
        makeHost = { KeyedKeyspace<Machine>($0) }
        makeBox = { TypedMachineBox(TransactionalMachine(make())) }
    }

    /// Defines a keyspace whose machine keeps its own locks, like the key-value store.
    package init<Machine: LockingStateMachine>(
        adopting name: String, _ division: KeyspaceRouting,
        _ make: @escaping @Sendable () -> Machine
    ) throws(KraftError) {
        let first = try division.router(of: name)
        self.name = name
        makeTable = {
            KeyspaceTable(name, first: first, lockedReply: Machine.lockedReply, owner: $0)
        }
        makeHost = { AdoptedKeyspace<Machine>($0) }
        makeBox = { TypedMachineBox(make()) }
    }

    /// The keyspace's initial routing.
    var first: Router { makeTable(TableOwner()).first }

    func contains(_ group: GroupName) -> Bool { group.string.hasPrefix("\(name).") }
}

/// An identity that marks routing tables as belonging to one process or client.
final class TableOwner: Sendable {}

/// One process of a simulated node, from its start to its end, with the keyspaces that it has
/// opened. It assembles the production call layer on a `SimulatedHost`. `SimulatedCluster` makes
/// one at each start of a node.
///
/// `@unchecked Sendable`: a simulation has one thread.
package final class SimulatedProcess: @unchecked Sendable {
    private static let requestTimeout = Duration.seconds(5)

    let host: SimulatedHost
    private(set) lazy var keyspaces = Keyspaces { [weak self] request in
        await self?.serve(request) ?? KeyspaceAnswer(.cannotServe)
    }
    private lazy var calls = AdapterCalls(
        host, node: id, keyspaces, requestTimeout: SimulatedProcess.requestTimeout, evicts: evicts)
    private let evicts: Bool
    private let owner = TableOwner()
    private var backups: [String: BackupService] = [:]
    private var readiness = Readiness()

    init(_ host: SimulatedHost, evicts: Bool) {
        (self.host, self.evicts) = (host, evicts)
        readiness = Readiness(groups, at: host.now)
        calls.startSweeping()
    }

    package var id: NodeID { host.node.id }
    package var isRunning: Bool { host.acceptsRequests }

    func open(_ definition: KeyspaceDefinition) {
        let table = definition.makeTable(owner)
        let hosted: HostedKeyspace = definition.makeHost(table)
        _ = try? keyspaces.enter(hosted)
        if hosted.relationalType != nil { migrator.start() }
        backups[definition.name] = BackupService(
            contains: { definition.contains($0) }, firstPart: { table.firstPart(of: $0) })
        keyspace(definition.name).learn()
    }

    package func keyspace(_ name: String) -> LoopKeyspace {
        guard let table = keyspaces.table(named: name) else {
            preconditionFailure("there is no keyspace \(name)")
        }
        return LoopKeyspace(table, calls.caller)
    }

    package var migrator: Migrator { calls.migrator }
    package var journals: ChangeJournals { host.journals }

    package func setMemory(_ level: MemoryLevel) { host.change { $0.setMemory(level, now: $1) } }

    /// Updates the routing with what the directory (the cluster's metadata group) has told this
    /// node.
    func learn(_ effect: NodeAgent.Effect) {
        switch effect {
        case .learn(let table): keyspaces.learn(table)
        case .leaders(let leaders): keyspaces.learn(leaders)
        default: break
        }
    }

    // MARK: Readiness

    private var groups: [GroupStatus] {
        host.inspect { engine in engine.slots.map { engine.status(of: $0) } }
    }

    /// Why the node isn't ready; nil if it is.
    package func reasonNotReady() -> String? {
        var node = Readiness.Observation(groups: groups, peers: host.peers)
        node.isExcluded = !isRunning
        node.isDiskStalled = host.inspect { $0.diskCondition == .stalled }
        node.keyOwners = keyspaces.hosts.flatMap(\.table.claims).map(\.group)
        node.canForward = node.peers.contains(where: \.isAlive)
        return readiness.reason(node, at: host.now)
    }

    // MARK: Requests other than commands and queries

    private func serve(_ request: KeyspaceRequest) async -> KeyspaceAnswer {
        guard let group = GroupName(request.group),
            let hosted = keyspaces.host(forGroup: request.group)
        else { return KeyspaceAnswer(Keyspaces.notOpen) }
        let timeout = Duration.milliseconds(request.timeoutMilliseconds)
        switch request.work {
        case .track: return await track(group, hosted.table, deadline: Environment.now + timeout)
        case .backup(let step):
            guard let service = backups[hosted.table.name] else { break }
            let host = SimulatedBackupHost(host: host, keyspace: hosted, service: service)
            return await service.answer(step, on: host, timeout: timeout)
        default: break
        }
        return KeyspaceAnswer(.cannotServe)
    }

    /// Makes a group record in its log which keys it owns. Returns the keys and epochs of the
    /// keyspace's groups on this node.
    private func track(
        _ group: GroupName, _ table: KeyspaceTable, deadline: ContinuousClock.Instant
    ) async -> KeyspaceAnswer {
        while isRunning, let slot = host.inspect({ $0.slot(of: group) }),
            host.inspect({ $0.holdsData(slot) })
        {
            guard host.inspect({ $0.owned(slot) }) == nil else {
                return .done(host.claims.filter { table.contains($0.group) }.bytes)
            }
            guard Environment.now < deadline else {
                return KeyspaceAnswer(KraftError(.unavailable, "the group's keys aren't known yet"))
            }
            if let part = table.firstPart(of: group) {
                host.simulation.own(part, by: group.string, on: id, timeout: .seconds(1))
            }
            try? await Environment.sleep(for: .milliseconds(20))
        }
        return KeyspaceAnswer(.noSuchGroup(group))
    }
}

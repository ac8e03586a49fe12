import KraftControl
import KraftDirectory

/// One process of a simulated node, from its start to its end. It is the `ClusterHost`, as
/// `KraftMultiRaft` is in a real node, so it opens keyspaces and executes plans with the production
/// code. `SimulatedCluster` makes one at each start of a node.
///
/// `@unchecked Sendable`: a simulation has one thread.
package final class SimulatedProcess: ClusterHost, @unchecked Sendable {
    /// The keyspaces' descriptions on a node's disk, with the id of the log that each belongs to.
    typealias Descriptions = [GroupName: (store: UInt64, description: KeyspaceDescription)]
    typealias Arguments = [String: ArgumentHistory]

    let loop: SimulatedHost
    package let control: NodeControl
    private let calls: AdapterCalls
    private let adapter: AdapterControl
    private let running: NodeAdapters
    private let watch: PlacementWatch
    /// The tables of the defined keyspaces, which exist before the keyspaces are open.
    private var tables: [String: KeyspaceTable] = [:]
    private var definitions: [String: KeyspaceDefinition] = [:]
    /// Why a deployed program couldn't open a keyspace.
    private(set) var refusal: KraftError?
    private var readiness = Readiness()

    /// - Parameter nodes: Those that the node's configuration names.
    init(
        _ loop: SimulatedHost, _ configuration: ControlConfiguration, nodes: [NodeID], evicts: Bool,
        _ watch: PlacementWatch
    ) {
        let node: NodeID = configuration.node
        (self.loop, self.watch, control) = (loop, watch, NodeControl(configuration))
        calls = AdapterCalls(
            loop, node: node, control.keyspaces, requestTimeout: configuration.requestTimeout,
            evicts: evicts)
        adapter = AdapterControl(
            loop, name: nil, calls: calls, nodes: nodes,
            identity: .idle(
                node: node, clusterID: configuration.clusterID, bootID: UInt64(loop.node.bootEpoch),
                listen: "node-\(node)", advertise: "node-\(node)"))
        running = NodeAdapters(
            [adapter], listeningTime: Duration(Engine.listeningTime)
        ) { _ in 0 }
        readiness = Readiness(groups, at: loop.now)
        (loop.migrator, loop.whenEnded) = (calls.migrator, control.stop)
        if let provider = control.directoryProvider { loop.machines.add(provider) }
        control.belong(to: self)
    }

    package var id: NodeID { loop.node.id }
    package var isRunning: Bool { loop.acceptsRequests }
    package var groups: [GroupStatus] { adapter.status.groups }
    package var tableSizes: [String: Int] { loop.inspect { $0.tableSizes } }
    package var migrator: Migrator { calls.migrator }
    package var journals: ChangeJournals { loop.journals }

    package func setMemory(_ level: MemoryLevel) {
        loop.changeIfRunning { $0.setMemory(level, now: $1) }
    }

    // MARK: The program

    /// Starts the node and opens keyspaces. The test's calls to this process wait for that, as a real
    /// program's calls would.
    ///
    /// - Parameter mayBeRefused: Whether the program is a deployed one, which needn't fit the data.
    func start(opening definitions: [KeyspaceDefinition], mayBeRefused: Bool) {
        for definition in definitions { define(definition) }
        loop.isStarting = true
        Environment.spawn { [self] in
            await control.start(self)
            for case let error? in await definitions.mapAtOnce({ await self.open($0) }) {
                refusal = error
                if mayBeRefused, [.configuration, .conflict].contains(error.code) { continue }
                loop.simulation.report((.interface, "node \(id) can't open a keyspace: \(error)"))
            }
            loop.isStarting = false
        }
    }

    func define(_ definition: KeyspaceDefinition) {
        tables[definition.name] = definition.makeTable(control.tableOwner)
        definitions[definition.name] = definition
    }

    /// The definition with this name, or the one that a group with this name belongs to.
    package func definition(of name: some CustomStringConvertible) -> KeyspaceDefinition? {
        definitions[String(name.description.prefix { $0 != "." })]
    }

    /// The groups of the defined keyspaces.
    package var definedGroups: [GroupStatus] { groups.filter { definition(of: $0.name) != nil } }

    /// Opens a keyspace that was defined. Returns the error, unless the process has ended or is about
    /// to end.
    func open(_ definition: KeyspaceDefinition) async -> KraftError? {
        guard let table = tables[definition.name] else { preconditionFailure("it isn't defined") }
        while isRunning {
            do throws(KraftError) {
                try await definition.open(self, table)
                return nil
            } catch {
                guard error.code == .unavailable || !isRunning else { return error }
                try? await Environment.sleep(for: .milliseconds(100))
            }
        }
        return nil
    }

    package func keyspace(_ name: String) -> LoopKeyspace {
        guard let table = keyspaces.table(named: name) ?? tables[name] else {
            preconditionFailure("there is no keyspace \(name)")
        }
        return LoopKeyspace(table, calls.caller)
    }

    /// A server takes the backups of an adopted keyspace through routes of its own.
    func answerClient(_ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        guard case .backup(let step) = request.work,
            let keyspace = keyspaces.host(forGroup: request.group), !keyspace.namesItsGroups
        else { return keyspaces.answer(request, on: loop, then: then) }
        // A simulation has one thread.
        nonisolated(unsafe) let then: (NodeAnswer) -> Void = then
        let timeout: Duration = .milliseconds(request.timeoutMilliseconds)
        Environment.spawn { [self] in
            then(NodeAnswer(await answer(backup: step, of: keyspace, timeout: timeout)))
        }
    }

    /// Why the node isn't ready; nil if it is.
    ///
    /// - Parameter needsAllGroups: Whether a partial outage counts too, as in checks of liveness.
    package func reasonNotReady(needsAllGroups: Bool = true) -> String? {
        let status: NodeStatus = adapter.status
        var node = Readiness.Observation(status)
        if isRunning { node.refill = watchRefill(status) }
        node.isExcluded = node.isExcluded || !isRunning || loop.isStarting
        node.keyOwners = keyspaces.tables.flatMap(\.claims).map(\.group)
        node.canForward = node.peers.contains(where: \.isAlive)
        return readiness.reason(node, at: loop.now, needsAllGroups: needsAllGroups)
    }

    /// Deletes the keyspaces' descriptions and arguments, which old folders lack.
    package func removeDescriptions() { (loop.node.descriptions, loop.node.arguments) = ([:], [:]) }

    // MARK: The host

    package var cluster: KraftCluster { KraftCluster(self) }
    package var adapters: NodeAdapters? { isRunning ? running : nil }
    package var address: String? { "node-\(id)" }
    package var clientAddress: String? { nil }
    package var isFenced: Bool { false }
    package var roundTime: Nanoseconds { loop.roundTime }
    package var security: SecurityFindings { SecurityFindings() }

    package func startedAdapters(for group: GroupName?) async throws(KraftError) -> NodeAdapters {
        guard let adapters else {
            // Time must pass for a task that keeps calling a process that has ended.
            await loop.turn()
            throw .notRunning(group)
        }
        return adapters
    }

    package func openClientPort() {}
    package func measure(_ bulletin: inout NodeBulletin) {}
    package func announceEviction(from keyspace: String) {}
    package func note(_ step: ControlStep) { if isRunning { watch.note(step, on: id) } }

    package func open(
        _ group: GroupName, voters: [NodeID], options: GroupOptions, box: MachineBox,
        on adapter: AdapterControl
    ) async throws(KraftError) -> OpenedGroup {
        await loop.turn()
        let replica: Replica<AnyMachine> = try loop.open(group, voters, options, box)
        await Backoff(from: .microseconds(200), upTo: .milliseconds(20)).poll {
            replica.isOpen || replica.isRemoved || !isRunning
        }
        if let opened = loop.opened(group) { return opened }
        guard isRunning else { throw .notRunning(group) }
        guard replica.isRemoved else { throw .cancelledInFlight(group) }
        throw KraftError(.conflict, "this node was removed from the group", group: group)
    }

    package func check(
        _ type: any RelationalStateMachine.Type, named name: String, on adapter: AdapterControl,
        for isSelected: @escaping @Sendable (GroupName) -> Bool
    ) throws(KraftError) -> SchemaFindings {
        do { return try type.check(folders: []) } catch {
            throw KraftError(.configuration, "\(error)")
        }
    }

    package func description(of keyspace: GroupName) -> KeyspaceDescription? {
        loop.node.descriptions[keyspace].flatMap { stored in
            stored.store == loop.inspect { $0.storeID } ? stored.description : nil
        }
    }

    package func hasDescriptionFile(of keyspace: GroupName) -> Bool {
        loop.node.descriptions[keyspace] != nil
    }

    package func store(_ description: KeyspaceDescription?, of keyspace: GroupName) async {
        await loop.turn(after: Nanoseconds(loop.randomNumber() % 5_000_000))
        guard isRunning else { return }
        loop.node.descriptions[keyspace] = description.map { (loop.inspect { $0.storeID }, $0) }
    }

    package func arguments(of keyspace: GroupName) -> ArgumentHistory? {
        isRunning ? loop.node.arguments[notePath(id, keyspace)] : nil
    }

    package func setArguments(_ arguments: ArgumentHistory?, of keyspace: GroupName) {
        if isRunning { loop.node.arguments[notePath(id, keyspace)] = arguments }
    }

    package func note(ofSoleVoter voter: NodeID, of name: GroupName) -> UInt64? {
        isRunning ? loop.node.soleVoterNotes[notePath(voter, name)] : nil
    }

    package func setNote(_ store: UInt64?, ofSoleVoter voter: NodeID, of name: GroupName) async {
        await loop.turn()
        if isRunning { loop.node.soleVoterNotes[notePath(voter, name)] = store }
    }

    private func notePath(_ voter: NodeID, _ name: GroupName) -> String {
        "\(loop.inspect { $0.storeID })/\(voter)/\(name)"
    }

    package func answer(backup step: [UInt8], of keyspace: HostedKeyspace, timeout: Duration) async
        -> KeyspaceAnswer
    {
        let host = SimulatedBackupHost(host: loop, keyspaces: keyspaces, service: keyspace.backups)
        return await keyspace.backups.answer(step, on: host, timeout: timeout)
    }
}

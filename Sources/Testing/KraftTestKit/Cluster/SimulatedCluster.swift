import KraftControl
import KraftDirectory

/// A deterministic cluster for testing a program's keyspaces (sets of groups that divide all keys
/// among them). On top of a `Simulation`, it runs the production code for opening, routing,
/// retries, transactions and placement. The test's async tasks run as simulated events, so one seed decides
/// everything.
///
/// Get one from `run(seed:nodes:timeLimit:configure:_:)`, and use it only within that call.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
public final class SimulatedCluster: @unchecked Sendable {
    /// Whether the current task belongs to the test, and not to a node.
    @TaskLocal static var isTest: Bool = false

    package let simulation: Simulation<AnyMachine>
    package let plan: Plan
    package let placement: PlacementWatch
    package private(set) lazy var client = SimulatedClient(self)
    /// Called for each process that starts, before it opens its keyspaces.
    private var didStart: (SimulatedProcess) -> Void = { _ in }
    /// Sees each command that a call proposes. What it returns is called when the proposal has
    /// ended.
    package var observer: ((NodeID, GroupName, UnsafeRawBufferPointer) -> (() -> Void)?)?
    var random: SeededRandom
    /// Nil unless faults are being injected.
    var injector: FaultInjector<AnyMachine>?
    /// Whether dead nodes are started again.
    var restartsNodes = false
    private let tasks: SimulatedTasks
    /// The keyspaces that all nodes open.
    private(set) var definitions: [KeyspaceDefinition]
    /// What deployments have given each node in place of `definitions`, by the keyspace's name.
    var deployed: [NodeID: [String: KeyspaceDefinition]] = [:]
    private let isPlaced: Bool
    private let datacenterCount: Int
    /// Whether keys may be evicted when memory is full.
    private let evicts: Bool
    /// The latest process of each node. It may have ended.
    private var processes: [NodeID: SimulatedProcess] = [:]
    private lazy var clientCaller = Caller(client)
    private let clientOwner = TableOwner()
    private var clientTables: [String: KeyspaceTable] = [:]

    /// - Parameter plan: Its faults wait for `startFaults`.
    /// - Parameter keyspaces: What each node opens from its first start on.
    /// - Parameter isPlaced: Whether placement is automatic; nil if it is unless there are `keyspaces`.
    package init(
        _ plan: Plan, keyspaces: [KeyspaceDefinition] = [], isPlaced: Bool? = nil,
        evicts: Bool = false, log: ((String) -> Void)? = nil
    ) {
        var plan = plan
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        // Calls send a command again, and several nodes may finish the same transaction.
        plan.options.checks.commandsAreUnique = false
        plan.options.foundingRule = .whenAllHaveMet
        (definitions, self.isPlaced) = (keyspaces, isPlaced ?? keyspaces.isEmpty)
        let groups =
            (self.isPlaced ? [.directory] : []) + keyspaces.flatMap(\.first.owners).map(\.group)
        simulation = Simulation(
            seed: plan.seed, nodes: plan.nodes, groups: groups.map(\.string), options: plan.options,
            voters: { _ in [] }, makeMachine: { _ in preconditionFailure("hosts make machines") })
        simulation.log = log
        (self.plan, self.evicts, tasks) = (plan, evicts, SimulatedTasks(simulation))
        (placement, random) = (
            PlacementWatch(simulation), SeededRandom(seed: plan.seed, stream: 6_002)
        )
        datacenterCount = random.number(in: 1...3)
        // Turn off the plan's random failure rates until `startFaults`.
        FaultInjector(simulation, plan).endFaults()
        simulation.didBoot = { [unowned self] in start($0) }
        for node in nodes { start(node) }
    }

    /// The seed that determines the simulation's random choices.
    public var seed: UInt64 { simulation.seed }
    /// The nodes' ids, numbered from 1.
    public var nodes: [NodeID] { simulation.nodeIDs }
    /// Simulated time since the start.
    public var now: Duration { Duration(simulation.now) }

    /// What has happened so far, and how often.
    public var coverage: Coverage { simulation.coverage }

    /// A running node, drawn from the seed; any node if none is running.
    public var anyNode: NodeID { random.element(nodes.filter(simulation.isRunning)) ?? nodes[0] }

    /// A number drawn from the seed.
    public func number(in range: ClosedRange<Int>) -> Int { random.number(in: range) }

    /// Lets simulated time pass. Returns early if the task is cancelled.
    ///
    /// Each heartbeat is simulated, so use `fastForward(by:)` for hours or weeks.
    public func sleep(for span: Duration) async { try? await Environment.sleep(for: span) }

    /// A node's current process, with the calls that its program has on a real node: `keyspace`,
    /// `cluster`, `withLock` and the rest. They fail once that process has ended. A keyspace that is
    /// opened through it must be opened on each node, and again after each restart.
    public func node(_ node: NodeID) -> any KraftClusterNode { process(of: node) }

    // MARK: Processes

    /// The latest process of each node that has had one.
    package var allProcesses: [SimulatedProcess] { nodes.compactMap { processes[$0] } }

    /// The directory as its leader has it; nil if it has none.
    package var directory: Directory? {
        let name: String = GroupName.directory.string
        return simulation.leader(of: name).flatMap {
            simulation.machine(of: name, on: $0)?.value(as: Directory.self)
        }
    }

    package func process(of node: NodeID) -> SimulatedProcess {
        guard let process = processes[node] else {
            preconditionFailure(
                "there is no node \(node): they are numbered from 1 to \(nodes.count)")
        }
        return process
    }

    /// Calls `body` for the processes that run now, and for each later one.
    package func withEachProcess(_ body: @escaping (SimulatedProcess) -> Void) {
        didStart = body
        SimulatedCluster.$isTest.withValue(false) {
            for process in allProcesses { body(process) }
        }
    }

    private func start(_ node: NodeID) {
        guard let host = SimulatedHost(node, in: simulation, tasks) else { return }
        host.observer = { [weak self] in self?.observer?($0, $1, $2) }
        let founders: [NodeID] = Array(nodes.prefix(plan.options.founderCount ?? .max))
        var configuration = ControlConfiguration(node: node, clusterID: simulation.clusterID) {
            [unowned host] in (host.simulation.wallClock + host.node.wallClockError).milliseconds
        }
        (configuration.logger.logLevel, configuration.directoryVoterLimit) = (.critical, 3)
        configuration.placement = isPlaced ? .automatic : .manual
        let named: [String] = plan.options.datacenters
        configuration.datacenter =
            named.isEmpty
            ? "dc\(Int(node.rawValue) % datacenterCount)"
            : named[Int(node.rawValue - 1) % named.count]
        configuration.electionTimeout = Duration(plan.options.timing.electionTimeout)
        (configuration.founders, configuration.joins) = (founders, !founders.contains(node))
        (configuration.placementSpeed, configuration.sliceSizeBytes) = (5, 1_024)
        configuration.retention = plan.options.retention
        if seed % 2 == 1 { configuration.patrol = Patrol(count: 1) }
        Environment.$simulated.withValue(tasks) {
            SimulatedCluster.$isTest.withValue(false) {
                let process = SimulatedProcess(
                    host, configuration, nodes: configuration.joins ? [node] : founders,
                    evicts: evicts, placement)
                processes[node] = process
                process.start(
                    opening: definitions.map { deployed[node]?[$0.name] ?? $0 },
                    mayBeRefused: deployed[node] != nil)
                didStart(process)
            }
        }
    }

    /// Opens a keyspace on all nodes, now and after each restart.
    package func open(_ definition: KeyspaceDefinition) async throws(KraftError) {
        guard !definitions.contains(where: { $0.name == definition.name }) else {
            throw KraftError(.conflict, "the keyspace \(definition.name) is open already")
        }
        definitions.append(definition)
        for process in allProcesses { process.define(definition) }
        for case let error? in await allProcesses.mapAtOnce({ await $0.open(definition) }) {
            definitions.removeAll { $0.name == definition.name }
            throw error
        }
    }

    /// A keyspace as a program outside the cluster has it.
    ///
    /// - Parameter definition: For a keyspace that the nodes open by themselves.
    package func clientKeyspace(_ name: String, _ definition: KeyspaceDefinition? = nil)
        -> LoopKeyspace
    {
        let definition = definition ?? definitions.first { $0.name == name }
        guard let table = clientTables[name] ?? definition?.makeTable(clientOwner) else {
            preconditionFailure("there is no keyspace \(name)")
        }
        clientTables[name] = table
        return LoopKeyspace(table, clientCaller)
    }

    package func backupNodes(of keyspace: String) -> SimulatedBackupNodes {
        SimulatedBackupNodes(
            caller: clientCaller, nodes: allProcesses.map(\.id),
            group: clientKeyspace(keyspace).table.firstGroups[0])
    }

    // MARK: Running

    /// Whether a task has waited for something real, and so has left the simulation.
    var hasStrayed: Bool { tasks.hasStrayed }

    /// Set when a user's test has returned. What follows doesn't count towards its time limit.
    var isInFinalCheck: Bool = false

    /// Runs the simulation until the program returns. The cluster can't be run again afterwards.
    ///
    /// - Returns: Nil if an invariant was broken, or if the program hasn't ended in time.
    package func run<Value: Sendable>(
        timeLimit: Duration = .seconds(600), _ program: @escaping @Sendable () async throws -> Value
    ) -> Result<Value, any Error>? {
        let ending = Ending<Value>()
        Environment.$simulated.withValue(tasks) {
            Environment.spawn { [self] in
                await wait(atMost: timeLimit) {
                    allProcesses.contains { $0.loop.isStarting } ? "the nodes don't start" : nil
                }
                await SimulatedCluster.$isTest.withValue(true) {
                    do { ending.result = .success(try await program()) } catch {
                        ending.result = .failure(error)
                    }
                }
            }
            let hasEnded: () -> Bool = { [tasks] in ending.result != nil || tasks.hasStrayed }
            if !simulation.run(atMost: Nanoseconds(timeLimit), until: hasEnded), isInFinalCheck {
                _ = simulation.run(
                    atMost: Nanoseconds(SimulatedCluster.finalCheckLimit), until: hasEnded)
            }
            simulation.inspectDisks()
            close()
        }
        return simulation.violations.isEmpty ? ending.result : nil
    }

    /// Releases the nodes' state. Tasks that still wait are never freed, and must not keep it
    /// alive.
    private func close() {
        // Only the nodes' own tasks run again, so that they end.
        simulation.close()
        for process in allProcesses { process.control.stop() }
        simulation.run(for: .zero)
        tasks.close()
        for node in simulation.nodes {
            let host = node.host
            node.dropProcess()
            host?.endServers()
            node.disk.erase()
        }
        simulation.close()
        (simulation.connections, simulation.oracles) = ([], Oracles(nodes: 0))
        (injector, observer, didStart) = (nil, nil, { _ in })
        client.intercept = { _, _, _, _ in }
    }

    /// `@unchecked Sendable`: a simulation and its tasks have one thread.
    private final class Ending<Value>: @unchecked Sendable {
        var result: Result<Value, any Error>?
    }
}

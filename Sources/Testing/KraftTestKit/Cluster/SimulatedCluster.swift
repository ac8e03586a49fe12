import KraftCalls
import KraftDirectory

/// A deterministic cluster for testing a program's keyspaces (sets of groups that divide all keys
/// among them). On top of a `Simulation`, it runs the production code for routing, retries,
/// transactions and placement. The test's async tasks run as simulated events, so one seed decides
/// everything.
///
/// Get one from `run(seed:nodes:timeLimit:configure:_:)`, and use it only within that call.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
public final class SimulatedCluster: @unchecked Sendable {
    /// The keyspaces that all nodes open. A class, because the simulation makes machines before the
    /// cluster exists.
    private final class Program {
        var keyspaces: [KeyspaceDefinition] = []

        func keyspace(of group: GroupName) -> KeyspaceDefinition? {
            keyspaces.first { $0.contains(group) }
        }
    }

    package let simulation: Simulation<AnyMachine>
    package let plan: Plan
    /// Runs automatic placement on the nodes. Nil if placement is manual.
    package private(set) var nodeAgents: SimulatedNodeAgents<AnyMachine>?
    package private(set) lazy var client = SimulatedClient(self)
    /// Called for each process that has opened its keyspaces.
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
    private let program = Program()
    /// Whether keys may be evicted when memory is full.
    private let evicts: Bool
    /// The latest process of each node. It may have ended.
    private var processes: [NodeID: SimulatedProcess] = [:]
    private lazy var clientCaller = Caller(client)
    private let clientOwner = TableOwner()
    private var clientTables: [String: KeyspaceTable] = [:]

    /// - Parameter plan: Its faults wait for `startFaults`.
    /// - Parameter keyspaces: If there are some, all nodes vote in their groups, and placement is
    ///   manual.
    package init(
        _ plan: Plan, keyspaces: [KeyspaceDefinition] = [], evicts: Bool = false,
        log: ((String) -> Void)? = nil
    ) {
        var plan = plan
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        // Calls send a command again, and several nodes may finish the same transaction.
        plan.options.checks.commandsAreUnique = false
        let isPlaced = keyspaces.isEmpty
        let groups = isPlaced ? [.directory] : keyspaces.flatMap(\.first.owners).map(\.group)
        let voters = (1...min(plan.nodes, isPlaced ? 3 : .max)).map { NodeID(UInt32($0)) }
        program.keyspaces = keyspaces
        simulation = Simulation(
            seed: plan.seed, nodes: plan.nodes, groups: groups.map(\.string), options: plan.options,
            voters: { _ in voters },
            makeMachine: { [program] in
                AnyMachine(program.keyspace(of: $0)?.makeBox() ?? TypedMachineBox(Directory()))
            })
        simulation.log = log
        (self.plan, self.evicts, tasks) = (plan, evicts, SimulatedTasks(simulation))
        random = SeededRandom(seed: plan.seed, stream: 6_002)
        // Turn off the plan's random failure rates until `startFaults`.
        FaultInjector(simulation, plan).endFaults()
        simulation.didBoot = { [unowned self] in start($0) }
        for node in nodes { start(node) }
        if isPlaced { startPlacement() }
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
    public func sleep(for span: Duration) async { try? await Environment.sleep(for: span) }

    // MARK: Processes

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
        for node in nodes { body(process(of: node)) }
    }

    private func start(_ node: NodeID) {
        guard let host = SimulatedHost(node, in: simulation, tasks) else { return }
        host.observer = { [weak self] in self?.observer?($0, $1, $2) }
        let process = SimulatedProcess(host, evicts: evicts)
        processes[node] = process
        for keyspace in program.keyspaces { process.open(keyspace) }
        didStart(process)
    }

    private func startPlacement() {
        let nodeAgents = SimulatedNodeAgents(
            simulation, nil, outsiders: [], random: SeededRandom(seed: seed, stream: 6_003)
        ) { [program] _ in program.keyspaces.compactMap { GroupName($0.name) } }
        nodeAgents.firstPart = { [program] in program.keyspace(of: $0)?.first.part(of: $0) }
        nodeAgents.inform = { [unowned self] in process(of: $0).learn($1) }
        nodeAgents.killLeaders(atMost: 0)
        nodeAgents.start()
        self.nodeAgents = nodeAgents
    }

    /// Opens a keyspace on all nodes, now and after each restart.
    func open(_ definition: KeyspaceDefinition) throws(KraftError) {
        guard !program.keyspaces.contains(where: { $0.name == definition.name }) else {
            throw KraftError(.conflict, "the keyspace \(definition.name) is open already")
        }
        program.keyspaces.append(definition)
        for node in nodes { process(of: node).open(definition) }
    }

    /// A keyspace as a program outside the cluster has it.
    package func clientKeyspace(_ name: String) -> LoopKeyspace {
        let definition = program.keyspaces.first { $0.name == name }
        guard let table = clientTables[name] ?? definition?.makeTable(clientOwner) else {
            preconditionFailure("there is no keyspace \(name)")
        }
        clientTables[name] = table
        return LoopKeyspace(table, clientCaller)
    }

    package func backupNodes(of keyspace: String) -> SimulatedBackupNodes {
        SimulatedBackupNodes(
            caller: clientCaller, nodes: nodes, group: clientKeyspace(keyspace).table.firstGroups[0]
        )
    }

    // MARK: Running

    /// Whether a task has waited for something real, and so has left the simulation.
    var hasStrayed: Bool { tasks.hasStrayed }

    /// Runs the simulation until the program returns. The cluster can't be run again afterwards.
    ///
    /// - Returns: Nil if an invariant was broken, or if the program hasn't ended in time.
    package func run<Value: Sendable>(
        timeLimit: Duration = .seconds(600), _ program: @escaping @Sendable () async throws -> Value
    ) -> Result<Value, any Error>? {
        let ending = Ending<Value>()
        Environment.$simulated.withValue(tasks) {
            Environment.spawn {
                do { ending.result = .success(try await program()) } catch {
                    ending.result = .failure(error)
                }
            }
            _ = simulation.run(atMost: Nanoseconds(timeLimit)) {
                ending.result != nil || tasks.hasStrayed
            }
            simulation.inspectDisks()
            close()
        }
        return simulation.violations.isEmpty ? ending.result : nil
    }

    /// Releases the nodes' state. Tasks that still wait are never freed, and must not keep it
    /// alive.
    private func close() {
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

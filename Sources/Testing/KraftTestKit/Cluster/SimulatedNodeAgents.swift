import KraftDirectory
import KraftEngine
import KraftRouting
import RaftCore

/// The state machine type of a simulation with automatic placement. A simulation has one type for
/// all groups, so this type must also be able to act as the directory, which holds the cluster's
/// metadata.
package protocol ConductedMachine: SplittableStateMachine, SendableMetatype {
    /// The directory's state, if this is the directory's machine; nil in other groups.
    var directory: Directory? { get }
    static var directoryQuery: Query { get }
    /// Wraps a directory command as a command of this machine.
    ///
    /// - Parameter number: Unique, for simulations in which no two commands may be equal.
    static func command(_ command: DirectoryCommand, number: UInt64) -> Command
    static func directoryReply(_ reply: Reply) -> DirectoryReply?
}

/// Runs automatic placement in a simulation, with one production `NodeAgent` for each node.
///
/// A node agent reports its node's groups to the directory's leader. On that leader it also gives
/// *orders*, such as a split or a leadership transfer. The agent does no IO and only returns
/// effects. This class feeds it observations in periodic *rounds*, executes the effects, and
/// decides nothing.
///
/// The directory's leader is killed now and then before, during and after each kind of effect.
package final class SimulatedNodeAgents<Machine: ConductedMachine> {
    /// What a node has in memory.
    private final class Agent {
        let node: NodeID
        var nodeAgent = NodeAgent()
        /// A round is under way.
        var isBusy = false

        init(_ node: NodeID) { self.node = node }
    }

    private static var directory: String { GroupName.directory.string }
    /// The agents' clock runs this many times faster than simulated time. A run would take minutes
    /// otherwise.
    private static var speedUp: UInt64 { 5 }
    /// How long the directory or a group may take to answer.
    private static var timeout: Nanoseconds { .milliseconds(500) }
    private static var sliceSizeBytes: Int { 1_024 }

    private let simulation: Simulation<Machine>
    /// The router of the keyspace with which the cluster was founded, if there is one.
    private let router: Router?
    private let serves: (NodeID) -> [GroupName]
    private let datacenterCount: Int
    private var random: SeededRandom
    private var agents: [Agent]
    /// Nodes that haven't joined the cluster yet, or have left it.
    package private(set) var outsiders: [NodeID]
    package private(set) var counts: Counts
    /// Of 1,000 opportunities, at how many the directory's leader is killed.
    private let deathPermille: Int
    private var deathsLeft = 8
    private var lastNumber: UInt64 = 0
    /// The last directory command or order that an agent issued, and when.
    package private(set) var lastAction = (time: Nanoseconds.zero, what: "nothing")
    /// The newest table that any node has had.
    package private(set) var newest = DirectoryTable()
    /// Called with a node's groups at each of its rounds.
    package var watch: (NodeID, [GroupStatus]) -> Void = { _, _ in }
    /// Gets the effects that concern a node's keyspaces.
    var inform: (NodeID, NodeAgent.Effect) -> Void = { _, _ in }
    /// What a group owns before it keeps track of its keys.
    var firstPart: (GroupName) -> KeyPart?

    package init(
        _ simulation: Simulation<Machine>, _ router: Router?, outsiders: [NodeID],
        random: SeededRandom, serves: @escaping (NodeID) -> [GroupName]
    ) {
        counts = Counts(
            ["automatic splits", "automatic merges", "slices after the first", "readmissions"]
                + Self.deaths)
        firstPart = { router?.part(of: $0) }
        var random = random
        datacenterCount = random.number(in: 1...3)
        deathPermille = random.pick(0, 30, 100, 300)
        (self.random, self.simulation, self.router) = (random, simulation, router)
        (self.outsiders, self.serves) = (outsiders, serves)
        agents = simulation.nodeIDs.map(Agent.init)
    }

    package func start() {
        for node in simulation.nodeIDs { tick(node) }
    }

    /// From now on, the directory's leader is killed at most `count` times.
    package func killLeaders(atMost count: Int) { deathsLeft = count }

    package func join(_ node: NodeID) { outsiders.removeAll { $0 == node } }

    private func agent(of node: NodeID) -> Agent { agents[Int(node.rawValue) - 1] }
    private var now: Instant { Instant(nanoseconds: simulation.now.rawValue * Self.speedUp) }

    // MARK: Inspection

    /// The directory as its leader has it; nil if it has none.
    package var table: Directory? {
        simulation.leader(of: Self.directory).flatMap {
            simulation.machine(of: Self.directory, on: $0)?.directory
        }
    }

    package func nodeAgent(of node: NodeID) -> NodeAgent { agent(of: node).nodeAgent }

    // MARK: Rounds

    private func tick(_ node: NodeID) {
        let pause = NodeAgent.tick.rawValue / Self.speedUp
        simulation.after(Nanoseconds(random.number(in: pause...pause * 2))) { [self] in
            // What a dead node had in memory is gone.
            if !simulation.isRunning(node) { agents[Int(node.rawValue) - 1] = Agent(node) }
            startRound(agent(of: node))
            tick(node)
        }
    }

    /// Gives an agent an observation of its node and executes the effects, if a round is due.
    private func startRound(_ agent: Agent) {
        let node = agent.node
        let replica = simulation.machine(of: Self.directory, on: node)?.directory
        guard let format = simulation.format(on: node), !agent.isBusy, !simulation.isPaused(node),
            !outsiders.contains(node),
            agent.nodeAgent.isDue(at: now, replicaVersion: replica?.table.version)
        else { return }
        var peers = simulation.peers(of: node)
        for index in peers.indices { peers[index].hasLeft = outsiders.contains(peers[index].node) }
        var seen = NodeAgent.Observation(
            node: node, address: "node-\(node)",
            datacenter: "dc\(Int(node.rawValue) % datacenterCount)", format: format, hasRoom: true,
            peers: peers,
            groups: simulation.groupNames.compactMap { simulation.status(of: $0.string, on: node) })
        (seen.serves, seen.router) = (serves(node), router)
        for group in seen.groups where group.role == .leader {
            seen.sizes[group.name] = simulation.machine(of: group.name.string, on: node)?.stateSize
                .map { .init(keyCount: $0.keyCount, byteCount: $0.byteCount) }
        }
        watch(node, seen.groups)
        agent.isBusy = true
        run(agent.nodeAgent.look(seen, at: now)[...], agent)
    }

    /// Executes effects one after the other, unless the node dies.
    private func run(_ effects: ArraySlice<NodeAgent.Effect>, _ agent: Agent) {
        let node = agent.node
        guard let effect = effects.first, simulation.isRunning(node), self.agent(of: node) === agent
        else {
            agent.isBusy = false
            return
        }
        func next(_ more: [NodeAgent.Effect] = []) { run(effects.dropFirst() + more, agent) }
        switch effect {
        case .report(let bytes):
            return send(bytes, from: node) { next(agent.nodeAgent.take(answer: $0)) }
        case .readDirectory:
            simulation.read(
                on: node, group: Self.directory, Machine.directoryQuery, timeout: Self.timeout
            ) {
                [self] outcome in
                let machine =
                    outcome.isDone ? simulation.machine(of: Self.directory, on: node) : nil
                next(agent.nodeAgent.take(machine?.directory, at: now))
            }
            return
        case .propose(let command): return record(command, agent) { next() }
        case .expel(let leaver, let command):
            if !outsiders.contains(leaver) { outsiders.append(leaver) }
            guard !dies(node, .after, Self.expulsion) else {
                agent.isBusy = false
                return
            }
            return record(command, agent) { next() }
        case .readmit(let refused):
            counts.count("readmissions")
            simulation.readmit(refused.node, store: refused.store, on: node)
        case .order(let orders):
            for order in orders where !give(order, on: node) { break }
        case .found(let name, _, let voters): simulation.found(name, voters: voters, on: node)
        case .delete(let name, let id, let isReplaced):
            guard simulation.status(of: name.string, on: node)?.id == id else { break }
            simulation.removeGroup(name.string, on: node, isReplaced: isReplaced)
        case .learn(let table):
            if table.version > newest.version { newest = table }
            inform(node, effect)
        case .log(let reason): simulation.note(reason)
        case .close, .leaders: inform(node, effect)
        case .limitMigrations: break
        }
        next()
    }

    /// Brings a report to the directory's leader, and its answer back. Both take time.
    private func send(_ report: [UInt8], from node: NodeID, then: @escaping ([UInt8]?) -> Void) {
        guard let leader = simulation.leader(of: Self.directory),
            simulation.peers(of: node).contains(where: { $0.node == leader && $0.isAlive })
        else { return then(nil) }
        simulation.after(.microseconds(random.number(in: 100...20_000))) { [self] in
            guard simulation.isRunning(leader), !simulation.isPaused(leader) else {
                return then(nil)
            }
            let answer = try? agent(of: leader).nodeAgent.answer(report: report, at: now)
            simulation.after(.microseconds(random.number(in: 100...20_000))) { then(answer) }
        }
    }

    /// Proposes an agent's command to the directory. The agent's node may be killed around that.
    private func record(_ command: DirectoryCommand, _ agent: Agent, then: @escaping () -> Void) {
        let node = agent.node
        lastAction = (simulation.now, "\(command)")
        guard !dies(node, .before, command.step) else {
            agent.isBusy = false
            return
        }
        propose(command, on: node) { [self] reply in
            if case .begin(let goal) = command, case .done? = reply {
                counts.count("automatic \(goal.kind)s")
            }
            if simulation.isRunning(node), dies(node, .after, command.step) {
                agent.isBusy = false
                return
            }
            then()
        }
        _ = dies(node, .during, command.step)
    }

    /// Proposes a command to the directory. `then` gets no reply if the command may have had no
    /// effect.
    package func propose(
        _ command: DirectoryCommand, on node: NodeID, then: @escaping (DirectoryReply?) -> Void
    ) {
        lastNumber += 1
        simulation.propose(
            on: node, group: Self.directory, Machine.command(command, number: lastNumber),
            timeout: Self.timeout
        ) { then($0.value.flatMap(Machine.directoryReply)) }
    }

    // MARK: Orders

    /// Sends an order to any node that has its groups. Returns false if the sender dies meanwhile.
    private func give(_ order: Action.Order, on node: NodeID) -> Bool {
        lastAction = (simulation.now, "\(order)")
        guard !dies(node, .before, order.step) else { return false }
        let reached = [node] + simulation.peers(of: node).filter(\.isAlive).map(\.node)
        let hosts = reached.filter {
            !outsiders.contains($0) && statuses(of: order.groups, on: $0) != nil
        }
        guard let host = random.element(hosts) else { return true }
        execute(OrderRun(order), agent(of: host)) { [self] in _ = dies(node, .after, order.step) }
        return !dies(node, .during, order.step)
    }

    /// The groups' statuses on a node; nil if the node is down or paused, or lacks one of the
    /// groups.
    private func statuses(of groups: [GroupName], on node: NodeID) -> [GroupStatus]? {
        let found = groups.compactMap { simulation.status(of: $0.string, on: node) }
        return found.count == groups.count && !simulation.isPaused(node) ? found : nil
    }

    /// Executes an order step by step on the agent's node. Gives up silently if a step is
    /// impossible.
    private func execute(_ run: OrderRun, _ agent: Agent, then: @escaping () -> Void) {
        let (node, name, time) = (agent.node, run.order.group.string, Self.timeout)
        guard self.agent(of: node) === agent, let groups = statuses(of: run.order.groups, on: node),
            let step = try? run.next(groups, firstPart: firstPart)
        else { return }
        let request: RequestID
        switch step {
        case .track(let group, let part, let epoch):
            let request = simulation.own(part, by: group.string, at: epoch, on: node, timeout: time)
            return after(request) { [self] in
                if simulation.isDone(request) { execute(run, agent, then: then) }
            }
        case .findMiddle(let part):
            var run = run
            let middle = simulation.machine(of: name, on: node)?.middle(of: part)
            guard (try? run.take(middle: middle)) != nil else { return }
            return execute(run, agent, then: then)
        case .change(let change):
            request = simulation.changeMembers(of: name, change, on: node, timeout: time)
        case .transfer(let target):
            request = simulation.transfer(name, to: target, on: node, timeout: time)
        case .own(let part, let epoch, let least):
            request = simulation.own(
                part, by: name, at: epoch, atLeast: least, on: node, timeout: time)
        case .split(let part, let child, let epoch):
            simulation.allow(child)
            request = simulation.split(
                name, off: part, into: child.string, at: epoch, on: node, timeout: time)
        case .move(let part, _):
            let borders =
                simulation.machine(of: name, on: node)?.borders(
                    in: part, every: Self.sliceSizeBytes) ?? []
            let slices = try? SlicedMove(
                part, from: groups[0], to: groups[1], borders: borders,
                until: now + OrderRun.moveTime)
            if let slices { move(slices, run.order.groups, agent, then: then) }
            return
        }
        after(request, then)
    }

    /// Moves keys from one group to another, one slice (a small range of keys) at a time.
    private func move(
        _ slices: SlicedMove, _ names: [GroupName], _ agent: Agent, then: @escaping () -> Void
    ) {
        var slices = slices
        guard self.agent(of: agent.node) === agent,
            let groups = statuses(of: names, on: agent.node),
            let step = try? slices.next(groups[0], groups[1], at: now)
        else { return }
        switch step {
        case .done: then()
        case .wait(let pause, _):
            simulation.after(pause) { [self] in move(slices, names, agent, then: then) }
        case .give(let part):
            let request = simulation.give(
                part, of: names[0].string, at: groups[0].epoch, to: names[1].string,
                at: groups[1].epoch, on: agent.node, timeout: Self.timeout)
            after(request) { [self] in
                if simulation.isDone(request) {
                    if slices.percent > 0 { counts.count("slices after the first") }
                    slices.gave()
                }
                move(slices, names, agent, then: then)
            }
        }
    }

    /// Polls until a request has ended, then calls `then`.
    private func after(_ request: RequestID, _ then: @escaping () -> Void) {
        simulation.after(SlicedMove.pollTime) { [self] in
            if simulation.isEnded(request) { then() } else { after(request, then) }
        }
    }

    // MARK: Deaths

    private enum Moment: CaseIterable { case before, during, after }

    private static var expulsion: String { "an expulsion" }
    private static var steps: [String] {
        [
            "an entry", "a publication", "a removal", "the end of a plan", "a change of members",
            "a transfer", "a split", "a merge", "a move",
        ]
    }
    private static var deaths: [String] {
        Self.steps.flatMap { step in Moment.allCases.map { Self.name(of: $0, step) } }
            + [Self.name(of: .after, Self.expulsion)]
    }

    private static func name(of moment: Moment, _ step: String) -> String {
        "directory's leader killed \(moment) \(step)"
    }

    /// Draws whether the node, if it leads the directory, is killed at this moment. If so,
    /// schedules the kill and a restart, and returns true. The caller must then stop its work.
    private func dies(_ node: NodeID, _ moment: Moment, _ step: String) -> Bool {
        guard deathsLeft > 0, random.chance(deathPermille),
            simulation.leader(of: Self.directory) == node
        else { return false }
        deathsLeft -= 1
        counts.count(Self.name(of: moment, step))
        simulation.note("node \(node) is to die \(moment) \(step)")
        let losesPower = random.chance(500)
        // Kill the node in a later event, because its engine may be in use.
        simulation.after(.zero) { [self] in
            if losesPower { simulation.crash(node) } else { simulation.kill(node) }
        }
        simulation.after(.milliseconds(random.number(in: 10...1_000))) { [self] in
            simulation.restart(node)
        }
        return true
    }
}

extension DirectoryCommand {
    /// What the command is about, as in `SimulatedNodeAgents.steps`.
    fileprivate var step: String {
        switch self {
        case .publish, .publishKeepingPins: "a publication"
        case .removeGroup: "a removal"
        case .end: "the end of a plan"
        default: "an entry"
        }
    }
}

extension Action.Order {
    fileprivate var step: String {
        switch self {
        case .change: "a change of members"
        case .transfer: "a transfer"
        case .split, .own, .carve: "a split"
        case .merge: "a merge"
        case .move: "a move"
        case .remove: "a removal"
        }
    }
}

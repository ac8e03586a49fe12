import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// The shell around each node's `Conductor` in a `PlanRun`. It carries the effects out, and decides nothing.
///
/// The directory's leader is killed now and then before, during and after each kind of effect.
final class Keepers {
    /// What a node has in memory.
    private final class Desk {
        let node: NodeID
        var conductor = Conductor()
        /// A round is under way.
        var isBusy = false

        init(_ node: NodeID) { self.node = node }
    }

    static let directory = GroupName.directory.string
    /// The conductors' time passes so many times as fast, because a run would take minutes otherwise.
    private static let haste: UInt64 = 5
    /// How long the directory or a group may take to answer.
    private static let patience = Nanoseconds.milliseconds(500)
    /// A command of the log stands for so much data.
    private static let commandSize = Conductor.Size(keyCount: 500, byteCount: 128)
    private static let commandsPerSlice = 8

    private let simulation: Simulation<ClusterMachine>
    /// As the cluster was founded.
    private let router: Router
    private let serves: (NodeID) -> [GroupName]
    private let datacenterCount: Int
    private var random: SeededRandom
    private var desks: [Desk]
    /// Nodes that haven't joined the cluster yet, or have left it.
    private(set) var outsiders: [NodeID]
    private(set) var counts = Counts(
        ["automatic splits", "automatic merges", "slices after the first", "readmissions"]
            + Keepers.deaths)
    /// Of 1,000 moments, at how many the directory's leader is killed.
    private let deathPermille: Int
    private var deathsLeft = 8
    private var lastNumber: UInt64 = 0
    /// When something was last to be done, and what.
    private(set) var lastErrand = (time: Nanoseconds.zero, what: "nothing")
    /// The newest table that any node has had.
    private(set) var newest = DirectoryTable()
    /// Sees the groups of a node at each of its rounds.
    var watch: (NodeID, [GroupStatus]) -> Void = { _, _ in }

    init(
        _ simulation: Simulation<ClusterMachine>, _ router: Router, outsiders: [NodeID],
        random: SeededRandom, serves: @escaping (NodeID) -> [GroupName]
    ) {
        var random = random
        datacenterCount = random.number(in: 1...3)
        deathPermille = random.pick(0, 30, 100, 300)
        (self.random, self.simulation, self.router) = (random, simulation, router)
        (self.outsiders, self.serves) = (outsiders, serves)
        desks = simulation.nodeIDs.map(Desk.init)
    }

    func start() {
        for node in simulation.nodeIDs { tick(node) }
    }

    /// From now on, nobody kills the directory's leader.
    func spareLeaders() { deathsLeft = 0 }

    func join(_ node: NodeID) { outsiders.removeAll { $0 == node } }

    private func desk(of node: NodeID) -> Desk { desks[Int(node.rawValue) - 1] }
    private var now: Instant { Instant(nanoseconds: simulation.now.rawValue * Keepers.haste) }

    // MARK: Looking

    /// The directory as its leader has it; nil if it has none.
    var table: Directory? {
        simulation.leader(of: Keepers.directory).flatMap {
            simulation.machine(of: Keepers.directory, on: $0)?.directory
        }
    }

    func conductor(of node: NodeID) -> Conductor { desk(of: node).conductor }

    // MARK: Rounds

    private func tick(_ node: NodeID) {
        let pause = Conductor.tick.rawValue / Keepers.haste
        simulation.after(Nanoseconds(random.number(in: pause...pause * 2))) { [self] in
            // What a dead node had in memory is gone.
            if !simulation.isRunning(node) { desks[Int(node.rawValue) - 1] = Desk(node) }
            look(desk(of: node))
            tick(node)
        }
    }

    private func look(_ desk: Desk) {
        let node = desk.node
        let replica = simulation.machine(of: Keepers.directory, on: node)?.directory
        guard let format = simulation.format(on: node), !desk.isBusy, !simulation.isPaused(node),
            !outsiders.contains(node),
            desk.conductor.isDue(at: now, replicaVersion: replica?.table.version)
        else { return }
        var peers = simulation.peers(of: node)
        for place in peers.indices { peers[place].hasLeft = outsiders.contains(peers[place].node) }
        var seen = Conductor.Observation(
            node: node, address: "node-\(node)",
            datacenter: "dc\(Int(node.rawValue) % datacenterCount)", format: format, hasRoom: true,
            peers: peers,
            groups: simulation.groupNames.compactMap { simulation.status(of: $0.string, on: node) })
        (seen.serves, seen.router) = (serves(node), router)
        for group in seen.groups where group.role == .leader {
            let count = simulation.machine(of: group.name.string, on: node)?.log.ids.count ?? 0
            seen.sizes[group.name] = .init(
                keyCount: count * Keepers.commandSize.keyCount,
                byteCount: count * Keepers.commandSize.byteCount)
        }
        watch(node, seen.groups)
        desk.isBusy = true
        run(desk.conductor.look(seen, at: now)[...], desk)
    }

    /// Carries effects out one after the other, unless the node dies.
    private func run(_ effects: ArraySlice<Conductor.Effect>, _ desk: Desk) {
        let node = desk.node
        guard let effect = effects.first, simulation.isRunning(node), self.desk(of: node) === desk
        else {
            desk.isBusy = false
            return
        }
        func next(_ more: [Conductor.Effect] = []) { run(effects.dropFirst() + more, desk) }
        switch effect {
        case .report(let bytes):
            return send(bytes, from: node) { next(desk.conductor.take(answer: $0)) }
        case .readDirectory:
            simulation.read(
                on: node, group: Keepers.directory, .directory, timeout: Keepers.patience
            ) {
                [self] outcome in
                var directory: Directory?
                if case .done(_, .directory(let read)) = outcome { directory = read }
                next(desk.conductor.take(directory, at: now))
            }
            return
        case .propose(let command): return record(command, desk) { next() }
        case .expel(let leaver, let command):
            if !outsiders.contains(leaver) { outsiders.append(leaver) }
            guard !dies(node, .after, Keepers.expulsion) else {
                desk.isBusy = false
                return
            }
            return record(command, desk) { next() }
        case .readmit(let stranger):
            counts.count("readmissions")
            simulation.readmit(stranger.node, store: stranger.store, on: node)
        case .order(let orders):
            for order in orders where !give(order, on: node) { break }
        case .found(let name, _, let voters): simulation.found(name, voters: voters, on: node)
        case .delete(let name, let id, let isReplaced):
            guard simulation.status(of: name.string, on: node)?.id == id else { break }
            simulation.removeGroup(name.string, on: node, isReplaced: isReplaced)
        case .learn(let table): if table.version > newest.version { newest = table }
        case .log(let reason): simulation.note(reason)
        case .close, .limitMigrations, .leaders: break
        }
        next()
    }

    /// Brings a report to the directory's leader, and its answer back. Both take time.
    private func send(_ report: [UInt8], from node: NodeID, then: @escaping ([UInt8]?) -> Void) {
        guard let leader = simulation.leader(of: Keepers.directory),
            simulation.peers(of: node).contains(where: { $0.node == leader && $0.isAlive })
        else { return then(nil) }
        simulation.after(.microseconds(random.number(in: 100...20_000))) { [self] in
            guard simulation.isRunning(leader), !simulation.isPaused(leader) else {
                return then(nil)
            }
            let answer = try? desk(of: leader).conductor.answer(report: report, at: now)
            simulation.after(.microseconds(random.number(in: 100...20_000))) { then(answer) }
        }
    }

    private func record(_ command: DirectoryCommand, _ desk: Desk, then: @escaping () -> Void) {
        let node = desk.node
        lastErrand = (simulation.now, "\(command)")
        guard !dies(node, .before, command.step) else {
            desk.isBusy = false
            return
        }
        propose(command, on: node) { [self] reply in
            if case .begin(let goal) = command, case .done? = reply {
                counts.count("automatic \(goal.kind)s")
            }
            if simulation.isRunning(node), dies(node, .after, command.step) {
                desk.isBusy = false
                return
            }
            then()
        }
        _ = dies(node, .during, command.step)
    }

    /// Proposes a command to the directory. `then` gets no reply if the command may have had no effect.
    func propose(
        _ command: DirectoryCommand, on node: NodeID, then: @escaping (DirectoryReply?) -> Void
    ) {
        lastNumber += 1
        simulation.propose(
            on: node, group: Keepers.directory, .arrange(command, number: lastNumber),
            timeout: Keepers.patience
        ) { outcome in
            if case .done(_, .arranged(let reply)) = outcome { then(reply) } else { then(nil) }
        }
    }

    // MARK: Orders

    /// Sends an order to any node that has its groups. Returns false if the sender dies meanwhile.
    private func give(_ order: Action.Order, on node: NodeID) -> Bool {
        lastErrand = (simulation.now, "\(order)")
        guard !dies(node, .before, order.step) else { return false }
        let reached = [node] + simulation.peers(of: node).filter(\.isAlive).map(\.node)
        let hosts = reached.filter {
            !outsiders.contains($0) && statuses(of: order.groups, on: $0) != nil
        }
        guard let host = random.element(hosts) else { return true }
        carryOut(OrderRun(order), desk(of: host)) { [self] in _ = dies(node, .after, order.step) }
        return !dies(node, .during, order.step)
    }

    /// Nil unless the node is at work and has all these groups.
    private func statuses(of groups: [GroupName], on node: NodeID) -> [GroupStatus]? {
        let found = groups.compactMap { simulation.status(of: $0.string, on: node) }
        return found.count == groups.count && !simulation.isPaused(node) ? found : nil
    }

    private func carryOut(_ run: OrderRun, _ desk: Desk, then: @escaping () -> Void) {
        let (node, name, time) = (desk.node, run.order.group.string, Keepers.patience)
        guard self.desk(of: node) === desk, let groups = statuses(of: run.order.groups, on: node),
            let step = try? run.next(groups, firstPart: router.part(of:))
        else { return }
        let request: RequestID
        switch step {
        case .track(let group, let part, let epoch):
            let request = simulation.own(part, by: group.string, at: epoch, on: node, timeout: time)
            return after(request) { [self] in
                if simulation.isDone(request) { carryOut(run, desk, then: then) }
            }
        case .findMiddle(let part):
            var run = run
            let keys = keys(in: part, of: name, on: node)
            guard (try? run.take(middle: keys.count > 1 ? keys[keys.count / 2] : nil)) != nil
            else { return }
            return carryOut(run, desk, then: then)
        case .change(let change):
            request = simulation.changeMembers(of: name, change, on: node, timeout: time)
        case .transfer(let heir):
            request = simulation.transfer(name, to: heir, on: node, timeout: time)
        case .own(let part, let epoch, let least):
            request = simulation.own(
                part, by: name, at: epoch, atLeast: least, on: node, timeout: time)
        case .split(let part, let child, let epoch):
            simulation.allow(child)
            request = simulation.split(
                name, off: part, into: child.string, at: epoch, on: node, timeout: time)
        case .move(let part, _):
            let borders = keys(in: part, of: name, on: node).enumerated()
                .filter { ($0.offset + 1) % Keepers.commandsPerSlice == 0 }.map(\.element)
            let slices = try? SlicedMove(
                part, from: groups[0], to: groups[1], borders: borders,
                until: now + OrderRun.moveTime)
            if let slices { move(slices, run.order.groups, desk, then: then) }
            return
        }
        after(request, then)
    }

    private func move(
        _ slices: SlicedMove, _ names: [GroupName], _ desk: Desk, then: @escaping () -> Void
    ) {
        var slices = slices
        guard self.desk(of: desk.node) === desk, let groups = statuses(of: names, on: desk.node),
            let step = try? slices.next(groups[0], groups[1], at: now)
        else { return }
        switch step {
        case .done: then()
        case .wait(let pause, _):
            simulation.after(pause) { [self] in move(slices, names, desk, then: then) }
        case .give(let part):
            let request = simulation.give(
                part, of: names[0].string, at: groups[0].epoch, to: names[1].string,
                at: groups[1].epoch, on: desk.node, timeout: Keepers.patience)
            after(request) { [self] in
                if simulation.isDone(request) {
                    if slices.percent > 0 { counts.count("slices after the first") }
                    slices.gave()
                }
                move(slices, names, desk, then: then)
            }
        }
    }

    /// Ascending.
    private func keys(in part: KeyPart, of name: String, on node: NodeID) -> [[UInt8]] {
        let ids = simulation.machine(of: name, on: node)?.log.ids ?? []
        return ids.sorted().map(AuditLog.key(of:)).filter { part.contains($0) }
    }

    private func after(_ request: RequestID, _ then: @escaping () -> Void) {
        simulation.after(SlicedMove.pollTime) { [self] in
            if simulation.isEnded(request) { then() } else { after(request, then) }
        }
    }

    // MARK: Deaths

    private enum Moment: CaseIterable { case before, during, after }

    private static let expulsion = "an expulsion"
    private static let steps = [
        "an entry", "a publication", "a removal", "the end of a plan", "a change of members",
        "a transfer", "a split", "a merge", "a move",
    ]
    private static let deaths =
        Keepers.steps.flatMap { step in Moment.allCases.map { Keepers.name(of: $0, step) } }
        + [Keepers.name(of: .after, Keepers.expulsion)]

    private static func name(of moment: Moment, _ step: String) -> String {
        "directory's leader killed \(moment) \(step)"
    }

    /// Returns whether the directory's leader is killed at this moment. It does nothing more then.
    private func dies(_ node: NodeID, _ moment: Moment, _ step: String) -> Bool {
        guard deathsLeft > 0, random.chance(deathPermille),
            simulation.leader(of: Keepers.directory) == node
        else { return false }
        deathsLeft -= 1
        counts.count(Keepers.name(of: moment, step))
        simulation.note("node \(node) is to die \(moment) \(step)")
        let losesPower = random.chance(500)
        // The node's turn must end first.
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
    /// What the command is about, as in `Keepers.steps`.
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

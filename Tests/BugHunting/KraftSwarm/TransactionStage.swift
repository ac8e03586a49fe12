import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// A state machine that takes the commands of transactions.
protocol StagedMachine: SplittableStateMachine, Sendable {
    static func command(_ command: TransactionCommand) -> Command
    static func reply(_ reply: Reply) -> TransactionReply?
    var latestTime: GroupTime { get }
    /// Some of what transactions have left, however young it is.
    func leftovers(limit: Int) -> [TransactionLeftover]
}

/// Groups that are split and merged, and give keys to one another, while a swarm's faults happen. A subclass has the
/// clients.
///
/// Coordinators are lost at each step of their transactions, and so are the leaders of the groups that take part.
class TransactionStage<Machine: StagedMachine> {
    /// A transaction that a node carries out.
    private struct Call {
        var session: SessionTag?
        var coordinator: TransactionCoordinator
        var node: NodeID
        var tries = 0
        /// Nil if the client waits no longer.
        var then: ((Transaction.Outcome) -> Void)?
    }

    let plan: Plan
    let simulation: Simulation<Machine>
    let injector: FaultInjector<Machine>
    var random: SeededRandom
    var counts: Counts
    private(set) var router: Router
    private(set) var isStopped = false
    /// Where groups may be divided.
    private let borders: [[UInt8]]
    private var usedNames = 1
    private var calls: [Int: Call] = [:]
    private var lastCall = 0
    private var cleaners: [Int: TransactionCleaner] = [:]
    private var lastAttempt = 0
    /// Of 1,000 moments, at how many somebody dies.
    private let deathPermille: Int
    private var deathsLeft = 12

    static var names: [GroupName] { (0..<16).compactMap { GroupName("part-\($0)") } }
    /// After so many attempts, a client doesn't want to wait any longer.
    private static var tryLimit: Int { 20 }
    static var noAnswer: Transaction.Outcome {
        .failed(KraftError(.outcomeUnknown, "the connection to the node is lost"))
    }

    init(
        seed: UInt64, log: ((String) -> Void)?, borders: [[UInt8]], counting: [String],
        make: @escaping () -> Machine
    ) {
        var plan = Plan.drawn(from: seed)
        plan.nodes = seed % 4 == 0 ? 5 : 3
        // Faults in a group concern the first one, which always exists.
        plan.groups = 1
        plan.duration = min(plan.duration, .seconds(5))
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        // Several cleaners may finish the same transaction.
        plan.options.checks.commandsAreUnique = false
        let first = Self.names[0]
        guard let router = try? Router.range([KeyRange("", to: nil, group: first)]) else {
            preconditionFailure("all keys have an owner")
        }
        let nodes = (1...plan.nodes).map { NodeID(UInt32($0)) }
        simulation = Simulation(
            seed: seed, nodes: plan.nodes, groups: Self.names.map(\.string),
            options: plan.options, voters: { $0 == first ? nodes : [] },
            makeMachine: { _ in make() })
        simulation.log = log
        simulation.bootCrashPermille = plan.bootCrashPermille
        injector = FaultInjector(simulation, plan)
        var random = SeededRandom(seed: seed, stream: 5_000)
        deathPermille = random.pick(0, 5, 10, 30)
        (self.plan, self.router, self.random) = (plan, router, random)
        self.borders = borders
        counts = Counts(counting + ["splits", "moves"] + Self.deaths)
    }

    var nodes: [NodeID] { simulation.nodeIDs }

    /// The first group owns all keys in the beginning.
    func found() {
        let first = Self.names[0].string
        for _ in 0..<60 where simulation.violations.isEmpty && simulation.claims(on: 1).isEmpty {
            if let leader = simulation.leader(of: first) {
                simulation.own(KeyPart(allOf: .key), by: first, on: leader)
            }
            simulation.run(for: .milliseconds(500))
        }
    }

    /// Restarts nodes that were killed, or fenced themselves because their disks failed.
    func keepAlive() {
        simulation.after(.milliseconds(700)) { [self] in
            for node in nodes { simulation.restart(node) }
            keepAlive()
        }
    }

    func after(_ milliseconds: ClosedRange<UInt64>, _ body: @escaping () -> Void) {
        simulation.after(.milliseconds(random.number(in: milliseconds)), body)
    }

    /// What a node knows about the groups.
    func learn(from node: NodeID) {
        if let newer = try? router.learning(simulation.claims(on: node)) { router = newer }
    }

    // MARK: Transactions

    /// Sends a transaction to some node. Returns the number of the call.
    @discardableResult
    func send(
        _ transaction: Transaction, in session: SessionTag? = nil, isRepeated: Bool = false,
        then: @escaping (Transaction.Outcome) -> Void
    ) -> Int {
        lastCall += 1
        let number = lastCall
        calls[number] = Call(
            session: session,
            coordinator: TransactionCoordinator(
                transaction, isInSession: session != nil, isRepeated: isRepeated),
            node: random.pick(nodes), then: then)
        after(0...20) { [self] in attempt(number) }
        return number
    }

    /// The client loses its connection. The node goes on.
    func hangUp(_ number: Int) { answer(Self.noAnswer, to: number) }

    private func answer(_ outcome: Transaction.Outcome, to number: Int) {
        let then = calls[number]?.then.take()
        then?(outcome)
    }

    private func attempt(_ number: Int) {
        guard var call = calls[number] else { return }
        call.tries += 1
        let orders: [TransactionCoordinator.Order]
        if call.tries > Self.tryLimit {
            orders = call.coordinator.giveUp()
        } else {
            lastAttempt += 1
            let id = TransactionID(process: 1, number: UInt64(lastAttempt))
            let home = call.coordinator.home.map { router.route($0.bytes).group.string }
            let machine = home.flatMap { simulation.machine(of: $0, on: call.node) }
            orders = call.coordinator.begin(
                call.tries > 1 ? id.inLine(since: GroupTime(milliseconds: id.number)) : id,
                at: machine?.latestTime ?? .zero, router)
        }
        calls[number] = call
        carry(out: orders, number)
    }

    private func carry(out orders: [TransactionCoordinator.Order], _ number: Int) {
        for order in orders {
            // The coordinator may be lost after any of them.
            guard let node = calls[number]?.node else { return }
            switch order {
            case .send(let place, let route, let command):
                send(command, to: route, on: node, by: number) { [self] answer in
                    let orders = calls[number]?.coordinator.take(
                        answer, for: place, router, hasTime: random.chance(900))
                    carry(out: orders ?? [], number)
                }
            case .withdraw(let route, let command): send(command, to: route, on: node) { _ in }
            case .answer(let outcome): answer(outcome, to: number)
            case .pause: after(1...60) { [self] in attempt(number) }
            case .settle(let head):
                let route = router.route(head.home.bytes)
                send(.settle([head.id], isOver: true), to: route, on: node) { _ in }
            }
        }
        if calls[number]?.coordinator.isOver == true { calls[number] = nil }
    }

    // MARK: Commands

    /// - `number`: of the call whose coordinator sends this; nil for others.
    private func send(
        _ command: TransactionCommand, to route: Route, on node: NodeID, by number: Int? = nil,
        then: @escaping (TransactionCoordinator.Answer) -> Void
    ) {
        let call = number.flatMap { calls[$0] }
        let session = command.endsTransaction ? call?.session : nil
        simulation.propose(
            on: node, group: route.group.string, Machine.command(command), session: session,
            timeout: .seconds(1),
            route: route.epoch, mayMove: session != nil
        ) { [self] outcome in
            strike(.after, command, route.group, by: number)
            let answer: TransactionCoordinator.Answer
            switch outcome {
            case .done(_, let own):
                guard let reply = Machine.reply(own) else {
                    preconditionFailure("a reply of another kind")
                }
                return then(.reply(reply))
            case .refused(.staleRoute):
                learn(from: node)
                answer = .stale
            case .refused(.overloaded): answer = .failed(KraftError(.overloaded, "overloaded"))
            case .refused(.sessionExpired):
                answer = .failed(KraftError(.sessionExpired, "the session has ended"))
            case .refused: answer = .failed(KraftError(.unavailable, "refused"))
            case .unknown, .pending: answer = .unknown(KraftError(.outcomeUnknown, "unknown"))
            }
            after(5...20) { then(answer) }
        }
        strike(.during, command, route.group, by: number)
    }

    /// Leaders clean up, whether the coordinators are lost or not.
    func sweep() {
        after(100...400) { [self] in
            for name in Self.names {
                guard let leader = simulation.leader(of: name.string),
                    let machine = simulation.machine(of: name.string, on: leader)
                else { continue }
                for leftover in machine.leftovers(limit: 8)
                where isStopped || random.chance(300) {
                    lastAttempt += 1
                    var cleaner = TransactionCleaner(leftover)
                    let orders = cleaner.begin(router)
                    cleaners[lastAttempt] = cleaner
                    clean(orders, lastAttempt, leader)
                }
            }
            sweep()
        }
    }

    private func clean(_ orders: [TransactionCleaner.Order], _ number: Int, _ node: NodeID) {
        for order in orders {
            send(order.command, to: order.route, on: node) { [self] answer in
                clean(cleaners[number]?.take(answer, router) ?? [], number, node)
            }
        }
        if cleaners[number]?.isOver == true { cleaners[number] = nil }
    }

    // MARK: Deaths

    private enum Moment: CaseIterable { case during, after }

    private static var deaths: [String] {
        ["coordinator lost", "leader killed"].flatMap { death in
            TransactionCommand.steps.flatMap { step in
                Moment.allCases.map { "\(death) \($0) \(step)" }
            }
        }
    }

    /// Perhaps the coordinator is lost at this moment, or the leader of the group that got the command.
    private func strike(
        _ moment: Moment, _ command: TransactionCommand, _ group: GroupName, by number: Int?
    ) {
        guard !isStopped, deathsLeft > 0, random.chance(deathPermille) else { return }
        if let number, calls[number] != nil, random.chance(500) {
            counts.count("coordinator lost \(moment) \(command.step)")
            hangUp(number)
            calls[number] = nil
        } else if let leader = simulation.leader(of: group.string) {
            counts.count("leader killed \(moment) \(command.step)")
            let losesPower = random.chance(500)
            // The node's turn must end first.
            simulation.after(.zero) { [self] in
                if losesPower { simulation.crash(leader) } else { simulation.kill(leader) }
            }
        }
        deathsLeft -= 1
    }

    // MARK: Groups

    func changeGroups() {
        after(100...800) { [self] in
            guard !isStopped else { return }
            let node = random.pick(nodes)
            if random.chance(500) { split(on: node) } else { move(on: node) }
            changeGroups()
        }
    }

    private func split(on node: NodeID) {
        let border = random.pick(borders)
        let claims = simulation.claims(on: node)
        guard usedNames < Self.names.count, let rest = KeyPart(.key, from: border),
            let claim = claims.first(where: { $0.part.contains(position: border) }),
            case let part = claim.part.intersection(rest), part != claim.part
        else { return }
        counts.count("splits")
        simulation.split(
            claim.group.string, off: part, into: Self.names[usedNames].string,
            at: claim.epoch, on: node, timeout: .seconds(2))
        usedNames += 1
    }

    func willMoveKeys() {}

    /// A group gives another one some of its keys, or all of them, which is a merge.
    private func move(on node: NodeID) {
        let claims = simulation.claims(on: node)
        guard let giver = random.element(claims.filter { !$0.part.isEmpty }),
            let receiver = random.element(claims.filter { $0.group != giver.group }),
            let some = KeyPart(.key, from: random.pick(borders))
        else { return }
        let part = random.chance(500) ? giver.part : giver.part.intersection(some)
        guard !part.isEmpty else { return }
        counts.count("moves")
        willMoveKeys()
        simulation.give(
            part, of: giver.group.string, at: giver.epoch, to: receiver.group.string,
            at: receiver.epoch, on: node, timeout: .seconds(2))
    }

    // MARK: The end

    func calmDown() {
        guard simulation.violations.isEmpty else { return }
        simulation.note("the calm begins")
        isStopped = true
        injector.endFaults()
        simulation.run(for: .seconds(1))
        injector.startGroups()
        found()
        let isClean = simulation.run(atMost: .seconds(120), lookingEvery: .milliseconds(50)) {
            self.unrest == nil
        }
        guard !isClean, simulation.violations.isEmpty, let problem = unrest else { return }
        simulation.report((.liveness, problem))
    }

    /// What is still under way; nil in the end.
    private var unrest: String? {
        guard calls.isEmpty else { return "\(calls.count) transactions don't end" }
        guard let machines else { return "the groups don't come to rest" }
        let leftovers = machines.flatMap { $0.leftovers(limit: 1) }
        return leftovers.first.map { "this stays behind: \($0)" }
    }

    /// The owners' machines. Nil while keys are on their way, or replicas differ.
    var machines: [Machine]? {
        var machines: [Machine] = []
        var owned = KeyPart(noneOf: .key)
        for claim in simulation.claims(on: nodes[0]) {
            let name = claim.group.string
            guard simulation.leader(of: name) != nil, simulation.isInStep(name),
                let machine = simulation.machine(of: name, on: nodes[0])
            else { return nil }
            owned = owned.union(claim.part)
            machines.append(machine)
        }
        return owned == KeyPart(allOf: .key) ? machines : nil
    }
}

extension TransactionCommand {
    fileprivate static let steps = [
        "atomic", "prepare", "decide", "conclude", "refuse", "finish", "settle",
    ]

    /// For counting.
    fileprivate var step: String {
        switch self {
        case .atomic: "atomic"
        case .prepare: "prepare"
        case .enlist: "enlist"
        case .decide: "decide"
        case .conclude: "conclude"
        case .refuse: "refuse"
        case .finish: "finish"
        case .settle: "settle"
        case .seal: "seal"
        }
    }
}

import KraftEngine
import KraftKeyValue
import KraftRouting
import KraftTestKit
import RaftCore

/// Runs one seed of a bank (see `Bank`) whose accounts are in several groups. These are split and merged, and
/// give accounts to one another, while a swarm's faults happen.
///
/// Coordinators are lost at each step of their transactions, and so are the leaders of the groups that take
/// part. Half of the transactions belong to sessions: their clients send them again until they know the outcome.
/// In the end nothing may be left behind, and one order of all transactions must explain every answer.
///
/// Backups are taken at any moment. Each counts as a transaction that reads all accounts, and one of them is restored:
/// see `RestoreRun`.
package final class TransactionRun {
    /// What a client wants.
    private struct Wish {
        /// Its number in the bank.
        var deal: Int
        var transaction: Transaction
        /// With this tag, the transaction takes effect once, however often it is sent.
        var session: SessionTag?
        var sendCount = 0
    }

    /// A transaction that a node carries out.
    private struct Call {
        var wish: Wish
        var coordinator: TransactionCoordinator
        var node: NodeID
        var tries = 0
        /// Whether the client still waits for the answer.
        var isAwaited = true
    }

    private let plan: Plan
    private let simulation: Simulation<LedgerStore>
    private let injector: FaultInjector<LedgerStore>
    private var random: SeededRandom
    private var router: Router
    private var usedNames = 1
    private var isStopped = false
    private var bank = Bank()
    /// How many bookings each account had at which version, when a client read it.
    private var known = Bank.accounts.map { _ in (count: 0, version: LogIndex.zero) }
    /// Open sessions that no client uses, with their next numbers.
    private var sessions: [SessionTag] = []
    private var calls: [Int: Call] = [:]
    private var lastCall = 0
    private var cleaners: [Int: TransactionCleaner] = [:]
    private var lastAttempt = 0
    private var counts = Counts(
        [
            "committed", "committed in sessions", "sent again", "without effect", "unknown",
            "reads", "splits", "moves", "backups", "backups given up",
            "backups with open transactions", "backups with keys on their way", "pieces restored",
            "restores killed", "served after restores",
        ] + TransactionRun.deaths)
    /// Of 1,000 moments, at how many somebody dies.
    private let deathPermille: Int
    private var deathsLeft = 12
    /// The backup that is restored in the end, and all its accounts.
    private var backup: (contents: BackupTaker.Contents, whole: KeyValueStore)?

    private static let names = (0..<16).compactMap { GroupName("part-\($0)") }
    private static let clientCount = 4
    /// After so many attempts, a client doesn't want to wait any longer.
    private static let tryLimit = 20
    /// The same for transactions that it sends again.
    private static let sendLimit = 10
    private static let noAnswer = Transaction.Outcome.failed(
        KraftError(.outcomeUnknown, "the connection to the node is lost"))

    public init(seed: UInt64, log: ((String) -> Void)? = nil) {
        var plan = Plan.drawn(from: seed)
        plan.nodes = seed % 4 == 0 ? 5 : 3
        // Faults in a group concern the first one, which always exists.
        plan.groups = 1
        plan.duration = min(plan.duration, .seconds(5))
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        // Several cleaners may finish the same transaction.
        plan.options.checks.commandsAreUnique = false
        let first = TransactionRun.names[0]
        guard let router = try? Router.range([KeyRange("", to: nil, group: first)]) else {
            preconditionFailure("all keys have an owner")
        }
        let nodes = (1...plan.nodes).map { NodeID(UInt32($0)) }
        simulation = Simulation(
            seed: seed, nodes: plan.nodes, groups: TransactionRun.names.map(\.string),
            options: plan.options, voters: { $0 == first ? nodes : [] },
            makeMachine: { _ in LedgerStore() })
        simulation.log = log
        simulation.bootCrashPermille = plan.bootCrashPermille
        injector = FaultInjector(simulation, plan)
        var random = SeededRandom(seed: seed, stream: 5_000)
        deathPermille = random.pick(0, 5, 10, 30)
        (self.plan, self.router, self.random) = (plan, router, random)
    }

    public func run() -> SeedReport {
        keepAlive()
        found()
        openSessions()
        injector.start()
        for _ in 0..<TransactionRun.clientCount { begin() }
        changeGroups()
        sweep()
        backUpNowAndThen()
        simulation.run(for: plan.duration)
        calmDown()
        judge()
        var report = SeedReport(simulation, counts)
        if report.violations.isEmpty, let (contents, whole) = backup {
            let restore = RestoreRun(
                contents, whole: whole, seed: simulation.seed, log: simulation.log)
            report.violations = restore.run()
            report.counts += restore.counts
        }
        simulation.close()
        return report
    }

    private var nodes: [NodeID] { simulation.nodeIDs }

    /// The first group owns all keys in the beginning.
    private func found() {
        let first = TransactionRun.names[0].string
        for _ in 0..<60 where simulation.violations.isEmpty && simulation.claims(on: 1).isEmpty {
            if let leader = simulation.leader(of: first) {
                simulation.own(KeyPart(allOf: .key), by: first, on: leader)
            }
            simulation.run(for: .milliseconds(500))
        }
    }

    /// Later groups get copies of them, because they are all split off the first one.
    private func openSessions() {
        let first = TransactionRun.names[0].string
        guard let leader = simulation.leader(of: first) else { return }
        for number in 1...UInt64(TransactionRun.clientCount) {
            let tag = SessionTag(session: SessionID(number), sequence: 1)
            simulation.changeSessions(
                on: leader, group: first,
                .open(tag.session, ttlMilliseconds: SessionChange.ttlLimitMilliseconds)
            ) { [self] outcome in
                if outcome.isDone { sessions.append(tag) }
            }
        }
        simulation.run(for: .milliseconds(500))
    }

    /// Restarts nodes that were killed, or fenced themselves because their disks failed.
    private func keepAlive() {
        simulation.after(.milliseconds(700)) { [self] in
            for node in nodes { simulation.restart(node) }
            keepAlive()
        }
    }

    private func after(_ milliseconds: ClosedRange<UInt64>, _ body: @escaping () -> Void) {
        simulation.after(.milliseconds(random.number(in: milliseconds)), body)
    }

    /// What a node knows about the groups.
    private func learn(from node: NodeID) {
        if let newer = try? router.learning(simulation.claims(on: node)) { router = newer }
    }

    // MARK: Clients

    private func beginSoon() { after(2...50) { [self] in begin() } }

    private func begin() {
        guard !isStopped else { return }
        let number = bank.nextNumber
        guard random.chance(800) else {
            let account = random.below(Bank.accounts.count)
            bank.begin(Bank.Deal(steps: [.init(account: account)]), at: simulation.now)
            return read(account, number)
        }
        let deal = random.chance(200) ? Bank.audit : transfer(number)
        bank.begin(deal, at: simulation.now)
        let session = random.chance(500) ? sessions.popLast() : nil
        send(Wish(deal: number, transaction: Bank.transaction(for: deal), session: session))
    }

    /// Sends a transaction to some node.
    private func send(_ wish: Wish) {
        lastCall += 1
        let number = lastCall
        var call = Call(
            wish: wish,
            coordinator: TransactionCoordinator(
                wish.transaction, isInSession: wish.session != nil, isRepeated: wish.sendCount > 0),
            node: random.pick(nodes))
        call.wish.sendCount += 1
        calls[number] = call
        after(0...20) { [self] in attempt(number) }
        // Some clients lose the connection, and send the transaction to another node while this one still carries
        // it out.
        if wish.session != nil, random.chance(150) {
            after(5...40) { [self] in answer(TransactionRun.noAnswer, to: number) }
        }
    }

    /// The client of a call gets an answer.
    private func answer(_ outcome: Transaction.Outcome, to number: Int) {
        guard let call = calls[number], call.isAwaited else { return }
        calls[number]?.isAwaited = false
        var known = outcome
        if case .failed(let error) = outcome, error.code == .sessionExpired, call.wish.sendCount > 1
        {
            // That says nothing about the attempts before.
            known = TransactionRun.noAnswer
        }
        simulation.report(bank.end(call.wish.deal, known, at: simulation.now))
        let session = call.wish.session
        switch outcome {
        case .committed:
            counts.count("committed")
            if session != nil { counts.count("committed in sessions") }
        case .failed(let error) where error.code == .outcomeUnknown:
            if session != nil, call.wish.sendCount < TransactionRun.sendLimit {
                counts.count("sent again")
                return send(call.wish)
            }
            counts.count("unknown")
        case .failed(let error) where error.code == .sessionExpired:
            // A wall clock has jumped. Nobody uses that session again.
            counts.count("unknown")
            return beginSoon()
        case .refused, .failed: counts.count("without effect")
        }
        if let session {
            sessions.append(
                SessionTag(session: session.session, sequence: session.sequence + 1))
        }
        beginSoon()
    }

    private func transfer(_ number: Int) -> Bank.Deal {
        var accounts = Array(Bank.accounts.indices)
        random.shuffle(&accounts)
        accounts = Array(accounts.prefix(random.number(in: 2...4)))
        var deal = Bank.transfer(number, between: accounts, &random)
        if random.chance(250) {
            // It may not be among the others.
            let account = random.below(known.count)
            let (count, version) = known[account]
            deal.conditions = [.init(account: account, count: count, version: version)]
        }
        return deal
    }

    private func attempt(_ number: Int) {
        guard var call = calls[number] else { return }
        call.tries += 1
        let orders: [TransactionCoordinator.Order]
        if call.tries > TransactionRun.tryLimit {
            orders = call.coordinator.giveUp()
        } else {
            lastAttempt += 1
            let id = TransactionID(process: 1, number: UInt64(lastAttempt))
            let home = call.coordinator.home.map { router.route($0.bytes).group.string }
            let machine = home.flatMap { simulation.machine(of: $0, on: call.node) }
            orders = call.coordinator.begin(id, at: machine?.store.latestTime ?? .zero, router)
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
            case .answer(let outcome): answer(outcome, to: number)
            case .pause: after(1...60) { [self] in attempt(number) }
            case .settle(let head):
                let route = router.route(head.home.bytes)
                send(.settle([head.id], isOver: true), to: route, on: node) { _ in }
            }
        }
        if calls[number]?.coordinator.isOver == true { calls[number] = nil }
    }

    /// Reads an account outside of a transaction.
    ///
    /// - `lock`: the one that was met first. Later ones needn't be waited for.
    private func read(_ account: Int, _ number: Int, past lock: LogIndex? = nil) {
        let key = Bank.accounts[account]
        let (route, node) = (router.route(key.bytes), random.pick(nodes))
        let query = lock.map { KeyValueStore.Query.getPast(key, locksAfter: $0) }
        simulation.read(
            on: node, group: route.group.string, query ?? .get(key), timeout: .seconds(1),
            route: route.epoch
        ) { [self] outcome in
            switch outcome {
            case .done(_, .locked(let lock)):
                after(1...20) { [self] in read(account, number, past: lock) }
                return
            case .done(_, .value(let value, let version)):
                let bookings = value.withUnsafeBytes { Bank.bookings(in: $0) }
                known[account] = (bookings.count, version)
                bank.note(version, of: account, count: bookings.count)
                counts.count("reads")
                simulation.report(bank.read(number, [bookings], at: simulation.now))
            case .done: simulation.report(bank.read(number, [[]], at: simulation.now))
            default: learn(from: node)
            }
            beginSoon()
        }
    }

    // MARK: Commands

    /// - `number`: of the call whose coordinator sends this; nil for others.
    private func send(
        _ command: TransactionCommand, to route: Route, on node: NodeID, by number: Int? = nil,
        then: @escaping (TransactionCoordinator.Answer) -> Void
    ) {
        let call = number.flatMap { calls[$0] }
        let session = command.endsTransaction ? call?.wish.session : nil
        simulation.propose(
            on: node, group: route.group.string, command, session: session, timeout: .seconds(1),
            route: route.epoch, mayMove: session != nil
        ) { [self] outcome in
            strike(.after, command, route.group, by: number)
            let answer: TransactionCoordinator.Answer
            switch outcome {
            case .done(_, let reply): return then(.reply(reply))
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
    private func sweep() {
        after(100...400) { [self] in
            for name in TransactionRun.names {
                guard let leader = simulation.leader(of: name.string),
                    let store = simulation.machine(of: name.string, on: leader)?.store
                else { continue }
                for leftover in store.leftovers(at: .never, olderThan: .zero, limit: 8)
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

    private static let deaths = ["coordinator lost", "leader killed"].flatMap { death in
        TransactionCommand.steps.flatMap { step in
            Moment.allCases.map { "\(death) \($0) \(step)" }
        }
    }

    /// Perhaps the coordinator is lost at this moment, or the leader of the group that got the command.
    private func strike(
        _ moment: Moment, _ command: TransactionCommand, _ group: GroupName, by number: Int?
    ) {
        guard !isStopped, deathsLeft > 0, random.chance(deathPermille) else { return }
        if let number, calls[number] != nil, random.chance(500) {
            counts.count("coordinator lost \(moment) \(command.step)")
            answer(TransactionRun.noAnswer, to: number)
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

    private func changeGroups() {
        after(100...800) { [self] in
            guard !isStopped else { return }
            let node = random.pick(nodes)
            if random.chance(500) { split(on: node) } else { move(on: node) }
            changeGroups()
        }
    }

    private func split(on node: NodeID) {
        let border = random.pick(Bank.accounts).bytes
        let claims = simulation.claims(on: node)
        guard usedNames < TransactionRun.names.count, let rest = KeyPart(.key, from: border),
            let claim = claims.first(where: { $0.part.contains(position: border) }),
            case let part = claim.part.intersection(rest), part != claim.part
        else { return }
        counts.count("splits")
        simulation.split(
            claim.group.string, off: part, into: TransactionRun.names[usedNames].string,
            at: claim.epoch, on: node, timeout: .seconds(2))
        usedNames += 1
    }

    /// A group gives another one some of its keys, or all of them, which is a merge.
    private func move(on node: NodeID) {
        let claims = simulation.claims(on: node)
        guard let giver = random.element(claims.filter { !$0.part.isEmpty }),
            let receiver = random.element(claims.filter { $0.group != giver.group }),
            let some = KeyPart(.key, from: random.pick(Bank.accounts).bytes)
        else { return }
        let part = random.chance(500) ? giver.part : giver.part.intersection(some)
        guard !part.isEmpty else { return }
        counts.count("moves")
        // Keys are on their way only for moments.
        if random.chance(500) { backUp() }
        simulation.give(
            part, of: giver.group.string, at: giver.epoch, to: receiver.group.string,
            at: receiver.epoch, on: node, timeout: .seconds(2))
    }

    // MARK: Backups

    private func backUpNowAndThen() {
        after(100...600) { [self] in
            guard !isStopped else { return }
            backUp()
            backUpNowAndThen()
        }
    }

    private func backUp() {
        let number = bank.nextNumber
        bank.begin(Bank.audit, at: simulation.now)
        BackupTaker(simulation, cut: random.next()) { [self] files in
            if let files { check(files, number) } else { counts.count("backups given up") }
        }.start()
    }

    private func check(_ files: [String: [UInt8]], _ number: Int) {
        guard let contents = try? BackupTaker.contents(of: files), contents.isOneCut,
            let whole = try? contents.loads(for: [KeyPart(allOf: .key)]).first?.machine
        else { return simulation.report((.ownership, "a backup doesn't have each key once")) }
        counts.count("backups")
        if contents.openTransactionCount > 0 { counts.count("backups with open transactions") }
        if contents.hasKeysOnTheirWay { counts.count("backups with keys on their way") }
        let accounts = Bank.accounts.map { whole.bookings(of: $0) }
        simulation.report(bank.read(number, accounts, at: simulation.now))
        if backup == nil || random.chance(500) { backup = (contents, whole) }
    }

    // MARK: The end

    private func calmDown() {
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
        guard let stores else { return "the groups don't come to rest" }
        let leftovers = stores.flatMap { $0.leftovers(at: .never, olderThan: .zero, limit: 1) }
        return leftovers.first.map { "this stays behind: \($0)" }
    }

    /// The owners' stores. Nil while keys are on their way, or replicas differ.
    private var stores: [KeyValueStore]? {
        var stores: [KeyValueStore] = []
        var owned = KeyPart(noneOf: .key)
        for claim in simulation.claims(on: nodes[0]) {
            let name = claim.group.string
            guard simulation.leader(of: name) != nil, simulation.isInStep(name),
                let machine = simulation.machine(of: name, on: nodes[0])
            else { return nil }
            owned = owned.union(claim.part)
            stores.append(machine.store)
        }
        return owned == KeyPart(allOf: .key) ? stores : nil
    }

    private func judge() {
        guard simulation.violations.isEmpty, let stores else { return }
        let accounts = Bank.accounts.map { account in
            let values = stores.compactMap { store -> [UInt64]? in
                guard case .value(let value, _) = store.answer(.get(account)) else { return nil }
                return value.withUnsafeBytes { Bank.bookings(in: $0) }
            }
            if values.count > 1 {
                simulation.report((.ownership, "\(values.count) groups have the same account"))
            }
            return values.first ?? []
        }
        for finding in bank.findings(accounts) { simulation.report(finding) }
        simulation.inspectDisks()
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
        case .decide: "decide"
        case .conclude: "conclude"
        case .refuse: "refuse"
        case .finish: "finish"
        case .settle: "settle"
        case .seal: "seal"
        }
    }
}

import KraftEngine
import KraftRouting
import RaftCore

/// A randomized simulation of one keyspace (a set of groups that share all keys). Under load and
/// faults, its groups repeatedly split, merge and hand keys over to one another.
///
/// The simulation's oracles check the invariants of each group. At the end, this class also checks
/// all groups together: every key has one owner, and each acknowledged command is held exactly
/// once.
///
/// With `hasWorkers`, the state machines run off the event loop or on disk. A minority of the nodes
/// then also dies for good during a split, and the others must serve without it.
package final class KeyspaceRun {
    public struct Report: Sendable {
        public var violations: [Violation]
        public var coverage: Coverage
        public var traceHash: UInt64
        /// How many groups the keyspace had in the end.
        public var groupCount: Int
        public var acknowledgedCount: Int
        package var workers: WorkerCounts
        /// How many nodes stayed dead.
        package var deadNodeCount: Int
        package var simulated: Nanoseconds
    }

    private let plan: Plan
    private let simulation: Simulation<AuditLog>
    private let injector: FaultInjector<AuditLog>
    /// The keyspace's first group, followed by the names for groups that are split off.
    private let names: [String]
    private var usedNames = 1
    private var random: SeededRandom
    private var router: Router
    private var isStopped = false
    private var nextID: UInt64 = 1
    private var acknowledged: [UInt64] = []
    private var retries = KeyspaceRetries()
    /// Whether the run ends with the loss of a minority.
    private let losesNodes: Bool
    /// The nodes that aren't restarted.
    private var absent: [NodeID] = []

    private static let clientCount = 6
    private static let nameCount = 24

    public init(seed: UInt64, hasWorkers: Bool = false, log: ((String) -> Void)? = nil) {
        var plan = hasWorkers ? Plan.drawnWithWorkers(from: seed) : Plan.drawn(from: seed)
        // The seeds that run with workers are all equal modulo 3, so they need another modulus.
        plan.nodes = seed % (hasWorkers ? 5 : 3) == 0 ? 5 : 3
        plan.groups = 1
        // Small commands make the data of moving keys travel in many pieces.
        plan.options.limits.commandSizeBytes = 1 << 10
        // Nodes stop while the first snapshots of new groups are being written.
        if seed % 4 == 1 { plan.options.disk.snapshotDelay = 200_000_000...3_000_000_000 }
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        if plan.options.machines.failurePerMillion > 0 {
            plan.options.machines.openFailurePermille = 20
        }
        // The groups' clocks need a majority of right wall clocks, and the survivors may not have
        // one.
        losesNodes = hasWorkers && !plan.faults.contains { $0.fault == .wallClockJump }
        self.plan = plan
        let names = (0..<KeyspaceRun.nameCount).map { "part-\($0)" }
        self.names = names
        random = SeededRandom(seed: seed, stream: 3_000)
        guard let first = GroupName(names[0]),
            let router = try? Router.range([KeyRange("", to: nil, group: first)])
        else { preconditionFailure("a legal name and all keys") }
        self.router = router
        let nodes = (1...plan.nodes).map { NodeID(UInt32($0)) }
        simulation = Simulation(
            seed: seed, nodes: plan.nodes, groups: names, options: plan.options,
            voters: { $0 == first ? nodes : [] }, makeMachine: { _ in AuditLog() })
        simulation.log = log
        simulation.bootCrashPermille = plan.bootCrashPermille
        injector = FaultInjector(simulation, plan)
    }

    public func run() -> Report {
        keepAlive()
        begin()
        injector.start()
        for _ in 0..<KeyspaceRun.clientCount { act() }
        splitAgain()
        handOverAgain()
        simulation.run(for: plan.duration)
        calmDown()
        judge()
        if losesNodes { loseMinority() }
        let report = Report(
            violations: simulation.violations, coverage: simulation.coverage,
            traceHash: simulation.traceHash, groupCount: groups(on: present[0]).count,
            acknowledgedCount: acknowledged.count, workers: simulation.workerCounts,
            deadNodeCount: absent.count, simulated: simulation.now)
        simulation.close()
        return report
    }

    private var nodes: [NodeID] { simulation.nodeIDs }
    private var present: [NodeID] { nodes.filter { !absent.contains($0) } }

    /// The groups that own keys, as a node sees them.
    private func groups(on node: NodeID) -> [Claim] { simulation.claims(on: node) }

    /// Makes the first group own all keys, and opens the session for retries.
    private func begin() {
        _ = simulation.run(atMost: .seconds(30)) { [self] in simulation.leader(of: names[0]) != nil
        }
        while groups(on: 1).isEmpty, simulation.violations.isEmpty, simulation.now < .seconds(60) {
            simulation.own(KeyPart(allOf: .key), by: names[0], on: 1)
            simulation.run(for: .milliseconds(500))
        }
        // Each new group gets a copy of the session.
        let opened = simulation.changeSessions(
            on: simulation.leader(of: names[0]) ?? 1, group: names[0],
            .open(KeyspaceRetries.session, ttlMilliseconds: 86_400_000))
        _ = simulation.run(atMost: .seconds(10)) { [self] in simulation.isEnded(opened) }
        if simulation.sessionOutcome(of: opened).isDone { retries.isOpen = true }
    }

    /// Restarts nodes that were killed, or fenced themselves because their disks failed.
    private func keepAlive() {
        simulation.after(.milliseconds(1_000)) { [self] in
            for node in present { simulation.restart(node) }
            keepAlive()
        }
    }

    // MARK: Clients

    /// After a pause, sends one client's next request: a session's command, a read or a write.
    private func act() {
        simulation.after(Nanoseconds(random.number(in: 1_000_000...30_000_000))) { [self] in
            guard !isStopped else { return }
            let node = random.pick(nodes)
            if random.chance(300), let attempt = retries.next(id: newID(), &random) {
                propose(attempt, on: node)
            } else if random.chance(300), let id = random.element(acknowledged) {
                read(id, on: node)
            } else {
                write(on: node)
            }
        }
    }

    /// Continues a client after an answer. If a node refused a stale route, learns that node's
    /// routes.
    private func continueClient(_ refusal: Completion.Refusal?, _ node: NodeID) {
        if refusal == .staleRoute { learn(from: node) }
        act()
    }

    private func learn(from node: NodeID) {
        if let next = try? router.learning(groups(on: node)) { router = next }
    }

    /// Returns a unique command id. An odd factor keeps the ids distinct, and spreads them over all
    /// keys.
    private func newID() -> UInt64 {
        nextID += 1
        return nextID &* 0x9E37_79B9_7F4A_7C15
    }

    /// Proposes a command of the session to the group that owns its key. Whatever the outcome, the
    /// command may be proposed again later.
    private func propose(_ attempt: KeyspaceRetries.Attempt, on node: NodeID) {
        let route = router.route(AuditLog.key(of: attempt.id))
        simulation.propose(
            on: node, group: route.group.string, AuditLog.Command(id: attempt.id),
            session: SessionTag(
                session: KeyspaceRetries.session, sequence: attempt.sequence),
            timeout: .milliseconds(2_000), route: route.epoch, mayMove: true
        ) { [self] outcome in
            if outcome.isDone { acknowledged.append(attempt.id) }
            if let problem = retries.ended(attempt, outcome) {
                simulation.report((.sessions, problem))
            }
            continueClient(KeyspaceRun.refusal(outcome), node)
        }
    }

    private func write(on node: NodeID) {
        let id = newID()
        let route = router.route(AuditLog.key(of: id))
        simulation.propose(
            on: node, group: route.group.string,
            AuditLog.Command(id: id, padding: random.below(64)), timeout: .milliseconds(2_000),
            route: route.epoch
        ) { [self] outcome in
            if outcome.isDone { acknowledged.append(id) }
            continueClient(KeyspaceRun.refusal(outcome), node)
        }
    }

    private func read(_ id: UInt64, on node: NodeID) {
        let route = router.route(AuditLog.key(of: id))
        simulation.read(
            on: node, group: route.group.string, .contains(id),
            freshness: random.chance(500) ? .lease : .linearizable,
            timeout: .milliseconds(2_000), route: route.epoch
        ) { [self] outcome in
            if case .done(_, .contains(false)) = outcome {
                simulation.report(
                    (.acknowledgement, "a read of \(route.group) on node \(node) misses \(id)"))
            }
            continueClient(KeyspaceRun.refusal(outcome), node)
        }
    }

    private static func refusal<Value>(_ outcome: RequestOutcome<Value>) -> Completion.Refusal? {
        if case .refused(let refusal) = outcome { refusal } else { nil }
    }

    // MARK: Splits

    private func splitAgain() {
        simulation.after(Nanoseconds(random.number(in: 50_000_000...600_000_000))) { [self] in
            guard !isStopped else { return }
            split(on: random.pick(nodes))
            splitAgain()
        }
    }

    private func split(on node: NodeID) {
        guard let (claim, part) = drawSplit(on: node), usedNames < names.count else { return }
        simulation.split(
            claim.group.string, off: part, into: names[usedNames], at: claim.epoch, on: node,
            timeout: .milliseconds(2_000))
        usedNames += 1
        // Some node loses power in one of the steps that follow.
        if random.chance(400) { simulation.crash(random.pick(nodes), atDiskStep: random.below(16)) }
    }

    /// Draws a key, and returns its owner as a node sees it, with the owner's keys from that key
    /// on. Nil if the owner would keep no keys.
    private func drawSplit(on node: NodeID) -> (Claim, KeyPart)? {
        let key = AuditLog.key(of: random.next())
        guard let rest = KeyPart(.key, from: key),
            let claim = groups(on: node).first(where: { $0.part.contains(position: key) }),
            case let part = claim.part.intersection(rest), part != claim.part
        else { return nil }
        return (claim, part)
    }

    // MARK: Hand-overs

    private func handOverAgain() {
        simulation.after(Nanoseconds(random.number(in: 50_000_000...800_000_000))) { [self] in
            guard !isStopped else { return }
            handOver(on: random.pick(nodes))
            handOverAgain()
        }
    }

    /// A group gives some of its keys to another one, or all of them, which is a merge.
    private func handOver(on node: NodeID) {
        let groups = groups(on: node)
        guard groups.count > 1, let giver = random.element(groups.filter { !$0.part.isEmpty }),
            let receiver = random.element(groups.filter { $0.group != giver.group })
        else { return }
        var part = giver.part
        if random.chance(600) {
            let borders = [random.next(), random.next()].sorted().map { AuditLog.key(of: $0) }
            guard let range = KeyPart(.key, from: borders[0], to: borders[1]) else { return }
            part = part.intersection(range)
        }
        simulation.give(
            part, of: giver.group.string, at: giver.epoch, to: receiver.group.string,
            at: receiver.epoch, on: node, timeout: .milliseconds(2_000))
        if random.chance(400) { simulation.crash(random.pick(nodes), atDiskStep: random.below(16)) }
    }

    // MARK: The end

    /// Stops the clients and the faults, and waits until the groups have settled.
    private func calmDown() {
        guard simulation.violations.isEmpty else { return }
        isStopped = true
        injector.endFaults()
        simulation.run(for: .milliseconds(1_000))
        injector.startGroups()
        if nodes.allSatisfy({ groups(on: $0).isEmpty }) {
            // In the worst networks nobody has led until now.
            _ = simulation.run(atMost: .seconds(30)) { [self] in
                simulation.leader(of: names[0]) != nil
            }
            simulation.own(
                KeyPart(allOf: .key), by: names[0], on: simulation.leader(of: names[0]) ?? 1)
        }
        let isSettled = simulation.run(atMost: .seconds(120), lookingEvery: .milliseconds(20)) {
            self.isSettled
        }
        guard !isSettled, simulation.violations.isEmpty else { return }
        simulation.report((.liveness, "the groups of the keyspace don't come to rest"))
    }

    /// All nodes that are present agree who owns what, and no split is under way.
    private var isSettled: Bool {
        let known = groups(on: present[0])
        let all = known.reduce(KeyPart(noneOf: .key)) { $0.union($1.part) }
        return all == KeyPart(allOf: .key)
            && present.allSatisfy { node in
                groups(on: node) == known
                    && known.allSatisfy {
                        simulation.status(of: $0.group.string, on: node)?.splitOff == nil
                    }
            }
            && known.allSatisfy {
                simulation.leader(of: $0.group.string) != nil
                    && simulation.isInStep($0.group.string, without: absent)
            }
    }

    /// Checks that the groups together hold what one machine would that was never split.
    private func judge() {
        guard simulation.violations.isEmpty else { return }
        for node in present {
            let parts = groups(on: node).compactMap { claim in
                simulation.machine(of: claim.group.string, on: node).map { (claim, $0) }
            }
            for finding in AuditLog.findings(in: parts, acknowledged: acknowledged) {
                simulation.report(finding)
            }
        }
        simulation.inspectDisks()
    }
}

// MARK: Nodes that stay dead

extension KeyspaceRun {
    /// A minority falls behind the logs of the others. A group is split without it, and as many
    /// other nodes die for good. From then on, no entry is committed until the lagging nodes have
    /// caught up.
    ///
    /// This comes after all other faults, because it leaves no node to spare.
    private func loseMinority() {
        guard restartWithShortLogs() else { return }
        var order = nodes
        random.shuffle(&order)
        let count = nodes.count / 2
        let (lagging, doomed) = (Array(order.prefix(count)), Array(order.suffix(count)))
        absent = lagging
        for node in lagging { simulation.kill(node) }
        startClients()
        simulation.run(for: .seconds(3))
        awaitSplit(on: order[count])
        simulation.run(for: .milliseconds(random.pick(0, 0, 2, 20, 200)))
        absent = doomed
        for node in doomed { simulation.destroy(node) }
        for node in lagging { simulation.restart(node) }
        simulation.run(for: .seconds(1))
        isStopped = true
        guard require({ isSettled }, "the groups don't come to rest without nodes \(doomed)")
        else { return }
        let goal = acknowledged.count + 20
        startClients()
        guard require({ acknowledged.count >= goal }, "writes fail without nodes \(doomed)")
        else { return }
        isStopped = true
        guard require({ isSettled }, "the replicas differ without nodes \(doomed)") else { return }
        judge()
    }

    /// Restarts all nodes with the current version of Kraft, and with logs that are compacted at
    /// once. Returns false after a violation.
    private func restartWithShortLogs() -> Bool {
        guard simulation.violations.isEmpty else { return false }
        simulation.note("all nodes restart with short logs")
        simulation.options.beginsWithOldestFormat = false
        simulation.options.snapshots.entryLimit = 5
        simulation.options.snapshots.tailEntries = 0
        simulation.options.snapshots.graceEntries = 0
        // Every group may have to be sent to the lagging nodes, one after the other.
        simulation.options.snapshots.bytesPerSecond = 16 << 20
        simulation.options.disk.snapshotDelay = SimulationOptions.Disk().snapshotDelay
        for node in nodes { simulation.kill(node) }
        for node in nodes { simulation.restart(node) }
        return require({ isSettled && canSpareMinority }, "a restart leaves the groups unsettled")
    }

    /// Whether every node votes in every group, and the cluster has reached the newest format.
    /// Raising the format needs all nodes, so it must happen before any node dies.
    private var canSpareMinority: Bool {
        nodes.allSatisfy { simulation.format(on: $0) == simulation.options.newestFormat }
            && groups(on: nodes[0]).allSatisfy { claim in
                let name = claim.group.string
                let voters = simulation.kinds(of: name).filter { $0.kind == .voter }
                return voters.count == nodes.count && !simulation.isChanging(name)
            }
    }

    private func startClients() {
        isStopped = false
        for _ in 0..<KeyspaceRun.clientCount { act() }
    }

    /// Returns as soon as the node has applied a split, or after a few were refused.
    private func awaitSplit(on node: NodeID) {
        for number in 0..<3 {
            guard let (claim, part) = drawSplit(on: node), let name = GroupName("late-\(number)")
            else { continue }
            simulation.allow(name)
            simulation.split(
                claim.group.string, off: part, into: name.string, at: claim.epoch, on: node,
                timeout: .seconds(2))
            let isApplied = simulation.run(atMost: .seconds(2)) {
                simulation.owned(by: claim.group.string, on: node)?.epoch != claim.epoch
            }
            if isApplied { return }
        }
    }

    /// Waits for a condition, and reports a violation of liveness unless it comes true. Returns
    /// whether all is well.
    private func require(_ condition: () -> Bool, _ message: String) -> Bool {
        let holds = simulation.run(
            atMost: .seconds(300), lookingEvery: .milliseconds(20), until: condition)
        if !holds, simulation.violations.isEmpty { simulation.report((.liveness, message)) }
        return simulation.violations.isEmpty
    }
}

import KraftCalls
import KraftTestKit

/// A keyspace whose groups are split and merged, and give keys to one another, while a swarm's faults happen. A subclass
/// has the clients, which use the nodes' own calls.
///
/// The nodes that drive transactions are killed at each step, and so are the leaders of the groups that take part.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
class TransactionStage: @unchecked Sendable {
    static let keyspace = "parts"
    private static let groupLimit = 16

    let cluster: SimulatedCluster
    var random: SeededRandom
    var counts: Counts
    private(set) var isStopped = false
    /// Where groups may be divided.
    private let borders: [[UInt8]]
    private var busyClients = 0
    /// Of 1,000 moments, at how many a node dies.
    private let deathPermille: Int
    private var deathsLeft = 12

    /// - Parameter define: Defines the keyspace with this name and routing.
    init(
        _ plan: KraftTestKit.Plan, log: ((String) -> Void)?, borders: [[UInt8]], counting: [String],
        evicts: Bool = false, define: (String, KeyspaceRouting) throws -> KeyspaceDefinition
    ) {
        var plan = plan
        plan.nodes = plan.seed % 4 == 0 ? 5 : 3
        plan.duration = min(plan.duration, .seconds(5))
        guard let keyspace = try? define(TransactionStage.keyspace, .range(borders: [])) else {
            preconditionFailure("the name is legal")
        }
        cluster = SimulatedCluster(plan, keyspaces: [keyspace], evicts: evicts, log: log)
        random = SeededRandom(seed: plan.seed, stream: 5_000)
        deathPermille = random.pick(0, 5, 10, 30)
        self.borders = borders
        counts = Counts(counting + ["splits", "moves"] + TransactionStage.deaths)
    }

    var simulation: Simulation<AnyMachine> { cluster.simulation }
    var firstGroup: GroupName { simulation.groupNames[0] }

    /// The keyspace on some running node.
    var keyspace: LoopKeyspace {
        cluster.process(of: cluster.anyNode).keyspace(TransactionStage.keyspace)
    }

    func sleep(_ milliseconds: ClosedRange<UInt64>) async {
        await cluster.sleep(for: .milliseconds(random.number(in: milliseconds)))
    }

    /// - Parameter start: Prepares the keyspace and starts the clients. The faults begin when it returns.
    /// - Parameter judge: Gets the machines of the groups that own keys, when nothing is under way any more.
    func run(
        start: @escaping @Sendable () async throws -> Void,
        judge: @escaping @Sendable ([AnyMachine]) async -> Void
    ) -> SeedReport {
        cluster.run(counting: counts) { [self] in
            await found()
            try await start()
            cluster.observer = { [self] in observe($2, in: $1, on: $0) }
            cluster.startFaults()
            repeatedly(every: 100...800) { [self] in changeGroups() }
            if random.chance(500) { repeatedly(every: 100...400) { [self] in cleanUpEarly() } }
            await cluster.sleep(for: Duration(cluster.plan.duration))
            isStopped = true
            await cluster.endFaults()
            await cluster.wait(atMost: .seconds(60)) {
                busyClients > 0 ? "\(busyClients) calls don't end" : nil
            }
            await cluster.waitForSweepers { machines }
            await judge(machines ?? [])
        }
    }

    /// Starts a task that must end soon after the faults.
    func spawn(_ body: @escaping @Sendable () async -> Void) {
        busyClients += 1
        Environment.spawn { [self] in
            await body()
            busyClients -= 1
        }
    }

    /// Starts a client, which pauses before each step and stops when the faults end.
    func repeatedly(every pause: ClosedRange<UInt64>, _ step: @escaping @Sendable () async -> Void)
    {
        spawn { [self] in
            await sleep(pause)
            while !isStopped {
                await step()
                await sleep(pause)
            }
        }
    }

    // MARK: Transactions

    /// Does the sweeper's work on young transactions, so that it competes with the nodes that drive them.
    private func cleanUpEarly() {
        for name in simulation.groupNames {
            guard let leader = simulation.leader(of: name.string), !simulation.isPaused(leader),
                let machine = simulation.machine(of: name.string, on: leader)
            else { continue }
            let keyspace = cluster.process(of: leader).keyspace(TransactionStage.keyspace)
            for leftover in machine.leftovers(limit: 8) where random.chance(300) {
                keyspace.caller.clean(leftover, in: [keyspace.table]) { _ in }
            }
        }
    }

    private enum Moment: CaseIterable { case during, after }

    private static var deaths: [String] {
        ["coordinator lost", "leader killed"].flatMap { death in
            TransactionCommand.steps.flatMap { step in
                Moment.allCases.map { "\(death) \($0) \(step)" }
            }
        }
    }

    private func observe(
        _ bytes: UnsafeRawBufferPointer, in group: GroupName, on node: NodeID
    ) -> (() -> Void)? {
        var reader = ByteReader(bytes)
        _ = reader.skipTransactionMark()
        guard deathPermille > 0, let step = (try? TransactionCommand(from: &reader))?.step else {
            return nil
        }
        strike(.during, step, group, node)
        return { [self] in strike(.after, step, group, node) }
    }

    /// Perhaps the node that proposes a command dies at this moment, or the leader of the group.
    private func strike(_ moment: Moment, _ step: String, _ group: GroupName, _ node: NodeID) {
        guard !isStopped, deathsLeft > 0, random.chance(deathPermille) else { return }
        deathsLeft -= 1
        let leader = random.chance(500) ? simulation.leader(of: group.string) : nil
        counts.count("\(leader == nil ? "coordinator lost" : "leader killed") \(moment) \(step)")
        let (victim, losesPower) = (leader ?? node, random.chance(500))
        // The node's turn must end first. Later, the command may already have left it.
        simulation.after(.microseconds(random.pick(0, 300))) { [self] in
            if losesPower { simulation.crash(victim) } else { simulation.kill(victim) }
        }
        simulation.after(.milliseconds(random.number(in: 1...300))) { [self] in
            simulation.restart(victim)
        }
    }

    // MARK: Groups

    /// The first group owns all keys in the beginning.
    private func found() async {
        await cluster.wait(atMost: .seconds(60)) {
            guard simulation.claims(on: 1).isEmpty else { return nil }
            simulation.own(KeyPart(allOf: .key), by: firstGroup.string, on: cluster.anyNode)
            return "the first group doesn't begin"
        }
    }

    private func changeGroups() {
        if random.chance(500) { split(on: cluster.anyNode) } else { move(on: cluster.anyNode) }
    }

    func split(on node: NodeID) {
        let (border, count) = (random.pick(borders), simulation.groupNames.count)
        guard count < TransactionStage.groupLimit, let rest = KeyPart(.key, from: border),
            let child = GroupName("\(TransactionStage.keyspace).\(count + 1)"),
            let claim = simulation.claims(on: node).first(where: {
                $0.part.contains(position: border)
            }),
            case let part = claim.part.intersection(rest), part != claim.part
        else { return }
        counts.count("splits")
        simulation.allow(child)
        simulation.split(
            claim.group.string, off: part, into: child.string, at: claim.epoch, on: node,
            timeout: .seconds(2))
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

    /// The owners' machines. Nil while keys are on their way, or replicas differ.
    var machines: [AnyMachine]? {
        let claims = simulation.claims(on: 1)
        let owned = claims.reduce(KeyPart(noneOf: .key)) { $0.union($1.part) }
        return owned == KeyPart(allOf: .key) ? cluster.machines(of: claims.map(\.group)) : nil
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

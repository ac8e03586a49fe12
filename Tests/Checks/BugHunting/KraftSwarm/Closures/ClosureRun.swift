import KraftControl
import KraftDirectory
import KraftSQLite
import KraftTestKit

extension SeedReport {
    /// Every third seed runs its program in SQL, and every second one declares a partition key.
    package static func ofClosures(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        func run<Keys: DeclaredKeys>(_: Keys.Type) -> SeedReport {
            guard seed.isMultiple(of: 3) else {
                return ClosureRun<ScriptedRecords<Keys>>(seed: seed, log: log) {
                    ScriptedRecords(deadlinePrefixes: [], clock: $0)
                }.run()
            }
            return ClosureRun<SQLiteMachine<ScriptedTables<Keys>>>(seed: seed, log: log) {
                SQLiteMachine(ScriptedTables(clock: $0))
            }.run()
        }
        return seed.isMultiple(of: 2) ? run(ByTenant.self) : run(Undeclared.self)
    }
}

/// Runs one `ClosureProgram`, and checks that its closures are strictly serializable and don't starve.
///
/// The first phase has faults, splits and merges. In the second, closures compete with steady writers in a
/// healthy cluster. In the third, each closure runs alone.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class ClosureRun<Machine: ScriptedMachine>: @unchecked Sendable {
    private typealias Clients = ClosureClients<Machine>
    private typealias Episodes = ClosureEpisodes<Machine>

    private let cluster: SimulatedCluster
    private let clock = ScriptClock()
    private let make: @Sendable (ScriptClock) -> Machine
    private var random: SeededRandom
    private var isWorking: Bool = false
    private var wideClosureCount: Int = 0
    private var counts = Counts([
        "closures", "repeated closures", "wide closures", "closures that share a key",
        "plain calls in repeated runs", "refusals", "closures under leases", "closures under locks",
        "windows", "timed keys", "closures with jobs", "splits", "merges",
    ])

    init(seed: UInt64, log: ((String) -> Void)?, make: @escaping @Sendable (ScriptClock) -> Machine)
    {
        random = SeededRandom(seed: seed, stream: 11_000)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = 3
        plan.duration = min(plan.duration, .seconds(1))
        plan.options.beginsWithOldestFormat = false
        // Slow links, slow disks and short queues would make calls time out without any fault.
        let usual = SimulationOptions()
        plan.options.network = usual.network
        plan.options.disk = usual.disk
        plan.options.limits = usual.limits
        plan.options.log = usual.log
        // A replica answers by its own node's clock. If those differ, so do plain reads of a lease.
        plan.options.clock = usual.clock
        plan.faults.removeAll { $0.fault == .wallClockJump }
        if Machine.isOnDisk { plan.options.machines.place = .onDisk }
        cluster = SimulatedCluster(plan, log: log)
        self.make = make
    }

    private var isSound: Bool { cluster.simulation.violations.isEmpty }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            let routing: KeyspaceRouting = random.pick(
                .range(borders: ["c"]), .range(borders: ["b/", "g/"]), .hash(groups: 3))
            let keyspace: SimulatedKeyspace<Machine> = try await cluster.keyspace(
                "drawn", routing, settings: KeyspaceSettings(isDividing: false)
            ) { [clock, make] in make(clock) }
            let program = ClosureProgram(
                seed: cluster.seed, isDeclared: Machine.partitionKey.isDeclared)
            cluster.simulation.note("the program has \(program.features.map(\.rawValue))")
            let clients = Clients(program, keyspace, cluster, clock)
            defer { counts += clients.counts }
            let episodes: Episodes = try await Episodes(clients)
            // Nil stands for a closure without a feature.
            let kinds: [ClosureProgram.Feature?] = program.features + [nil]

            await cluster.withFaults {
                await work(on: kinds, clients, episodes, rivalCount: 1) { [self] in await operate()
                }
            }
            await settle()
            clients.phase = .healthy
            await work(on: kinds, clients, episodes, rivalCount: 3) { [self] in
                await write(clients)
            }
            await settle()
            clients.phase = .alone
            if program.has(.plainCalls) { await run(nil, clients, episodes) }
            clients.phase = .healthy
            await settle()
            if isSound, let records = await clients.finish() { try await episodes.check(records) }
        }
    }

    /// Lets three workers run closures of these kinds, while rivals repeat their step.
    private func work(
        on kinds: [ClosureProgram.Feature?], _ clients: Clients, _ episodes: Episodes,
        rivalCount: Int, rival step: @escaping @Sendable () async -> Void
    ) async {
        isWorking = true
        let rivals = (0..<rivalCount).map { _ in
            Environment.spawn { [self] in while isWorking, isSound { await step() } }
        }
        let calls: [ClosureProgram.Feature?] =
            kinds + (random.chance(300) ? [random.pick(kinds)] : [])
        _ = await calls.mapAtOnce(limit: 3) { [self] kind in
            guard isSound else { return }
            await run(kind, clients, episodes)
            if clients.phase == .faults {
                await clients.run(clients.program.transfer(), on: clients.drawNode())
                await cluster.sleep(for: .milliseconds(random.number(in: 0...200)))
            }
        }
        isWorking = false
        for rival in rivals { await rival.value }
    }

    private func run(_ kind: ClosureProgram.Feature?, _ clients: Clients, _ episodes: Episodes)
        async
    {
        switch kind {
        case nil, .plainCalls: await decide("closures", after: clients.program.queries(), clients)
        case .wideClosures: await runWideClosure(clients)
        case .sharedReads: await sharePrice(clients)
        case .refusals:
            await clients.run(clients.program.refusedCommands(), on: clients.drawNode())
            await clients.runClosure(
                "refused closures", on: clients.drawNode(), reading: clients.program.queries()
            ) { _, _ in clients.program.refusedCommands() }
        case .leases: await episodes.runUnderLease()
        case .windows, .timedKeys:
            await episodes.fillWindow(
                closureCount: random.pick(1, 3), readsTime: kind == .timedKeys)
        case .fences: await episodes.runUnderLock()
        case .jobs: _ = await Array(0..<3).mapAtOnce { _ in await episodes.order() }
        }
    }

    private func decide(_ name: String, after queries: [Script], _ clients: Clients) async {
        await clients.runClosure(name, on: clients.drawNode(), reading: queries) { _, seen in
            await cluster.sleep(for: .milliseconds(random.pick(0, 5, 40)))
            if random.chance(80) { throw Script.Failure(sum: 0) }
            return clients.program.decision(after: seen)
        }
    }

    /// Now and then, transfers follow each other without a pause until the closure has ended.
    private func runWideClosure(_ clients: Clients) async {
        let queries: [Script] = clients.program.wideQueries()
        let keys: [String] = queries.compactMap(\.key)
        let isCrowded: Bool = clients.phase == .healthy && random.chance(200)
        let transfers = (0..<(isCrowded ? 4 : 0)).map { _ in
            Environment.spawn { [self] in
                while wideClosureCount > 0, isSound {
                    await clients.run(clients.program.transfer(among: keys), on: clients.drawNode())
                }
            }
        }
        wideClosureCount += 1
        await decide("wide closures", after: queries, clients)
        wideClosureCount -= 1
        for transfer in transfers { await transfer.value }
    }

    /// Closures read the price and write a key each. Meanwhile a command and a closure change the price.
    private func sharePrice(_ clients: Clients) async {
        let price: String = ClosureProgram.price
        _ = await Array(0..<6).mapAtOnce { [self] number in
            await cluster.sleep(for: .milliseconds(random.number(in: 0...10)))
            guard number > 0 else {
                return await clients.run([clients.program.write(price)], on: clients.drawNode())
            }
            await clients.runClosure(
                "closures that share a key", on: clients.drawNode(),
                reading: [clients.program.query(price)]
            ) { _, _ in [clients.program.write(number == 1 ? price : "a/bought\(number)")] }
        }
    }

    private func write(_ clients: Clients) async {
        await clients.run(
            Array(clients.program.transfer().prefix(random.pick(1, 2, 2))), on: clients.drawNode())
        await cluster.sleep(for: .milliseconds(random.number(in: 0...80)))
    }

    // MARK: The operator

    private var groups: [GroupRecord] {
        cluster.directory?.table.groups.filter { $0.keyspace != nil && $0.part?.isEmpty == false }
            ?? []
    }

    /// Splits or merges the groups of some keyspace, most often those of the scripts.
    private func operate() async {
        await cluster.sleep(for: .milliseconds(random.number(in: 20...300)))
        let key: String = random.pick(ClosureProgram.tenants)
        let keyspace: String? =
            random.chance(600) ? "drawn" : random.element(groups)?.keyspace?.string
        let siblings: [GroupRecord] = groups.filter { $0.keyspace?.string == keyspace }
        guard let owner = siblings.first(where: { $0.part?.contains(key.keyBytes) == true })?.name
        else { return }
        let node: any KraftClusterNode = cluster.node(cluster.anyNode)
        do throws(KraftError) {
            if random.chance(400), let other = random.element(siblings.filter { $0.name != owner })
            {
                try await node.cluster.merge(owner.string, into: other.name.string)
                    .wait(timeout: .seconds(2))
                counts.count("merges")
            } else {
                try await node.cluster.split(owner.string, at: key).wait(timeout: .seconds(2))
                counts.count("splits")
            }
        } catch { cluster.simulation.note("a plan has failed: \(error)") }
    }

    /// Waits until no plan runs, and no transaction has left anything behind.
    private func settle() async {
        await cluster.waitForSweepers {
            cluster.directory?.plans.contains(where: \.isRunning) == false
                ? cluster.machines(of: groups.map(\.name)) : nil
        }
    }
}

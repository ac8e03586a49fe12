import KraftCalls
import KraftControl
import KraftCoordination
import KraftDirectory
import KraftSQLite
import KraftTestKit

extension SeedReport {
    /// Runs a program without a partition key. Every fourth seed runs it in SQL.
    package static func ofFootprints(
        seed: UInt64, takesBackups: Bool = false, log: ((String) -> Void)? = nil
    ) -> SeedReport {
        func run<Function: KeyPositioning & DeclaredKeys>(_: Function.Type) -> SeedReport {
            FootprintRun<ScriptedRecords<Function>>(
                seed: seed, function: Function.keyFunction, log: log
            ).run(takesBackups: takesBackups)
        }
        guard seed.isMultiple(of: 4) else {
            return seed.isMultiple(of: 2) ? run(ByHash.self) : run(ByOrder.self)
        }
        return FootprintRun<SQLiteMachine<ScriptedTables<Undeclared>>>(seed: seed, log: log)
            .run(takesBackups: takesBackups)
    }

    /// The same for a program with a partition key. Every fifth seed takes backups.
    package static func ofPartitions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        guard seed.isMultiple(of: 4) else {
            return FootprintRun<ScriptedRecords<ByTenant>>(seed: seed, log: log)
                .run(takesBackups: seed.isMultiple(of: 5))
        }
        return FootprintRun<SQLiteMachine<ScriptedTables<ByTenant>>>(seed: seed, log: log)
            .run(takesBackups: seed.isMultiple(of: 5))
    }

    /// The same for a program whose partition key is rolled out among its calls and faults.
    package static func ofDeclarations(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        guard seed.isMultiple(of: 4) else {
            return FootprintRun<ScriptedRecords<ByTenant>>(seed: seed, log: log)
                .run(after: ScriptedRecords<Undeclared>.self)
        }
        return FootprintRun<SQLiteMachine<ScriptedTables<ByTenant>>>(seed: seed, log: log)
            .run(after: SQLiteMachine<ScriptedTables<Undeclared>>.self)
    }
}

/// Runs one `DrawnProgram`, and checks that a `PlainDictionary` explains all that its callers, its
/// deadlines and a mirror have seen.
///
/// The first part has faults, splits, merges and a migration. The second has none, so no call may starve.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class FootprintRun<Machine: ScriptedMachine>: @unchecked Sendable {
    private let cluster: SimulatedCluster
    private let clock = ScriptClock()
    private let function: KeyFunction?
    private var random: SeededRandom
    private var backups: ScriptBackups<Machine>?
    private var counts = Counts([
        "commands", "commands in batches", "queries", "stale queries", "reads of all", "reports",
        "closures", "repeated closures", "expiries", "transactions",
        "transactions in sessions", "deadlines", "refusals", "splits", "merges",
    ])

    init(seed: UInt64, function: KeyFunction? = nil, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 8_700)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = random.pick(3, 3, 4)
        plan.duration = min(plan.duration, .seconds(2))
        plan.options.beginsWithOldestFormat = false
        if Machine.isOnDisk { plan.options.machines.place = .onDisk }
        cluster = SimulatedCluster(plan, log: log)
        self.function = function
    }

    func run(takesBackups: Bool) -> SeedReport {
        cluster.run(counting: counts) { [self] in
            cluster.withEachProcess { $0.migrator.knownStepLimit = 0 }
            let routing: KeyspaceRouting = drawRouting()
            let router: Router = try KeyspaceTable("drawn", routing: routing, function: function)
                .first
            let placement: KeyPart.Placement = router.placement ?? .key
            let program = DrawnProgram(
                seed: cluster.seed, placement: placement,
                allowsDeadlines: !Machine.isOnDisk, takesBackups: takesBackups,
                declaration: Machine.partitionKey.isDeclared ? .fromStart : .never)
            let prefixes: [String] = deadlinePrefixes(of: program)
            let keyspace: SimulatedKeyspace<Machine> = try await open("drawn", routing, prefixes)
            let clients = ScriptClients(program, keyspace, cluster, clock)
            defer { counts += clients.counts }
            guard takesBackups else { return try await run(program, clients, on: keyspace) }
            clients.side = try await open("side", .hash(groups: 2), prefixes)
            // The deadlines of a restored keyspace are no part of the program's history.
            let backups = ScriptBackups(of: "drawn", clients, cluster, clock) {
                Machine.make(deadlinePrefixes: prefixes, clock: ScriptClock())
            }
            self.backups = backups
            defer { counts += backups.counts }
            try await run(program, clients, on: keyspace)
            // A deadline would never run if its keys were parted, or lost their common position.
            let single: KeyspaceRouting =
                placement.isFunction
                ? (placement.isOrderedFunction ? .custom(borders: []) : .custom(groups: 1))
                : placement == .key || program.isDeclared ? .range(borders: []) : .hash(groups: 1)
            try await backups.restoreAll(
                into: program.has(.partedKeys) ? [single] : [single, routing])
        }
    }

    /// Creates the keyspace with a version that declares no partition key, and replaces it in the first part.
    func run<Earlier: ScriptedMachine>(after _: Earlier.Type) -> SeedReport {
        cluster.run(counting: counts) { [self] in
            cluster.withEachProcess { $0.migrator.knownStepLimit = 0 }
            let routing: KeyspaceRouting = random.pick(
                .range(borders: []), .range(borders: ["c"]), .prefix(["b", "d"]))
            let program = DrawnProgram(
                seed: cluster.seed, placement: .key, allowsDeadlines: !Machine.isOnDisk,
                takesBackups: false, declaration: .inPlace)
            let prefixes: [String] = deadlinePrefixes(of: program)
            let earlier: SimulatedKeyspace<Earlier> = try await open("drawn", routing, prefixes)
            let keyspace: SimulatedKeyspace<Machine> = earlier.ofVersion(Machine.self)
            let clients = ScriptClients(program, keyspace, cluster, clock)
            defer { counts += clients.counts }
            try await run(program, clients, on: keyspace) { [self] in
                await cluster.sleep(for: .milliseconds(random.number(in: 0...500)))
                _ = try await cluster.rollOut(
                    earlier, random.pick(.oneByOne, .oneByOne, .afterCrash),
                    to: { [clock] in Machine.make(deadlinePrefixes: prefixes, clock: clock) },
                    meanwhile: { await workAndOperate(program, clients, calls: 3, rounds: 1) })
                counts.count("declarations in place")
            }
        }
    }

    private func deadlinePrefixes(of program: DrawnProgram) -> [String] {
        random.pick([""], program.tenants.map { $0 + program.deadlineInfix })
    }

    private func open<Version: ScriptedMachine>(
        _ name: String, _ routing: KeyspaceRouting, _ deadlinePrefixes: [String]
    ) async throws -> SimulatedKeyspace<Version> {
        try await cluster.keyspace(name, routing, settings: KeyspaceSettings(isDividing: false)) {
            [clock] in Version.make(deadlinePrefixes: deadlinePrefixes, clock: clock)
        }
    }

    private func drawRouting() -> KeyspaceRouting {
        let custom: KeyspaceRouting? = function.map {
            $0.placement.isOrderedFunction ? .custom(borders: [153, 157]) : .custom(groups: 2)
        }
        return random.pick(
            .range(borders: ["c"]), .hash(groups: 3), .prefix(["b", "d"]),
            .consistentHash(weights: [1, 2], virtualNodes: 8), custom ?? .range(borders: []))
    }

    /// - Parameter change: Runs beside the calls of the first part.
    private func run(
        _ program: DrawnProgram, _ clients: ScriptClients<Machine>,
        on keyspace: SimulatedKeyspace<Machine>,
        change: @escaping @Sendable () async throws -> Void = {}
    ) async throws {
        let mirror: ChangeMirror<ScriptedValue>? =
            Machine.isOnDisk ? nil : ChangeMirror(keyspace.onClient.changes(of: ScriptedValue.self))
        let following = Environment.spawn { try? await mirror?.follow() }
        defer { following.cancel() }
        prolongLocks()
        await cluster.withFaults {
            let changing = Environment.spawn {
                do { try await change() } catch { clients.report("the roll-out fails: \(error)") }
            }
            await workAndOperate(program, clients, calls: 12, rounds: 4)
            await changing.value
        }
        clients.steadyParts = await settledGroups().compactMap { $0.part?.with(function) }
        await work(clients, calls: 8, pause: 0)
        clients.steadyParts = nil
        if let mirror { try await endDeadlines(keyspace.onClient, mirror, clients) }
        guard let all = await clients.readAll(by: keyspace.onClient, timeout: .seconds(60)) else {
            return clients.report("the records can't be read at the end")
        }
        clients.history.record(.end(all), [], at: clock.tick())
        guard cluster.simulation.violations.isEmpty else { return }
        if let fault = clients.history.fault { clients.report(fault) }
    }

    /// Loses some of the client's `finish` commands, so that locks outlast their transactions' answers.
    private func prolongLocks() {
        cluster.client.intercept = { [unowned self] _, request, send, reply in
            guard case .transact(let bytes, _, _, _) = request.work,
                case .finish = bytes.withUnsafeBytes({ TransactionCommand($0) }), random.chance(400)
            else { return send(reply) }
            cluster.simulation.after(.milliseconds(5)) {
                reply(NodeAnswer(KraftError(.outcomeUnknown, "the command is lost")))
            }
        }
    }

    private func workAndOperate(
        _ program: DrawnProgram, _ clients: ScriptClients<Machine>, calls: Int, rounds: Int
    ) async {
        _ = await [true, false].mapAtOnce { [self] isOperator in
            await isOperator
                ? operate(program, rounds: rounds) : work(clients, calls: calls, pause: 60)
        }
    }

    /// - Parameter pause: The longest pause between two calls, in milliseconds.
    private func work(_ clients: ScriptClients<Machine>, calls: Int, pause: Int) async {
        let backingUp = backups.map { backups in
            Environment.spawn { await backups.takeSome() }
        }
        _ = await Array(0..<4).mapAtOnce { [self] _ in
            for _ in 0..<calls {
                await clients.makeCall()
                await cluster.sleep(for: .milliseconds(random.pick(0, 0, pause / 10, pause)))
            }
        }
        await backingUp?.value
    }

    // MARK: The operator

    private var groups: [GroupRecord] {
        cluster.directory?.table.groups.filter {
            $0.keyspace?.string == "drawn" && $0.part?.isEmpty == false
        } ?? []
    }

    private func operate(_ program: DrawnProgram, rounds: Int) async {
        let migrationRound: Int = random.below(4)
        for round in 0..<rounds {
            await cluster.sleep(for: .milliseconds(random.number(in: 0...200)))
            if round == migrationRound {
                cluster.withEachProcess { $0.migrator.knownStepLimit = 1 }
            }
            let key: String = random.pick(program.borders)
            guard
                let owner = groups.first(where: {
                    $0.part?.with(function).contains(key.keyBytes) == true
                })?.name
            else { continue }
            do throws(KraftError) {
                if random.chance(300),
                    let other = random.element(groups.filter { $0.name != owner })
                {
                    try await cluster.merge(owner.string, into: other.name.string)
                    counts.count("merges")
                } else {
                    try await cluster.node(cluster.anyNode).cluster
                        .split(owner.string, at: key, force: random.chance(700))
                        .wait(timeout: .seconds(2))
                    counts.count("splits")
                }
            } catch { cluster.simulation.note("a plan has failed: \(error)") }
        }
    }

    /// Waits until no plan runs, the table has all splits, and no transaction has left anything behind.
    private func settledGroups() async -> [GroupRecord] {
        await cluster.waitForSweepers {
            guard cluster.directory?.plans.contains(where: \.isRunning) == false else { return nil }
            guard groups.allSatisfy(cluster.hasPresentEpoch) else { return nil }
            return cluster.machines(of: groups.map(\.name))
        }
        return groups
    }

    // MARK: The end

    /// Lets all deadlines run, and adds them to the history. The mirror must then have all records.
    private func endDeadlines(
        _ keyspace: Keyspace<Machine>, _ mirror: ChangeMirror<ScriptedValue>,
        _ clients: ScriptClients<Machine>
    ) async throws {
        var records: [ChangedKey: ScriptedValue] = [:]
        let end: Duration = cluster.now + .seconds(60)
        while true {
            await cluster.sleep(for: .milliseconds(250))
            // A scan isn't from one moment, so it must follow one that has found no deadline.
            let earlier: [ChangedKey: ScriptedValue] = records
            let page: ScannedRecords<ScriptedValue> = try await keyspace.scan(
                of: ScriptedValue.self, limit: 1_000, timeout: .seconds(60))
            records = Dictionary(uniqueKeysWithValues: page.records.map { ($0.key, $0.value) })
            let hasDeadlines: Bool = records.values.contains { $0.due != nil }
            if !hasDeadlines, records == earlier, records == mirror.values { break }
            guard cluster.now < end else {
                return clients.report(hasDeadlines ? "a deadline never runs" : "the mirror differs")
            }
            // A deadline whose keys are parted runs once they are together again.
            if hasDeadlines, case let groups = await settledGroups(), groups.count > 1 {
                try? await cluster.merge(groups[1].name.string, into: groups[0].name.string)
            }
        }
        for case (_, .receipt(let script, let index, let seen)) in records.sorted(by: {
            $0.key.bytes.lexicographicallyPrecedes($1.key.bytes)
        }) {
            let tick: UInt64 = clock.deadlines[script.id]?[index] ?? 0
            // Each group runs its deadlines until it is frozen, so a backup may see them in another order.
            let span: ClosedRange<UInt64> = backups?.span(around: tick) ?? tick...tick
            clients.history.record(
                .deadline(script), from: span.lowerBound,
                .answered(.replies([seen]), at: span.upperBound))
            counts.count(script.id.isMultiple(of: 2) ? "expiries" : "deadlines")
        }
    }
}

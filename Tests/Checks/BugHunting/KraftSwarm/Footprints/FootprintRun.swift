import KraftCalls
import KraftControl
import KraftCoordination
import KraftDirectory
import KraftSQLite
import KraftTestKit

extension SeedReport {
    /// Every fourth seed runs its program in SQL.
    package static func ofFootprints(
        seed: UInt64, takesBackups: Bool = false, log: ((String) -> Void)? = nil
    ) -> SeedReport {
        func run<Function: KeyPositioning & DeclaredKeys>(_: Function.Type) -> SeedReport {
            FootprintRun(seed: seed, function: Function.keyFunction, log: log) {
                ScriptedRecords<Function>(deadlinePrefixes: $0, clock: $1)
            }.run(takesBackups: takesBackups)
        }
        guard seed.isMultiple(of: 4) else {
            return seed.isMultiple(of: 2) ? run(ByHash.self) : run(ByOrder.self)
        }
        return FootprintRun(seed: seed, function: nil, log: log) {
            SQLiteMachine(ScriptedTables<Undeclared>(clock: $1))
        }.run(takesBackups: takesBackups)
    }

    /// The same for a program with a partition key. Every fifth seed takes backups.
    package static func ofPartitions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        guard seed.isMultiple(of: 4) else {
            return FootprintRun(seed: seed, function: nil, log: log) {
                ScriptedRecords<ByTenant>(deadlinePrefixes: $0, clock: $1)
            }.run(takesBackups: seed.isMultiple(of: 5))
        }
        return FootprintRun(seed: seed, function: nil, log: log) {
            SQLiteMachine(ScriptedTables<ByTenant>(clock: $1))
        }.run(takesBackups: seed.isMultiple(of: 5))
    }
}

/// Runs one `DrawnProgram`, and checks that a `PlainDictionary` explains all that its callers, its
/// deadlines and a mirror have seen.
///
/// The first part has faults, splits, merges and a migration. The second has none, so no call may starve.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class FootprintRun<Machine: ScriptedMachine>: @unchecked Sendable {
    typealias Make = @Sendable (_ deadlinePrefixes: [String], ScriptClock) -> Machine

    private let cluster: SimulatedCluster
    private let clock = ScriptClock()
    private let function: KeyFunction?
    private let make: Make
    private var random: SeededRandom
    private var backups: ScriptBackups<Machine>?
    private var counts = Counts([
        "commands", "commands in batches", "queries", "stale queries", "reads of all", "reports",
        "closures", "repeated closures", "expiries", "transactions",
        "transactions in sessions", "deadlines", "refusals", "splits", "merges",
    ])

    init(seed: UInt64, function: KeyFunction?, log: ((String) -> Void)?, make: @escaping Make) {
        random = SeededRandom(seed: seed, stream: 8_700)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = random.pick(3, 3, 4)
        plan.duration = min(plan.duration, .seconds(2))
        plan.options.beginsWithOldestFormat = false
        if Machine.isOnDisk { plan.options.machines.place = .onDisk }
        cluster = SimulatedCluster(plan, log: log)
        self.function = function
        self.make = make
    }

    func run(takesBackups: Bool) -> SeedReport {
        cluster.run(counting: counts) { [self] in
            let routing: KeyspaceRouting = drawRouting()
            let router: Router = try KeyspaceTable("drawn", routing: routing, function: function)
                .first
            let program = DrawnProgram(
                seed: cluster.seed, placement: router.placement ?? .key,
                allowsDeadlines: !Machine.isOnDisk, takesBackups: takesBackups,
                isDeclared: Machine.partitionKey.isDeclared)
            let prefixes: [String] = random.pick(
                [""], program.tenants.map { $0 + program.deadlineInfix })
            cluster.withEachProcess { $0.migrator.knownStepLimit = 0 }
            let keyspace: SimulatedKeyspace<Machine> = try await cluster.keyspace(
                "drawn", routing, settings: KeyspaceSettings(isDividing: false)
            ) { [clock, make] in make(prefixes, clock) }
            let clients = ScriptClients(program, keyspace, cluster, clock)
            defer { counts += clients.counts }
            guard takesBackups else { return try await run(program, clients, on: keyspace) }
            clients.side = try await cluster.keyspace(
                "side", .hash(groups: 2), settings: KeyspaceSettings(isDividing: false)
            ) { [clock, make] in make(prefixes, clock) }
            // The deadlines of a restored keyspace are no part of the program's history.
            let backups = ScriptBackups(of: "drawn", clients, cluster, clock) { [make] in
                make(prefixes, ScriptClock())
            }
            self.backups = backups
            defer { counts += backups.counts }
            try await run(program, clients, on: keyspace)
            // A deadline whose keys are parted would never run.
            let single: KeyspaceRouting = .range(borders: [])
            try await backups.restoreAll(
                into: program.has(.partedKeys) ? [single] : [single, routing])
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

    private func run(
        _ program: DrawnProgram, _ clients: ScriptClients<Machine>,
        on keyspace: SimulatedKeyspace<Machine>
    ) async throws {
        let mirror: ChangeMirror<ScriptedValue>? =
            Machine.isOnDisk ? nil : ChangeMirror(keyspace.onClient.changes(of: ScriptedValue.self))
        let following = Environment.spawn { try? await mirror?.follow() }
        defer { following.cancel() }
        prolongLocks()
        await cluster.withFaults {
            _ = await [true, false].mapAtOnce { [self] isOperator in
                await isOperator ? operate(program) : work(clients, calls: 12, pause: 60)
            }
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

    private func operate(_ program: DrawnProgram) async {
        let migrationRound: Int = random.below(4)
        for round in 0..<4 {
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
            let isCurrent: Bool = groups.allSatisfy { group in
                cluster.nodes.allSatisfy {
                    cluster.simulation.status(of: group.name.string, on: $0)?.epoch ?? .first
                        <= group.epoch
                }
            }
            guard isCurrent else { return nil }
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

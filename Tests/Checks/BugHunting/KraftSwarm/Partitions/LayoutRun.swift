import KraftControl
import KraftDirectory
import KraftSQLite
import KraftTestKit

extension SeedReport {
    /// Every fourth seed runs its program in SQL.
    package static func ofLayouts(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        func run<Keys: DeclaredKeys>(_: Keys.Type, componentCount: Int?) -> SeedReport {
            guard seed.isMultiple(of: 4) else {
                return LayoutRun(seed: seed, componentCount: componentCount, log: log) {
                    ScriptedRecords<Keys>(deadlinePrefixes: [""], clock: $0)
                }.run()
            }
            return LayoutRun(seed: seed, componentCount: componentCount, log: log) {
                SQLiteMachine(ScriptedTables<Keys>(clock: $0))
            }.run()
        }
        return switch seed % 5 {
        case 0: run(ByWholeKey.self, componentCount: nil)
        case 1: run(ByFolder.self, componentCount: 2)
        default: run(ByTenant.self, componentCount: 1)
        }
    }
}

/// Checks that the layout doesn't show. It makes each call of a program with a partition key in two
/// keyspaces. One has a single group. The other has a drawn router, and is split and merged meanwhile.
/// Both must give the same reply, or the same refusal word for word, and a `PartitionedDictionary` must agree.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class LayoutRun<Machine: ScriptedMachine>: @unchecked Sendable {
    private enum Outcome: Equatable {
        case replies([Observations])
        case failure(Script.Failure)
        case refusal(String)
    }

    private static var callCount: Int { 40 }
    private static var timeout: Duration { .seconds(60) }

    private let cluster: SimulatedCluster
    private let make: @Sendable (ScriptClock) -> Machine
    private var reference: PartitionedDictionary
    private var scripts: PartitionScripts
    private var random: SeededRandom
    private var keyspaces: [SimulatedKeyspace<Machine>] = []
    private var isCalling: Bool = true
    /// A command that is under way while its group is merged away may or may not take effect. The run ends there.
    private var isInDoubt: Bool = false
    private var counts = Counts([
        "commands", "queries", "transactions", "closures", "deadlines", "refusals", "splits",
        "refused splits", "merges", "unknown outcomes",
    ])

    init(
        seed: UInt64, componentCount: Int?, log: ((String) -> Void)?,
        make: @escaping @Sendable (ScriptClock) -> Machine
    ) {
        random = SeededRandom(seed: seed, stream: 10_900)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = random.pick(1, 1, 3)
        plan.options.beginsWithOldestFormat = false
        if Machine.isOnDisk { plan.options.machines.place = .onDisk }
        cluster = SimulatedCluster(plan, log: log)
        reference = PartitionedDictionary(componentCount: componentCount, isSQL: Machine.isOnDisk)
        scripts = PartitionScripts(seed: seed, for: reference)
        self.make = make
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            let drawn: KeyspaceRouting = random.pick(
                .range(borders: []), .range(borders: ["a/", "a2/", "d0"]), .hash(groups: 3),
                .prefix(["a/", "d"]), .consistentHash(weights: [1, 2], virtualNodes: 8))
            for (name, routing) in [("whole", .range(borders: [])), ("drawn", drawn)] {
                let settings = KeyspaceSettings(isDividing: false)
                keyspaces.append(
                    try await cluster.keyspace(name, routing, settings: settings) { [make] in
                        make(ScriptClock())
                    })
            }
            _ = await [true, false].mapAtOnce { [self] isOperator in
                await isOperator ? operate() : makeCalls()
            }
            if !isInDoubt { try await compareRecords() }
        }
    }

    private func report(_ fault: String) {
        cluster.simulation.report((.linearizability, Violation.layout + fault))
    }

    // MARK: Calls

    private func makeCalls() async {
        defer { isCalling = false }
        for _ in 0..<Self.callCount where cluster.simulation.violations.isEmpty && !isInDoubt {
            switch random.below(10) {
            case 0..<4: await propose(scripts.command())
            case 4..<7:
                let query: Script = scripts.query()
                let mode: ReadConsistency = random.pick(.linearizable, .lease)
                await compare("queries", [query]) {
                    [
                        try Machine.observations(
                            in: await $0.read(query, mode, timeout: Self.timeout))
                    ]
                }
            case 7, 8:
                let commands: [Script] = scripts.transaction()
                await compare("transactions", commands) {
                    try await $0.transaction(commands, timeout: Self.timeout)
                }
            default: await runClosure(scripts.query(), scripts.transaction())
            }
        }
    }

    private func propose(_ command: Script) async {
        await compare("commands", [command]) {
            [try await $0.propose(command, timeout: Self.timeout)]
        }
        guard case .setDeadline = command.steps.first, !isInDoubt else { return }
        // A command comes after the deadlines that are due.
        await cluster.sleep(for: .milliseconds(100))
        let empty = Script(id: 0, key: command.key)
        await compare("deadlines", [empty]) { [try await $0.propose(empty, timeout: Self.timeout)] }
    }

    private func runClosure(_ query: Script, _ commands: [Script]) async {
        await compare("closures", [query] + commands) { keyspace in
            let (seen, pending) = try await keyspace.transaction(timeout: Self.timeout) {
                transaction in
                let answer = try await transaction.read(query, in: keyspace)
                return (
                    try Machine.observations(in: answer),
                    try commands.map { try transaction.add($0, to: keyspace) }
                )
            }
            return try [seen] + pending.map { try $0.get() }
        }
    }

    private func compare(
        _ kind: String, _ scripts: [Script],
        _ call: (Keyspace<Machine>) async throws -> [Observations]
    ) async {
        var outcomes: [Outcome] = []
        for keyspace in keyspaces {
            do {
                outcomes.append(
                    .replies(
                        try await call(random.chance(400) ? keyspace.onClient : keyspace.onAnyNode))
                )
            } catch let error as KraftError where [.badRequest, .conflict].contains(error.code) {
                outcomes.append(
                    error.refusal(as: Script.Failure.self).map(Outcome.failure)
                        ?? .refusal(error.message))
            } catch let error as KraftError
                where error.code == .outcomeUnknown && isMerged(error.group)
            {
                isInDoubt = true
                return counts.count("unknown outcomes")
            } catch { return report("\(scripts) fails in \(keyspace.onClient.name): \(error)") }
        }
        cluster.simulation.note("\(kind): \(scripts): \(outcomes)")
        guard outcomes[0] == outcomes[1] else { return report("\(scripts) gives \(outcomes)") }
        let expected: Outcome?
        do { expected = .replies(try reference.run(scripts)) } catch {
            expected = (error as? Script.Failure).map(Outcome.failure)
        }
        if expected == nil, case .refusal = outcomes[0] { return counts.count("refusals") }
        guard expected == outcomes[0] else {
            return report(
                "\(scripts) gives \(outcomes[0]), not \(expected.map { "\($0)" } ?? "a refusal")")
        }
        counts.count(kind)
    }

    private func isMerged(_ group: GroupName?) -> Bool {
        group.map { cluster.directory?.table.group($0) == nil } ?? false
    }

    private func compareRecords() async throws {
        for keyspace in keyspaces where cluster.simulation.violations.isEmpty {
            let answers = try await keyspace.onClient.readAll(
                Script(id: 0, key: nil, scans: true), timeout: Self.timeout)
            let all: [String: Int] = try answers.reduce(into: [:]) {
                $0.merge(try Machine.observations(in: $1).scanned) { _, _ in -1 }
            }
            if all != reference.records.compactMapValues({ $0 }) {
                report("\(keyspace.onClient.name) ends with other records than the dictionary")
            }
        }
    }

    // MARK: The operator

    private func operate() async {
        for _ in 0..<12 where isCalling {
            await cluster.sleep(for: .milliseconds(random.number(in: 0...40)))
            let groups: [GroupRecord] =
                cluster.directory?.table.groups.filter {
                    $0.keyspace?.string == "drawn" && $0.part?.isEmpty == false
                } ?? []
            let key: String = random.pick(PartitionScripts.keys)
            guard let owner = groups.first(where: { $0.part?.contains(key.keyBytes) == true })
            else { continue }
            let other: GroupRecord? = random.element(groups.filter { $0.name != owner.name })
            if let other, random.chance(300) {
                let merged: Void? = try? await cluster.merge(
                    owner.name.string, into: other.name.string)
                if merged != nil { counts.count("merges") }
            } else {
                await split(owner, at: random.chance(700) ? key : nil)
            }
        }
    }

    private func split(_ group: GroupRecord, at key: String?) async {
        let isInside: Bool =
            group.part?.placement == .key && key.map { reference.prefix(of: $0) ?? $0 } != key
        do throws(KraftError) {
            try await cluster.node(cluster.anyNode).cluster
                .split(group.name.string, at: key, force: true).wait(timeout: .seconds(5))
            if isInside { report("\(group.name) is split at \(key ?? ""), inside a partition") }
            counts.count("splits")
        } catch { if isInside { counts.count("refused splits") } }
    }
}

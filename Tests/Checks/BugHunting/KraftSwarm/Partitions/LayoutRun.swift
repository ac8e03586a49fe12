import KraftCalls
import KraftControl
import KraftDirectory
import KraftTestKit

extension SeedReport {
    /// Runs a program that has a partition key from the start.
    package static func ofLayouts(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        LayoutRun(LayoutProgram(declaringIn: seed), seed: seed, log: log).run()
    }

    /// Runs a program without a partition key, which mostly declares one in the middle of the run.
    package static func ofPositions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        LayoutRun(LayoutProgram(keepingToPositionsIn: seed), seed: seed, log: log).run()
    }
}

/// Checks that the layout doesn't show. It makes each call of a `LayoutProgram` in two keyspaces. One has a
/// single group. The other has a drawn router, and is split and merged meanwhile, and nodes crash between calls.
/// Both must give the same reply, or the same refusal word for word, and a `PartitionedDictionary` must agree.
///
/// They may differ only while a declaration is rolled out, and in a partition that was divided before it.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class LayoutRun: @unchecked Sendable {
    private enum Outcome: Equatable {
        case replies([Observations])
        case failure(Script.Failure)
        case refusal(String)
    }

    private enum Phase {
        case steady
        /// Nodes may follow different rules. Only calls that the strictest rule allows are made.
        case mixed
        /// The drawn keyspace has borders inside these partitions.
        case divided(Set<String>)
    }

    private let cluster: SimulatedCluster
    private let program: LayoutProgram
    private var scripts: PartitionScripts
    private var random: SeededRandom
    private var phase: Phase = .steady
    private var isCalling: Bool = false
    /// A command that is under way while its group is merged away may or may not take effect. The run ends there.
    private var isInDoubt: Bool = false
    private var counts = Counts([
        "commands", "queries", "transactions", "closures", "deadlines", "refusals", "splits",
        "refused splits", "merges", "crashes", "unknown outcomes",
    ])

    private var reference: PartitionedDictionary {
        get { scripts.reference }
        set { scripts.reference = newValue }
    }
    private var goesOn: Bool { cluster.simulation.violations.isEmpty && !isInDoubt }

    init(_ program: LayoutProgram, seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 10_900)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = program.next == nil ? random.pick(1, 1, 3) : random.pick(1, 3, 3)
        plan.options.beginsWithOldestFormat = false
        if program.beginsWithLinks { plan.options.newestFormat = .oldest }
        if program.isSQL { plan.options.machines.place = .onDisk }
        cluster = SimulatedCluster(plan, log: log)
        self.program = program
        scripts = PartitionScripts(
            seed: seed,
            for: PartitionedDictionary(
                program.first.declaration, position: program.position, isSQL: program.isSQL))
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            cluster.simulation.note("\(program)")
            for definition in try definitions(of: program.first) {
                try await cluster.open(definition)
            }
            await settle()
            if let next = program.next {
                if program.beginsWithLinks { await linkKeys() }
                await whileOperating { await makeCalls(15) }
                if goesOn { try await rollOut(next) }
            }
            if goesOn { try await joinPartitions() }
            await whileOperating { await makeCalls(program.next == nil ? 40 : 20) }
            await compareRecords()
        }
    }

    private func definitions(of version: LayoutProgram.Version) throws -> [KeyspaceDefinition] {
        [
            try version.machine.definition("whole", program.wholeRouting),
            try version.machine.definition("drawn", program.drawnRouting),
        ]
    }

    private func report(_ fault: String) {
        cluster.simulation.report((.linearizability, Violation.layout + fault))
    }

    // MARK: A declaration in place

    /// In format 8, a command may use any keys of its group. No first border parts the keys of a tenant.
    private func linkKeys() async {
        reference.declaration = .components(1)
        for _ in 0..<6 where goesOn {
            await compare("commands with links", .command(scripts.linkingCommand()))
        }
        (reference.declaration, phase) = (program.first.declaration, .mixed)
    }

    private func rollOut(_ next: LayoutProgram.Version) async throws {
        await cluster.takeSnapshots(on: cluster.nodes.filter { _ in random.chance(400) })
        let definitions: [KeyspaceDefinition] = try definitions(of: next)
        cluster.simulation.options.newestFormat = .newest
        (phase, scripts.deadlinesMayStray) = (.mixed, false)
        defer { scripts.deadlinesMayStray = true }
        try await whileOperating(pauseMilliseconds: 1_500) {
            try await cluster.deploy(
                definitions, random.pick(.oneByOne, .oneByOne, .allAtOnce, .afterCrash)
            ) { await makeCalls(8) }
        }
        await cluster.wait(atMost: .seconds(60)) {
            cluster.nodes.allSatisfy { cluster.simulation.format(on: $0) == .newest }
                ? nil : "the format doesn't rise"
        }
        (reference.declaration, phase) = (next.declaration, .steady)
        counts.count("declarations in place")
    }

    /// Makes calls while borders divide partitions, and then does what their refusals say.
    private func joinPartitions() async throws {
        await settle()
        let divided: Set<String> = dividedPartitions
        guard !divided.isEmpty else { return }
        phase = .divided(divided)
        await makeCalls(15)
        phase = .steady
        for prefix in divided.sorted() where goesOn {
            guard !prefix.isEmpty else {
                let names: [String] = groups.map(\.name.string)
                for name in names.dropFirst() { try await cluster.merge(name, into: names[0]) }
                continue
            }
            try await isolate(prefix)
        }
        await settle()
        if goesOn, !dividedPartitions.isEmpty { report("\(dividedPartitions) stay divided") }
        counts.count("joined partitions", divided.count)
    }

    /// A group that has only keys of the partition must be merged away first, and the error names it.
    private func isolate(_ prefix: String) async throws {
        do throws(KraftError) {
            try await cluster.node(cluster.anyNode).cluster.isolate(prefix: prefix, in: "drawn")
        } catch {
            let names: [String] = groups.map(\.name.string)
            guard let inner = names.first(where: { error.message.contains("covers \($0),") }),
                let other = random.element(names.filter { $0 != inner })
            else { throw error }
            try await cluster.merge(inner, into: other)
            try await isolate(prefix)
        }
    }

    private var dividedPartitions: Set<String> {
        guard reference.declaration != .wholeKeyspace else { return groups.count > 1 ? [""] : [] }
        let borders: [[UInt8]] = groups.compactMap(\.part).flatMap {
            $0.placement == .key ? $0.borders : []
        }
        return Set(
            borders.map { String(decoding: $0, as: UTF8.self) }.compactMap { border in
                reference.partition(of: border).flatMap { $0 == border ? nil : $0 }
            })
    }

    // MARK: Calls

    private func makeCalls(_ count: Int) async {
        for _ in 0..<count where goesOn {
            switch random.below(10) {
            case 0..<4: await propose(scripts.command())
            case 4..<7:
                await compare(
                    "queries", .query(scripts.query(), random.pick(.linearizable, .lease)))
            case 7, 8: await compare("transactions", .transaction(scripts.transaction()))
            default: await compare("closures", .closure(scripts.query(), scripts.transaction()))
            }
            if random.chance(20) { await crash() }
        }
    }

    private func propose(_ command: Script) async {
        await compare("commands", .command(command))
        guard case .setDeadline = command.steps.first, goesOn else { return }
        // A command comes after the deadlines that are due.
        await cluster.sleep(for: .milliseconds(100))
        // A group's clock stands still while it is ahead of its leader's, after a move or an election.
        for _ in 0..<30 where reference.overdueKey == nil && isPending(deadline: command.id) {
            await cluster.sleep(for: .milliseconds(100))
        }
        await compare("deadlines", .command(Script(id: 0, key: command.key)))
        guard let key = reference.overdueKey, goesOn else { return }
        await compare(
            "queries", .query(Script(id: 0, key: key, steps: [.read(key)]), .linearizable))
        await compare(
            "failed expiries", .command(Script(id: 0, key: key, steps: [.write(key, nil)])))
    }

    /// Whether there is a group in which no replica has run the deadline yet.
    private func isPending(deadline id: Int) -> Bool {
        cluster.simulation.groupNames.contains { group in
            let replicas: [[Int]] = cluster.nodes.compactMap { node in
                guard let replica = cluster.simulation.machine(of: group.string, on: node)
                else {
                    return nil
                }
                return program.first.machine.pendingDeadlines(in: replica)
                    ?? program.next?.machine.pendingDeadlines(in: replica)
            }
            return !replicas.isEmpty && replicas.allSatisfy { $0.contains(id) }
        }
    }

    /// A node whose first version has linked keys would refuse that version at a restart.
    private func crash() async {
        if case .mixed = phase { return }
        let node: NodeID = cluster.anyNode
        cluster.crash(node)
        cluster.restart(node)
        do { try await cluster.waitUntilServing(cluster.nodes) } catch { report(error.reason) }
        counts.count("crashes")
    }

    private func compare(_ kind: String, _ call: ScriptCall) async {
        var (whole, strictest): (PartitionedDictionary, PartitionedDictionary) = (
            reference, reference
        )
        let expected: Outcome? = Self.outcome(of: call, in: &whole)
        switch phase {
        case .steady: break
        case .mixed: guard expected != nil else { return }
        case .divided(let partitions):
            // A deadline may use more keys than the command that sets it.
            if case .setDeadline = call.plainScript?.steps.first { return }
            strictest.dividedPartitions = partitions
            guard Self.outcome(of: call, in: &strictest) == nil else { break }
            if case .replies = expected { await expectRemedy(for: call) }
            return
        }
        guard let first = await outcome(of: call, in: "whole"),
            let second = await outcome(of: call, in: "drawn")
        else { return }
        reference = whole
        cluster.simulation.note("\(call): \(first)")
        guard first == second else { return report("\(call) gives \(first), and \(second)") }
        if expected == nil, case .refusal = first { return counts.count("refusals") }
        guard expected == first else {
            return report("\(call) gives \(first), not \(expected.map { "\($0)" } ?? "a refusal")")
        }
        counts.count(kind)
    }

    /// For a call that would be served if no border divided its partition.
    private func expectRemedy(for call: ScriptCall) async {
        let remedy: String =
            reference.declaration == .wholeKeyspace ? "cluster.merge" : "cluster.isolate"
        guard let found = await outcome(of: call, in: "drawn") else { return }
        guard case .refusal(let message) = found, message.contains(remedy) else {
            return report("\(call) gives \(found), although a border divides its partition")
        }
        counts.count("refusals in divided partitions")
    }

    /// Nil stands for a refusal in any words.
    private static func outcome(of call: ScriptCall, in dictionary: inout PartitionedDictionary)
        -> Outcome?
    {
        do { return .replies(try dictionary.run(call)) } catch {
            return (error as? Script.Failure).map(Outcome.failure)
        }
    }

    /// Calls from the client, which keeps the first version, or from a node. Returns nil if the run ends.
    private func outcome(of call: ScriptCall, in name: String) async -> Outcome? {
        let process: SimulatedProcess = cluster.process(of: cluster.anyNode)
        do {
            guard random.chance(600),
                let machine = process.definition(of: name)?.machine as? any ScriptedMachine.Type
            else {
                return .replies(
                    try await program.first.machine.replies(
                        to: call, in: cluster.clientKeyspace(name)))
            }
            return .replies(try await machine.replies(to: call, in: process.keyspace(name)))
        } catch let error as KraftError where [.badRequest, .conflict].contains(error.code) {
            return error.refusal(as: Script.Failure.self).map(Outcome.failure)
                ?? .refusal(error.message)
        } catch let error as KraftError where error.code == .outcomeUnknown && isMerged(error.group)
        {
            isInDoubt = true
            counts.count("unknown outcomes")
        } catch { report("\(call) fails in \(name): \(error)") }
        return nil
    }

    private func isMerged(_ group: GroupName?) -> Bool {
        group.map { cluster.directory?.table.group($0) == nil } ?? false
    }

    private func compareRecords() async {
        for name in ["whole", "drawn"] where goesOn {
            guard let found = await outcome(of: .readAll, in: name) else { return }
            guard case .replies(let answers) = found else {
                return report("readAll gives \(found)")
            }
            let all: [String: Int] = answers.reduce(into: [:]) {
                $0.merge($1.scanned) { _, _ in -1 }
            }
            if all != reference.records.compactMapValues({ $0 }) {
                report("\(name) ends with other records than the dictionary")
            }
        }
    }

    // MARK: The operator

    private var groups: [GroupRecord] {
        cluster.directory?.table.groups.filter {
            $0.keyspace?.string == "drawn" && $0.part?.isEmpty == false
        } ?? []
    }

    /// Waits until the directory has the keyspaces' groups with their present keys, and no plan runs.
    private func settle() async {
        await cluster.wait(atMost: .seconds(120)) {
            guard let directory = cluster.directory, !directory.plans.contains(where: \.isRunning),
                ["whole", "drawn"].compactMap({ GroupName($0) })
                    .allSatisfy({ directory.table.isReady(keyspace: $0) }),
                groups.allSatisfy(cluster.hasPresentEpoch)
            else { return "the groups don't come to rest" }
            return nil
        }
    }

    /// Splits and merges the drawn keyspace's groups while `body` runs.
    private func whileOperating(pauseMilliseconds: Int = 40, _ body: () async throws -> Void)
        async rethrows
    {
        isCalling = true
        defer { isCalling = false }
        let operating = Environment.spawn { [self] in
            for _ in 0..<12 where isCalling {
                await cluster.sleep(for: .milliseconds(random.number(in: 0...pauseMilliseconds)))
                await splitOrMerge()
            }
        }
        try await body()
        isCalling = false
        await operating.value
    }

    private func splitOrMerge() async {
        let key: String = random.pick(scripts.keys)
        let function: KeyFunction? = cluster.clientKeyspace("drawn").router.keyFunction
        guard
            let owner = groups.first(where: {
                $0.part?.with(function).contains(key.keyBytes) == true
            })
        else { return }
        let other: GroupRecord? = random.element(groups.filter { $0.name != owner.name })
        if let other, random.chance(300) {
            let merged: Void? = try? await cluster.merge(owner.name.string, into: other.name.string)
            if merged != nil { counts.count("merges") }
        } else {
            await split(owner, at: random.chance(700) ? key : nil)
        }
    }

    private func split(_ group: GroupRecord, at key: String?) async {
        let isInside: Bool =
            reference.declaration == .wholeKeyspace
            || group.part?.placement == .key && key.map { reference.partition(of: $0) ?? $0 } != key
        do throws(KraftError) {
            try await cluster.node(cluster.anyNode).cluster
                .split(group.name.string, at: key, force: true).wait(timeout: .seconds(5))
            if isInside { report("\(group.name) is split at \(key ?? ""), inside a partition") }
            counts.count("splits")
        } catch { if isInside { counts.count("refused splits") } }
    }
}

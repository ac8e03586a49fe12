import KraftCalls
import KraftTestKit

/// Makes the calls of a `DrawnProgram` in every way that a keyspace offers, and records their history.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class ScriptClients<Machine: ScriptedMachine>: @unchecked Sendable {
    let history: ScriptHistory
    private let cluster: SimulatedCluster
    private let keyspace: SimulatedKeyspace<Machine>
    private let clock: ScriptClock
    private var program: DrawnProgram
    private var random: SeededRandom
    private(set) var counts = Counts()
    /// The keys of each group, while they don't change and nothing fails. Then a call must succeed if
    /// it keeps to its partition or position, and must be refused otherwise.
    var steadyParts: [KeyPart]?
    /// A second keyspace, for closures over both.
    var side: SimulatedKeyspace<Machine>?

    init(
        _ program: DrawnProgram, _ keyspace: SimulatedKeyspace<Machine>,
        _ cluster: SimulatedCluster, _ clock: ScriptClock
    ) {
        self.program = program
        self.keyspace = keyspace
        self.cluster = cluster
        self.clock = clock
        history = ScriptHistory(cluster, clock)
        random = SeededRandom(seed: cluster.seed, stream: 8_702)
    }

    func report(_ fault: String) {
        let features: String = program.features.map(\.rawValue).joined(separator: ", ")
        cluster.simulation.report((.linearizability, "a program with [\(features)]: \(fault)"))
    }

    func makeCall() async {
        if let side, random.chance(300) { return await runClosure(beside: side) }
        await makeCall(random.below(program.has(.transactions) ? 26 : 13))
    }

    /// - Parameter kind: 0 is a command, and 7 a query.
    private func makeCall(_ kind: Int) async {
        let caller: Keyspace<Machine> = random.chance(400) ? keyspace.onClient : keyspace.onAnyNode
        let timeout: Duration = .seconds(steadyParts == nil ? 5 : 20)
        switch kind {
        case 0..<6:
            let script: Script = program.command()
            await call("commands", [script]) {
                [try await caller.propose(script, timeout: timeout)]
            }
        case 6:
            let scripts: [Script] = (0..<3).map { _ in program.command() }
            let start: UInt64 = clock.tick()
            for (script, result) in zip(scripts, await caller.propose(scripts, timeout: timeout)) {
                await call("commands in batches", [script], from: start) { [try result.get()] }
            }
        case 7..<12:
            let script: Script = program.query()
            let mode: ReadConsistency = random.pick(
                .linearizable, .linearizable, .lease, .lease, .bounded(.milliseconds(50)), .local)
            let isFresh: Bool = mode == .linearizable || mode == .lease
            await call(isFresh ? "queries" : "stale queries", [script], isOrdered: isFresh) {
                [try Machine.observations(in: await caller.read(script, mode, timeout: timeout))]
            }
        case 12: await readAll(by: caller, timeout: timeout, as: .eachGroup)
        case 20: await readAll(by: caller, timeout: timeout, as: .report)
        case 21: await readAll(by: caller, timeout: timeout)
        case 22...: await runClosure(by: caller, timeout: timeout)
        case 13:
            guard let session = try? await caller.openSession() else { return }
            let scripts: [Script] = program.transaction()
            await call("transactions in sessions", scripts) {
                try await session.transaction(scripts, number: 1, timeout: timeout)
            }
        default:
            let scripts: [Script] = program.transaction()
            // Locks are brief, so calls that aim at these keys come right before and after.
            if program.has(.deadlines) { await makeCall(0) }
            await call("transactions", scripts) {
                try await caller.transaction(scripts, timeout: timeout)
            }
            program.recent = scripts.compactMap(\.key)
            await makeCall(random.pick(0, 0, 0, 7))
        }
    }

    /// Only the last run enters the history, with its reads. Those must hold even if it throws or is refused.
    private func runClosure(by caller: Keyspace<Machine>, timeout: Duration) async {
        let start: UInt64 = clock.tick()
        let queries: [Script] = (0..<random.pick(1, 2, 2, 3)).map { _ in program.query() }
        var seen: [Observations] = []
        var commands: [Script] = []
        do {
            let replies = try await caller.transaction(timeout: timeout) { transaction in
                counts.count(seen.isEmpty ? "closures" : "repeated closures")
                seen = []
                for query in queries {
                    seen.append(
                        try Machine.observations(in: await transaction.read(query, in: caller)))
                }
                await cluster.sleep(
                    for: .milliseconds(random.chance(20) ? 900 : random.pick(0, 5, 40)))
                commands = program.decision()
                let pending = try commands.map { try transaction.add($0, to: caller) }
                if random.chance(100) { throw Script.Failure(sum: 0) }
                return pending
            }.map { try $0.get() }
            history.record(
                .call(queries + commands), from: start,
                .answered(.replies(seen + replies), at: clock.tick()))
            checkInSteadyGroups(queries, nil)
        } catch let error as KraftError where error.refusal(as: Script.Failure.self) == nil {
            if error.code == .outcomeUnknown { history.record(.call(commands), from: start, .open) }
            checkInSteadyGroups(queries + (program.isDeclared ? commands : []), error)
        } catch {
            history.record(.call(queries), from: start, .answered(.replies(seen), at: clock.tick()))
        }
        cluster.simulation.note("closure from \(start): \(queries): \(seen): \(commands)")
    }

    /// Reads the side keyspace first, so that the decision lies there.
    private func runClosure(beside side: SimulatedKeyspace<Machine>) async {
        let node: NodeID? = random.chance(400) ? nil : cluster.anyNode
        let caller: Keyspace<Machine> = node.map(keyspace.on) ?? keyspace.onClient
        let other: Keyspace<Machine> = node.map(side.on) ?? side.onClient
        let query: Script = program.sideCall(writes: false)
        let commands: [Script] = program.transaction()
        let sideCommands: [Script] = random.chance(300) ? [program.sideCall(writes: true)] : []
        let timeout: Duration = .seconds(steadyParts == nil ? 5 : 20)
        let start: UInt64 = clock.tick()
        var seen: [Observations] = []
        do {
            let replies = try await other.transaction(timeout: timeout) { transaction in
                seen = [try Machine.observations(in: await transaction.read(query, in: other))]
                return try commands.map { try transaction.add($0, to: caller) }
                    + sideCommands.map { try transaction.add($0, to: other) }
            }.map { try $0.get() }
            history.record(
                .call([query] + commands + sideCommands), from: start,
                .answered(.replies(seen + replies), at: clock.tick()))
            counts.count("closures over two keyspaces")
        } catch let error as KraftError {
            if error.code == .outcomeUnknown {
                history.record(.call(commands + sideCommands), from: start, .open)
            }
            checkInSteadyGroups(commands, error)
        } catch {}
        cluster.simulation.note("closure from \(start): \(query): \(commands + sideCommands)")
    }

    enum WholeRead { case all, report, eachGroup }

    /// The answers of `readAll` and of a report are from one moment. Otherwise each group's answer is, and a
    /// key that no group has shown was absent at some moment.
    @discardableResult
    func readAll(by caller: Keyspace<Machine>, timeout: Duration, as kind: WholeRead = .all) async
        -> [String: Int]?
    {
        let hasMoments: Bool = cluster.nodes.allSatisfy {
            cluster.simulation.format(on: $0) ?? .newest >= .wholeCalls
        }
        let script = Script(id: 0, key: nil, scans: true)
        let start: UInt64 = clock.tick()
        var answers: [Observations]?
        await call("reads of all", [script], isOrdered: false) {
            let found: [Machine.Answer] =
                switch kind {
                case .all: try await caller.readAll(script, timeout: timeout)
                case .report: try await caller.report(script, timeout: timeout)
                case .eachGroup: try await caller.readEachGroup(script, timeout: timeout)
                }
            answers = try found.map(Machine.observations)
            return []
        }
        guard let answers else { return nil }
        let end: UInt64 = clock.tick()
        var all: [String: Int] = [:]
        for answer in answers {
            history.record(.call([script]), from: start, .answered(.replies([answer]), at: end))
            all.merge(answer.scanned) { first, _ in first }
        }
        // The history has deadlines in the order in which they ran, and a moment in that of their times.
        if kind == .report || kind == .all && hasMoments, clock.lastDeadline < start {
            history.record(.report(all), from: start, .answered(.replies([]), at: end))
            counts.count("reports")
            return all
        }
        for key in program.keys where all[key] == nil {
            history.record(
                .call([Script(id: 0, key: key, steps: [.read(key)])]), from: start,
                .answered(.replies([Observations(values: [-1])]), at: end))
        }
        return all
    }

    private func call(
        _ kind: String, _ scripts: [Script], from start: UInt64? = nil, isOrdered: Bool = true,
        _ body: () async throws -> [Observations]
    ) async {
        let start: UInt64 = start ?? clock.tick()
        let outcome: ScriptHistory.Outcome
        var failure: KraftError?
        do { outcome = .answered(.replies(try await body()), at: clock.tick()) } catch {
            let error: KraftError = error as? KraftError ?? KraftError(.outcomeUnknown, "\(error)")
            if scripts.count == 1, let thrown = error.refusal(as: Script.Failure.self) {
                outcome = .answered(.failure(thrown), at: clock.tick())
            } else {
                outcome = error.code == .outcomeUnknown ? .open : .refused(at: clock.tick())
                failure = error
            }
        }
        cluster.simulation.note("\(kind) from \(start): \(scripts): \(outcome) \(failure as Any)")
        counts.count(failure.map { $0.code == .badRequest ? "refusals" : "errors" } ?? kind)
        if isOrdered { history.record(.call(scripts), from: start, outcome) }
        checkInSteadyGroups(scripts, failure)
    }

    private func checkInSteadyGroups(_ scripts: [Script], _ failure: KraftError?) {
        guard let steadyParts else { return }
        let isTogether: Bool = scripts.allSatisfy { program.allows($0, in: steadyParts) }
        guard let failure else {
            if !isTogether { report("\(scripts) is served, although it leaves its keys") }
            return
        }
        let isTransaction: Bool = scripts.count > 1

        let mayBeRefused: Bool =
            !isTogether
            || scripts.contains {
                isTransaction && Set($0.names).count > 1 && !program.isDeclared
            }
        if failure.code == .badRequest ? !mayBeRefused : failure.code != .conflict || !isTransaction
        {
            report("\(scripts) fails in a healthy cluster: \(failure)")
        }
    }
}

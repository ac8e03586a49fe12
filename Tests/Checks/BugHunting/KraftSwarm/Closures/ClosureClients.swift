import KraftCalls
import KraftTestKit

/// Runs closures and plain calls with the scripts of a `ClosureProgram`, and records their history.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class ClosureClients<Machine: ScriptedMachine>: @unchecked Sendable {
    enum Phase {
        case faults
        /// Nothing fails, so each call must end with its result.
        case healthy
        /// Also, only one closure runs, so its plain calls have nobody to wait for.
        case alone
    }

    /// What one run of a closure adds after its queries. It may use the transaction for other keyspaces.
    typealias Decision = (InteractiveTransaction, _ seen: [Observations]) async throws -> [Script]

    let cluster: SimulatedCluster
    let history: ScriptHistory
    var program: ClosureProgram
    var random: SeededRandom
    var phase: Phase = .faults
    var counts = Counts()
    private let keyspace: SimulatedKeyspace<Machine>
    private let clock: ScriptClock

    init(
        _ program: ClosureProgram, _ keyspace: SimulatedKeyspace<Machine>,
        _ cluster: SimulatedCluster, _ clock: ScriptClock
    ) {
        self.program = program
        self.keyspace = keyspace
        self.cluster = cluster
        self.clock = clock
        history = ScriptHistory(cluster, clock)
        random = SeededRandom(seed: cluster.seed, stream: 11_002)
    }

    var timeout: Duration { .seconds(phase == .faults ? 3 : 10) }

    /// The node from which to call; nil for the client outside the cluster.
    func drawNode() -> NodeID? { random.chance(400) ? nil : cluster.anyNode }

    func report(_ fault: String) {
        let features: String = program.features.map(\.rawValue).joined(separator: ", ")
        cluster.simulation.report((.linearizability, "closures with [\(features)]: \(fault)"))
    }

    /// Reports an error that neither a fault nor the call itself explains.
    func check(_ error: any Error, of call: String, allowing allowed: [KraftError.Code] = []) {
        let code: KraftError.Code? = (error as? KraftError)?.code
        cluster.simulation.note("\(call) fails: \(error)")
        if let code, allowed.contains(code) { return }
        if phase != .faults { return report("\(call) fails in a healthy cluster: \(error)") }
        if code == .badRequest { return report("\(call) fails: \(error)") }
        counts.count("errors under faults")
    }

    // MARK: Closures

    /// Runs a closure, and returns whether it has committed; nil if that is unknown. Only its last run
    /// enters the history, with its reads. Those must hold even if it throws or a command is refused.
    ///
    /// - Parameter allowed: The errors that `decide` may cause in a healthy cluster.
    @discardableResult
    func runClosure(
        _ name: String, on node: NodeID?, reading queries: [Script],
        allowing allowed: [KraftError.Code] = [], decide: Decision
    ) async -> Bool? {
        let caller: Keyspace<Machine> = keyspace.on(node)
        let start: UInt64 = clock.tick()
        let plainCallRuns: Int =
            program.has(.plainCalls) && (phase == .alone || random.chance(200)) ? 2 : 0
        var runs: Int = 0
        var seen: [Observations] = []
        var commands: [Script] = []
        defer { cluster.simulation.note("\(name) from \(start): \(queries): \(seen): \(commands)") }
        do {
            let replies: [Observations] = try await caller.transaction(timeout: timeout) {
                transaction in
                runs += 1
                if runs == 2 { counts.count("repeated closures") }
                commands = []
                seen = try await read(queries, in: transaction, by: caller)
                if runs <= plainCallRuns, let key = random.element(queries)?.key {
                    await makePlainCalls(on: key, from: node, isFirstRun: runs == 1)
                }
                commands = try await decide(transaction, seen)
                return try commands.map { try transaction.add($0, to: caller) }
            }.map { try $0.get() }
            history.record(
                .call(queries + commands), from: start,
                .answered(.replies(seen + replies), at: clock.tick()))
            counts.count(name)
            return true
        } catch {
            let failure: Script.Failure? = (error as? KraftError)?.refusal(as: Script.Failure.self)
            if failure != nil || error is Script.Failure {
                history.record(
                    .call(queries), from: start, .answered(.replies(seen), at: clock.tick()))
            }
            guard !(error is Script.Failure) else { return false }
            return fail(name, commands, from: start, with: error, allowing: allowed)
        }
    }

    private func read(
        _ queries: [Script], in transaction: InteractiveTransaction, by caller: Keyspace<Machine>
    ) async throws -> [Observations] {
        let answers = await queries.mapAtOnce(limit: random.pick(1, 10, 100)) {
            query -> Result<Observations, KraftError> in
            do throws(KraftError) {
                return .success(
                    try Machine.observations(in: await transaction.read(query, in: caller)))
            } catch { return .failure(error) }
        }
        return try answers.map { try $0.get() }
    }

    /// Runs inside a closure that has read this key. In the first run a rival writes it, so the closure runs
    /// again. The second run's stale read then meets the closure's own locks.
    private func makePlainCalls(on key: String, from node: NodeID?, isFirstRun: Bool) async {
        guard !isFirstRun else {
            return await runAsRival(
                [program.write(key)] + (random.chance(300) ? program.transfer() : []), on: node)
        }
        let start: Duration = cluster.now
        do {
            _ = try await keyspace.on(node).read(
                program.query(key), .bounded(.milliseconds(100)), timeout: timeout)
        } catch { check(error, of: "a stale read of \(key)") }
        counts.count("plain calls in repeated runs")
        // Cleaners abort an attempt whose locks are this old, which ends any wait for them.
        if phase == .alone, cluster.now - start > Duration(LockLine.leastLockAge) * 0.8 {
            report("a closure waits \(cluster.now - start) for its own lock on \(key)")
        }
    }

    // MARK: Plain calls

    /// Proposes one command, or runs a transaction with several.
    func run(_ commands: [Script], on node: NodeID?) async {
        let caller: Keyspace<Machine> = keyspace.on(node)
        let start: UInt64 = clock.tick()
        do {
            let replies: [Observations] =
                commands.count == 1
                ? [try await caller.propose(commands[0], timeout: timeout)]
                : try await caller.transaction(commands, timeout: timeout)
            history.record(
                .call(commands), from: start, .answered(.replies(replies), at: clock.tick()))
            cluster.simulation.note("commands from \(start): \(commands): \(replies)")
        } catch { _ = fail("\(commands)", commands, from: start, with: error, allowing: []) }
    }

    /// Like `run`, for a closure, which can't make such a call itself.
    func runAsRival(_ commands: [Script], on node: NodeID?) async {
        await Environment.spawn { [self] in await run(commands, on: node) }.value
    }

    /// Records how commands have failed. A `Script.Failure` tells which command it is from, so the dictionary
    /// checks that the first refusal wins. Returns nil if they may have taken effect, and otherwise false.
    private func fail(
        _ call: String, _ commands: [Script], from start: UInt64, with error: any Error,
        allowing allowed: [KraftError.Code]
    ) -> Bool? {
        if let error = error as? KraftError, let failure = error.refusal(as: Script.Failure.self) {
            history.record(
                .call(commands), from: start, .answered(.failure(failure), at: clock.tick()))
            counts.count("refusals")
            return false
        }
        check(error, of: call, allowing: allowed)
        guard (error as? KraftError)?.code == .outcomeUnknown else { return false }
        history.record(.call(commands), from: start, .open)
        return nil
    }

    /// Returns whether the key has a value; nil if the read fails.
    @discardableResult
    func read(_ key: String, on node: NodeID?) async -> Bool? {
        let query: Script = program.query(key)
        let start: UInt64 = clock.tick()
        do {
            let seen: Observations = try Machine.observations(
                in: await keyspace.on(node).read(query, timeout: timeout))
            history.record(
                .call([query]), from: start, .answered(.replies([seen]), at: clock.tick()))
            return seen.values != [-1]
        } catch {
            check(error, of: "a read of \(key)")
            return nil
        }
    }

    /// Returns all records; nil if that fails. Each group's answer is from one moment.
    @discardableResult
    private func scan(on node: NodeID?) async -> [String: Int]? {
        let caller: Keyspace<Machine> = keyspace.on(node)
        let script = Script(id: 0, key: nil, scans: true)
        let start: UInt64 = clock.tick()
        do {
            if !Machine.isOnDisk {
                _ = try await caller.scan(of: ScriptedValue.self, limit: 1_000, timeout: timeout)
            }
            var all: [String: Int] = [:]
            for answer in try await caller.readAll(script, timeout: timeout) {
                let seen: Observations = try Machine.observations(in: answer)
                history.record(
                    .call([script]), from: start, .answered(.replies([seen]), at: clock.tick()))
                all.merge(seen.scanned) { first, _ in first }
            }
            return all
        } catch {
            check(error, of: "a scan")
            return nil
        }
    }

    /// Checks the history once all calls have ended, and returns the records.
    func finish() async -> [String: Int]? {
        guard let all = await scan(on: nil) else { return nil }
        history.record(.end(all), [], at: clock.tick())
        if let fault = history.fault { report(fault) }
        return all
    }
}

extension SimulatedKeyspace {
    /// - Parameter node: Nil for the client outside the cluster.
    func on(_ node: NodeID?) -> Keyspace<Machine> {
        guard let node else { return onClient }
        return on(node)
    }
}

import KraftControl
import KraftDirectory

/// Connects the production call layer (routing, retries, transactions) to the engine of one
/// simulated process. It is the `CallHost`, as `NodeDriver` is in a real node, and provides timers,
/// workers and access to the replicas. A *server* here is a `LoopServer`: a part of that layer that
/// makes requests to the engine and gets their completions.
///
/// When the process ends, its calls end as they do in a node that shuts down, because the tasks
/// that wait for them live on.
///
/// `@unchecked Sendable`: a simulation has one thread.
final class SimulatedHost: CallHost, @unchecked Sendable {
    /// Sees a command that is proposed. What it returns is called when the proposal has ended.
    typealias Observer = (NodeID, GroupName, UnsafeRawBufferPointer) -> (() -> Void)?

    /// A token has this bit, then the number of its server, then 56 bits that the server chooses.
    private static let ownBit: RequestToken = 1 << 63
    private static let serverShift: UInt64 = 56

    /// How many timers may start while the oldest one is still pending. More are reported as
    /// runaway calls.
    private static let delayLimit = 100_000

    let simulation: Simulation<AnyMachine>
    let node: SimulatedNode<AnyMachine>
    var observer: Observer?
    /// By slot: whether `TransactionSweeper` should check the group for unfinished transactions.
    var isUnswept: [Bool] = []
    let journals: ChangeJournals = ChangeJournals()
    let views = ReplicaViews()
    var machines = MachineProviders()
    var problems = ProblemWatch()
    /// Started when the first SQL machine is opened.
    weak var migrator: Migrator?
    /// Why a state machine has refused the command that is being completed, if it has said so.
    private(set) var refusalReason: CommandRefusal?
    /// Whether the process is still opening its keyspaces.
    var isStarting: Bool = false
    var whenEnded: (() -> Void)?
    private let box: EngineBox
    private let tasks: SimulatedTasks
    private var servers: [any LoopServer] = []
    private var delays: ArraySlice<Delay> = []
    private var observed: [RequestToken: () -> Void] = [:]
    /// Set when the process has ended. The node's next process has another clock.
    private var lastClock: SimulatedClock?

    /// Nil if the node isn't running.
    init?(_ node: NodeID, in simulation: Simulation<AnyMachine>, _ tasks: SimulatedTasks) {
        self.node = simulation.nodes[simulation.position(of: node)]
        guard let box = self.node.box else { return nil }
        (self.simulation, self.box, self.tasks) = (simulation, box, tasks)
        self.node.host = self
        for slot in box.engine.slots { markUnswept(slot) }
    }

    // MARK: For the simulation

    /// Whether a request was made through a host, and not by the simulation itself.
    static func owns(_ token: RequestToken) -> Bool { token & ownBit != 0 }

    func markUnswept(_ slot: GroupSlot) {
        while isUnswept.count <= slot.rawValue { isUnswept.append(true) }
        isUnswept[slot.rawValue] = true
    }

    /// Passes the engine's completions, ready reads and messages to the servers.
    func perform(_ effects: borrowing Effects) {
        views.review(on: self)
        effects.replyBytes.bytes.withUnsafeBytes { bytes in
            for completion in effects.completions where SimulatedHost.owns(completion.token) {
                var reply = UnsafeRawBufferPointer(start: nil, count: 0)
                if case .done(_, let start, let count) = completion.outcome {
                    reply = UnsafeRawBufferPointer(rebasing: bytes[start..<start + count])
                }
                refusalReason = effects.refusalReasons[completion.token]
                observed.removeValue(forKey: completion.token)?()
                let (server, token) = server(of: completion.token)
                server.completed(token, completion.outcome, reply: reply)
            }
        }
        for ready in effects.readsReady where SimulatedHost.owns(ready.token) {
            let (server, token) = server(of: ready.token)
            server.readReady(token, ready.slot)
        }
        for (sender, message) in effects.serverMessages {
            for server in servers { server.received(message, from: sender) }
        }
        for notice in effects.notices {
            switch notice {
            case .leaderChanged(let slot, _, _): markUnswept(slot)
            case .peerDisconnected(let peer):
                for server in servers { server.disconnected(from: peer) }
            default: break
            }
        }
        for server in servers { server.turnEnds() }
    }

    func processEnded() {
        lastClock = node.clock
        views.closeAll()
        // End the servers in a later event, because one of them may be on the call stack.
        simulation.after(.zero, endServers)
    }

    func endServers() {
        whenEnded.take()?()
        for server in servers { server.end {} }
        (servers, delays, observed) = ([], [], [:])
    }

    /// Calls the engine, and schedules the execution of its effects. Nil if the process has ended.
    @discardableResult
    func changeIfRunning<Value>(_ body: (inout Engine, Instant) -> Value) -> Value? {
        guard lastClock == nil else { return nil }
        defer { simulation.touch(node) }
        return body(&box.engine, now)
    }

    private func server(of token: RequestToken) -> (any LoopServer, RequestToken) {
        let number = Int((token & ~SimulatedHost.ownBit) >> SimulatedHost.serverShift)
        return (servers[number], token & (1 << SimulatedHost.serverShift - 1))
    }

    // MARK: The loop

    /// An adapter is one event loop of a node. A simulated node has only the shared one, index 0.
    var adapterIndex: Int { 0 }
    var hasAdapters: Bool { false }
    var acceptsRequests: Bool { lastClock == nil }
    var isFenced: Bool { false }
    var now: Instant { (lastClock ?? node.clock).instant(at: simulation.time) }

    /// The simulated clock is never behind.
    func refreshClock() {}
    var clock: Instant { now }
    func randomNumber() -> UInt64 { tasks.randomNumber() }

    func add(_ server: any LoopServer) -> RequestToken {
        servers.append(server)
        return SimulatedHost.ownBit | UInt64(servers.count - 1) << SimulatedHost.serverShift
    }

    /// A paused process runs its jobs when it resumes.
    func run(after span: Nanoseconds, _ job: @escaping () -> Void) {
        simulation.after(span) { [self] in
            guard lastClock == nil, let end = node.pausedUntil else { return job() }
            run(after: Nanoseconds(end - min(end, simulation.time)), job)
        }
    }

    func execute(_ job: @escaping @Sendable () -> Void) -> Bool {
        if isStarting, SimulatedCluster.isTest {
            runWhenStarted(job)
        } else {
            run(after: pause, job)
        }
        return true
    }

    /// Time must pass for a task that keeps calling a process that has ended.
    private var pause: Nanoseconds { lastClock == nil ? .zero : .milliseconds(5) }

    private func runWhenStarted(_ job: @escaping () -> Void) {
        run(after: .milliseconds(2)) { [self] in
            if isStarting, lastClock == nil { runWhenStarted(job) } else { job() }
        }
    }

    /// Waits until the process runs a job.
    func turn(after span: Nanoseconds = .zero) async {
        await withUnsafeContinuation { run(after: max(span, pause), $0.resume) }
    }

    func beforeNextRound(_ job: @escaping () -> Void) { after(milliseconds: 0, job) }

    func after(milliseconds: UInt64, _ then: @escaping () -> Void) {
        let delay = Delay(then)
        while delays.first.map({ $0.body == nil }) == true { delays.removeFirst() }
        if delays.count == SimulatedHost.delayLimit {
            simulation.report((.liveness, "the calls of node \(node.id) multiply without a bound"))
        }
        delays.append(delay)
        // As on a real loop, the timer is up to two milliseconds late.
        run(after: Nanoseconds(milliseconds * 1_000_000 + randomNumber() % 2_000_000)) {
            delay.body.take()?()
        }
    }

    func endDelays() {
        while !delays.isEmpty { delays.removeFirst().body.take()?() }
    }

    func every(milliseconds: UInt64, _ body: @escaping () -> Void) -> any RepeatingTimer {
        let timer = Delay(body)
        repeatedly(timer, every: .milliseconds(milliseconds))
        return timer
    }

    private func repeatedly(_ timer: Delay, every span: Nanoseconds) {
        run(after: span) { [self] in
            guard lastClock == nil, let body = timer.body else { return timer.stop() }
            body()
            repeatedly(timer, every: span)
        }
    }

    func offload<Value: Sendable>(
        for box: MachineBox?, deadline: Instant, _ work: @escaping @Sendable () -> Value,
        then: @escaping (Result<Value, KraftError>) -> Void
    ) {
        run(after: Nanoseconds(randomNumber() % 5_000_000)) { [self] in
            let late = KraftError(.unavailable, "the query has waited too long for a worker")
            then(now < deadline ? .success(work()) : .failure(late))
        }
    }

    /// No simulated time passes during a query, so nothing can interrupt it.
    func offloadQuery<Value: Sendable>(
        for box: MachineBox?, deadline: Instant, isCancelled: @escaping @Sendable () -> Bool,
        _ work: @escaping @Sendable () -> Value, then: @escaping (Result<Value, KraftError>) -> Void
    ) {
        offload(for: box, deadline: deadline, work, then: then)
    }

    func trialRunner(for slot: GroupSlot) -> TrialRunner? { { $0() } }

    func persistIfLarge(_ slot: GroupSlot) -> Bool { true }

    // MARK: Replicas

    func inspect<Value>(_ body: (borrowing Engine) -> Value) -> Value { body(box.engine) }
    var format: FormatVersion { box.engine.format }

    func openReplica(at slot: GroupSlot) -> OpenReplica? {
        guard lastClock == nil, let replica = node.replica(at: slot), replica.isOpen,
            box.engine.slot(of: simulation.groupNames[replica.group]) == slot
        else { return nil }
        replica.machine.box.readiness =
            switch box.engine.summary(at: slot).state {
            case .recovering: .restoring
            case .unrestored: .broken
            default: .ready
            }
        return OpenReplica(
            name: box.engine.name(of: slot), box: replica.machine.box,
            leader: box.engine.leader(of: slot).node)
    }

    func cause(of outcome: Completion.Outcome, in group: GroupName) -> String? {
        if case .refused(.malformed, _) = outcome { return nil }
        let now = now
        return box.engine.slot(of: group).flatMap {
            box.engine.cause(of: outcome, in: $0, now: now)
        }
    }

    func propose(
        _ slot: GroupSlot, _ command: UnsafeRawBufferPointer, session: SessionTag?, route: Epoch,
        token: RequestToken, deadline: Instant
    ) {
        willPropose(command, slot, token: token)
        changeIfRunning { engine, now in
            guard let session else {
                return engine.propose(
                    slot, command, route: route, token: token, deadline: deadline, now: now)
            }
            engine.propose(
                slot, command, session: session, route: route, token: token, deadline: deadline,
                now: now)
        }
    }

    func propose(
        _ slot: GroupSlot, run: Engine.Run, route: Epoch, token: RequestToken, deadline: Instant
    ) {
        for position in run.indices {
            willPropose(
                run[position].bytes, slot, token: token + UInt64(position) << Engine.runTokenShift)
        }
        changeIfRunning {
            $0.propose(slot, run: run, route: route, token: token, deadline: deadline, now: $1)
        }
    }

    private func willPropose(
        _ command: UnsafeRawBufferPointer, _ slot: GroupSlot, token: RequestToken
    ) {
        simulation.trace(node, 50, TraceHash.of(command))
        observed[token] = observer?(node.id, box.engine.name(of: slot), command)
    }

    func read(
        _ slot: GroupSlot, _ freshness: ReadFreshness, route: Epoch?, token: RequestToken,
        deadline: Instant
    ) {
        changeIfRunning {
            $0.read(slot, freshness, route: route, token: token, deadline: deadline, now: $1)
        }
    }

    func changeSessions(
        _ slot: GroupSlot, _ change: SessionChange, token: RequestToken, deadline: Instant
    ) {
        changeIfRunning {
            $0.changeSessions(slot, change, token: token, deadline: deadline, now: $1)
        }
    }

    // MARK: Other nodes

    func isAlive(_ node: NodeID) -> Bool {
        box.engine.peerStatus(now: now).contains { $0.node == node && $0.isAlive }
    }

    var hasLivingPeer: Bool { peers.contains(where: \.isAlive) }

    func sendToServer(of node: NodeID, _ message: [UInt8]) -> Bool {
        changeIfRunning { engine, _ in message.withUnsafeBytes { engine.sendToServer(of: node, $0) }
        }
            == true
    }

    func countForward(to node: NodeID, _ answer: KeyspaceAnswer) {}
}

extension SimulatedHost: KeyspaceLog {
    func warn(_ warning: String, about keyspace: String) {
        simulation.note("node \(node.id) warns about \(keyspace): \(warning)")
    }

    func inform(_ message: String, about keyspace: String) {
        simulation.detail("node \(node.id) says about \(keyspace): \(message)")
    }
}

/// What a timer is to do; nil once it has fired for the last time.
private final class Delay: RepeatingTimer {
    var body: (() -> Void)?

    init(_ body: @escaping () -> Void) { self.body = body }

    func stop() { body = nil }
}

import KraftDirectory
import KraftLoop
import Synchronization

extension LoopTimer: RepeatingTimer {}

/// Gives the routing layer for keyspaces (`KraftCalls`) its engine, timers, random numbers and
/// worker threads.
///
/// That layer does no I/O of its own, so that the simulator can run it with another `CallHost`. Its
/// requests come from the loop itself. Their tokens carry `localBit`, so their completions go back
/// to a server on the loop instead of to a suspended task.
extension NodeDriver: CallHost {
    package var hasAdapters: Bool { groupAdapters != nil }
    package var hasLivingPeer: Bool { peersSeen.values.contains { $0.isAlive } }
    package var format: FormatVersion { engine.format }
    package var clock: Instant { .loopClock }

    package func randomNumber() -> UInt64 {
        loop.isOnLoop ? randomNumbers.next() : .random(in: 1...(.max))
    }
    package func execute(_ job: @escaping @Sendable () -> Void) -> Bool { loop.execute(job) }

    package func after(milliseconds: UInt64, _ then: @escaping () -> Void) {
        delays.add(milliseconds, then: then)
    }

    package func beforeNextRound(_ job: @escaping () -> Void) {
        noteInput()
        roundJobs.append(job)
    }

    package func endDelays() { delays.fireAll() }

    package func every(milliseconds: UInt64, _ body: @escaping () -> Void) -> any RepeatingTimer {
        LoopTimer(loop, everyMilliseconds: milliseconds, body)
    }

    package func inspect<Value>(_ body: (borrowing Engine) -> Value) -> Value { body(engine) }

    package func openReplica(at slot: GroupSlot) -> OpenReplica? {
        guard slot.rawValue < groups.count, let group = groups[slot.rawValue] else { return nil }
        return OpenReplica(name: group.name, box: group.box, leader: group.leader)
    }

    package func propose(
        _ slot: GroupSlot, _ command: UnsafeRawBufferPointer, session: SessionTag?, route: Epoch,
        token: RequestToken, deadline: Instant
    ) {
        noteInput()
        let token = token | NodeDriver.localBit
        if let session {
            engine.propose(
                slot, command, session: session, route: route, token: token, deadline: deadline,
                now: now)
        } else {
            engine.propose(slot, command, route: route, token: token, deadline: deadline, now: now)
        }
    }

    package func propose(
        _ slot: GroupSlot, run: Engine.Run, route: Epoch, token: RequestToken, deadline: Instant
    ) {
        noteInput()
        engine.propose(
            slot, run: run, route: route, token: token | NodeDriver.localBit, deadline: deadline,
            now: now)
    }

    package func changeSessions(
        _ slot: GroupSlot, _ change: SessionChange, token: RequestToken, deadline: Instant
    ) {
        noteInput()
        engine.changeSessions(
            slot, change, token: token | NodeDriver.localBit, deadline: deadline, now: now)
    }

    package func countForward(to node: NodeID, _ answer: KeyspaceAnswer) {
        countForward(to: node, hasFailed: ![.ok, .clientError].contains(answer.ending))
    }

    package func trialRunner(for slot: GroupSlot) -> TrialRunner? {
        guard let record = traps.recordForTrial(of: inspect { $0.id(of: slot) }) else { return nil }
        return { record.watch($0) }
    }

    /// Runs a slow query on another thread, and then calls `then` on the loop. If the state machine
    /// in `box` has its own worker, the query runs there. Otherwise it runs on the shared pool.
    package func offload<Value: Sendable>(
        for box: MachineBox?, deadline: Instant, _ work: @escaping @Sendable () -> Value,
        then: @escaping (Result<Value, KraftError>) -> Void
    ) {
        let call = OffloadedCall(then)
        call.deadline = deadline
        if deadline != .never { watchDeadline(of: call) }
        guard let box, let worker = box.worker else {
            let isTaken = Workers.queries.run { [loop] in
                call.isOnPool.store(true, ordering: .relaxed)
                let late = KraftError(.unavailable, "the query has waited too long for a worker")
                let result = Instant.loopClock < deadline ? Result.success(work()) : .failure(late)
                loop.execute { call.end(result) }
            }
            if !isTaken { call.fail(.tooManySlowQueries(nil)) }
            return
        }
        worker.read(box) { () -> Result<Value, KraftError> in
            Instant.loopClock < deadline ? .success(work()) : .failure(.lateQuery(nil))
        } then: { [loop] result in
            loop.execute { call.end(result.flatMap { $0 }) }
        }
    }

    package func offloadQuery<Value: Sendable>(
        for box: MachineBox?, deadline: Instant, isCancelled: @escaping @Sendable () -> Bool,
        _ work: @escaping @Sendable () -> Value, then: @escaping (Result<Value, KraftError>) -> Void
    ) {
        guard let box, let worker = box.worker else {
            return offload(for: box, deadline: deadline, work, then: then)
        }
        let call = OffloadedCall(then)
        call.deadline = deadline
        if deadline != .never { watchDeadline(of: call) }
        worker.query(box, deadline: deadline, isCancelled: isCancelled, work) { [loop] result in
            loop.execute { call.end(result) }
        }
    }
}

extension NodeDriver: AdapterHost {
    package var stuckWorkers: [StuckWorker] { states.stuckWorkers(at: now) }
    package var dialFailures: [DialFailure] { dials.failures(at: now) }

    package func change<Value>(_ body: (inout Engine, Instant) throws(KraftError) -> Value)
        throws(KraftError) -> Value
    {
        noteInput()
        return try body(&engine, now)
    }

    package func opened(_ group: GroupName) -> OpenedGroup? { registry.find(group) }
    package func stateSize(of slot: GroupSlot) -> StateSize? { readyBox(of: slot)?.size }

    package func recall(only slots: [GroupSlot]?) -> (
        problems: ProblemWatch, history: [NodeBulletin.Sample], events: [NodeBulletin.Event]
    ) {
        watch(only: slots)
        return (watching.problems, watching.history.samples, hub.recent.all)
    }
}

/// Tracks work that runs on another thread, so that the work ends exactly once: with its result, or
/// at its deadline.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
private final class OffloadedCall<Value>: Call, @unchecked Sendable {
    private var then: ((Result<Value, KraftError>) -> Void)?
    /// Set once the shared pool has begun the work, which then ends only with its result.
    let isOnPool = Atomic(false)

    init(_ then: @escaping (Result<Value, KraftError>) -> Void) {
        self.then = then
        super.init(group: nil)
    }

    func end(_ result: Result<Value, KraftError>) { then.take()?(result) }

    override var hasEnded: Bool { then == nil || isOnPool.load(ordering: .relaxed) }
    override func fail(_ error: KraftError) { if !hasEnded { end(.failure(error)) } }
    override func abandon() { fail(.notRunning()) }
}

extension KeyspaceAnswer {
    var ending: RequestEnding {
        guard case .failed(let code, _, _) = self else { return .ok }
        return RequestEnding(KraftError.Code(rawValue: code))
    }
}

import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftRedis

/// Executes the calls of a `RedisServerStream` on a simulated node. It stands in for the Redis port's
/// connection, which needs a socket, and retries after locks and stale routes in the same way.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class SimulatedRedisConnection: @unchecked Sendable {
    private static let timeout: Nanoseconds = .seconds(1)

    private let keyspace: LoopKeyspace
    private let now: () -> Nanoseconds
    private var stream = RedisServerStream()
    private var client: UnsafeContinuation<[UInt8], Never>?
    /// When the current run began, and the version of the routing then.
    private var runStart: Nanoseconds = .zero
    private var routing: Epoch?

    init(_ keyspace: LoopKeyspace, ordersAcrossGroups: Bool, now: @escaping () -> Nanoseconds) {
        self.keyspace = keyspace
        self.now = now
        stream.ordersAcrossGroups = ordersAcrossGroups
    }

    /// Sends a pipeline, and waits for all its answers.
    func answers(to commands: [UInt8]) async -> [UInt8] {
        commands.withUnsafeBytes { stream.receive($0) }
        return await withUnsafeContinuation {
            client = $0
            advanceSoon()
        }
    }

    private var hasTimeLeft: Bool { now().rawValue - runStart.rawValue < Self.timeout.rawValue }

    /// A call may end while it is being started, so the next run waits for a later job of the loop.
    private func advanceSoon() { keyspace.execute { [self] in advance() } }

    private func advance() {
        guard client != nil, !stream.isRunning else { return }
        let router = keyspace.router
        let hasBegun: Bool = stream.next(
            route: { router.ownerIndex($0) }, groups: { nil },
            facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        guard hasBegun else {
            let output: [UInt8] = stream.output
            stream.output = []
            client.take()?.resume(returning: output)
            return
        }
        routing = router.version
        if !stream.keepsDeadline { runStart = now() }
        for call in stream.calls.indices { start(call) }
        advanceSoon()
    }

    private func start(_ call: Int, waitsForLocks: Bool = false) {
        if let transaction = stream.calls[call].transaction {
            return keyspace.perform(transaction, timeout: Self.timeout) { [self] outcome in
                switch outcome {
                case .committed(let replies): stream.complete(transaction: replies)
                case .refused: stream.refuseTransaction()
                case .failed(let error): fail(call, error)
                }
                advanceSoon()
            }
        }
        let router = keyspace.router
        let group: Int? =
            router.version == routing
            ? stream.calls[call].group : stream.group(ofCall: call) { router.ownerIndex($0) }
        guard let group else { return stream.reroute(call: call) }
        let route = Route(group: router.owners[group].group, epoch: router.owners[group].epoch)
        let job = ClosureCall { [self] outcome in
            ended(call, outcome)
            advanceSoon()
        }
        job.waitsForLocks = waitsForLocks || stream.calls[call].isSingle
        let payload: [UInt8] = stream.calls[call].payload
        if stream.kind == .reads {
            job.attempt.payload = [StoreQuery.reads.rawValue] + payload
            let consistency: ReadConsistency = stream.allowsLocalReads ? .local : .lease
            keyspace.read(route, place: group, consistency, timeout: Self.timeout, job)
        } else {
            keyspace.propose(
                payload, to: route, place: group, in: .pooledIfForwarded, timeout: Self.timeout, job
            )
        }
    }

    private func ended(_ call: Int, _ outcome: ClosureCall.Outcome) {
        let locked: String = "ERR unavailable a transaction has locked the key for too long"
        switch outcome {
        case .success(let answer) where KeyValueStore.isLocked(reply: answer.reply):
            guard hasTimeLeft else { return stream.fail(call: call, locked) }
            start(call, waitsForLocks: !stream.divide(call: call))
        case .success(let answer):
            if stream.complete(call: call, reply: answer.reply) { start(call) }
        case .failure(let error) where error.isOfLock:
            if stream.divide(call: call) || stream.fail(commandOf: call, locked) { start(call) }
        case .failure(let error) where error.code == .staleRoute && hasTimeLeft:
            let isWaiting: Bool = keyspace.after(.milliseconds(5)) { [self] in
                start(call)
                advanceSoon()
            }
            if !isWaiting { fail(call, error) }
        case .failure(let error): fail(call, error)
        }
    }

    private func fail(_ call: Int, _ error: KraftError) {
        let isUnknown: Bool = error.code == .outcomeUnknown && stream.mayChangeKeys
        let code: String = isUnknown ? "UNKNOWNOUTCOME" : "ERR \(error.code)"
        stream.fail(call: call, "\(code) \(error.message)")
    }
}

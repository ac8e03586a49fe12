import KraftKeyValue
import KraftMultiRaft
import KraftRedis
import KraftRouting
import KraftServer

/// Serves the key-value store to Redis clients. The port accepts connections, routes their commands
/// to the groups that own the keys, and bounds the memory that all clients use together.
///
/// The port runs on the node's own event loop, so a command reaches its group without a change of
/// thread. All commands that arrive in one turn (iteration) of the loop are proposed together, and
/// each connection gets its answers with one system call. A command goes this way:
///
/// 1. A `RedisConnection` passes the received bytes to its `RedisServerStream`. The stream parses
///    them and batches the commands into a run, which has one call for each group.
/// 2. The connection starts each call with `start`: a proposal for writes, a read for reads.
///    Commands that must be atomic across groups use a transaction instead.
/// 3. A `RedisJob` reports the result of each call. When all calls have ended, the stream writes
///    the answers in the order of the commands.
/// 4. The connection asks for a flush with `touch`, and `turnEnds` flushes all such connections.
///
/// A call that meets a stale route or a lock has had no effect, so the connection retries it until
/// the command's `timeout`. A write whose outcome is unknown is answered with `UNKNOWNOUTCOME`.
///
/// Clients may send faster than they read, so `input` and `answers` bound their memory.
/// A client that stops reading, or never sends a command while the port is full, is disconnected.
final class RedisPort: PortHandler {
    /// How long a command may take. Clients give up after 3 to 5 seconds and send it again, and
    /// then an `INCR` could take effect twice without any error.
    var timeout: Nanoseconds { Nanoseconds(2_000_000_000 + 2 * extraTime.rawValue) }
    /// The shortest timeout of an attempt, even if it begins just before `timeout` is over. With
    /// less time, the attempt's outcome would often be unknown.
    var attemptTimeout: Nanoseconds { Nanoseconds(500_000_000 + extraTime.rawValue) }
    /// A client that reads nothing of its answers for this long is disconnected. Idle clients may
    /// stay.
    static let stuckLimitNanoseconds: UInt64 = 75_000_000_000
    /// Replaces `stuckLimitNanoseconds` while other clients wait for memory for their answers.
    static let crowdedStuckLimitNanoseconds: UInt64 = 5_000_000_000
    /// While the port is full, clients that have sent no command this long after connecting are
    /// disconnected, to make room for new ones.
    static let silenceLimitNanoseconds: UInt64 = 1_000_000_000
    /// The delay before a call is retried whose keys have moved, or whose routing isn't known yet.
    static let pauseMilliseconds: UInt64 = 5
    /// After a pipeline's transaction has failed, connections share none for this long. So a lost
    /// group or a stuck lock doesn't keep holding up the clients that don't need it.
    private static let batchPauseNanoseconds: UInt64 = 5_000_000_000
    /// The server waits two seconds for a port that stops. This leaves the last command time to end.
    private static let lastCommandsNanoseconds: UInt64 = 1_500_000_000
    /// Commands on all keys refresh the routing if it is older than this.
    private static let routingAgeNanoseconds: UInt64 = 100_000_000
    /// How stale the state may be that a client with `READONLY` scans.
    private static let stalenessLimit = Duration.seconds(3_600)
    /// Further clients get an error. The server's remaining connections are kept for sending it.
    private static let clientLimit = KraftServer.connectionLimit * 15 / 16

    let loop: ServicePort
    let node: NodeID
    let store: StoreKeyspace
    let interpreter: LuaInterpreter
    let order: KeyValueService.RedisOrder
    var turns = ScriptTurns()
    /// Its members keep their connections alive, and so the port.
    private(set) lazy var batcher: TransactionBatcher = TransactionBatcher(
        now: { [loop] in loop.now },
        execute: { [unowned self] in perform($0, then: $1) },
        after: { [unowned self] in keyspace?.after($0, $1) == true })
    private var contention: Contention = Contention()
    /// When pipelines may share transactions again.
    private var batchesFrom: UInt64 = 0
    /// Unchecked: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) var traffic = (commands: 0, receivedBytes: 0, sentBytes: 0)
    private var refusedCount = 0
    /// A connection is at the index that its `tableIndex` names. The nil entries are exactly those
    /// in `freeIndexes`.
    ///
    /// Exclusivity is unchecked, as for `touched` and `turnRouter`: accesses can't overlap, and
    /// each request makes several.
    @exclusivity(unchecked) private var connections: [RedisConnection?] = []
    private var freeIndexes: [Int] = []
    /// The connections to flush at the end of this turn, each at most once.
    @exclusivity(unchecked) private var touched: [RedisConnection] = []
    /// The routing for this turn, if it was needed.
    @exclusivity(unchecked) private var turnRouter: SharedRouter?
    /// Caches `store.current`, which is slower and which each request needs several times.
    @exclusivity(unchecked) private var knownKeyspace: LoopKeyspace?
    /// The groups that had keys at this version of the routing.
    private var knownGroups: (routing: Epoch, groups: RedisGroups)?
    private var learnedAt: UInt64 = 0
    /// Set once the node stops. Until this time, the commands that it has read are still started.
    @exclusivity(unchecked) private var closesAt: UInt64?
    /// The budget for commands queued after `MULTI`, long incomplete commands and long pipelines.
    /// Clients may hold their share while they are idle for hours.
    let input: MemoryBudget
    let answers: AnswerQueue
    /// The time that slow links and disks add to a timeout, and when it was last computed.
    @exclusivity(unchecked) private var extra: (time: Nanoseconds, at: UInt64) = (.zero, 0)
    /// The number of connections so far.
    private var acceptedCount: Int64 = 0
    private let openedAt: UInt64
    private var serving = ServingWatch()

    init(
        _ loop: ServicePort, node: NodeID, _ store: StoreKeyspace, order: KeyValueService.RedisOrder
    ) {
        self.order = order
        (self.loop, self.node, self.store, openedAt) = (loop, node, store, loop.now)
        input = MemoryBudget(limitBytes: loop.bufferLimitBytes)
        answers = AnswerQueue(limitBytes: loop.bufferLimitBytes)
        interpreter = LuaInterpreter(memoryLimitBytes: min(32 << 20, loop.bufferLimitBytes / 2))
        loop.observer = { [weak self] in self?.observe($0, isLeaving: $1) }
    }

    // MARK: Connections

    func accept(_ socket: PortSocket) -> any PortClient {
        let index = freeIndexes.popLast() ?? connections.count
        if index == connections.count { connections.append(nil) }
        acceptedCount += 1
        let connection = RedisConnection(self, socket, tableIndex: index, number: acceptedCount)
        connections[index] = connection
        if connectionCount > RedisPort.clientLimit, !makeRoom() {
            refusedCount += 1
            connection.refuse()
        }
        return connection
    }

    private var connectionCount: Int { connections.count - freeIndexes.count }

    /// While more received bytes of a client than this wait to be handled, reading pauses. With
    /// many clients, each has less.
    var inputLimitBytes: Int {
        min(1 << 20, max(64 << 10, input.limitBytes / max(1, connectionCount)))
    }

    func remove(_ connection: RedisConnection) {
        guard connections[connection.tableIndex] === connection else { return }
        connections[connection.tableIndex] = nil
        freeIndexes.append(connection.tableIndex)
    }

    /// Disconnects a client that never sent a command. False if there is none.
    private func makeRoom() -> Bool {
        let silent = connections.first { $0?.isSilent(now: loop.now) == true }
        silent??.close()
        return silent != nil
    }

    /// Disconnects stuck clients, and silent ones if new clients wait. Returns whether any
    /// connections remain.
    func sweep() -> Bool {
        for connection in connections { connection?.closeIfStuck(now: loop.now) }
        if loop.hasWaiting {
            for connection in connections where connection?.isSilent(now: loop.now) == true {
                connection?.close()
            }
        }
        return connectionCount > 0
    }

    /// Schedules a flush of the connection for the end of this turn.
    func touch(_ connection: RedisConnection) {
        guard !connection.isTouched else { return }
        connection.isTouched = true
        touched.append(connection)
    }

    // MARK: Sending clients away

    /// The error that sends clients and load balancers to another node; nil if they can stay.
    var loadingError: String? {
        switch serving.refusal {
        case .leaderless: "LOADING node \(node) can't reach any leader; use another node"
        case .leaving: "LOADING node \(node) is leaving the cluster; use another node"
        case .left: "LOADING node \(node) has left the cluster; use another node"
        case .serving, nil: nil
        }
    }

    /// Whether a command that fails has probably failed because of this node.
    var servesNothing: Bool { serving.refusal == .leaderless || serving.refusal == .left }

    private func observe(_ node: Readiness.Observation, isLeaving: Bool) {
        let servesKeys: Bool =
            keyspace.map { keyspace in
                let router: KraftRouting.Router = keyspace.router
                let names = router.holders.lazy.map { router.owners[$0].group }
                return node.serves(anyOf: names, isHeld: keyspace.holds)
            } ?? false
        let condition: ServingWatch.Condition =
            node.hasLeft ? .left : isLeaving ? .leaving : servesKeys ? .serving : .leaderless
        let before: ServingWatch.Condition? = serving.refusal
        let dismisses: Bool = serving.observe(condition, at: Instant(nanoseconds: loop.now))
        guard dismisses || serving.refusal != before else { return }
        let error: String? = loadingError
        for case let connection? in connections {
            connection.stream.loadingError = error
            // Local reads need no leader.
            if dismisses, condition != .leaderless || !connection.stream.isReadOnly {
                connection.dismiss()
            }
        }
    }

    // MARK: Requests

    private var extraTime: Nanoseconds {
        if extra.at != loop.now { extra = (keyspace?.extended(.zero) ?? .zero, loop.now) }
        return extra.time
    }

    /// A box, so that routing a key doesn't retain each of the router's tables.
    private final class SharedRouter {
        let value: KraftRouting.Router

        init(_ value: KraftRouting.Router) { self.value = value }

        /// Inlined, this would copy the router for each key.
        @inline(never)
        func ownerIndex(_ key: UnsafeRawBufferPointer) -> Int? { value.ownerIndex(key) }
    }

    /// Nil if this node doesn't know the routing yet.
    private var router: SharedRouter? {
        if turnRouter == nil { turnRouter = keyspace.map { SharedRouter($0.router) } }
        return turnRouter
    }

    /// The index of a key's group in the routing.
    func group(of key: UnsafeRawBufferPointer) -> Int? { router?.ownerIndex(key) }

    /// The groups that have keys, after refreshing an old routing. Call this only while the run is
    /// empty, because a refresh may renumber all groups.
    func newestGroups() -> RedisGroups? {
        // Each `SCAN` of an iteration may come through another node. The iteration would restart
        // whenever one of these nodes doesn't know yet that keys have moved.
        if loop.now - learnedAt > RedisPort.routingAgeNanoseconds {
            learnedAt = loop.now
            store.current?.learn()
            turnRouter = nil
        }
        return groups
    }

    /// The groups that have keys; nil if this node doesn't know the routing yet.
    private var groups: RedisGroups? {
        guard let router = router?.value else { return nil }
        if let knownGroups, knownGroups.routing == router.version { return knownGroups.groups }
        let numbers = router.holders
        var hash = StableHash()
        for number in numbers {
            hash.combine(router.owners[number].group.string)
            hash.combine(router.owners[number].epoch.rawValue)
        }
        let groups = RedisGroups(numbers: numbers, mark: hash.value)
        knownGroups = (router.version, groups)
        return groups
    }

    /// Whether the routing may still be unknown only because the node has just started.
    var mayLearnRouting: Bool {
        loop.isServing && loop.now - openedAt < timeout.rawValue
    }
    /// The version of the routing. The groups keep their numbers while it stays the same.
    var routing: Epoch? { router?.value.version }

    /// Nil if this node doesn't know the routing yet.
    var keyspace: LoopKeyspace? {
        if knownKeyspace == nil { knownKeyspace = store.current }
        return knownKeyspace
    }

    /// Starts a call to the group with this number, and reports the result to `job`. Returns false
    /// if there is no such group.
    func start(
        _ call: RedisServerStream.Request, _ kind: RedisRun.Kind, in group: Int, isLocal: Bool,
        timeout: Nanoseconds, _ job: RedisJob
    ) -> Bool {
        guard let keyspace, let owners = router?.value.owners, owners.indices.contains(group) else {
            return false
        }
        let route = Route(group: owners[group].group, epoch: owners[group].epoch)
        (job.needsLeader, job.keepsRetrying) = (false, false)
        guard kind == .reads else {
            keyspace.propose(
                call.commands, to: route, place: group, in: .pooledIfForwarded, timeout: timeout,
                job
            )
            return true
        }
        if !call.isForLeader, let evictor = store.evictor, !call.commands.isEmpty {
            evictor.note(reads: call.commands, in: route)
        }
        var consistency: ReadConsistency = isLocal ? .local : .lease
        if call.isForLeader, isLocal, keyspace.holds(route.group) {
            // A step of a scan, for a `READONLY` client. A bounded read instead of a local one lets
            // other clients run between the steps.
            consistency = .bounded(RedisPort.stalenessLimit)
        } else if call.isForLeader {
            // A step of a scan goes to the leader. It is retried during an election, so that one
            // group can't fail a scan of many groups.
            (consistency, job.needsLeader, job.keepsRetrying) = (.lease, true, true)
        }
        keyspace.read(route, place: group, consistency, timeout: timeout, job)
        return true
    }

    /// Starts a transaction. The keyspace must be known.
    func perform(
        _ request: TransactionBatcher.Request, then: @escaping TransactionBatcher.Completion
    ) {
        keyspace?.perform(
            request.transaction, in: nil, timeout: max(request.timeout, attemptTimeout),
            isContended: request.isContended || contention.queuesNext(),
            whenLocked: { [self] in contention.noteLock() },
            describedBy: { [name = request.name] in name }, then: then)
    }

    /// Whether a transaction's keys are in several groups. Otherwise it locks nothing.
    func spansGroups(_ transaction: Transaction) -> Bool {
        func owner(_ key: KeyBytes) -> Int? { key.bytes.withUnsafeBytes { group(of: $0) } }
        let first: Int? = (transaction.steps.first?.key ?? transaction.conditions.first?.key)
            .flatMap(owner)
        return transaction.steps.contains { owner($0.key) != first }
            || transaction.conditions.contains { owner($0.key) != first }
    }

    var isBatching: Bool { loop.now >= batchesFrom }

    func pauseBatching() { batchesFrom = loop.now + RedisPort.batchPauseNanoseconds }

    /// The Redis error for a failed request. Only a write can have an unknown outcome.
    static func text(_ error: KraftError, isWrite: Bool) -> String {
        // What Redis says while keys move. Clients of a cluster try again by themselves.
        if error.code == .staleRoute { return "TRYAGAIN the key's group was split" }
        if error.code == .full {
            return "OOM command not allowed when used memory > 'maxmemory': \(error.message)"
        }
        guard error.code == .outcomeUnknown, isWrite else {
            return "ERR \(error.code) \(error.message)"
        }
        return "UNKNOWNOUTCOME \(error.message)"
    }

    /// The server's statistics and settings, for `INFO`, `CONFIG GET` and similar commands.
    func facts(for connection: RedisConnection) -> RedisFacts {
        var facts = RedisFacts(
            time: loop.clusterTime, wallTime: loop.wallTime, connection: connection.number,
            connectionCount: connectionCount,
            information: [
                ("kraft_node", "\(node)"), ("kraft_groups", "\(groups?.numbers.count ?? 0)"),
            ])
        facts.uptimeSeconds = Int((loop.now - openedAt) / 1_000_000_000)
        // Some clients send nothing while a server is loading, and a draining node still serves.
        facts.isLoading = servesNothing
        facts.connectionLimit = RedisPort.clientLimit
        (facts.acceptedCount, facts.refusedCount) = (Int(acceptedCount), refusedCount)
        (facts.counts.commands, facts.receivedBytes, facts.sentBytes) = traffic
        facts.counts.hits = store.counts.hits.load(ordering: .relaxed)
        facts.counts.misses = store.counts.misses.load(ordering: .relaxed)
        facts.evictedCount = store.counts.evictions.load(ordering: .relaxed)
        facts.client = { connection.client }
        facts.otherClients = { self.connections.compactMap { $0?.client(seenBy: connection) } }
        facts.slowLog.entries = { [loop] in loop.slowRequests.entries.map(RedisPort.slowEntry) }
        facts.slowLog.reset = loop.slowRequests.removeAll
        if let memory = loop.memory {
            facts.memory = (memory.dataBytes, memory.residentBytes, memory.dataLimitBytes)
            facts.evicts = memory.evicts
        }
        return facts
    }

    private static func slowEntry(_ entry: SlowRequests.Entry) -> RedisSlowLog.Entry {
        let report: CallReport = entry.report
        let words: [String?] = [
            report.request ?? report.operation, report.group.map { "group=\($0)" },
            "outcome=\(report.failure?.rawValue ?? "ok")",
            report.remote.isNone ? nil : "remote_node=\(report.remote)",
        ]
        return (
            entry.number, entry.unixMilliseconds / 1_000, report.duration.rawValue / 1_000,
            words.compactMap(\.self) + report.phases.milliseconds.map { "\($0)=\($1)ms" }
        )
    }

    // MARK: Turns, and the end

    func turnEnds() {
        repeat {
            let batch = touched
            touched.removeAll(keepingCapacity: true)
            for connection in batch { connection.flush() }
            if answers.isContended { admitWaiting() }
        } while !touched.isEmpty
        turnRouter = nil
    }

    private func admitWaiting() {
        while let (client, byteCount) = answers.admitNext() {
            connections.first { $0?.number == client }??.resumeWaitingCalls(reserving: byteCount)
        }
    }

    /// Disconnects clients that don't read, to free the memory of their answers for waiting
    /// clients.
    func closeStalledClients() {
        for connection in connections { connection?.closeIfStalled(now: loop.now) }
    }

    var isStopping: Bool { closesAt != nil }
    var startsCommands: Bool { closesAt.map { loop.now < $0 && loop.isServing } ?? true }

    func stop() {
        closesAt = loop.now + RedisPort.lastCommandsNanoseconds
        for connection in connections where connection?.isOwing == false { connection?.close() }
    }

    /// Whether any client still waits for an answer.
    var isOwing: Bool { connections.contains { $0?.isOwing == true } }
}

import KraftLoop
import ServiceLifecycle
import Synchronization

/// One node with many named Raft groups. They share one event loop, one log and one connection per
/// peer, or several of each (`KraftConfiguration.adapters`).
///
/// Each group replicates one `StateMachine` and elects its own leader. Because the groups share the
/// log and the connections, one disk sync and one socket write serve many groups at a time. A
/// program can use the node at three levels:
///
/// - `createGroup` returns a `Group`, which proposes commands to one Raft group and reads from it.
/// - `keyspace` returns a `Keyspace`, which divides keys among several groups and routes each
///   request to the group that owns its key.
/// - `cluster` manages nodes, replicas and splits. With automatic placement, a Raft group called
///   the directory records which groups exist and which keys they own, much as PD does in TiKV.
///
/// This object may be used from any thread. A request goes through a queue to the event loop of its
/// group. The loop appends a command to the log and replicates it. Once the command is committed
/// and applied, the caller resumes with the state machine's reply. An event loop with its log and
/// its connections is called an adapter. Every node has one shared adapter, and may have dedicated
/// adapters besides.
///
/// Open the node with `run` (as a service) or with `start` and `shutdown`. New, restarted and
/// joining nodes are opened in the same way: what is on disk takes precedence over the
/// configuration. A started node must be shut down; releasing the object doesn't stop it.
///
/// Methods that need the running node, such as `createGroup`, wait until it has started. A service
/// that uses them can therefore be in the same `ServiceGroup` and start at the same time.
///
/// <!-- snippet: let configuration: KraftConfiguration -->
/// ```swift
/// let kraft = try KraftMultiRaft(configuration)
/// try await kraft.start()
/// let visits = try await kraft.createGroup("visits") { Tally() }
/// print(try await visits.propose(1))
/// await kraft.shutdown()
/// ```
public final class KraftMultiRaft: KraftClusterNode, Service, Sendable {
    /// While the node starts or stops, the state holds the callers that wait for that to end.
    enum Lifecycle {
        case idle
        case starting([UnsafeContinuation<Void, Never>])
        case running(RunningNode)
        case stopping([UnsafeContinuation<Void, Never>])
        case stopped
    }

    package let configuration: KraftConfiguration
    let hub = EventHub()
    package let control: NodeControl
    package let keyspaces: Keyspaces
    let clientPort: Mutex<ClientPort?> = Mutex(nil)
    let lifecycle = Mutex(Lifecycle.idle)
    private let startWaiters = StartWaiters()
    /// Raised when a log's disk fails. Kept after shutdown; nil before the first start.
    private let logFailure = Mutex<LogFailureFlag?>(nil)
    /// This object while it runs. Its keyspaces need it, and may be all that the program keeps.
    private let retained: Mutex<KraftMultiRaft?> = Mutex(nil)

    /// Checks the configuration, without side effects.
    ///
    /// - Parameter configuration: The node's identity, data folder, addresses and limits.
    /// - Throws: `configuration` if a setting is invalid.
    public init(_ configuration: KraftConfiguration) throws(KraftError) {
        try configuration.validate()
        var configuration = configuration
        configuration.logger = configuration.logger.withoutWaiting
        control = NodeControl(configuration.control)
        if let directory = control.directoryProvider {
            configuration.machines = configuration.machines.map(directory.or) ?? directory
        }
        (self.configuration, keyspaces) = (configuration, control.keyspaces)
        control.belong(to: self)
    }

    /// Starts the node, serves until graceful shutdown or cancellation, and shuts the node down.
    ///
    /// - Throws: The errors of `start`, and `storage` if the node fenced itself because its disk
    ///   failed.
    public func run() async throws {
        try await start()
        let logFailure = logFailure.withLock { $0 }
        let (stop, stopper) = AsyncStream<Never>.makeStream()
        await withTaskCancellationOrGracefulShutdownHandler {
            await withTaskGroup { group in
                group.addTask { for await _ in stop {} }
                if let logFailure { group.addTask { for await _ in logFailure.untilUp {} } }
                await group.next()
                group.cancelAll()
            }
        } onCancelOrGracefulShutdown: {
            stopper.finish()
        }
        await shutdown()
        if isFenced {
            throw KraftError(.storage, "the node fenced itself because its disk failed")
        }
    }

    /// Locks the data folder, recovers from it and listens for peers. Does nothing if the node is
    /// running.
    ///
    /// - Throws: `conflict` if the folder is in use or belongs to another node or cluster;
    ///   `storage` if its content can't be trusted; `configuration` if the node can't listen on the
    ///   address, or a port beyond loopback is unprotected; `unavailable` after `shutdown`.
    public func start() async throws(KraftError) {
        guard try await enterStart() else { return }
        let result: Result<RunningNode, KraftError>
        do throws(KraftError) {
            try configuration.checkProtection()
            result = .success(
                try await RunningNode.start(configuration, hub: hub, keyspaces: keyspaces))
        } catch {
            result = .failure(error)
        }
        leaveStart(result)
        _ = try result.get()
        for exposure in configuration.exposures { logger.warning("\(exposure)") }
        if let address, NetworkAddress(address)?.isWildcard == true {
            logger.warning(
                "other nodes can't dial this node's address: set advertise",
                metadata: ["address": "\(address)"])
        }
        await control.start(self)
        publishSeries()
    }

    /// Whether this caller has to start the node; false if it is running.
    private func enterStart() async throws(KraftError) -> Bool {
        while true {
            await whileStarting()
            let found = lifecycle.withLock { lifecycle in
                let found = lifecycle
                if case .idle = found { lifecycle = .starting([]) }
                return found
            }
            switch found {
            case .idle: return true
            // The start that this caller waited for has failed, and another caller is already
            // trying again.
            case .starting: continue
            case .running: return false
            case .stopping, .stopped: throw .notRunning()
            }
        }
    }

    /// Waits until a start in progress has ended. Another start may have begun by then.
    private func whileStarting() async {
        await withUnsafeContinuation { continuation in
            let isOver = lifecycle.withLock { lifecycle in
                guard case .starting(let waiters) = lifecycle else { return true }
                lifecycle = .starting(waiters + [continuation])
                return false
            }
            if isOver { continuation.resume() }
        }
    }

    private func leaveStart(_ result: Result<RunningNode, KraftError>) {
        let waiters = lifecycle.withLock { lifecycle in
            guard case .starting(let waiters) = lifecycle else {
                preconditionFailure("two starts at once")
            }
            switch result {
            case .success(let node):
                logFailure.withLock { $0 = node.logFailure }
                retained.withLock { $0 = self }
                lifecycle = .running(node)
            case .failure: lifecycle = .idle
            }
            return waiters
        }
        for waiter in waiters { waiter.resume() }
        startWaiters.end(result)
    }

    /// Returns the running node. If the node hasn't started yet, waits for the end of a start in
    /// progress, or up to `requestTimeout` for a start to begin. Throws the error of that start.
    func started(_ group: GroupName? = nil) async throws(KraftError) -> RunningNode {
        if let running { return running }
        let waiter = startWaiters.add()
        defer { startWaiters.remove(waiter) }
        // The node may have started before the waiter was there.
        switch lifecycle.withLock({ $0 }) {
        case .running(let node): return node
        case .stopping, .stopped: throw .notRunning(group)
        case .idle, .starting: break
        }
        let timeLimit = Task {
            try await Task.sleep(for: configuration.requestTimeout)
            guard case .idle = lifecycle.withLock({ $0 }) else { return }
            startWaiters.end(
                waiter,
                KraftError(
                    .unavailable, "the node isn't started: call run or start", group: group))
        }
        defer { timeLimit.cancel() }
        for await result in waiter.results { return try result.get() }
        throw .cancelled(group)
    }

    /// Hands over leadership, flushes and closes. Takes at most ten seconds.
    public func shutdown() async {
        guard let node = await enterShutdown() else { return }
        control.stop()
        await node.end()
        hub.close()
        // A call may have opened the locks meanwhile.
        control.stop()
        retained.withLock { $0 = nil }
        let waiters = lifecycle.withLock { lifecycle in
            guard case .stopping(let waiters) = lifecycle else {
                preconditionFailure("two shutdowns at once")
            }
            lifecycle = .stopped
            return waiters
        }
        for waiter in waiters { waiter.resume() }
    }

    /// The node that this caller has to shut down; nil if there is nothing left to do.
    private func enterShutdown() async -> RunningNode? {
        while true {
            await whileStarting()
            var isOver = true
            var mine: RunningNode?
            await withUnsafeContinuation { continuation in
                let mayGo = lifecycle.withLock { lifecycle in
                    switch lifecycle {
                    case .starting: isOver = false
                    case .idle:
                        lifecycle = .stopped
                        hub.close()
                        startWaiters.end(.failure(.notRunning()))
                    case .running(let node):
                        lifecycle = .stopping([])
                        mine = node
                    case .stopping(let waiters):
                        lifecycle = .stopping(waiters + [continuation])
                        return false
                    case .stopped: break
                    }
                    return true
                }
                if mayGo { continuation.resume() }
            }
            if isOver { return mine }
        }
    }

    // MARK: Status and events

    var running: RunningNode? {
        lifecycle.withLock { if case .running(let node) = $0 { node } else { nil } }
    }

    /// The adapter that a group is on. Waits until the node has started.
    func runtime(of group: GroupName) async throws(KraftError) -> NodeRuntime {
        try await started(group).runtime(of: group)
    }

    /// The adapter with this name; nil is the shared one. Waits until the node has started.
    func runtime(adapter: String?) async throws(KraftError) -> NodeRuntime {
        try await started().runtime(adapter: adapter)
    }

    /// This node.
    public var node: NodeID { configuration.node }

    /// Where the peer port listens, as `host:port`; nil before `start` and after `shutdown`.
    public var boundAddress: String? { running?.shared.boundAddress }

    /// The address that other nodes are given for this one; nil while it isn't known.
    public var address: String? { configuration.advertised(bound: boundAddress) }

    /// Whether the disk of one of the node's logs failed. The groups on that log acknowledge
    /// nothing any more. Restart or replace the node.
    public var isFenced: Bool { logFailure.withLock { $0?.isUp ?? false } }

    /// The events of this node from now on.
    public var events: KraftEvents {
        KraftEvents { [self] in
            // The snapshot is taken on the loop, so that no event is lost between the snapshot and
            // the first event. A dedicated adapter adds its part of the snapshot later, so its
            // events may repeat what the snapshot already shows.
            let begun = await running?.shared.run { [hub] driver in
                (subscription: hub.subscribe(), snapshot: driver.snapshot())
            }
            guard let begun else {
                let subscription = hub.subscribe()
                subscription.begin(.init(groups: [], peers: [], isFenced: isFenced))
                return subscription
            }
            var snapshot = begun.snapshot
            for runtime in running?.runtimes.dropFirst() ?? [] {
                guard let part = await runtime.run({ $0.snapshot() }) else { continue }
                snapshot.groups += part.groups
                snapshot.isFenced = snapshot.isFenced || part.isFenced
            }
            begun.subscription.begin(snapshot)
            return begun.subscription
        }
    }

    /// Runs tasks on the loop of the shared adapter, which saves each request two thread switches:
    /// `withTaskExecutorPreference(kraft.taskExecutor) { … }`. Such a task must never block. Nil if
    /// the node isn't running; tasks that outlive the node continue elsewhere.
    public var taskExecutor: (any TaskExecutor)? { running?.shared.executor }

    /// Runs `body` on the shared adapter's loop with its driver, and returns the result. Nil if the
    /// node isn't running.
    package func onDriver<Value: Sendable>(
        _ body: @escaping @Sendable (NodeDriver) -> Value
    ) async -> Value? {
        await running?.shared.run(body)
    }

    /// Runs `body` on an adapter's loop with its driver. Does nothing if there is no such adapter
    /// or the node isn't running.
    package func withDriver(
        adapter: String? = nil, _ body: @escaping @Sendable (NodeDriver) -> Void
    ) {
        guard let runtime = try? running?.runtime(adapter: adapter) else { return }
        runtime.loop.execute { [driver = runtime.driver] in body(driver) }
    }
}

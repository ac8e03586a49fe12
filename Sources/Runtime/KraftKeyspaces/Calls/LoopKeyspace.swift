/// The callback interface of a keyspace, which is a set of keys sharded over Raft groups. It is for
/// code that runs on the node's event loop, such as a server's port: its calls need no task and no
/// lock. Tasks use `Keyspace`, which is built on this class.
///
/// Use everything here on the loop only (`execute`), except where it says otherwise. A call may end
/// before the method that starts it returns.
@_documentation(visibility: internal)
public final class LoopKeyspace: Sendable {
    package let caller: Caller
    package let table: KeyspaceTable
    package let views: ViewRoutes
    let commands = CommandQueue()
    private let defaultTimeout: Nanoseconds
    /// Finds another keyspace of the same node by its name. Set only if the simulator has drawn the node.
    private let sibling: (@Sendable (String) -> LoopKeyspace?)?

    package init(
        _ table: KeyspaceTable, _ caller: Caller,
        sibling: (@Sendable (String) -> LoopKeyspace?)? = nil
    ) {
        self.sibling = sibling
        (self.table, self.caller, views) = (table, caller, ViewRoutes(table, caller.network))
        defaultTimeout = Nanoseconds(caller.network.requestTimeout)
    }

    /// This keyspace for a transaction that has begun with `first`. If the simulator has drawn a node for
    /// each of them, the node of `first` counts.
    func beside(_ first: LoopKeyspace?) -> LoopKeyspace {
        sibling == nil ? self : first?.sibling?(table.name) ?? self
    }

    /// A call's timeout, or else the configuration's. Can be called from any thread.
    package func span(_ timeout: Duration?) -> Nanoseconds {
        timeout.map { Nanoseconds($0) } ?? defaultTimeout
    }

    /// Runs a job on the loop soon. False if the node has ended. Can be called from any thread.
    @discardableResult
    public func execute(_ job: @escaping @Sendable () -> Void) -> Bool {
        caller.network.execute(job)
    }

    /// Calls `then` once, to the nearest two milliseconds, or earlier if the node ends. Returns
    /// false instead once the node has stopped serving.
    public func after(_ pause: Duration, _ then: @escaping () -> Void) -> Bool {
        guard caller.network.errorBlockingCalls == nil else { return false }
        caller.network.after(pause, then)
        return true
    }

    // MARK: Routing

    /// Which group owns which keys, as far as this node knows. Can be read from any thread.
    public var router: Router { table.router }

    /// Like `router.route(key)`, without the lock.
    package func route(onLoop key: [UInt8]) -> Route { caller.lane(of: table).router.route(key) }

    /// Updates `router` with what the groups on this node say about their keys. Returns whether the
    /// routing has changed.
    @discardableResult
    public func learn() -> Bool { caller.learnFromLocalGroups(table) }

    /// Like `learn`, but also asks other nodes if the local groups report no change. A task can
    /// call this from any thread.
    func refresh() async {
        await caller.onLoop(or: ()) { [self] then in
            caller.refresh(caller.lane(of: table)) { then(()) }
        }
    }

    /// Extends a timeout by what slow links and disks need. Only on the loop.
    package func extended(_ timeout: Nanoseconds) -> Nanoseconds { caller.extended(timeout) }

    /// Whether this node has the data of a group.
    public func holds(_ group: GroupName) -> Bool {
        let replica = caller.network.replica(of: caller.lane(of: table).contact(group))
        return replica == .leader || replica == .follower
    }

    /// The groups that this node leads and that should evict keys now, each with the share of its
    /// keys to evict, in thousandths.
    package var evictions: [(route: Route, perMille: Int)] {
        guard caller.network.isMemoryShort else { return [] }
        let lane = caller.lane(of: table)
        return router.owners.compactMap { owner in
            let share = caller.network.evictionPerMille(of: lane.contact(owner.group))
            return share > 0 ? (Route(group: owner.group, epoch: owner.epoch), share) : nil
        }
    }

    // MARK: Calls that follow their key

    /// Replicates an encoded command in the group that owns the key.
    public func propose(
        _ command: [UInt8], on key: [UInt8], in session: GroupCall.Session = .pooled,
        timeout: Nanoseconds, _ call: GroupCall
    ) {
        (call.attempt.work, call.attempt.payload) = (.write, command)
        caller.start(
            call, to: .key(key), in: table, session: session.covering(command), timeout: timeout)
    }

    /// Answers the call's query (`GroupCall.encodedQuery`) from the group that owns the key.
    public func read(
        _ key: [UInt8], _ consistency: ReadConsistency, timeout: Nanoseconds, _ call: GroupCall
    ) {
        (call.attempt.work, call.attempt.consistency) = (.read, consistency)
        caller.start(call, to: .key(key), in: table, timeout: timeout)
    }

    // MARK: Calls to one group

    /// Replicates an encoded command. Fails with `staleRoute` if the group's keys have changed.
    ///
    /// - Parameter place: The group's index among the router's owners, if known. It saves a lookup.
    public func propose(
        _ command: [UInt8], to route: Route, place: Int = 0,
        in session: GroupCall.Session = .pooled, timeout: Nanoseconds, _ call: GroupCall
    ) {
        (call.attempt.work, call.attempt.payload) = (.write, command)
        caller.start(
            call, to: .route(route, ownerIndex: place), in: table,
            session: session.covering(command),
            timeout: timeout)
    }

    /// Answers the call's query. Fails with `staleRoute` if the group's keys have changed.
    public func read(
        _ route: Route, place: Int = 0, _ consistency: ReadConsistency, timeout: Nanoseconds,
        _ call: GroupCall
    ) {
        (call.attempt.work, call.attempt.consistency) = (.read, consistency)
        caller.start(call, to: .route(route, ownerIndex: place), in: table, timeout: timeout)
    }

    /// Answers encoded queries in parallel, each from its group. Retries unavailable groups until
    /// the timeout. A task can call this from any thread.
    public func read(
        _ queries: [(route: Route, query: [UInt8])], _ consistency: ReadConsistency,
        timeout: Duration
    ) async throws(KraftError) -> [[UInt8]] {
        let deadline = Environment.now + timeout
        let results = await queries.mapAtOnce { route, query -> Result<[UInt8], KraftError> in
            let call = AwaitedGroupCall()
            (call.attempt.payload, call.keepsRetrying) = (query, true)
            (call.attempt.work, call.attempt.consistency) = (.read, consistency)
            let timeout = Nanoseconds(deadline.timeLeft)
            do throws(KraftError) {
                return .success(
                    try await call.reply(by: self.caller) {
                        self.read(route, consistency, timeout: timeout, call)
                    })
            } catch {
                return .failure(error)
            }
        }
        return try results.map { result throws(KraftError) in try result.get() }
    }

    // MARK: Transactions

    /// Executes a transaction, and calls `then` once. Retries after lock conflicts and routing
    /// changes until the timeout.
    ///
    /// With a `session`, the transaction takes effect at most once for that tag.
    public func perform(
        _ transaction: Transaction, in session: SessionTag? = nil, timeout: Nanoseconds,
        then: @escaping (Transaction.Outcome) -> Void
    ) {
        perform(transaction, in: session, timeout: timeout, describedBy: nil, then: then)
    }

    /// - Parameter isContended: Whether even the first attempt queues for locks.
    /// - Parameter whenLocked: Is called if an attempt that doesn't queue meets a lock.
    /// - Parameter describe: See `CallTrace.describeRequest`.
    package func perform(
        _ transaction: Transaction, in session: SessionTag?, timeout: Nanoseconds,
        isContended: Bool = false, whenLocked: (() -> Void)? = nil,
        describedBy describe: (() -> String?)?,
        then: @escaping (Transaction.Outcome) -> Void
    ) {
        let run = TransactionRun(
            transaction, in: [table], session: session?.covering(transaction), by: caller)
        run.trace.describeRequest = describe
        run.waitsInLine = isContended
        run.whenLocked = whenLocked
        run.start(timeout: timeout, keepsRetrying: false, under: nil, then: then)
    }

    /// Executes a transaction for a task, from any thread. A cancelled task begins none, but
    /// waits for the outcome of one that has begun.
    public func perform(
        _ transaction: Transaction, in session: SessionTag?, timeout: Duration
    ) async -> Transaction.Outcome {
        do throws(KraftError) {
            try await PlainCall.write.admit(mayBeRepeated: session != nil)
        } catch { return .failed(error) }
        return await caller.onLoop(or: .failed(.loopHasEnded)) {
            [self, parent = TraceContext.current] then in
            TransactionRun(
                transaction, in: [table], session: session?.covering(transaction), by: caller
            )
            .start(
                timeout: Nanoseconds(timeout), keepsRetrying: false, under: parent, then: then)
        }
    }

    /// Rejects further transactions on this loop, and waits up to `timeLimit` for those in flight.
    /// Call it before shutdown: a stopping node can't send a transaction's remaining commands, so
    /// the outcome would be unknown. Can be called from any thread.
    public func drainTransactions(timeLimit: Duration) async {
        let deadline = Environment.now + timeLimit
        while deadline > Environment.now {
            let count = await caller.onLoop(or: 0) { [caller] then in
                caller.transactions.isDraining = true
                then(caller.transactions.count)
            }
            guard count > 0 else { return }
            // A task that shuts a node down may be cancelled, and must still wait.
            await caller.onLoop(or: ()) { [caller] then in
                caller.network.after(.milliseconds(5)) { then(()) }
            }
        }
    }
}

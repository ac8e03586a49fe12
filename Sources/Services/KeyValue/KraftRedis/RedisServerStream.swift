import KraftBase
import KraftKeyValue

/// The server's side of one Redis connection, as a state machine without I/O. It turns received
/// bytes into calls to Raft groups, and the groups' replies into bytes for the client.
///
/// The stream batches pipelined commands into runs (`RedisRun`). A run has one call for each group,
/// so many writes share one log entry. Only one run is in progress at a time, and the client gets
/// the same answers as if it had sent its commands one by one.
///
/// The owner of the stream has the socket, the routing and the clock. It drives the stream so:
///
/// 1. Pass received bytes to `receive`.
/// 2. Call `next`. If it returns false, wait for more bytes.
/// 3. Execute the run's `calls`, and report each result with `answer`, `complete` or `fail`. If the
///    run has a `computation` instead, run it on another thread and call `computed`.
/// 4. When `isRunning` is false, send and remove `output`, and continue with step 2. A run that
///    needs no group ends within `next`.
///
/// Some commands take several runs: see `RedisOperation`.
///
/// `MULTI` queues commands in the stream, and `EXEC` executes them as one transaction. The keys of
/// `WATCH` become that transaction's conditions.
///
/// Getters that each command uses are `mutating`, or the compiler would copy the stream to call them.
package struct RedisServerStream: ~Copyable {
    var reader = RedisReader()
    var session = RedisSession()
    var run = RedisRun()
    var out = RedisWriter()
    /// The reader's current command belongs to the next run.
    private var isCommandHeld = false
    /// How often that command has begun again.
    var restartCount: Int = 0
    var operation: RedisOperation?
    /// The database to return to if the `EXEC` in progress, which contains a `SELECT`, fails.
    var databaseBeforeExec: Int?
    /// What was sent since `MULTI`, and what `WATCH` has read.
    var queue = RedisQueue()
    /// Random numbers, for `RANDOMKEY`, flushes and scripts.
    var random: UInt64

    /// Whether a run is in progress.
    package private(set) var isRunning = false

    /// Whether a write with an unknown outcome may still take effect, after the commands that were
    /// sent behind it. These are refused, until all received commands have their answers.
    package internal(set) var isInDoubt: Bool = false
    /// Set this if no answer can reach the client. Its further reads are then skipped.
    package var isClientGone: Bool = false

    let authorizer: (any RedisAuthorizer)?

    /// Creates the stream of a fresh connection.
    ///
    /// - Parameter seed: Seeds the choices of `RANDOMKEY`, and `math.random` in scripts.
    /// - Parameter authorizer: Nil allows all commands.
    package init(seed: UInt64 = 0, authorizer: (any RedisAuthorizer)? = nil) {
        (random, self.authorizer) = (seed, authorizer)
        session.checksTokens = authorizer != nil
    }

    /// The error that `PING` gets while clients should use another node.
    package var loadingError: String? {
        get { session.loadingError }
        set { session.loadingError = newValue }
    }

    /// Whether the client has asked for local reads, with `READONLY`.
    package var isReadOnly: Bool { session.allowsLocalReads }

    /// The most pipelined writes that become one transaction.
    package var combinedLimit: Int {
        get { run.combinedLimit }
        set { run.combinedLimit = newValue }
    }

    /// Whether commands take effect in their order even if their keys are in different groups. True
    /// by default.
    package var ordersAcrossGroups: Bool {
        get { run.isOrdered }
        set { run.isOrdered = newValue }
    }

    /// Whether the calls only prepare the reads of the next run, which goes ahead even if they fail.
    package var isProbing: Bool { mutating get { run.phase == .probing } }
    /// Whether the run's transaction stands for separate writes. It may then be merged with others.
    package var isCombined: Bool { mutating get { run.phase == .combined } }
    /// Whether the run's commands have waited for earlier calls, whose time counts for them.
    package var keepsDeadline: Bool {
        mutating get { run.phase == .validating || !run.failures.isEmpty || hasFlushHolds }
    }
    package var hasFlushHolds: Bool { mutating get { flush?.step != nil } }
    private var flush: RedisFlush? {
        mutating get { if case .flush(let flush) = operation { flush } else { nil } }
    }
    /// The keys that the run reads between its writes.
    package var keysOfLoggedReads: [[UInt8]] {
        mutating get { run.loggedReads.map { Array($0.dropFirst(3)) } }
    }

    /// The limit of the values in one answer. Lower it on a node with little memory.
    package var answerLimitBytes: Int {
        get { run.answerLimitBytes }
        set { run.answerLimitBytes = min(newValue, RedisRun.replyLimitBytes) }
    }

    /// The size of the replies that are held for commands that have no answer yet.
    package var heldBytes: Int { mutating get { run.heldBytes + (operation?.heldBytes ?? 0) } }

    /// An upper bound on the values that the current run's writes return. The owner must have
    /// memory for them beforehand, because a write can't be repeated.
    package var returnedLimitBytes: Int { run.returnedLimitBytes }

    /// Whether a command that takes several runs has no answer yet.
    package var isInCommand: Bool { operation != nil || run.hasPostponed }

    /// Whether a command is executed in steps. After a step that begins no run, the owner should serve
    /// others before it calls `next` again.
    package var isInLongCommand: Bool {
        switch operation {
        case .flush, .longWrite, .longRead, .execution: true
        case .walk, .computation, .watch, .read, nil: false
        }
    }

    /// What was counted since the last call.
    package mutating func takeCounts() -> RedisCounts {
        defer { run.counts = RedisCounts() }
        return run.counts
    }

    /// Bytes for the client. The owner removes them once they are sent.
    package var output: [UInt8] {
        _read { yield out.bytes }
        _modify { yield &out.bytes }
    }

    /// The size of the commands queued since `MULTI` and of the watched keys. Both may stay for
    /// long.
    package var queuedByteCount: Int { mutating get { queue.sizeBytes } }

    /// Discards the queued commands and watched keys to free memory. `EXEC` will then fail.
    package mutating func giveUpQueue() { queue.giveUp() }

    /// Received bytes that wait for an earlier run.
    package var waitingByteCount: Int { mutating get { reader.waitingByteCount } }
    /// `waitingByteCount`, plus the received part of an incomplete command.
    package var keptByteCount: Int { mutating get { reader.keptByteCount } }
    /// Whether the connection ends after `output` has been sent.
    package var isEnding: Bool {
        mutating get { session.isEnding && !isRunning && !run.hasPostponed }
    }
    /// The calls accept answers from this node's state, even if other nodes are ahead.
    package var allowsLocalReads: Bool {
        guard session.allowsLocalReads else { return run.phase == .probing }
        switch operation {
        case .watch, .flush, .computation: return false
        default: return true
        }
    }
    /// Whether the calls are only for `INFO`, which is answered even if they fail.
    package var isInforming: Bool { mutating get { run.isInforming } }

    /// The calls of the current run. Each is identified by its index here.
    package var calls: [RedisRun.Call] { _read { yield run.calls } }
    /// Whether the calls should begin in later turns of the loop, a few at a time.
    package var isPaced: Bool { run.isPaced }
    /// What the calls do. Nil if there are none.
    package var kind: RedisRun.Kind? { run.kind }
    /// The command that has begun the current run's calls.
    package internal(set) var firstCommand: RedisCommand?
    /// Whether some effect of the current run may remain unknown.
    package var mayChangeKeys: Bool {
        if case .flush(let flush) = operation { return flush.isRemoving }
        return run.mayChangeKeys && computing?.isHolding != true
    }

    /// Adds the stream's state to what the port knows about its connection.
    package func describe(_ client: inout RedisClient) {
        session.describe(&client)
        (client.version, client.queuedCount) = (out.version, queue.isOpen ? queue.count : nil)
    }

    package mutating func receive(_ bytes: UnsafeRawBufferPointer) { reader.receive(bytes) }

    /// Begins the next run. Returns false if there is nothing to do until more bytes arrive. A step of a
    /// long command may return true without a run.
    ///
    /// - Parameter route: returns a number for the group of a key, or nil if the group isn't known.
    /// - Parameter groups: returns the groups that have keys, or nil if they aren't known.
    package mutating func next(
        route: (UnsafeRawBufferPointer) -> Int?, groups: () -> RedisGroups?,
        facts: () -> RedisFacts
    ) -> Bool {
        precondition(!isRunning, "the last run isn't over")
        switch operation {
        case .computation(let computing):
            computing.begin(&run, authorizer: authorizer, route: route, groups: groups)
        case .longWrite(let write): if write.advance(&reader, &run) { operation = nil }
        case .longRead(let read):
            if let locking = read.lockingRead {
                operation = .longWrite(locking)
                return true
            }
            if read.advance(reader, &run, &out, route: route, groups: groups) { operation = nil }
            isRunning = !run.isComplete
            return true
        case .flush(let flush):
            flush.begin(&run, in: groups(), at: facts().time)
            isRunning = true
            return true
        case .execution(let execution): advance(execution, facts)
        case .walk, .watch: break
        case .read(let command, _, let earlier):
            operation = nil
            // The reader still has the command, but the client may have lost its access.
            if let authorizer, refuse(command, authorizer) != nil { break }
            isCommandHeld = !read(command, after: earlier, route)
        case nil:
            if run.resume(route) {
                if firstCommand?.isWrite != run.mayChangeKeys { firstCommand = nil }
                break
            }
            while operation == nil, !run.isClosed, !run.isFull, !session.isEnding,
                isCommandHeld || readCommand()
            {
                isCommandHeld = !add(route, groups, facts)
                if isCommandHeld { break }
            }
        }
        if case .walk(let walk) = operation { addStep(of: walk, groups) }
        if run.isEmpty, operation == nil || isInLongCommand { return operation != nil }
        if operation == nil { run.order(allowsStaleReads: session.allowsLocalReads, route) }
        isRunning = true
        finish()
        return true
    }

    // MARK: Calls

    /// The group of all keys of a call by the current routing, if that has changed since the run
    /// began. Nil if they are in several groups now, or if the call isn't about single keys.
    package func group(ofCall index: Int, route: (UnsafeRawBufferPointer) -> Int?) -> Int? {
        run.calls[index].group(route)
    }

    /// What the owner needs to start a call. `commands` is its payload without the stamps of a probe.
    package typealias Request = (commands: [UInt8], isSingle: Bool, isForLeader: Bool)

    /// Cheaper than a copy of the call.
    package mutating func request(ofCall index: Int) -> Request { run.calls[index].request }

    // These methods return true if the call has further commands. The owner then executes the
    // call's updated `payload`.

    /// Reads what a call asks for from the store, unless the replies need more than `roomBytes`. In
    /// that case it returns nil and has no effect.
    ///
    /// - Parameter now: on the group's clock.
    @discardableResult
    package mutating func answer(
        call index: Int, from store: borrowing KeyValueStore, at now: GroupTime,
        roomBytes: Int = .max
    ) -> Bool? {
        defer { finish() }
        return run.answer(call: index, from: store, at: now, roomBytes: roomBytes)
    }

    /// Passes the store's reply to the edits of a call.
    @discardableResult
    package mutating func complete(call index: Int, reply: UnsafeRawBufferPointer) -> Bool {
        defer { finish() }
        return run.complete(call: index, reply: reply)
    }

    /// Fails only the command that is under way.
    ///
    /// - Parameter error: begins with an error code in capitals.
    @discardableResult
    package mutating func fail(commandOf index: Int, _ error: String) -> Bool {
        defer { finish() }
        noteFailure(error, in: nil)
        return run.fail(commandOf: index, error)
    }

    /// Defers half of a call's commands in flight, after a lock has blocked the call. Returns false
    /// if only one command is in flight.
    package mutating func divide(call index: Int) -> Bool { run.divide(call: index) }

    /// Ends a call whose keys are no longer in one group. Its commands in flight had no effect.
    package mutating func reroute(call index: Int) {
        run.reroute(call: index)
        finish()
    }

    package static let movedKeys: String = "TRYAGAIN the keys were in a group that has been split"
    static let movingKeys: String = "TRYAGAIN keys are moving to other groups"
    /// How often a command may begin again. Each slice of a merge changes the routing twice.
    static let restartLimit: Int = 1_000

    /// Passes the replies to the steps of the transaction.
    package mutating func complete(transaction replies: [[UInt8]]) {
        run.complete(transaction: replies)
        finish()
    }

    /// A condition of the transaction doesn't hold, so nothing took effect.
    package mutating func refuseTransaction(_ refusal: Transaction.Refusal? = nil) {
        if case .condition(let index, _) = refusal,
            let conditions = run.calls[0].transaction?.conditions,
            conditions.indices.contains(index)
        {
            computing?.note(conflictOn: conditions[index].key.bytes)
        }
        run.refuseTransaction()
        finish()
    }

    /// Fails all commands of a call that have no replies.
    ///
    /// - Parameter error: begins with an error code in capitals.
    package mutating func fail(call index: Int, _ error: String) {
        noteFailure(error, in: run.kind == .transaction ? nil : run.calls[index].group)
        run.fail(call: index, error)
        if run.isOrdered, run.calls[index].isOutcomeUnknown { isInDoubt = true }
        finish()
    }

    private mutating func noteFailure(_ error: String, in group: Int?) {
        guard run.isOrdered, operation == nil, run.phase != .probing else { return }
        let isWrite: Bool = run.mayChangeKeys
        run.failures.add(error, in: group, isWrite: isWrite)
    }

    /// Ends the run if all its calls have ended: writes its answers, or passes its replies to the
    /// command that takes several runs.
    mutating func finish() {
        guard run.isComplete, computing?.isRunning != true else { return }
        isRunning = false
        if run.hasMoved, restartCommand() { return }
        if queue.watchesMissingKeys {
            for call in run.calls { queue.note(readsOf: call) }
        }
        switch operation {
        case .computation(let computing):
            computing.finish(&run, authorizer: authorizer)
            guard computing.isOver else { return }
            operation = nil
            writeAnswers()
        case .walk(let walk):
            run.finish(walk) { [authorizer] in authorizer?.shows($0) ?? true }
            guard walk.isOver else { return }
            operation = nil
            walk.write(to: &out)
        case .watch(let indexes): endWatch(indexes)
        case .read(let command, let indexes, let earlier):
            endRound(command, indexes, after: earlier)
        case .flush(let flush): if flush.finish(&run, &out) { operation = nil }
        case .longRead(let read): read.endRound(&run)
        case .longWrite, .execution, nil: writeAnswers()
        }
    }

    /// Lets the reader's command begin again, after keys have moved under one of its calls. Returns false
    /// if it has had an effect, or follows its keys by itself.
    private mutating func restartCommand() -> Bool {
        switch operation {
        case .watch, .read, .longRead: break
        case nil where run.isOnAllKeys && (run.kind == .reads || run.calls.count == 1): break
        default: return false
        }
        guard restartCount < Self.restartLimit else { return false }
        restartCount += 1
        operation = nil
        isCommandHeld = true
        run.removeAll()
        return true
    }

    private mutating func writeAnswers() {
        let start = out.bytes.count
        run.finish(&out)
        if isInDoubt { run.refusePostponed(RedisProblem.behindUnknownOutcome.text, &out) }
        guard let before = databaseBeforeExec.take() else { return }
        let answer = out.bytes[start...]
        let isCommitted = answer.starts(with: "*".utf8) && !answer.starts(with: "*-".utf8)
        if !isCommitted { session.database = before }
    }

    /// Forgets the received bytes that wait, and ends with an error. No run may be in progress.
    package mutating func drop(_ error: String) {
        reader = RedisReader()
        (operation, isCommandHeld) = (nil, false)
        isInDoubt = false
        end(error)
        run = RedisRun()
    }

    /// Accepts no more commands. The error is the last answer.
    ///
    /// Does nothing and returns false while a command is under way. The error would pass for that
    /// command's answer, although it may take effect.
    @discardableResult
    package mutating func end(_ error: String) -> Bool {
        guard !isRunning, !isComputing else { return false }
        operation = nil
        run.refusePostponed("ERR unavailable the connection is being closed", &out)
        out.error(error)
        session.end()
        return true
    }
}

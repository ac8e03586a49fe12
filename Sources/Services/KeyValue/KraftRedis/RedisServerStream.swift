import KraftBase
import KraftKeyValue
import RaftCore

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
    private var reader = RedisReader()
    private var session = RedisSession()
    private var run = RedisRun()
    private var out = RedisWriter()
    /// The reader's current command belongs to the next run.
    private var isCommandHeld = false
    private var operation: RedisOperation?
    /// The database to return to if the `EXEC` in progress, which contains a `SELECT`, fails.
    private var databaseBeforeExec: Int?
    /// What was sent since `MULTI`, and what `WATCH` has read.
    private var queue = RedisQueue()
    /// Random numbers, for `RANDOMKEY` and scripts.
    private var random: UInt64

    /// Whether a run is in progress.
    package private(set) var isRunning = false

    private let authorizer: (any RedisAuthorizer)?

    /// Creates the stream of a fresh connection.
    ///
    /// - Parameter seed: Seeds the choices of `RANDOMKEY`, and `math.random` in scripts.
    /// - Parameter authorizer: Nil allows all commands.
    package init(seed: UInt64 = 0, authorizer: (any RedisAuthorizer)? = nil) {
        (random, self.authorizer) = (seed, authorizer)
        session.checksTokens = authorizer != nil
    }

    /// Whether the cluster uses version 4 or later of the disk and wire formats. Until then there
    /// are no scripts, databases or bulk calls.
    package var isUpgraded: Bool {
        get { run.isUpgraded }
        set { (run.isUpgraded, session.isUpgraded) = (newValue, newValue) }
    }

    /// Whether all nodes know `EditFlags.isLasting`, which needs format 5.
    package var hasLastingLocks: Bool {
        get { run.hasLastingLocks }
        set { run.hasLastingLocks = newValue }
    }

    /// Whether reads between writes may go into the log, which needs format 5.
    package var hasLoggedReads: Bool {
        get { run.hasLoggedReads }
        set { run.hasLoggedReads = newValue }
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
        case .longWrite, .longRead, .execution: true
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
    /// The client accepts answers from this node's state, even if other nodes are ahead.
    package var allowsLocalReads: Bool {
        if case .watch = operation { false } else { session.allowsLocalReads && !isComputing }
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
    package private(set) var firstCommand: RedisCommand?
    /// Whether some effect of the current run may remain unknown.
    package var mayChangeKeys: Bool { run.mayChangeKeys }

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
        case .longWrite(let write): if write.advance(reader, &run) { operation = nil }
        case .longRead(let read):
            if read.advance(reader, &run, &out, route: route, groups: groups) { operation = nil }
            isRunning = !run.isComplete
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
        isRunning = true
        finish()
        return true
    }

    /// The database of the next command.
    private var database: Int { queue.database ?? session.database }

    /// Reads the next command. Returns false if there is none.
    private mutating func readCommand() -> Bool {
        while true {
            switch reader.next() {
            case .none: return false
            case .command:
                run.counts.commands += 1
                if database > 0, let command = reader.withArgument(0, RedisCommand.init(name:)) {
                    reader.qualify(command, by: KeyDatabase.prefix(of: database))
                }
                return true
            case .tooLarge:
                queue.markForAbort()
                let problem: RedisProblem = reader.hasTooLargeArgument ? .valueSize : .commandSize
                run.add { $0.error(problem.text) }
            case .malformed(let reason):
                run.add { $0.error("ERR Protocol error: \(reason)") }
                session.end()
                return false
            }
        }
    }

    /// Adds the reader's command to the run. Returns false if it has to wait for the next one.
    private mutating func add(
        _ route: (UnsafeRawBufferPointer) -> Int?, _ groups: () -> RedisGroups?,
        _ facts: () -> RedisFacts
    ) -> Bool {
        let known = reader.withArgument(0, RedisCommand.init(name:))
        if run.kind == nil { firstCommand = known }
        if known == nil, reader.withArgument(0, RedisCommand.isHTTP) {
            run.add { $0.error("ERR this is not an HTTP port") }
            session.end()
            return true
        }
        if let authorizer, let isDone = refuse(known, authorizer) { return isDone }
        guard let command = known else {
            queue.markForAbort()
            run.add { $0.unknownCommand(reader) }
            return true
        }
        guard command.accepts(reader.count) else {
            refuseArity(of: command)
            return true
        }
        switch command {
        case .memory where reader.word(1) != "usage" || reader.count < 3:
            queue.markForAbort()
            run.add { $0.error("ERR not_implemented MEMORY has only USAGE key") }
        case .object where reader.word(1) != "encoding" || reader.count != 3:
            queue.markForAbort()
            run.add { $0.error("ERR not_implemented OBJECT has only ENCODING key") }
        case .client where queue.isOpen && reader.word(1) == "list",
            .command where queue.isOpen && reader.count > 1 && reader.word(1) == "docs":
            // These answers are long, and `EXEC` would hold thousands of them at once.
            queue.markForAbort()
            let name: String = "\(command.rawValue) \(reader.word(1))".uppercased()
            run.add { $0.error("ERR not_implemented \(name) inside MULTI") }
        case .multi, .discard: addStartOrEnd(command)
        case .exec: return execute(facts)
        case .watch: return watch(route)
        case .quit, .reset: return answer(command, facts)
        default:
            guard queue.isOpen else { return addAtOnce(command, route, groups, facts) }
            enqueue(command)
        }
        return true
    }

    /// Authorizes the reader's command. Returns nil if it may be executed, true if it was answered
    /// with an error, and false if it must wait for its token to be looked up.
    private mutating func refuse(_ command: RedisCommand?, _ authorizer: any RedisAuthorizer)
        -> Bool?
    {
        var refusal: String?
        if command == .auth, queue.isOpen {
            refusal = "ERR not_implemented AUTH inside MULTI"
        } else if let command, !queue.isOpen, let token = reader.token(of: command) {
            guard let isValid = authorizer.signIn(token) else { return false }
            if !isValid { refusal = RedisSession.wrongPassword }
        } else if command == .exec, let key = queue.writtenKey {
            refusal = authorizer.refusal(ofKey: key, isWrite: true)
        }
        guard let refusal = refusal ?? authorizer.refusal(of: command, reader) else { return nil }
        if command == .exec { queue = RedisQueue() } else { queue.markForAbort() }
        run.add { $0.error(refusal) }
        return true
    }

    /// Adds a command that isn't queued by `MULTI`. Returns false if it has to wait for the next
    /// run.
    private mutating func addAtOnce(
        _ command: RedisCommand, _ route: (UnsafeRawBufferPointer) -> Int?,
        _ groups: () -> RedisGroups?, _ facts: () -> RedisFacts
    ) -> Bool {
        guard command.keyCount(among: reader.count) <= RedisRun.keyLimit else {
            run.add {
                $0.error("ERR too_large a command may have \(RedisRun.keyLimit) keys")
            }
            return true
        }
        switch command {
        case .mget, .exists, .touch: return read(command, after: RedisRounds(), route)
        case .info: return inform(groups, facts)
        case .copy, .eval, .evalsha, .rename, .renamenx, .script:
            guard run.isEmpty else { return false }
            let item = RedisComputation.Item.command(command, reader.words, database: database)
            compute(RedisComputation(items: [item], version: run.version, time: facts().time))
            return true
        default: break
        }
        if isUpgraded, let write = RedisLongWrite(command, reader) {
            if run.isEmpty { operation = .longWrite(write) }
            return run.isEmpty
        }
        guard command.keys.first == 0 else { return run.add(command, reader, route: route) }
        if command.isOnAllKeys { return add(onAllKeys: command, groups) }
        return answer(command, facts)
    }

    /// Answers a command that needs no group.
    private mutating func answer(_ command: RedisCommand, _ facts: () -> RedisFacts) -> Bool {
        if command.waitsForOthers, !run.isEmpty { return false }
        if command == .reset {
            queue = RedisQueue()
            authorizer?.signOut()
        }
        if command == .unwatch { queue.unwatch() }
        run.add { session.answer(command, reader, &$0, facts: facts) }
        out.version = run.version
        return true
    }

    /// Adds `INFO`. It asks the groups only if it needs their key counts, and the client may see
    /// them.
    private mutating func inform(_ groups: () -> RedisGroups?, _ facts: () -> RedisFacts) -> Bool {
        guard run.isEmpty else { return false }
        guard isUpgraded, authorizer?.hidesKeys != true, reader.asksFor(section: "keyspace"),
            let groups = groups()
        else {
            return answer(.info, facts)
        }
        run.add(information: facts().information(reader), groups)
        return true
    }

    private mutating func add(
        onAllKeys command: RedisCommand, _ groups: () -> RedisGroups?
    ) -> Bool {
        guard run.isEmpty else { return false }
        guard let groups = groups() else {
            run.add { $0.error(RedisProblem.unknownGroups.text) }
            return true
        }
        guard command == .scan || command == .keys else {
            random = StateEncoder.mix(random)
            return run.add(onAllKeys: command, reader, groups, database: database, random: random)
        }
        do throws(RedisProblem) {
            let walk = try RedisWalk(command, reader, groups, database: database)
            walk.answerLimitBytes = min(
                RedisWalk.answerLimitBytes,
                (answerLimitBytes < RedisRun.replyLimitBytes ? 2 : 4) * answerLimitBytes)
            walk.isFiltered = authorizer?.hidesKeys == true
            if walk.isOver { run.add { walk.write(to: &$0) } } else { operation = .walk(walk) }
        } catch {
            run.add { $0.error(error.text) }
        }
        return true
    }

    /// Adds the next step of the `SCAN` or `KEYS` in progress, or its answer if it is over.
    private mutating func addStep(of walk: RedisWalk, _ groups: () -> RedisGroups?) {
        if let groups = groups() { walk.checkRouting(groups) }
        guard walk.isOver else { return run.add(walk) }
        operation = nil
        run.add { walk.write(to: &$0) }
    }

    // MARK: MULTI and WATCH

    private mutating func refuseArity(of command: RedisCommand) {
        queue.markForAbort()
        guard command == .exec else { return run.add { $0.wrongArity(command) } }
        queue = RedisQueue()
        run.add {
            $0.error(
                "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' "
                    + "command")
        }
    }

    /// Answers `MULTI` or `DISCARD`.
    private mutating func addStartOrEnd(_ command: RedisCommand) {
        switch (command, queue.isOpen) {
        case (.multi, true): run.add { $0.error("ERR MULTI calls can not be nested") }
        case (.multi, false):
            queue.open()
            run.add { $0.simple("OK") }
        case (_, true):
            queue = RedisQueue()
            run.add { $0.simple("OK") }
        case (_, false): run.add { $0.error("ERR DISCARD without MULTI") }
        }
    }

    private mutating func enqueue(_ command: RedisCommand) {
        guard command.canBeQueued else {
            queue.markForAbort()
            let name = command.rawValue.uppercased()
            return run.add { $0.error("ERR not_implemented \(name) inside MULTI") }
        }
        guard queue.add(command, reader, isUpgraded: isUpgraded) else {
            queue.markForAbort()
            return refuseSize()
        }
        run.add { $0.simple("QUEUED") }
    }

    private mutating func refuseSize() {
        let problem = RedisProblem.tooLargeTransaction(isUpgraded: isUpgraded)
        run.add { $0.error(problem.text) }
    }

    /// Adds the queued commands to the run. Returns false if `EXEC` has to wait for the next one.
    private mutating func execute(_ facts: () -> RedisFacts) -> Bool {
        guard queue.isOpen else {
            run.add { $0.error("ERR EXEC without MULTI") }
            return true
        }
        guard run.isEmpty else { return false }
        let ended = queue
        queue = RedisQueue()
        guard !ended.mustAbort else {
            run.add { $0.error("EXECABORT Transaction discarded because of previous errors.") }
            return true
        }
        if ended.database != nil { databaseBeforeExec = session.database }
        var queued = RedisReader()
        ended.bytes.withUnsafeBytes { queued.receive($0) }
        guard !ended.isComputed else {
            compute(ended, &queued, facts)
            return true
        }
        advance(RedisExecution(ended, queued, like: run), facts)
        return true
    }

    private mutating func advance(_ execution: RedisExecution, _ facts: () -> RedisFacts) {
        operation = .execution(execution)
        guard var whole = execution.advance(&session, facts: facts) else { return }
        whole.counts = run.counts
        (run, operation) = (whole, nil)
    }

    /// Begins to read the versions of the watched keys. Returns false if `WATCH` has to wait for
    /// the next run.
    private mutating func watch(_ route: (UnsafeRawBufferPointer) -> Int?) -> Bool {
        guard !queue.isOpen else {
            run.add { $0.error("ERR WATCH inside MULTI is not allowed") }
            return true
        }
        guard run.isEmpty else { return false }
        guard queue.hasRoom(for: reader.count - 1, isUpgraded: isUpgraded) else {
            refuseSize()
            return true
        }
        if case .failure(let problem) = RedisRun.group(.watch, reader, route) {
            run.add { $0.error(problem.text) }
            return true
        }
        let part: RedisRun.Part = isUpgraded ? .fingerprint : .version
        operation = .watch(run.add(keysOf: reader, reading: [part], route: route))
        return true
    }

    private mutating func endWatch(_ indexes: [Int]) {
        operation = nil
        do throws(RedisProblem) {
            for (number, version) in try run.finishWatch(indexes).enumerated() {
                // The reader still has the command.
                guard let key = KeyValueStore.Key(reader[number + 1]) else { continue }
                queue.watch(key, version: version)
            }
            out.simple("OK")
        } catch {
            out.error(error.text)
        }
    }

    // MARK: Computations

    private mutating func compute(_ computation: RedisComputation) {
        guard isUpgraded else {
            return run.add {
                $0.error(RedisProblem.needsUpgrade("a command that reads and then writes").text)
            }
        }
        var computation = computation
        (computation.hasLastingLocks, computation.limitBytes) = (hasLastingLocks, answerLimitBytes)
        random = StateEncoder.mix(random)
        computation.seed = random
        operation = .computation(RedisComputing(computation))
    }

    private mutating func compute(
        _ ended: RedisQueue, _ queued: inout RedisReader, _ facts: () -> RedisFacts
    ) {
        var computation = RedisComputation(
            items: [], isExec: true, watched: ended.watched, version: run.version,
            time: facts().time)
        while queued.next() == .command {
            guard let command = queued.withArgument(0, RedisCommand.init(name:)) else { continue }
            if command.keys.first > 0 || command.isComputed {
                computation.items.append(
                    .command(command, queued.words, database: session.database))
                continue
            }
            var answer = RedisWriter()
            answer.version = run.version
            session.answer(command, queued, &answer, facts: facts)
            computation.items.append(.answer(answer.bytes))
        }
        compute(computation)
    }

    private var computing: RedisComputing? {
        if case .computation(let computing) = operation { computing } else { nil }
    }

    /// Whether a computation has begun and has no answer yet. Its first run is empty.
    package var isComputing: Bool { computing != nil }
    /// The computation's first key. Computations with the same first key would conflict and retry,
    /// so the owner should run them one at a time.
    package var computedKey: [UInt8]? { computing?.key }
    /// The computation to run now, if any. The owner runs it on another thread and calls
    /// `computed`.
    package var computation: RedisComputation? {
        computing?.isRunning == true ? computing?.computation : nil
    }

    package mutating func computed(_ outcome: RedisComputation.Outcome) {
        computing?.ran(outcome)
        finish()
    }

    /// Ends the computation with an error, unless calls are under way or it has its answer.
    package mutating func giveUpComputation(_ error: String) {
        guard computing?.canGiveUp == true else { return }
        computing?.end(&run) { $0.error(error) }
        finish()
    }

    // MARK: Reading keys of several groups

    /// Adds a command that only reads keys. Returns false if it has to wait for the next run.
    private mutating func read(
        _ command: RedisCommand, after earlier: RedisRounds,
        _ route: (UnsafeRawBufferPointer) -> Int?
    ) -> Bool {
        if let read = RedisLongRead(command, reader) {
            if run.isEmpty { operation = .longRead(read) }
            return run.isEmpty
        }
        let isLong = reader.count - 1 > Transaction.partLimit
        let limit = isLong ? RedisRounds.longLimit : RedisRounds.limit
        let found: Result<Int?, RedisProblem> = RedisRun.group(command, reader, route)
        guard earlier.count < limit, case .success(nil) = found else {
            let onlyGroup: Int? = try? found.get()
            let isGivenUp = isLong && earlier.count == limit
            guard isGivenUp else { return run.add(command, reader) { onlyGroup ?? route($0) } }
            run.add { $0.error(RedisProblem.changingKeys.text) }
            return true
        }
        guard run.isEmpty else { return false }
        let part: RedisRun.Part = command == .mget ? .value : .presence
        let indexes = run.add(keysOf: reader, reading: [.stamp, part], route: route)
        operation = .read(command, indexes, earlier: earlier)
        return true
    }

    private mutating func endRound(
        _ command: RedisCommand, _ indexes: [Int], after earlier: RedisRounds
    ) {
        let replies: [[UInt8]] = run.calls.map(\.replies.bytes)
        if replies == earlier.replies || run.calls.contains(where: { $0.error != nil }) {
            operation = nil
            return run.finish(command, indexes, &out)
        }
        let bytes: Int = replies.reduce(0) { $0 + $1.count }
        let rounds = RedisRounds(count: earlier.count + 1, replies: replies, heldBytes: bytes)
        operation = .read(command, [], earlier: rounds)
        run.removeAll()
    }

    // MARK: Calls

    /// The group of all keys of a call by the current routing, if that has changed since the run
    /// began. Nil if they are in several groups now, or if the call isn't about single keys.
    package func group(ofCall index: Int, route: (UnsafeRawBufferPointer) -> Int?) -> Int? {
        run.calls[index].group(route)
    }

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
        return run.fail(commandOf: index, error)
    }

    /// Defers half of a call's commands in flight, after a lock has blocked the call. Returns false
    /// if only one command is in flight.
    package mutating func divide(call index: Int) -> Bool { run.divide(call: index) }

    /// Passes the replies to the steps of the transaction.
    package mutating func complete(transaction replies: [[UInt8]]) {
        run.complete(transaction: replies)
        finish()
    }

    /// A condition of the transaction doesn't hold, so nothing took effect.
    package mutating func refuseTransaction() {
        run.refuseTransaction()
        finish()
    }

    /// Fails all commands of a call that have no replies.
    ///
    /// - Parameter error: begins with an error code in capitals.
    package mutating func fail(call index: Int, _ error: String) {
        run.fail(call: index, error)
        finish()
    }

    /// Ends the run if all its calls have ended: writes its answers, or passes its replies to the
    /// command that takes several runs.
    private mutating func finish() {
        guard run.isComplete, computing?.isRunning != true else { return }
        isRunning = false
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
        case .longRead(let read): read.endRound(&run)
        case .longWrite, .execution, nil: writeAnswers()
        }
    }

    private mutating func writeAnswers() {
        let start = out.bytes.count
        run.finish(&out)
        guard let before = databaseBeforeExec.take() else { return }
        let answer = out.bytes[start...]
        let isCommitted = answer.starts(with: "*".utf8) && !answer.starts(with: "*-".utf8)
        if !isCommitted { session.database = before }
    }

    /// Forgets the received bytes that wait, and ends with an error. No run may be in progress.
    package mutating func drop(_ error: String) {
        reader = RedisReader()
        (operation, isCommandHeld) = (nil, false)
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

import KraftKeyValue
import KraftMultiRaft
import KraftRedis
import KraftServer

/// One client of the Redis port. Used only on the node's event loop.
///
/// The connection does the I/O for a `RedisServerStream`, which implements the protocol. The stream
/// batches commands into runs, and a run has one call (a proposal or a read) for each Raft group
/// involved. `advance` takes one run at a time from the stream and starts its calls. `callEnded`
/// continues with the next run once all calls have ended.
///
/// The connection also retries calls after a stale route or a lock, runs scripts on a worker
/// thread, and accounts for the client's share of the port's memory. It stops reading from the
/// socket while too many commands are pending.
final class RedisConnection: PortClient {
    /// A command that isn't complete may have this size without a share of the port's memory.
    private static let freeInputBytes = 64 << 10
    /// A client that has read nothing for so long is probably still sending its pipeline.
    private static let stallNanoseconds: UInt64 = 20_000_000
    /// A client that has stalled for this long gets an error if there is no more memory for it.
    private static let refusalNanoseconds: UInt64 = 2_000_000_000
    private static let pipelineStepBytes: Int = 1 << 20

    let port: RedisPort
    private let socket: PortSocket
    /// The connection's position in the port's table. Reserved until the current run has ended,
    /// even if the client disconnects.
    let tableIndex: Int
    /// No other connection has had this number.
    let number: Int64
    /// Exclusivity is unchecked, because accesses can't overlap: no callback of `stream` uses it.
    @exclusivity(unchecked)
    var stream: RedisServerStream
    private let tokens: RedisTokens?
    /// The handler for each of the stream's calls, at the call's index.
    @exclusivity(unchecked) var jobs: [RedisJob] = []
    /// Positive while calls are being started. A call may end synchronously. `callEnded` then does
    /// nothing, and the code that started the call continues.
    @exclusivity(unchecked) var startDepth = 0
    private var isReading = true
    /// The client has stopped sending.
    private var hasInputEnded = false
    var isClosed = false
    /// The client should use another node, so only the commands that have arrived are executed.
    private var isDismissed = false
    private var readingWatch = ReadingWatch()
    /// This client's shares of `port.answers`: its unread answers, and its replies.
    @exclusivity(unchecked) private var unreadBytes = 0
    @exclusivity(unchecked) private var heldBytes = 0
    /// How much of `heldBytes` is reserved for the replies of the current run.
    var reservedReplyBytes = 0
    /// The calls that wait for room in `port.answers`.
    private var waitingCalls: [Int] = []
    /// Numbers the waits for memory, so that the timer of an earlier wait can't end a later one.
    private var waitCount = 0
    private let acceptedAt: UInt64
    private var lastRead: UInt64
    /// Whether the client has ever sent a whole command.
    private var hasSpoken = false
    /// When the current run began, and the version of the routing then.
    var runStart: UInt64 = 0
    var routing: Epoch?
    /// For metrics: how the run has failed, and whether it has asked any group.
    var outcome = (ending: RequestEnding.ok, isTimed: false)
    /// This client's shares of `port.input`: its queued and unfinished commands, and a long pipeline.
    @exclusivity(unchecked) private var reservedBytes = 0
    @exclusivity(unchecked) private var pipelineBytes = 0
    /// How much has arrived of a long command that isn't complete.
    private var unfinishedBytes = 0
    /// Whether a timer will retry the received commands, because the routing isn't known yet, or
    /// because a long command lets others go first.
    private var isDelayed = false
    /// Whether a timer will check again if the client reads its answers.
    private var isWatchingPipeline = false
    /// The stream's computation (a script, `RENAME` or `COPY`): when it began, and its `computedKey`.
    /// Computations with the same key take turns, because they would conflict.
    private var computing: (start: UInt64, key: [UInt8]?, hasTurn: Bool)?
    /// When the computation really began, while a listing has renewed its `start`.
    private var startBeforeListing: UInt64?
    /// When the time is over for all rounds of a read of several groups. Nil during its first round.
    @exclusivity(unchecked) private var readDeadline: UInt64?
    /// Whether the port will call `flush` at the end of this turn (iteration) of the loop.
    var isTouched = false

    init(_ port: RedisPort, _ socket: PortSocket, tableIndex: Int, number: Int64) {
        (self.port, self.socket, self.tableIndex, self.number) = (port, socket, tableIndex, number)
        (acceptedAt, lastRead) = (port.loop.now, port.loop.now)
        tokens = port.loop.gate.map { RedisTokens($0, port.loop, socket) }
        stream = RedisServerStream(seed: .random(in: 0...UInt64.max), authorizer: tokens)
        stream.loadingError = port.loadingError
        stream.answerLimitBytes = port.answers.answerLimitBytes
        stream.ordersAcrossGroups = port.order == .connection
        tokens?.whenPauseEnds = { [weak self] in self.map { $0.port.touch($0) } }
    }

    private var isPausing: Bool { tokens?.isPausing == true }
    /// How many bytes have arrived since the last `flush`.
    @exclusivity(unchecked) private var unflushedInputBytes: Int = 0
    /// Whether reading pauses until the turn ends. libuv would read megabytes from one socket, while
    /// all other clients wait for them to be parsed.
    private var hasReadEnough: Bool { unflushedInputBytes >= 256 << 10 }
    private var queuedBytes: Int {
        (stream.isClientGone ? 0 : socket.queuedBytes) + stream.output.count
    }
    /// Whether some answer hasn't been sent completely yet.
    var isOwing: Bool {
        !isClosed
            && (stream.isRunning || stream.isComputing || queuedBytes > 0 || isDelayed
                || isPausing || stream.isInLongCommand)
    }

    /// Notes whether the client makes progress. Disconnects it if it has left its answers unread,
    /// or a long command unfinished, for too long. The same limit holds for the commands that a lost
    /// client has left. Call this regularly.
    func closeIfStuck(now: UInt64) {
        let limit = RedisPort.stuckLimitNanoseconds
        let isStuck =
            readingWatch.look(unsentBytes: socket.unsentBytes, now: now) > limit
            || (unfinishedBytes > 0 || stream.isClientGone) && now - min(now, lastRead) > limit
        if isStuck || tokens?.isOverdue(now: now) == true { close() }
    }

    /// Whether the client has never sent a whole command, and has sent nothing for a while.
    func isSilent(now: UInt64) -> Bool {
        !hasSpoken && !isOwing && now - min(now, lastRead) > RedisPort.silenceLimitNanoseconds
    }

    private func countOutput() {
        let bytes = isClosed ? 0 : queuedBytes
        port.answers.unread.resize(&unreadBytes, to: bytes)
        if heldBytes > 0 { countReplies() }
    }

    // MARK: CLIENT LIST

    /// The connection without its stream's state. The stream's callbacks may use this.
    var client: RedisClient {
        var client: RedisClient = RedisClient(id: number)
        let now: UInt64 = port.loop.now
        (client.address, client.user) = (socket.peerAddress, tokens?.name ?? client.user)
        client.localEnd = socket.localEnd
        client.ageSeconds = (now - min(now, acceptedAt)) / 1_000_000_000
        client.idleSeconds = (now - min(now, lastRead)) / 1_000_000_000
        return client
    }

    /// The connection as another client sees it. Nil if that client has a different token.
    func client(seenBy viewer: RedisConnection) -> RedisClient? {
        guard viewer !== self, !isClosed, !stream.isClientGone else { return nil }
        if let tokens, viewer.tokens?.hasSameToken(as: tokens) != true { return nil }
        var client: RedisClient = client
        stream.describe(&client)
        return client
    }

    // MARK: The socket

    /// Rejects the client because there are too many. Call this before any other event.
    func refuse() {
        stream.end("ERR max number of clients reached")
        port.touch(self)
    }

    /// Closes the connection after its pending answers.
    func dismiss() {
        isDismissed = true
        port.touch(self)
    }

    func received(_ bytes: UnsafeRawBufferPointer) {
        lastRead = port.loop.now
        guard tokens?.allows(byteCount: bytes.count) != false else {
            guard stream.isEnding || stream.end(RedisTokens.missingToken) else { return close() }
            return port.touch(self)
        }
        port.traffic.receivedBytes += bytes.count
        guard !stream.isEnding, !port.isStopping, !isDismissed else { return }
        stream.receive(bytes)
        unflushedInputBytes += bytes.count
        if hasReadEnough { port.touch(self) }
        advance()
    }

    func inputEnded() {
        hasInputEnded = true
        port.touch(self)
    }

    func wrote() { port.touch(self) }

    /// The commands that have arrived are still executed, because a client needn't await its answers.
    func closed() {
        stream.isClientGone = true
        inputEnded()
    }

    func close() {
        guard !isClosed else { return }
        isClosed = true
        countOutput()
        port.input.resize(&reservedBytes, to: 0)
        port.input.resize(&pipelineBytes, to: 0)
        socket.close()
        if !stream.isRunning { leave() }
    }

    /// Releases the connection's remaining resources, once it is closed and its run has ended.
    func leave() {
        endTurn()
        port.answers.replies.resize(&heldBytes, to: 0)
        port.answers.leave(number)
        port.remove(self)
    }

    /// Sends the queued output. Called at the end of a turn.
    func flush() {
        (isTouched, unflushedInputBytes) = (false, 0)
        guard !isClosed else { return }
        if stream.isClientGone, !stream.output.isEmpty {
            stream.output = []
            // No socket slows these commands down, so let other clients go first.
            if !isDelayed { delayCommands(milliseconds: 0) }
        } else if !stream.output.isEmpty {
            readingWatch.add(
                stream.output.count, unsentBytes: socket.unsentBytes, now: port.loop.now)
            port.traffic.sentBytes += stream.output.count
            stream.output.withUnsafeBytes { socket.send($0) }
            stream.output.removeAll(keepingCapacity: stream.output.capacity <= 64 << 10)
        }
        countOutput()
        advance()
        // Wait until everything has been sent, because `close` waits only briefly.
        let isEnding = hasInputEnded || stream.isEnding || port.isStopping || isDismissed
        if isEnding, !isOwing { close() }
    }

    // MARK: Commands

    /// Executes the received commands, run by run, until a run has to wait.
    func advance() {
        guard !isDelayed, !mustWaitForRouting() else { return throttleInput(needsMore: false) }
        while !isClosed, !stream.isRunning, mayStartRun() {
            let hasBegun = stream.next(
                route: { port.group(of: $0) }, groups: { port.newestGroups() },
                facts: { port.facts(for: self) })
            guard hasBegun else { break }
            hasSpoken = true
            if stream.isInLongCommand, !stream.isRunning {
                delayCommands(milliseconds: 0)
                break
            }
            perform()
            if !stream.isRunning { port.touch(self) }
            countOutput()
        }
        guard !isClosed else { return }
        let needsMore =
            !stream.isRunning && !stream.isComputing && !stream.isEnding && !isDelayed
            && port.answers.allowsMore(unreadBytes: queuedBytes)
        unfinishedBytes = needsMore ? stream.keptByteCount : 0
        if unfinishedBytes <= RedisConnection.freeInputBytes { unfinishedBytes = 0 }
        if stream.queuedByteCount + unfinishedBytes != reservedBytes { reserveMemory() }
        throttleInput(needsMore: needsMore)
    }

    /// Pauses or resumes reading, so that commands arrive no faster than they are executed.
    ///
    /// - `needsMore`: nothing can be done before more bytes arrive.
    private func throttleInput(needsMore: Bool) {
        guard !stream.isClientGone else { return }
        let isFew = needsMore || stream.waitingByteCount < port.inputLimitBytes
        if isFew, pipelineBytes > 0 { port.input.resize(&pipelineBytes, to: 0) }
        let mayRead = !isPausing && !hasReadEnough && (isFew || hasRoomForPipeline())
        guard mayRead != isReading else { return }
        isReading = mayRead
        socket.setReading(mayRead)
    }

    /// Takes more memory for a client that sends a whole pipeline before it reads any answer. Its
    /// commands wait until it reads, so the two sides would deadlock if the port stopped receiving.
    private func hasRoomForPipeline() -> Bool {
        if stream.waitingByteCount < port.inputLimitBytes + pipelineBytes { return true }
        guard !stream.isRunning, queuedBytes > 0 else { return false }
        let stalled = readingWatch.look(unsentBytes: socket.unsentBytes, now: port.loop.now)
        if stalled >= RedisConnection.stallNanoseconds, pipelineBytes < port.input.limitBytes / 2,
            port.input.tryResize(&pipelineBytes, to: pipelineBytes + Self.pipelineStepBytes)
        {
            return true
        }
        if stalled >= RedisConnection.refusalNanoseconds {
            // Further input is discarded, so that the client finishes sending and reads the error.
            stream.drop(
                "ERR overloaded the pipeline is too long: read answers while you send. This command and all "
                    + "behind it were not carried out")
            port.input.resize(&pipelineBytes, to: 0)
            port.touch(self)
            return true
        }
        guard !isWatchingPipeline, port.loop.isServing else { return false }
        isWatchingPipeline = true
        port.loop.after(milliseconds: RedisConnection.stallNanoseconds / 1_000_000) { [self] in
            isWatchingPipeline = false
            port.touch(self)
        }
        return false
    }

    /// Whether the next run may begin. Called between runs, and records the last run's metrics.
    private func mayStartRun() -> Bool {
        if readDeadline != nil || stream.rereadKeyCount != nil { checkReadDeadline() }
        if stream.isInLongCommand || stream.isProbing { return true }
        if stream.isInDoubt, !isReading, !stream.isComputing,
            stream.waitingByteCount >= RedisConnection.freeInputBytes
        {
            // The pipeline goes on in the socket, and nothing shows where it ends.
            stream.drop(
                "ERR unavailable an earlier write has an unknown outcome. This command and all "
                    + "behind it were not carried out")
            port.touch(self)
        }
        let counts = stream.takeCounts()
        port.traffic.commands += counts.commands
        if counts.commands > 0 {
            port.loop.count(
                outcome.ending, since: outcome.isTimed ? runStart : port.loop.now,
                times: counts.commands)
            outcome = (.ok, false)
        }
        port.store.counts.note(hits: counts.hits, misses: counts.misses)
        if stream.isComputing, !takeTurn() { return false }
        // A computation that has its turn goes on even if its client doesn't read, because other
        // computations wait for it.
        if stream.isComputing { return true }
        if computing != nil { endTurn() }
        let mayAnswer = port.answers.allowsMore(unreadBytes: queuedBytes)
        if port.answers.isContended, !mayAnswer || stream.heldBytes == 0 {
            port.answers.leave(number)
        }
        // A stopping node closes the connection between commands, so that the client sends the next
        // command to another node.
        return mayAnswer && (port.startsCommands || stream.isInCommand)
    }

    /// Sets a read's deadline after its first round, and ends the read once that has passed.
    private func checkReadDeadline() {
        if let keyCount = stream.rereadKeyCount {
            // Thousands of keys need more time: 100 µs each.
            let deadline: UInt64 =
                readDeadline ?? runStart + port.timeout.rawValue + 100_000 * UInt64(keyCount)
            readDeadline = deadline
            guard port.loop.now > deadline else { return }
            stream.giveUpRead()
            outcome.ending = RequestEnding(KraftError.Code.unavailable)
            port.touch(self)
        }
        if !stream.isInCommand { readDeadline = nil }
    }

    // MARK: Memory for answers

    /// How many more bytes of replies this client may hold now.
    var room: Int {
        let shared = port.answers.room(for: number, ownBytes: heldBytes)
        return max(shared, reservedReplyBytes - stream.heldBytes)
    }

    func countReplies() {
        if !stream.isRunning { reservedReplyBytes = 0 }
        let bytes = max(stream.heldBytes, reservedReplyBytes)
        port.answers.replies.resize(&heldBytes, to: bytes)
    }

    /// Queues a call until there is memory for its replies, and fails it if the time runs out. The
    /// call has had no effect so far.
    ///
    /// - `byteCount`: the memory needed. Nil for a read, which is only known not to have fit.
    func waitForRoom(_ call: Int, byteCount: Int? = nil) {
        waitingCalls.append(call)
        guard waitingCalls.count == 1 else { return }
        let need = byteCount ?? max(1 << 20, 4 * (stream.heldBytes + room))
        reservedReplyBytes = 0
        // The port admits clients when it flushes.
        port.answers.wait(number, for: min(need, 2 * port.answers.answerLimitBytes))
        port.touch(self)
        waitCount += 1
        port.loop.after(milliseconds: timeLeft.rawValue / 1_000_000) { [self, waitCount] in
            guard self.waitCount == waitCount, !waitingCalls.isEmpty else { return }
            port.closeStalledClients()
            refuseWaitingCalls()
        }
    }

    func resumeWaitingCalls(reserving byteCount: Int) {
        guard !isClosed else { return refuseWaitingCalls() }
        let calls = waitingCalls
        (waitingCalls, reservedReplyBytes) = ([], byteCount)
        countReplies()
        startDepth += 1
        for call in calls { startRest(of: call) }
        startDepth -= 1
        callEnded()
    }

    private func refuseWaitingCalls() {
        guard !waitingCalls.isEmpty else { return }
        port.answers.leave(number)
        outcome.ending = RequestEnding(KraftError.Code.overloaded)
        let calls = waitingCalls
        waitingCalls = []
        for call in calls {
            stream.fail(
                call: call, "ERR overloaded the answers to all clients take too much memory")
        }
        callEnded()
    }

    /// Disconnects a client that has read nothing of a long answer for a while.
    func closeIfStalled(now: UInt64) {
        guard !isClosed, queuedBytes > MemoryBudget.freeBytes else { return }
        let stalled = readingWatch.look(unsentBytes: socket.unsentBytes, now: now)
        if stalled > RedisPort.crowdedStuckLimitNanoseconds { close() }
    }

    // MARK: Computations

    /// Returns false while another connection's computation has the turn for the same key. Ends
    /// this computation if it has timed out.
    private func takeTurn() -> Bool {
        let key: [UInt8]? = stream.computedKey
        if computing == nil { startBeforeListing = nil }
        if computing == nil || computing?.key != key {
            if computing == nil {
                stream.allow(KeyHold(since: port.loop.clusterTime, random: .random(in: 0 ... .max)))
            }
            let start: UInt64 = computing?.start ?? port.loop.now
            endTurn()
            computing = (start, key, true)
            computing?.hasTurn = key.map { port.turns.acquire($0) { [self] in gotTurn() } } ?? true
        }
        // Like `KEYS`, a listing may wait for a merge. Only a late commit would do harm.
        if key == nil, stream.isListing {
            startBeforeListing = startBeforeListing ?? computing?.start
            computing?.start = port.loop.now
        } else if stream.isComputed, let start = startBeforeListing.take() {
            computing?.start = start
        }
        guard let computing, computing.hasTurn else { return false }
        if port.loop.now - computing.start > port.timeout.rawValue {
            stream.giveUpComputation(RedisComputation.tooLate)
            port.touch(self)
        }
        return true
    }

    private func gotTurn() {
        computing?.hasTurn = true
        if isClosed { endTurn() } else { port.touch(self) }
    }

    private func endTurn() {
        guard let computing, computing.hasTurn else { return }
        self.computing = nil
        if let key = computing.key { port.turns.release(key)?() }
    }

    func run(_ computation: RedisComputation) {
        // Only the loop's thread uses the connection: the worker returns to the loop first.
        nonisolated(unsafe) let connection = self
        let isAccepted = port.keyspace.map { [interpreter = port.interpreter] keyspace in
            // Start no script in the last quarter of the timeout, because a script may take a
            // second.
            let used = Duration.nanoseconds(port.loop.now - (computing?.start ?? port.loop.now))
            let deadline = ContinuousClock.now + Duration(port.timeout) * 3 / 4 - used
            return Workers.scripts.run {
                let outcome = computation.run(with: interpreter) { deadline > .now }
                keyspace.execute {
                    connection.stream.computed(outcome)
                    connection.callEnded()
                }
            }
        }
        if isAccepted != true {
            stream.giveUpComputation("ERR overloaded too many scripts wait to be run")
        }
    }

    // MARK: Time and input

    /// The timeout for the next attempt of the current run.
    var timeLeft: Nanoseconds {
        guard !stream.isInforming, !stream.isProbing else { return port.attemptTimeout }
        if let readDeadline {
            let rest: UInt64 = readDeadline - min(readDeadline, port.loop.now)
            return max(Nanoseconds(rest), port.attemptTimeout)
        }
        let used = min(port.loop.now - (computing?.start ?? runStart), port.timeout.rawValue)
        return max(Nanoseconds(port.timeout.rawValue - used), port.attemptTimeout)
    }

    /// Reserves memory for what the client has queued, and for a long command of which a part is
    /// still missing.
    private func reserveMemory() {
        let bytes: Int = stream.queuedByteCount + unfinishedBytes
        if port.input.tryResize(&reservedBytes, to: bytes) { return }
        if stream.queuedByteCount > 0 { stream.giveUpQueue() }
        if port.input.tryResize(&reservedBytes, to: unfinishedBytes) { return }
        port.input.resize(&reservedBytes, to: 0)
        unfinishedBytes = 0
        stream.end("ERR overloaded the unfinished commands of all clients are too long")
        port.touch(self)
    }

    /// Whether commands must wait because the node has just started and will soon know the routing.
    private func mustWaitForRouting() -> Bool {
        guard port.routing == nil, port.mayLearnRouting else { return false }
        delayCommands(milliseconds: RedisPort.pauseMilliseconds)
        return true
    }

    private func delayCommands(milliseconds: UInt64) {
        isDelayed = true
        port.loop.after(milliseconds: milliseconds) { [self] in
            isDelayed = false
            port.touch(self)
        }
    }
}

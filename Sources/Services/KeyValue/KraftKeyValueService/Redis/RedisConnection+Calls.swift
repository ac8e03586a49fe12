import KraftKeyValue
import KraftMultiRaft
import KraftRedis
import KraftServer

// How a connection starts the calls of a run, and retries them after a stale route or a lock.

extension RedisConnection {
    private static let lockedForTooLong: String =
        "ERR unavailable a transaction has locked the key for too long"

    /// Starts the current run's computation or calls. Writes first reserve memory for their
    /// replies, because a write can't be repeated to get its reply again.
    func perform() {
        if stream.isComputing, let computation = stream.computation { return run(computation) }
        guard let kind = stream.kind else { return }
        routing = port.routing
        outcome.isTimed = true
        if !stream.keepsDeadline { runStart = port.loop.now }
        if kind != .reads, case let need = stream.returnedLimitBytes, need > 0 {
            guard need <= room else {
                for call in stream.calls.indices { waitForRoom(call, byteCount: need) }
                return
            }
            reservedReplyBytes = need
            countReplies()
        }
        guard !stream.isPaced else { return startPaced(stream.calls.indices) }
        for call in stream.calls.indices { start(call, kind, in: stream.calls[call].group) }
    }

    /// Starts the calls in up to eight later turns. None waits for the reply to another one.
    private func startPaced(_ calls: Range<Int>) {
        let first: Range<Int> = calls.prefix((stream.calls.count + 7) / 8)
        let isWaiting: Bool? = port.keyspace?.after(.milliseconds(1)) { [self] in
            first.forEach(startRest)
            if first != calls { startPaced(calls.dropFirst(first.count)) }
            callEnded()
        }
        if isWaiting != true { calls.forEach(startRest) }
    }

    /// Starts one call of the current run.
    ///
    /// - `waitsForLocks`: makes the call wait for locked keys even if it has several commands.
    private func start(
        _ call: Int, _ kind: RedisRun.Kind, in group: Int, waitsForLocks: Bool = false
    ) {
        guard port.keyspace != nil else {
            return stream.fail(
                call: call, "ERR unavailable this node has not learned the routing yet")
        }
        startDepth += 1
        defer { startDepth -= 1 }
        if kind == .transaction, var transaction = stream.calls[call].transaction {
            if stream.isCombined {
                for key in stream.keysOfLoggedReads { port.store.evictor?.note(readOf: key) }
            }
            // A write's reply must not be left out. The replies of up to three steps always fit.
            if transaction.steps.count > 3 { transaction.needsReplies = !stream.isComputing }
            // A script may hold its keys already, so it must not queue behind those who wait for them.
            if stream.isCombined
                || !stream.isComputing && !transaction.isBulk && port.spansGroups(transaction)
            {
                return enqueue(transaction)
            }
            // A bulk transaction needs more time: 50 µs for each condition or step, and 100 ns for
            // each byte.
            let extra =
                transaction.isBulk
                ? 50_000 * transaction.partCount + 100 * transaction.sizeBytes : 0
            let timeout = Nanoseconds(timeLeft.rawValue + UInt64(extra))
            return port.perform(
                .init(transaction: transaction, name: commandName, timeout: timeout), then: ended)
        }
        while jobs.count <= call { jobs.append(RedisJob(self, number: jobs.count)) }
        let request: RedisServerStream.Request = stream.request(ofCall: call)
        // A call with several commands is split instead, so that one locked key doesn't hold up the
        // other commands.
        jobs[call].waitsForLocks = waitsForLocks || request.isSingle
        let hasBegun = port.start(
            request, kind, in: group, isLocal: stream.allowsLocalReads,
            timeout: timeLeft, jobs[call])
        if !hasBegun { startLater(call) }
    }

    private func enqueue(_ transaction: Transaction) {
        var request = TransactionBatcher.Request(transaction: transaction, timeout: timeLeft)
        request.isPipeline = stream.isCombined
        request.mayShare = request.isPipeline && port.isBatching && stream.returnedLimitBytes == 0
        request.name = request.mayShare ? "PIPELINE" : commandName
        stream.combinedLimit = port.batcher.stepLimit
        port.batcher.add(request) { [self] outcome, movedAt in
            if stream.isCombined { runStart = max(runStart, movedAt) }
            ended(outcome)
        }
    }

    /// Whether a call is repeated after this error. The call had no effect. An early refusal may come
    /// from a node that is stopping, or for a group that was merged away. The client gets
    /// `overloaded` and a full disk at once, so that it slows down.
    private func shouldRepeat(after error: KraftError) -> Bool {
        error.code == .unavailable && !error.isOfLock && error.reason != .diskFull
            && !stream.isInforming && !stream.isProbing && port.loop.isServing
            && port.loop.now - runStart < port.timeout.rawValue / 2
    }

    /// After a short delay, starts a call that has had no effect, such as one whose keys have moved.
    private func startLater(_ call: Int) {
        // A flush must release its holds even after its timeout, or others wait until they expire.
        let limit: UInt64 = port.timeout.rawValue * (stream.hasFlushHolds ? 2 : 1)
        guard port.loop.now - runStart < limit, let keyspace = port.keyspace
        else { return stream.fail(call: call, RedisServerStream.movedKeys) }
        let isWaiting = keyspace.after(.milliseconds(RedisPort.pauseMilliseconds)) { [self] in
            startRest(of: call)
            callEnded()
        }
        if !isWaiting { stream.fail(call: call, "ERR unavailable the node is shutting down") }
    }

    /// Starts a call's unfinished commands, except those that `divide` has deferred.
    func startRest(of call: Int) {
        // A transaction finds its groups by itself.
        guard let kind = stream.kind, let group = kind == .transaction ? 0 : group(of: call) else {
            return stream.reroute(call: call)
        }
        start(call, kind, in: group)
    }

    /// The group of a call's keys now. Nil if there are several.
    private func group(of call: Int) -> Int? {
        port.routing == routing
            ? stream.calls[call].group : stream.group(ofCall: call) { port.group(of: $0) }
    }

    /// Handles the reply to a call.
    ///
    /// - `reply`: nil if `read` has answered the call from the local replica.
    func ended(_ call: Int, reply: UnsafeRawBufferPointer?) {
        if let reply, KeyValueStore.isLocked(reply: reply) {
            repeatLocked(call)
        } else if let reply, stream.kind == .reads, reply.count > room {
            waitForRoom(call)
        } else if let reply, stream.complete(call: call, reply: reply) {
            startRest(of: call)
        }
        countReplies()
        callEnded()
    }

    func ended(_ call: Int, _ error: KraftError) {
        if error.code == .staleRoute || shouldRepeat(after: error) {
            startLater(call)
        } else if error.isOfLock {
            skipLocked(call)
        } else {
            fail(call, error)
        }
        callEnded()
    }

    /// Answers the call's commands with the error, and counts the run as failed.
    private func fail(_ call: Int, _ error: KraftError) {
        let error: KraftError = error.explained(by: port.loop.memory, of: port.node)
        outcome.ending = RequestEnding(
            stream.mayChangeKeys || error.code != .outcomeUnknown ? error.code : .unavailable)
        var text: String = RedisPort.text(error, isWrite: stream.mayChangeKeys)
        if port.servesNothing, !stream.isInforming, !stream.isProbing,
            error.code == .unavailable || error.code == .outcomeUnknown
        {
            // A write whose outcome is unknown must say so: clients repeat it after `LOADING`.
            if error.code == .unavailable || !stream.mayChangeKeys {
                text = port.loadingError ?? text
            }
            dismiss()
        }
        stream.fail(call: call, text)
    }

    /// Passes a transaction's outcome to the stream.
    private func ended(_ outcome: Transaction.Outcome) {
        switch outcome {
        case .committed(let replies): stream.complete(transaction: replies)
        case .refused(let refusal): stream.refuseTransaction(refusal)
        case .failed(let error) where shouldRepeat(after: error): startLater(0)
        case .failed(let error):
            if stream.isCombined { port.pauseBatching() }
            fail(0, error)
        }
        callEnded()
    }

    var commandName: String? { stream.firstCommand?.rawValue.uppercased() }

    func payload(of call: Int) -> [UInt8] { stream.calls[call].payload }
    func commandCount(of call: Int) -> Int { stream.calls[call].commandCount }

    /// Answers a call's commands from the replica on this node. False if the next one has to wait
    /// for a lock.
    func read(_ call: Int, from store: borrowing KeyValueStore, at now: GroupTime) -> Bool {
        while true {
            // A transaction may be committed but not have reached some of these keys yet.
            if store.hasLocks, !stream.allowsLocalReads, isLocked(call, in: store) {
                guard stream.divide(call: call) else { return false }
                continue
            }
            let hasMore = stream.answer(call: call, from: store, at: now, roomBytes: room)
            if hasMore == nil { waitForRoom(call) }
            if hasMore != true { return true }
        }
    }

    private func isLocked(_ call: Int, in store: borrowing KeyValueStore) -> Bool {
        stream.calls[call].payload.withUnsafeBytes {
            StoreReads.lock(of: $0, in: store, upTo: LogIndex(.max), stopsAtFirst: true) != nil
        }
    }

    /// Retries a call that was blocked by a transaction's locks.
    private func repeatLocked(_ call: Int) {
        if stream.divide(call: call) { return startRest(of: call) }
        guard let kind = stream.kind, let group = group(of: call) else {
            return stream.reroute(call: call)
        }
        guard port.loop.now - runStart < port.timeout.rawValue else { return skipLocked(call) }
        start(call, kind, in: group, waitsForLocks: true)
    }

    /// Fails a command whose key a transaction has locked for too long. The commands after it are
    /// still tried, because their keys may be free.
    private func skipLocked(_ call: Int) {
        // If another node has the group, each command may wait just as long, so bound the total.
        guard
            port.loop.now - runStart < port.timeout.rawValue
                + port.attemptTimeout.rawValue
        else {
            return stream.fail(call: call, RedisConnection.lockedForTooLong)
        }
        let hasMore =
            stream.divide(call: call)
            || stream.fail(commandOf: call, RedisConnection.lockedForTooLong)
        if hasMore { startRest(of: call) }
    }

    func callEnded() {
        guard startDepth == 0, !stream.isRunning else { return }
        guard !isClosed else { return leave() }
        port.touch(self)
        advance()
    }
}

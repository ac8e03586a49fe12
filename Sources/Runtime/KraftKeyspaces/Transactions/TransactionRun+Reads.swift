/// Drives a closure's transaction while its attempt has all locks: repeats the reads, and executes the verdict
/// of the `ReadCheck`.
extension TransactionRun {
    private var now: Instant { caller.network.now }

    func checkReads() {
        guard let id = coordinator.attempt, let (reads, time) = readCheck?.repetitions(at: now)
        else { preconditionFailure("an attempt of a closure has the locks") }
        lockedSince = lockedSince ?? now
        guard !reads.isEmpty else { return judge([]) }
        var results: [ReportedAnswer?] = Array(repeating: nil, count: reads.count)
        var missingCount: Int = reads.count
        var hasFailed: Bool = false
        for (index, read) in reads.enumerated() {
            let query = ClosureQuery(under: id, wantsReport: true, at: time)
            repeatRead(read, query, isLocal: read.hasLock && !coordinator.isRenewed) {
                [self] outcome in
                switch outcome {
                case .success(let answer?): results[index] = answer
                // The next run gets this error itself.
                case .failure(let error) where error.code == .badRequest: break
                default: hasFailed = true
                }
                missingCount -= 1
                guard missingCount == 0 else { return }
                noteSlowness()
                if hasFailed { perform(coordinator.retry()) } else { judge(results) }
            }
        }
    }

    /// - Parameter isLocal: Whether to try any replica first: see `GroupCall.readForClosure`.
    private func repeatRead(
        _ read: ReadCheck.Read, _ query: ClosureQuery, isLocal: Bool,
        then: @escaping (Result<ReportedAnswer?, KraftError>) -> Void
    ) {
        let call = ClosureCall { [self] outcome in
            let result = outcome.map { ReportedAnswer(reply: $0.reply) }
            guard isLocal, (try? result.get())?.report.protection != .locked else {
                return then(result)
            }
            repeatRead(read, query, isLocal: false, then: then)
        }
        let timeout: Nanoseconds = call.readForClosure(
            read.query, query, isLocal: isLocal, within: deadline - now)
        (call.trace.role, call.trace.parent) = (.part, context)
        let (lane, key) = span.resolve(read.key.bytes)
        caller.start(call, to: .key(key), in: lane.table, timeout: timeout)
    }

    private func judge(_ results: [ReportedAnswer?]) {
        switch readCheck?.judge(results, at: now) {
        case .valid(let start) where start > now:
            guard start < deadline else { return perform(coordinator.retry()) }
            caller.network.after(Duration(start - now)) { [self] in perform(coordinator.proceed()) }
        case .valid: perform(coordinator.proceed())
        case .needsMoreLocks:
            if !hasTime || !voteAgain() { perform(coordinator.retry()) }
        case .stale(let time): rerun(at: time)
        case .spent, nil: perform(coordinator.retry())
        }
    }

    private func rerun(at time: GroupTime) {
        guard let id = coordinator.attempt else { return }
        // Cleaners are about to end this attempt, or have done so. The next one gets more time.
        guard id.isSlow || !isSlow else { return perform(coordinator.retry()) }
        whenStale.take()?(self, id, time)
    }

    /// Sets `isSlow` if the closure and its checks need much of the time for which an ordinary attempt may keep its locks.
    func noteSlowness() {
        guard let lockedSince else { return }
        let span: Nanoseconds = max(now, readCheck?.earliestCommit ?? now) - lockedSince
        isSlow = isSlow || span.rawValue > LockLine.leastLockAge.rawValue / 2
    }

    /// Goes on with the program's next run. Returns false if that needs a run of its own.
    ///
    /// - Parameter seen: One for each read.
    /// - Parameter mayHaveShownKeys: See `ReadCheck.resume`.
    func resume(
        with run: Transaction, _ seen: [ReportedAnswer], mayHaveShownKeys: Bool,
        then: @escaping (Transaction.Outcome) -> Void
    ) -> Bool {
        noteSlowness()
        readCheck?.resume(
            with: run, seen, mayHaveShownKeys: mayHaveShownKeys || coordinator.hasRefusedCommands)
        self.then = then
        return voteAgain()
    }

    private func voteAgain() -> Bool {
        guard let next = readCheck?.transaction(orOn: coordinator.primary),
            let orders = coordinator.resume(with: next, span)
        else { return false }
        waitsInLine = true
        perform(orders)
        return true
    }
}

extension GroupCall {
    /// Makes the call a query of a transaction, and returns its timeout. Under its attempt's locks it waits for
    /// no others, which could deadlock.
    ///
    /// - Parameter isLocal: Asks any replica, without a round to the leader. The answer counts only if the replica
    ///   reports that the attempt has locked its keys, because they haven't changed since. That holds only until the
    ///   attempt is renewed: a replica that lags may then show locks that were given up.
    final func readForClosure(
        _ query: [UInt8], _ closure: ClosureQuery, isLocal: Bool, within rest: Nanoseconds
    ) -> Nanoseconds {
        (attempt.work, attempt.payload, attempt.closure) = (.read, query, closure)
        attempt.consistency = isLocal ? .local : .linearizable
        attempt.ignoresLocks = !isLocal && closure.attempt != nil
        keepsRetrying = !isLocal
        return isLocal ? min(rest, .milliseconds(200)) : rest
    }
}

/// Drives a closure's transaction while its attempt has all locks: repeats the reads, and executes the verdict
/// of the `ReadCheck`.
extension TransactionRun {
    private typealias Repetition = (report: ReadReport, answer: [UInt8])

    private var now: Instant { caller.network.now }

    func checkReads() {
        guard let id = coordinator.attempt else { preconditionFailure("an attempt has the locks") }
        // In format 7, the groups have checked the reads, and have found one stale.
        guard let (reads, time) = readCheck?.repetitions(at: now) else { return rerun(at: nil) }
        guard !reads.isEmpty else { return judge([]) }
        var results: [Repetition?] = Array(repeating: nil, count: reads.count)
        var missingCount: Int = reads.count
        var hasFailed: Bool = false
        for (index, read) in reads.enumerated() {
            let call = ClosureCall { [self] outcome in
                switch outcome.map({ ReadReport.split($0.reply) }) {
                case .success((let report?, let answer)): results[index] = (report, answer)
                // The next run gets this error itself.
                case .failure(let error) where error.code == .badRequest: break
                default: hasFailed = true
                }
                missingCount -= 1
                guard missingCount == 0 else { return }
                if hasFailed { perform(coordinator.retry()) } else { judge(results) }
            }
            call.readForClosure(read.query, ClosureQuery(under: id, wantsReport: true, at: time))
            (call.trace.role, call.trace.parent) = (.part, context)
            let (lane, key) = span.resolve(read.key.bytes)
            caller.start(call, to: .key(key), in: lane.table, timeout: deadline - now)
        }
    }

    private func judge(_ results: [Repetition?]) {
        switch readCheck?.judge(results, at: now) {
        case .valid(let start) where start > now:
            guard start < deadline else { return perform(coordinator.retry()) }
            caller.network.after(Duration(start - now)) { [self] in perform(coordinator.proceed()) }
        case .valid: perform(coordinator.proceed())
        case .needsMoreLocks:
            if !hasTime || !voteAgain(on: nil) { perform(coordinator.retry()) }
        case .stale(let time): rerun(at: time)
        case .spent, nil: perform(coordinator.retry())
        }
    }

    private func rerun(at time: GroupTime?) {
        guard let id = coordinator.attempt else { return }
        // Cleaners are about to end this attempt, or have done so. The next one gets more time.
        guard id.isSlow || !isSlow else { return perform(coordinator.retry()) }
        rerunStart = rerunStart ?? now
        whenStale.take()?(self, id, time)
    }

    /// Sets `isSlow` if the closure needs much of the time for which an ordinary attempt may keep its locks.
    func noteSlowness() {
        guard let rerunStart else { return }
        let span: Nanoseconds = max(now, readCheck?.earliestCommit ?? now) - rerunStart
        isSlow = isSlow || span.rawValue > LockLine.leastLockAge.rawValue / 2
    }

    /// Goes on with the program's next run. Returns false if that needs a run of its own.
    ///
    /// - Parameter reports: One for each read. Nil before format 8.
    /// - Parameter mayHaveShownKeys: See `ReadCheck.resume`.
    func resume(
        with run: Transaction, _ reports: [ReadReport]?, mayHaveShownKeys: Bool,
        then: @escaping (Transaction.Outcome) -> Void
    ) -> Bool {
        noteSlowness()
        guard (reports == nil) == (readCheck == nil) else { return false }
        readCheck?.resume(
            with: run, reports ?? [],
            mayHaveShownKeys: mayHaveShownKeys || coordinator.hasRefusedCommands)
        self.then = then
        return voteAgain(on: run)
    }

    private func voteAgain(on run: Transaction?) -> Bool {
        guard let next = readCheck?.transaction(orOn: coordinator.primary) ?? run,
            let orders = coordinator.resume(with: next, span)
        else { return false }
        waitsInLine = true
        perform(orders)
        return true
    }
}

extension GroupCall {
    /// Makes the call a query of a transaction. Under its attempt's locks it waits for no others, which could deadlock.
    final func readForClosure(_ query: [UInt8], _ closure: ClosureQuery) {
        (attempt.work, attempt.payload, attempt.closure) = (.read, query, closure)
        attempt.ignoresLocks = closure.attempt != nil
        keepsRetrying = true
    }
}

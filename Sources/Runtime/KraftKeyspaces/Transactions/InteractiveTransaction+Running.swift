extension Keyspace {
    /// Runs a closure that reads keys and adds commands, in any keyspaces of the same node or client. The commands take
    /// effect together, and only if all that was read still holds. Otherwise the closure runs again.
    ///
    /// - Parameter timeout: The time for all runs together. Nil means `requestTimeout`.
    /// - Parameter isolation: The actor on which the closure runs.
    /// - Parameter body: It may run several times, so it should have no other effect. A plain write or
    ///   linearizable read in it fails the transaction with `badRequest`.
    /// - Returns: What the last run has returned.
    /// - Throws: What the closure throws, if its reads hold, or a `KraftError`. After any error but
    ///   `outcomeUnknown`, nothing took effect.
    @discardableResult
    public func transaction<Value>(
        timeout: Duration? = nil, isolation: isolated (any Actor)? = #isolation,
        _ body: (InteractiveTransaction) async throws -> Value
    ) async throws -> Value {
        try await InteractiveTransaction.run(
            timeout: timeout ?? onLoop.caller.network.requestTimeout, body)
    }
}

/// An attempt that has found a read stale. It keeps its locks while the closure runs again.
struct StaleAttempt: Sendable {
    let run: TransactionRun
    let id: TransactionID
    let keyspaces: [LoopKeyspace]
    /// The time for which the closure reads.
    let time: GroupTime
    /// See `GroupCall.readForClosure`.
    let mayReadLocally: Bool

    func abandon() { keyspaces[0].execute { [run] in run.abandon() } }
}

/// Repeats a closure until its reads hold. The first run locks nothing. Later ones run under the locks of
/// the attempt that has found a read stale, so others can't overtake them again.
extension InteractiveTransaction {
    private enum Ending: Sendable {
        case outcome(Transaction.Outcome)
        /// A read was stale. The closure runs again under the locks of this attempt.
        case stale(StaleAttempt)
    }

    package static func run<Value>(
        timeout: Duration, isolation: isolated (any Actor)? = #isolation,
        _ body: (InteractiveTransaction) async throws -> Value
    ) async throws -> Value {
        try await PlainCall.write.admit()
        let deadline: ContinuousClock.Instant = Environment.now + timeout
        var locked: StaleAttempt?
        defer { locked?.abandon() }
        while true {
            let transaction = InteractiveTransaction(deadline: deadline, under: locked)
            let closure = RunningClosure(under: locked?.id, deadline: deadline)
            let result: Result<Value, any Error> = await closure.run { try await body(transaction) }
            let isThrown: Bool = if case .failure = result { true } else { false }
            let (parts, writes): (SpanningTransaction, Bool) = transaction.end(
                keepsCommands: !isThrown)
            // What the closure has decided after it caught a refusal must not be committed.
            if let refusal = closure.refusal { throw refusal }
            // One linearizable read is from one moment.
            if !writes, parts.commands.count <= (locked == nil ? 1 : 0) { return try result.get() }
            if case .failure(let error as KraftError) = result, error.code == .unavailable {
                throw error
            }
            let ending: Ending = try await commit(parts, after: locked, deadline)
            locked = nil
            switch ending {
            case .stale(let next): locked = next
            case .outcome(.failed(let error)) where !writes: throw error.knownToHaveNoEffect
            case .outcome(let outcome):
                let replies: SpanningTransaction.Replies = try parts.replies(of: outcome)
                if writes { transaction.wasCommitted(replies) }
                return try result.get()
            }
        }
    }

    /// Takes over the locked attempt, unless it throws.
    private static func commit(
        _ parts: SpanningTransaction, after locked: StaleAttempt?,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Ending {
        guard !Task.isCancelled else { throw .cancelled() }
        guard parts.commands.count < Transaction.partLimit else { throw .tooManyParts }
        let encoded: Transaction = try parts.encoded(after: Transaction())
        try parts.checkOwner()
        let rest: Duration = deadline.timeLeft
        guard rest > .zero else {
            throw KraftError(.unavailable, "the transaction's time was over before it could commit")
        }
        let caller: Caller = parts.keyspaces[0].caller
        return await caller.onLoop(or: .outcome(.failed(.loopHasEnded))) {
            [parent = TraceContext.current] then in
            func watch(_ run: TransactionRun) {
                run.fences = parts.fences
                run.whenStale = { run, id, time in
                    let stale = StaleAttempt(
                        run: run, id: id, keyspaces: parts.keyspaces, time: time,
                        mayReadLocally: !run.coordinator.isRenewed)
                    then(.stale(stale))
                }
            }
            let seen: [ReportedAnswer] = parts.commands.compactMap(\.seen)
            if let locked {
                watch(locked.run)
                // With a partition key, a command may write keys that its earlier self hasn't locked.
                let mayHaveShownKeys: Bool =
                    parts.keyspaces.contains { $0.table.declaration.isDeclared }
                if locked.keyspaces.count == parts.keyspaces.count,
                    locked.run.resume(
                        with: encoded, seen, mayHaveShownKeys: mayHaveShownKeys,
                        then: { then(.outcome($0)) })
                {
                    return
                }
                locked.run.abandon()
            }
            // A client's token must allow the lock on each read, whether or not that is needed.
            let locksAll: Bool = locked != nil || caller.network.isClient
            var check: ReadCheck? =
                seen.isEmpty ? nil : ReadCheck(encoded, seen, locksAllReads: locksAll)
            let run: TransactionRun = parts.makeRun(
                check?.transaction() ?? encoded, nil, isRepeated: false)
            run.readCheck = check
            if let locked { run.succeed(locked.run) }
            watch(run)
            run.start(timeout: Nanoseconds(rest), keepsRetrying: true, under: parent) {
                then(.outcome($0))
            }
        }
    }
}

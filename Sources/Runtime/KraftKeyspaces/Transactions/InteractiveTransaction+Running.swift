extension Keyspace {
    /// Runs a closure that reads keys and adds commands, in any keyspaces of the same node or client. The commands take
    /// effect together, and only if all that was read still holds. Otherwise the closure runs again.
    ///
    /// - Parameter timeout: The time for all runs together. Nil means `requestTimeout`.
    /// - Parameter isolation: The actor on which the closure runs.
    /// - Parameter body: It may run several times, so it should have no other effect.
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

/// Repeats a closure until its reads hold. The first run locks nothing. Later ones run under the locks of
/// the attempt that has found a read stale, so others can't overtake them again.
extension InteractiveTransaction {
    private enum Ending: Sendable {
        case outcome(Transaction.Outcome)
        /// A read was stale. The closure runs again under the locks of this attempt.
        case stale(LockedAttempt)
    }

    package static func run<Value>(
        timeout: Duration, isolation: isolated (any Actor)? = #isolation,
        _ body: (InteractiveTransaction) async throws -> Value
    ) async throws -> Value {
        let deadline: ContinuousClock.Instant = Environment.now + timeout
        var locked: LockedAttempt?
        defer { locked?.abandon() }
        while true {
            let transaction = InteractiveTransaction(deadline: deadline, under: locked)
            let result: Result<Value, any Error>
            do {
                if let locked {
                    result = .success(try await locked.whileCurrent { try await body(transaction) })
                } else {
                    result = .success(try await body(transaction))
                }
            } catch { result = .failure(error) }
            let isThrown: Bool = if case .failure = result { true } else { false }
            let (parts, writes): (SpanningTransaction, Bool) = transaction.end(
                keepsCommands: !isThrown)
            // One linearizable read is from one moment.
            if !writes, parts.commands.count <= (locked == nil ? 1 : 0) { return try result.get() }
            if case .failure(let error as KraftError) = result, error.code == .unavailable {
                throw error
            }
            switch try await commit(parts, after: locked, deadline) {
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
        _ parts: SpanningTransaction, after locked: LockedAttempt?,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Ending {
        guard !Task.isCancelled else { throw .cancelled() }
        guard parts.commands.count < Transaction.partLimit else { throw .tooManyParts }
        let encoded: Transaction = try parts.encoded(after: Transaction())
        LockedAttempt.current?.yield(to: parts)
        try parts.checkOwner()
        let rest: Duration = deadline.timeLeft
        guard rest > .zero else {
            throw KraftError(.unavailable, "the transaction's time was over before it could commit")
        }
        let caller: Caller = parts.keyspaces[0].caller
        return await caller.onLoop(or: .outcome(.failed(.loopHasEnded))) {
            [isHeld = locked?.take() == true, parent = TraceContext.current] then in
            func watch(_ run: TransactionRun) {
                run.fences = parts.fences
                run.whenStale = { then(.stale(LockedAttempt($0, $1, parts, at: $2))) }
            }
            let seen: [ReportedAnswer] = parts.commands.compactMap(\.seen)
            if let locked, isHeld {
                watch(locked.run)
                // With a partition key, a command may write keys that its earlier self hasn't locked.
                let mayHaveShownKeys: Bool =
                    locked.wasPassed
                    || parts.keyspaces.contains { $0.table.partitionKey.isDeclared }
                if locked.parts.keyspaces.count == parts.keyspaces.count,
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

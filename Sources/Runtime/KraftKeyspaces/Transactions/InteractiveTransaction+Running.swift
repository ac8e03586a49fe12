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
    /// An attempt that has locked the keys of the last run.
    private struct LockedAttempt: Sendable {
        let run: TransactionRun
        let keyspaces: [LoopKeyspace]

        func abandon() { _ = keyspaces[0].caller.network.execute { run.abandon() } }
    }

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
            let transaction = InteractiveTransaction(
                deadline: deadline, locked: locked?.keyspaces ?? [])
            let start: ContinuousClock.Instant? = locked.map { _ in Environment.now }
            let result: Result<Value, any Error>
            do { result = .success(try await body(transaction)) } catch { result = .failure(error) }
            let isThrown: Bool = if case .failure = result { true } else { false }
            let (parts, writes): (SpanningTransaction, Bool) = transaction.end(
                keepsCommands: !isThrown)
            // One linearizable read is from one moment.
            if !writes, parts.commands.count <= (locked == nil ? 1 : 0) { return try result.get() }
            if case .failure(let error as KraftError) = result, error.code == .unavailable {
                throw error
            }
            let isSlow: Bool =
                start.map { Environment.now - $0 > Duration(LockLine.leastLockAge) / 2 } ?? false
            switch try await commit(parts, under: &locked, isSlow: isSlow, deadline) {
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
        _ parts: SpanningTransaction, under locked: inout LockedAttempt?, isSlow: Bool,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Ending {
        guard !Task.isCancelled else { throw .cancelled() }
        guard parts.commands.count < Transaction.partLimit else { throw .tooManyParts }
        let encoded: Transaction = try parts.encoded(after: Transaction())
        if parts.keyspaces.count > 1 { try await parts.checkCluster(deadline: deadline) }
        let rest: Duration = deadline.timeLeft
        guard rest > .zero else {
            throw KraftError(.unavailable, "the transaction's time was over before it could commit")
        }
        return await parts.keyspaces[0].caller.onLoop(or: .outcome(.failed(.loopHasEnded))) {
            [locked = locked.take(), parent = TraceContext.current] then in
            func watch(_ run: TransactionRun) {
                run.isSlow = run.isSlow || isSlow
                run.whenStale = { then(.stale(LockedAttempt(run: $0, keyspaces: parts.keyspaces))) }
            }
            if let locked {
                watch(locked.run)
                let hasSameKeyspaces: Bool = locked.keyspaces.count == parts.keyspaces.count
                if hasSameKeyspaces, locked.run.resume(with: encoded, then: { then(.outcome($0)) })
                {
                    return
                }
                locked.run.abandon()
            }
            let run: TransactionRun = parts.makeRun(encoded, nil, isRepeated: false)
            watch(run)
            run.start(timeout: Nanoseconds(rest), keepsRetrying: true, under: parent) {
                then(.outcome($0))
            }
        }
    }
}

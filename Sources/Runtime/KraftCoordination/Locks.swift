/// Who has a lock.
public struct LockHolder: Hashable, Sendable {
    /// The name that the holder has given itself.
    public let owner: String
    /// The fencing token of its grant.
    public let token: UInt64
    /// How long the grant lasts unless it is renewed.
    public let remaining: Duration

    /// Nil unless the grant is valid.
    package init?(_ status: LockStatus?) {
        guard let status, status.remainingMilliseconds > 0 else { return nil }
        (owner, token) = (status.claimant.owner, status.token)
        remaining = .milliseconds(status.remainingMilliseconds)
    }
}

/// A cluster's locks, as a node or a client reaches them. They are in a keyspace of their own, which
/// is created at the first use.
public struct Locks: Sendable {
    /// A waiter's lease lasts this long at most, plus what a slow link needs. So a dead waiter holds
    /// the queue up no longer than this.
    private static let queueTTL: ClosedRange<Duration> = Duration.seconds(1) ... .seconds(3)
    /// How long a call waits for an answer, besides the time of its long poll.
    private static let pollTimeout: Duration = .seconds(5)

    /// Returns the keyspace of locks within a timeout, and creates it if necessary.
    package let keyspace: @Sendable (Duration?) async throws(KraftError) -> Keyspace<LockTable>
    /// The owner of calls that name none.
    package let defaultOwner: String

    package init(
        defaultOwner: String,
        keyspace: @escaping @Sendable (Duration?) async throws(KraftError) -> Keyspace<LockTable>
    ) {
        (self.defaultOwner, self.keyspace) = (defaultOwner, keyspace)
    }

    // MARK: Asking

    /// Returns who has a lock; nil if it is free.
    public func holder(of name: String, timeout: Duration? = nil) async throws(KraftError)
        -> LockHolder?
    {
        LockHolder(try await status(of: name, nil, for: .zero, timeout: timeout))
    }

    /// Waits until a lock's holder is another than `known`, and returns it; nil if the lock is free.
    /// Call it in a loop to follow a lock. Holders that come and go between two calls are skipped.
    ///
    /// - Parameter known: The last result, or nil for a free lock.
    public func holder(of name: String, after known: LockHolder?) async throws(KraftError)
        -> LockHolder?
    {
        try await holder(of: name, otherThan: known?.token ?? 0, until: nil, timeout: nil)
    }

    /// Returns the holder once its token is another than this one, or at `end`. The token 0 stands for
    /// a free lock.
    package func holder(
        of name: String, otherThan token: UInt64, until end: ContinuousClock.Instant?,
        timeout: Duration?
    ) async throws(KraftError) -> LockHolder? {
        var last: LockStatus? = try await status(of: name, nil, for: .zero, timeout: timeout)
        while LockHolder(last)?.token ?? 0 == token, end?.timeLeft != .zero {
            // An expiry changes no state, so nothing would end the long poll then.
            let limits: [Duration?] = [LockHolder(last)?.remaining, end?.timeLeft]
            let span: Duration = limits.compactMap(\.self).reduce(Locks.pollTimeout, min)
            last = try await status(
                of: name, .whileToken(last?.token ?? 0), for: span, timeout: timeout)
        }
        return LockHolder(last)
    }

    private func status(
        of name: String, _ wait: LockQuery.Wait?, for span: Duration, timeout: Duration?
    ) async throws(KraftError) -> LockStatus? {
        try check(LockCommand(name, .check(token: 0)))
        let query: LockQuery = LockQuery(
            name: name, wait: wait, waitMilliseconds: span.wholeMilliseconds + 1)
        return try await keyspace(timeout).read(
            query, timeout: wait == nil ? timeout : span + (timeout ?? Locks.pollTimeout))
    }

    // MARK: Acquiring

    /// What `acquire` asks for.
    package struct Request: Sendable {
        package var name: String
        package var claimant: LockClaimant
        package var ttl: Duration
        /// Nil means no limit.
        package var wait: Duration?
        /// The timeout of each command.
        package var timeout: Duration?

        package init(
            _ name: String, _ claimant: LockClaimant, ttl: Duration, wait: Duration?,
            timeout: Duration? = nil
        ) {
            (self.name, self.claimant, self.ttl) = (name, claimant, ttl)
            (self.wait, self.timeout) = (wait, timeout)
        }

        fileprivate func command(queueTTL: Duration) -> LockCommand {
            LockCommand(
                name,
                .acquire(claimant, ttl: ttl.wholeMilliseconds, queueTTL: queueTTL.wholeMilliseconds)
            )
        }
    }

    /// Waits in a lock's queue until the lock is granted.
    ///
    /// - Parameter renews: Whether the caller renews the lock by itself, so that a grant needn't be
    ///   confirmed first.
    /// - Throws: `conflict` if somebody else still has the lock after the wait.
    package func acquire(_ request: Request, renews: Bool) async throws(KraftError) -> LockGrant {
        try await TraceContext.withSpan("kraft.lock", key: request.name) {
            () async throws(KraftError) -> LockGrant in
            try await waitForGrant(request, renews: renews)
        }
    }

    /// Asks for a lock once, for a remote waiter that keeps its position in the queue by asking again.
    /// Only the arrival of a request confirms a grant, so a silent waiter never gets the whole `ttl`.
    ///
    /// - Throws: `conflict` when it is time to ask again.
    package func acquireOrStayQueued(_ request: Request) async throws(KraftError) -> LockGrant {
        try check(request.command(queueTTL: .zero))
        let end: ContinuousClock.Instant? = request.wait.map { Environment.now + $0 }
        if let grant = try await attempt(request, until: end, renews: false) { return grant }
        if Task.isCancelled { await withdraw(request) }
        throw KraftError(.conflict, "the lock '\(request.name)' isn't granted yet; ask again")
    }

    private func withdraw(_ request: Request) async {
        _ = try? await propose(
            LockCommand(request.name, .withdraw(request.claimant)), timeout: .seconds(1))
    }

    private func waitForGrant(_ request: Request, renews: Bool) async throws(KraftError)
        -> LockGrant
    {
        try check(request.command(queueTTL: .zero))
        try await PlainCall.write.admit()
        let end: ContinuousClock.Instant? = request.wait.map { Environment.now + $0 }
        // An attempt without an answer may have got the lock. Only a later answer settles that.
        var doubt: KraftError?
        do throws(KraftError) {
            return try await Backoff().retry(until: nil) {
                () async throws(KraftError) -> Backoff.Outcome<LockGrant> in
                if Task.isCancelled { throw .cancelled() }
                do throws(KraftError) {
                    let grant: LockGrant? = try await attempt(request, until: end, renews: renews)
                    doubt = nil
                    return grant.map { .done($0) } ?? .proceed
                } catch {
                    if error.code == .outcomeUnknown { doubt = error }
                    // A full queue of waiters is the lock's own answer, so the caller gets it at once.
                    let mayPass =
                        error.isSafeToRetryIfIdempotent && error.reason != .tooManyClaimants
                    guard mayPass, end?.timeLeft != .zero, await isReachable else {
                        throw error
                    }
                    return .retry(after: error)
                }
            }
        } catch {
            if error.code != .conflict, end?.timeLeft != .zero { await withdraw(request) }
            let isAnswer: Bool = error.code == .conflict || error.reason == .tooManyClaimants
            throw isAnswer ? error : doubt ?? error
        }
    }

    /// Asks for the lock, which also renews the lease in the queue, and waits to be told of a grant.
    /// Returns nil if it is time to ask again.
    private func attempt(_ request: Request, until end: ContinuousClock.Instant?, renews: Bool)
        async throws(KraftError) -> LockGrant?
    {
        let keyspace: Keyspace<LockTable> = try await keyspace(request.timeout)
        let usual: Duration = min(
            max(request.ttl, Locks.queueTTL.lowerBound), Locks.queueTTL.upperBound)
        let queueTTL: Duration = end?.timeLeft == .zero ? .zero : await keyspace.extended(usual)
        let sent: ContinuousClock.Instant = Environment.now
        switch try await propose(request.command(queueTTL: queueTTL), timeout: request.timeout) {
        case .held(let token): return LockGrant(token: token, sent: sent, ttl: request.ttl)
        case .busy(let holder):
            guard queueTTL > .zero else {
                let owner: String = holder.claimant.owner
                throw KraftError(.conflict, "the lock '\(request.name)' is held by '\(owner)'")
            }
            let limits: [Duration?] = [.milliseconds(holder.remainingMilliseconds), end?.timeLeft]
            let span: Duration = limits.compactMap(\.self).reduce(queueTTL / 3, min)
            let query: LockQuery = LockQuery(
                name: request.name, wait: .whileQueued(request.claimant),
                waitMilliseconds: span.wholeMilliseconds + 1)
            // The next attempt renews the lease, whatever has happened to this poll.
            guard let found = try? await keyspace.read(query, timeout: queueTTL / 2), renews,
                found.claimant == request.claimant
            else { return nil }
            let lease: Duration = min(queueTTL, request.ttl)
            var grant: LockGrant = LockGrant(token: found.token, sent: sent, ttl: lease)
            grant.isConfirmed = false
            return grant.end.timeLeft > lease / 2 ? grant : nil
        default:
            throw KraftError(.overloaded, "too many hold or wait for locks")
                .with(reason: .tooManyClaimants)
        }
    }

    /// False once the node or client has ended, after which no retry can help.
    var isReachable: Bool {
        get async {
            do throws(KraftError) { return await (try keyspace(.zero)).isOpen } catch {
                return error.reason != .closed
            }
        }
    }

    /// Waits for the outcome even if the task is cancelled. Otherwise a grant could be lost, and the
    /// lock would be stuck until it expires.
    private func propose(_ command: LockCommand, timeout: Duration?) async throws(KraftError)
        -> LockReply
    {
        try await Environment.spawn(staysInTrace: true) {
            () async -> Result<LockReply, KraftError> in
            do throws(KraftError) {
                return .success(try await keyspace(timeout).propose(command, timeout: timeout))
            } catch {
                return .failure(error)
            }
        }.value.get()
    }

    private func check(_ command: LockCommand) throws(KraftError) {
        if let fault = command.fault { throw KraftError(.badRequest, fault) }
    }
}

extension Locks: LockRenewing {
    package func renew(_ name: String, token: UInt64, timeout: Duration?) async throws -> Bool {
        let command: LockCommand = LockCommand(name, .renew(token: token))
        try check(command)
        return try await !LockTable.isRefusal(keyspace(timeout).propose(command, timeout: timeout))
    }

    package func release(_ name: String, token: UInt64, timeout: Duration?) async throws {
        let command: LockCommand = LockCommand(name, .release(token: token))
        try check(command)
        _ = try await keyspace(timeout).propose(command, timeout: timeout)
    }
}

/// A node or a client, through which a program takes locks.
public protocol LockProvider: Sendable {
    /// The cluster's locks.
    var locks: Locks { get }
}

extension Locks: LockProvider {
    public var locks: Locks { self }
}

extension LockProvider {
    /// Waits for a lock, runs `body` while it holds the lock, and releases it. Waiters get the lock in
    /// the order in which they came. The lock isn't reentrant.
    ///
    /// The lock is renewed in the background. If three quarters of `ttl` pass without a renewal, `body`
    /// is cancelled, so it can stop before anybody else gets the lock.
    ///
    /// - Parameter name: The lock's name, of 1 to 512 bytes.
    /// - Parameter owner: What others see as the holder. Nil means the node's id, or "client".
    /// - Parameter ttl: How long the lock outlives this process, up to 24 hours. It should be several
    ///   times as long as an election.
    /// - Parameter wait: How long to wait for the lock. Nil means no limit, even while the cluster is
    ///   out of reach.
    /// - Parameter body: The work. It must stop soon when its task is cancelled.
    /// - Throws: `conflict` if somebody else still has the lock after `wait`. `lockLost` if `body` was
    ///   cancelled because the lock may be lost. `outcomeUnknown` if `body` hasn't run, but the lock
    ///   may be taken until `ttl` has passed. Otherwise what `body` throws.
    public func withLock<Value: Sendable>(
        _ name: String, owner: String? = nil, ttl: Duration = .seconds(15), wait: Duration? = nil,
        _ body: @escaping @Sendable (HeldLock) async throws -> Value
    ) async throws -> Value {
        let locks: Locks = self.locks
        let claimant: LockClaimant = LockClaimant(
            owner: owner ?? locks.defaultOwner, nonce: Environment.randomNumber())
        let grant: LockGrant = try await locks.acquire(
            Locks.Request(name, claimant, ttl: ttl, wait: wait), renews: true)
        let lock: HeldLock = HeldLock(name, grant, ttl: ttl, in: try await locks.keyspace(nil))
        return try await lock.run(locks, body)
    }
}

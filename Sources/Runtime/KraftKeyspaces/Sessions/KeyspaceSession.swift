import Synchronization

/// A session that makes transactions safe to retry: each numbered transaction takes effect at most
/// once, however often the caller submits it. Get a session from `Keyspace.openSession`.
///
/// Number the transactions from 1. After `outcomeUnknown`, repeat the transaction with the same
/// number. The transaction then takes effect if it hasn't yet, and returns the same replies if it
/// has. Other commands under a used number are refused. While a number has no answer, use only the
/// 255 numbers that follow it. A session that runs no transaction for 30 seconds may expire.
///
/// If a group has no room for another opened session, you get a brief session, which groups
/// remember for a shorter time. In a brief session, repeat a transaction within 20 seconds of its
/// first attempt. A later retry may fail with `sessionExpired`.
///
/// <!-- snippet:
/// func use<Accounts: KeyedStateMachine>(
///     _ accounts: Keyspace<Accounts>, _ withdrawal: Accounts.Command, _ deposit: Accounts.Command
/// ) async throws {
///     …
/// }
/// -->
/// ```swift
/// let session = try await accounts.openSession()
/// do {
///     try await session.transaction([withdrawal, deposit], number: 1)
/// } catch {
///     guard error.code == .outcomeUnknown else { throw error }
///     try await session.transaction([withdrawal, deposit], number: 1)
/// }
/// ```
public final class KeyspaceSession<Schema: KeyspaceSchema>: Sendable {
    private let keyspace: Keyspace<Schema>
    private let id: SessionID
    private let history: Mutex<SessionHistory>

    fileprivate init(_ keyspace: Keyspace<Schema>, _ id: SessionID, _ history: SessionHistory) {
        (self.keyspace, self.id) = (keyspace, id)
        self.history = Mutex(history)
    }

    /// Executes a transaction like `Keyspace.transaction`, but at most once for each number.
    ///
    /// - Parameter commands: The commands, in the order in which they execute.
    /// - Parameter number: Identifies the transaction in this session, from 1 to 2^62 - 1. A retry
    ///   uses the same number.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: One reply for each command, in order.
    /// - Throws: The errors of `Keyspace.transaction`. Also `conflict` if another transaction held
    ///   a lock: then nothing took effect, and the number is used up. If the number was used before
    ///   and the groups don't report that outcome, the error is `outcomeUnknown`, or
    ///   `sessionExpired` if the session has expired. In both cases the earlier submission may have
    ///   taken effect. `badRequest` if the number was used for other commands.
    @discardableResult
    public func transaction(
        _ commands: [Schema.Command], number: UInt64, timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Reply] {
        guard (1..<1 << 62).contains(number) else {
            throw KraftError(.badRequest, "number: must be from 1 to 2^62 - 1")
        }
        let deadline = keyspace.deadline(timeout)
        if history.withLock({ $0.needsStartTime(at: Environment.now) }) {
            await renewStartTime(deadline: deadline)
        }
        var fingerprint = Fingerprint()
        for command in commands { fingerprint.add(command: command) }
        let (isRepeated, isOwn): (Bool, Bool) = history.withLock {
            ($0.use(number), $0.claim(number, for: fingerprint))
        }
        guard isOwn else { throw KraftError(CommandRefusal.usedNumber, group: nil) }
        do throws(KraftError) {
            return try await submit(commands, number, isRepeated: isRepeated, deadline: deadline)
        } catch {
            history.withLock { $0.release(number, after: error) }
            throw error
        }
    }

    private func submit(
        _ commands: [Schema.Command], _ number: UInt64, isRepeated: Bool,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [Schema.Reply] {
        switch history.withLock({ $0.need(at: Environment.now) }) {
        case .nothing: break
        case .renewal:
            do throws(KraftError) { try await open(deadline: deadline) } catch {
                throw isRepeated ? error.ofRepetition : error
            }
        case .otherSession:
            throw KraftError(.sessionExpired, "the session wasn't used for too long")
        }
        guard let tag = history.withLock({ $0.tag(of: number, in: id) }) else {
            throw KraftError(.outcomeUnknown, "the number is too old to tell what became of it")
        }
        return try await keyspace.transaction(
            commands, in: tag, isRepeated: isRepeated, timeout: deadline.timeLeft)
    }

    /// Renews the session in all groups of the keyspace, because any group may have to record a
    /// transaction's outcome.
    private func open(deadline: ContinuousClock.Instant) async throws(KraftError) {
        let start = Environment.now
        _ = try await keyspace.openSession(id, mayBeBrief: false, deadline: deadline)
        history.withLock { $0.wasOpened(at: start) }
    }

    /// Fetches a fresh start time for a brief session. If that fails, further numbers keep the
    /// previous start time. That is safe, because groups refuse a start time that is too old.
    private func renewStartTime(deadline: ContinuousClock.Instant) async {
        let start = Environment.now
        guard let startTime = await keyspace.onLoop.sessionStartTime(deadline: deadline) else {
            return
        }
        history.withLock { $0.wasBorn(startTime, at: start) }
    }
}

extension Keyspace {
    /// Opens a session for transactions that the caller may have to repeat.
    ///
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: A session whose numbers are all unused.
    /// - Throws: `unavailable` or `overloaded` if some group doesn't accept the session in time.
    public func openSession(
        timeout: Duration? = nil
    ) async throws(KraftError) -> KeyspaceSession<Schema> {
        let (id, start) = (SessionID.random(), Environment.now)
        var history = SessionHistory(start)
        if let startTime = try await openSession(id, mayBeBrief: true, deadline: deadline(timeout))
        {
            history.wasBorn(startTime, at: start)
        }
        return KeyspaceSession(self, id, history)
    }

    /// Opens or renews the session in every group of the keyspace.
    ///
    /// - Returns: Nil if all groups have opened the session. If `mayBeBrief` is set and a group has
    ///   no room, the start time of a brief session to use instead.
    fileprivate func openSession(
        _ id: SessionID, mayBeBrief: Bool, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupTime? {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<GroupTime?> in
            let version = table.version
            let (owners, blockingError) = try table.owners(of: nil)
            let errors = await owners.mapAtOnce { owner -> KraftError? in
                do throws(KraftError) {
                    _ = try await self.onLoop.ask(
                        owner.group, .open(session: id.rawValue), deadline: deadline)
                    return nil
                } catch { return error }
            }
            let failures = errors.compactMap { $0 }
            if let ended = failures.first(where: { $0.code == .sessionExpired }) { throw ended }
            if mayBeBrief, failures.contains(where: { $0.code == .overloaded }),
                let startTime = await onLoop.sessionStartTime(deadline: deadline)
            {
                return .done(startTime)
            }
            if let failure = failures.first ?? blockingError {
                return try await recover(from: failure, version, deadline)
            }
            // A group that split before it opened the session has not copied the session to the
            // other half. So repeat the round if the routing has changed.
            await onLoop.refresh()
            return table.version == version ? .done(nil) : .proceed
        }
    }
}

extension LoopKeyspace {
    /// Asks a node for the start time of a brief session that starts now. Nil if the node doesn't
    /// know the time yet, or the request fails.
    func sessionStartTime(deadline: ContinuousClock.Instant) async -> GroupTime? {
        guard let group = table.claims.first?.group,
            let reply = try? await ask(group, .open(session: 0), deadline: deadline)
        else { return nil }
        return reply.withUnsafeBytes { GroupTime(startTime: $0) }
    }

    fileprivate func ask(
        _ group: GroupName, _ work: KeyspaceRequest.Work, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        try await caller.ask(group, in: table, work, timeout: deadline.timeLeft, isRepeated: true)
    }
}

extension SessionID {
    /// A random id from the system's generator; never 0.
    public static func random() -> SessionID { SessionID(Environment.randomNumber()) }
}

import Synchronization

/// A session in which each transaction takes effect once, however often the caller makes it. From
/// `Keyspace.openSession`.
///
/// Number the transactions from 1. If an outcome is unknown, repeat the transaction with the same number: it takes
/// effect if it hasn't yet, and the replies are the same. Until there is an answer, only the 255 numbers after it may
/// be used. After 30 seconds without a transaction, the session may have ended.
///
/// If a group has no room for the session, it is a brief one. Then repeat a transaction within 20 seconds of its
/// first attempt. Later, the error may be `sessionExpired`.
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

    /// Like `Keyspace.transaction`, but takes effect only once for each number.
    ///
    /// Also throws `conflict` if another transaction was in the way. Then nothing took effect, and the number is
    /// used up.
    ///
    /// If the number was used before, and the groups don't say how that ended, the error is `outcomeUnknown`, or
    /// `sessionExpired` if the session has ended. The transaction may have taken effect that time.
    @discardableResult
    public func transaction(
        _ commands: [Schema.Command], number: UInt64, timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Reply] {
        guard (1..<1 << 62).contains(number) else {
            throw KraftError(.badRequest, "number: must be from 1 to 2^62 - 1")
        }
        let deadline = keyspace.deadline(timeout)
        if history.withLock({ $0.needsBirth(at: Environment.now) }) {
            await renewBirth(deadline: deadline)
        }
        let (need, isRepeated) = history.withLock { ($0.need(at: Environment.now), $0.use(number)) }
        switch need {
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

    /// Keeps the session open in all groups. Any of them may have to remember a transaction.
    private func open(deadline: ContinuousClock.Instant) async throws(KraftError) {
        let start = Environment.now
        _ = try await keyspace.openSession(id, mayBeBrief: false, deadline: deadline)
        history.withLock { $0.wasOpened(at: start) }
    }

    /// If this fails, new numbers get the last birth. That is safe: groups refuse it if it is too old.
    private func renewBirth(deadline: ContinuousClock.Instant) async {
        let start = Environment.now
        guard let birth = await keyspace.onLoop.sessionBirth(deadline: deadline) else { return }
        history.withLock { $0.wasBorn(birth, at: start) }
    }
}

extension Keyspace {
    /// Opens a session for transactions that the caller may have to repeat.
    public func openSession(
        timeout: Duration? = nil
    ) async throws(KraftError) -> KeyspaceSession<Schema> {
        let (id, start) = (SessionID.random(), Environment.now)
        var history = SessionHistory(start)
        if let birth = try await openSession(id, mayBeBrief: true, deadline: deadline(timeout)) {
            history.wasBorn(birth, at: start)
        }
        return KeyspaceSession(self, id, history)
    }

    /// Returns a birth if a group has no room for the session, and it is a brief one instead.
    fileprivate func openSession(
        _ id: SessionID, mayBeBrief: Bool, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupTime? {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<GroupTime?> in
            let version = table.version
            let (owners, obstacle) = try table.owners(of: nil)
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
                let birth = await onLoop.sessionBirth(deadline: deadline)
            {
                return .done(birth)
            }
            if let failure = failures.first ?? obstacle {
                return try await recover(from: failure, version, deadline)
            }
            // A group that was split before the session came to it has not passed it on.
            await onLoop.refresh()
            return table.version == version ? .done(nil) : .proceed
        }
    }
}

extension LoopKeyspace {
    /// The birth of a brief session that begins now; nil if there can be none.
    func sessionBirth(deadline: ContinuousClock.Instant) async -> GroupTime? {
        guard let group = table.claims.first?.group,
            let reply = try? await ask(group, .open(session: 0), deadline: deadline)
        else { return nil }
        return reply.withUnsafeBytes { GroupTime(birth: $0) }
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

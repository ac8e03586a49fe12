import KraftKeyValue
import KraftMultiRaft
import KraftServer
import Synchronization

/// Opens the sessions of the store's HTTP clients, and keeps them alive in all groups.
///
/// A session makes retries safe: a group recognizes a repeated write by its session and sequence
/// number, and applies it only once. Each group keeps its own sessions, but a client has one token
/// for all keys. So the keeper does two things:
///
/// - `begin` opens the session in every group that has keys. If any group fails, the keeper tries
///   to close the session again, and the client doesn't get its token.
/// - When a session is `used` in one group, `run` touches it in all groups, so that it doesn't
///   expire in those that the client hasn't written to lately. `TouchPlan` decides when, and
///   batches many sessions into one log entry.
///
/// A brief session needs neither step. Its token holds its creation time, and it is neither opened
/// nor touched. The keeper gives out brief sessions when the client prefers them or a group's
/// session table is full.
///
/// The keeper's own state is only in memory, and is lost if the process dies. Any other node that
/// sees the session in use then takes over, because the token includes the time to live. If no node
/// sees it, the session is unused and may expire.
final class SessionKeeper: Sendable {
    /// The limit of groups that are asked at the same time.
    private static let parallelLimit = 64
    /// The time for closing a session again if it could not be opened in all groups.
    private static let cleanupTimeout: Duration = .seconds(2)
    /// How long a group may take to answer a touch.
    private static let touchTimeout: Duration = .seconds(2)
    /// The most rounds of touches in flight. They overlap, so a slow group doesn't delay the
    /// others.
    private static let roundLimit = 16
    /// After a group had no room for a session, `begin` prefers brief sessions for this long.
    private static let pauseWhenFull: Duration = .seconds(1)

    private let server: KraftServer
    private let store: StoreKeyspace
    private let state = Mutex(State())
    private let wakeUps = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    private struct State {
        var plan = TouchPlan()
        /// When the timer fires.
        var timer: (due: ContinuousClock.Instant, task: Task<Void, Never>)?
        var fullUntil = ContinuousClock.now
        var isStopped = false
    }

    init(_ server: KraftServer, _ store: StoreKeyspace) {
        (self.server, self.store) = (server, store)
    }

    /// The groups that have keys. A group that receives keys later receives the sessions with them.
    private var groups: [GroupName] {
        guard let router = store.current?.router else { return [] }
        return router.holders.map { router.owners[$0].group }
    }

    // MARK: Opening

    /// Begins a session. The session is brief if the client prefers that or a group has no room. It
    /// is never brief if it must outlive a brief session, or while this node doesn't know the time.
    func begin(
        ttlMilliseconds: UInt64, prefersBrief: Bool, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> SessionToken {
        if prefersBrief || state.withLock({ $0.fullUntil > .now }),
            let token = await brief(ttlMilliseconds: ttlMilliseconds)
        {
            return token
        }
        do throws(KraftError) {
            return try await open(ttlMilliseconds: ttlMilliseconds, deadline: deadline)
        } catch {
            guard error.code == .overloaded,
                let token = await brief(ttlMilliseconds: ttlMilliseconds)
            else { throw error }
            state.withLock { $0.fullUntil = .now + SessionKeeper.pauseWhenFull }
            return token
        }
    }

    private func brief(ttlMilliseconds: UInt64) async -> SessionToken? {
        guard ttlMilliseconds <= SessionToken.ttlDefaultMilliseconds else { return nil }
        return await server.kraft.sessionStartTime().map {
            SessionToken(brief: .random(), born: $0)
        }
    }

    /// Opens one session in all groups. If one group fails, the session can't be used.
    private func open(
        ttlMilliseconds: UInt64, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> SessionToken {
        let token = SessionToken(id: .random(), ttlMilliseconds: ttlMilliseconds)
        var errors: [KraftError]
        while true {
            errors = await inAllGroups { [self] group throws(KraftError) in
                try await perform(
                    .open(token.id, ttlMilliseconds: ttlMilliseconds), in: group,
                    timeout: deadline - .now)
            }
            guard errors.isEmpty else { break }
            // A group that split before the session was opened in it hasn't passed the session on.
            // So repeat if the routing has changed.
            guard await onLoop({ $0.learn() }) == true else { break }
        }
        guard let error = errors.first(where: { $0.code == .overloaded }) ?? errors.first else {
            state.withLock { $0.plan.opened(token, now: .now) }
            return token
        }
        Task { await rollBack(token) }
        let code = error.code == .overloaded ? error.code : .unavailable
        throw KraftError(
            code, "the session could not be opened in all groups: \(error.message)",
            group: error.group, leader: error.leader)
    }

    /// Tries to close a session that could not be opened in all groups. Otherwise it expires.
    private func rollBack(_ token: SessionToken) async {
        _ = await inAllGroups { [self] name throws(KraftError) in
            try await perform(
                .close(token.id), in: name,
                timeout: server.kraft.extended(SessionKeeper.cleanupTimeout))
        }
    }

    /// Changes sessions in a group, through another node if the group isn't here.
    private func perform(
        _ change: SessionChange, in name: GroupName, timeout: Duration
    ) async throws(KraftError) {
        try await store.current?.change(change, in: name, timeout: timeout)
    }

    private func onLoop(_ body: @escaping @Sendable (LoopKeyspace) -> Bool) async -> Bool? {
        guard let keyspace = store.current else { return nil }
        return await keyspace.caller.onLoop(or: nil) { then in then(body(keyspace)) }
    }

    /// Runs `body` for each group, a limited number at a time. Returns the errors.
    private func inAllGroups(
        _ body: @escaping @Sendable (GroupName) async throws(KraftError) -> Void
    ) async -> [KraftError] {
        await groups.mapAtOnce(limit: SessionKeeper.parallelLimit) { group -> KraftError? in
            do throws(KraftError) { try await body(group) } catch { return error }
            return nil
        }.compactMap { $0 }
    }

    // MARK: Keeping sessions alive

    /// Records that a command of the session was executed in some group, and schedules a touch.
    func used(_ token: SessionToken) {
        if token.startTime == nil { schedule { $0.used(token, now: .now) } }
    }

    /// Touches sessions until the task is cancelled.
    func run() async {
        let task: Task<Void, Never> = Environment.spawn(on: .renewals) { await self.runRounds() }
        await withTaskCancellationHandler {
            await task.value
        } onCancel: {
            task.cancel()
        }
    }

    private func runRounds() async {
        await withTaskGroup(of: Void.self) { rounds in
            var roundCount = 0
            for await _ in wakeUps.stream {
                if roundCount == SessionKeeper.roundLimit {
                    await rounds.next()
                    roundCount -= 1
                }
                let due = state.withLock { $0.plan.takeDue(now: .now) }
                if !due.isEmpty {
                    roundCount += 1
                    rounds.addTask { await self.touch(due) }
                }
                schedule { $0.nextDue }
            }
        }
        let task = state.withLock { state in
            state.isStopped = true
            return state.timer?.task
        }
        task?.cancel()
    }

    /// Changes the plan and arms the timer for the time that the plan returns.
    private func schedule(_ change: (inout TouchPlan) -> ContinuousClock.Instant?) {
        state.withLock { state in
            guard let due = change(&state.plan), !state.isStopped else { return }
            // After a timer has fired, the whole plan is checked anyway.
            if let timer = state.timer, timer.due <= due, timer.due > .now { return }
            state.timer?.task.cancel()
            let task = Environment.spawn(on: .renewals) { [continuation = wakeUps.continuation] in
                try? await Environment.sleep(until: due)
                if !Task.isCancelled { continuation.yield() }
            }
            state.timer = (due, task)
        }
    }

    private func touch(_ due: [SessionID]) async {
        var start = 0
        while start < due.count {
            let part = Array(due[start..<min(due.count, start + SessionChange.touchLimit)])
            start += part.count
            let errors = await inAllGroups { [self] name throws(KraftError) in
                try await perform(
                    .touch(part), in: name,
                    timeout: server.kraft.extended(SessionKeeper.touchTimeout))
            }
            guard !errors.isEmpty else { continue }
            schedule { plan in
                plan.failed(part, now: .now)
                return plan.nextDue
            }
        }
    }
}

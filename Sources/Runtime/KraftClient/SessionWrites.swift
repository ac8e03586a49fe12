import KraftBodies
import KraftKeyspaces
import KraftLoop
import Synchronization

/// Sends the writes of a `KeyValueClient` in sessions, so that a retried write takes effect once.
///
/// Every write gets a ticket (a session and a sequence number) from a `SessionPool`. If the pool
/// has none, one task opens a session while the writes wait. The session is usually *brief*:
/// such a session needs no log entry, so it can start without any group being
/// available.
final class SessionWrites: Sendable {
    private struct State {
        var sessions = SessionPool()
        /// The token by which nodes know each session. The ids are local to the pool.
        var tokens: [SessionID: String] = [:]
        var isOpening = false
        /// Why the last session could not be opened.
        var failure: KraftError?
    }

    /// The minimum timeout for opening a session. A later deadline of the waiting write extends it.
    private static let minimumOpeningTimeout: Duration = .seconds(2)
    private static let pauseAfterFailure: Duration = .milliseconds(100)

    private let nodes: HTTPNodes
    private let state = Mutex(State())

    init(_ nodes: HTTPNodes) { self.nodes = nodes }

    /// Executes a write. `HTTPNodes` resends it with the same ticket while its outcome is unknown.
    /// This method retries with a fresh ticket after a refusal that had no effect.
    func perform<Answer: JSONBody>(
        _ request: NodeRequest, as type: Answer.Type, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Answer {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Answer> in
            let (ticket, token) = try await ticket(deadline: deadline)
            var failure: KraftError
            do throws(KraftError) {
                var request = request
                request.tag = (session: token, sequence: ticket.tag.sequence)
                let answer = try await nodes.ask(request, as: type, deadline: deadline)
                state.withLock { $0.sessions.giveBack(ticket, nil, at: now) }
                return .done(answer)
            } catch {
                state.withLock { $0.sessions.giveBack(ticket, error.code, at: now) }
                failure = error
            }
            switch failure.code {
            // Nothing took effect. The next attempt has another number, perhaps in another session.
            case .locked, .sessionExpired: failure = KraftError(.unavailable, failure.message)
            case .overloaded: break
            default: throw failure
            }
            return .retry(after: failure)
        }
    }

    private var now: Instant { Instant(nanoseconds: EventLoop.clock) }

    /// A number for a new write, and its session's token. Throws `unavailable` if there is none by
    /// the deadline.
    private func ticket(
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> (SessionPool.Ticket, String) {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<(SessionPool.Ticket, String)> in
            var (cause, mustOpen) = (KraftError?.none, false)
            let taken = state.withLock { state -> (SessionPool.Ticket, String)? in
                if let ticket = state.sessions.take(at: now) {
                    return (ticket, state.tokens[ticket.session] ?? "")
                }
                (cause, mustOpen) = (state.failure, !state.isOpening && state.sessions.hasRoom)
                if mustOpen { state.isOpening = true }
                return nil
            }
            if let taken { return .done(taken) }
            // A separate task, because other writes need the session even if this write is
            // cancelled.
            if mustOpen {
                Environment.spawn(staysInTrace: true) { await self.open(until: deadline) }
            }
            let failure = KraftError(
                .unavailable,
                "no session was opened in time" + (cause.map { ": \($0.message)" } ?? ""))
            return .retry(after: failure)
        }
    }

    private func open(until writeDeadline: ContinuousClock.Instant) async {
        let deadline: ContinuousClock.Instant = max(
            writeDeadline, .now + SessionWrites.minimumOpeningTimeout)
        let (mayBeBrief, start) = (state.withLock { $0.sessions.mayBeBrief }, now)
        do throws(KraftError) {
            let (token, isBrief) = try await askForSession(mayBeBrief: mayBeBrief, until: deadline)
            state.withLock { state in
                let id = SessionID.random()
                state.sessions.add(id, isBrief ? .brief(nil) : .opened, at: start)
                state.tokens = state.tokens.filter { [ids = state.sessions.ids] in
                    ids.contains($0.key)
                }
                (state.tokens[id], state.isOpening, state.failure) = (token, false, nil)
            }
        } catch {
            state.withLock { state in
                state.failure = error
                state.sessions.allowBriefSessions()
            }
            try? await Environment.sleep(for: SessionWrites.pauseAfterFailure)
            state.withLock { $0.isOpening = false }
        }
    }

    private func askForSession(mayBeBrief: Bool, until deadline: ContinuousClock.Instant)
        async throws(KraftError) -> (
            token: String, isBrief: Bool
        )
    {
        let ttl = SessionPool.timeToLive.wholeMilliseconds
        let query = "&ttl_ms=\(ttl)" + (mayBeBrief ? "&brief=true" : "")
        let answer = try await nodes.ask(
            NodeRequest(method: .post, path: "/v1/sessions", query: query), as: SessionInfo.self,
            deadline: deadline)
        return (answer.session, answer.brief == true)
    }
}

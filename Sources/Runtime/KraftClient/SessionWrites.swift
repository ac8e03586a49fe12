import KraftKeyspaces
import Synchronization

/// Carries out a client's writes in a session, so that each takes effect once.
///
/// No write is sent without one. It is a brief session if the cluster has those, and then no group is needed to begin it.
final class SessionWrites: Sendable {
    private struct Session {
        var token: String
        var commands: CommandSession
    }

    private struct State {
        var session: Session?
        var isOpening = false
        /// Why the last session could not be opened.
        var failure: KraftError?
    }

    /// How long one attempt to open a session may take.
    private static let openingPatience: Duration = .seconds(2)
    private static let pauseAfterFailure: Duration = .milliseconds(100)

    private let nodes: HTTPNodes
    private let state = Mutex(State())

    init(_ nodes: HTTPNodes) { self.nodes = nodes }

    func carryOut<Answer: Decodable & Sendable>(
        _ request: NodeRequest, as type: Answer.Type, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Answer {
        var pause = GrowingPause()
        while true {
            let session = try await current(deadline: deadline)
            var failure: KraftError
            do throws(KraftError) {
                return try await session.commands.use(deadline: deadline) {
                    _ throws(KraftError) -> GroupTime? in
                    // A node has begun it, and the token says how.
                    nil
                } propose: { tag throws(KraftError) in
                    var request = request
                    request.tag = (session: session.token, sequence: tag.sequence)
                    return try await nodes.ask(request, as: type, deadline: deadline)
                }
            } catch {
                failure = error
            }
            switch failure.code {
            // Nothing took effect. The next attempt has another number, perhaps in another session.
            case .locked, .sessionExpired: failure = KraftError(.unavailable, failure.message)
            // Too many writes may be waiting for the session.
            case .overloaded: break
            default: throw failure
            }
            try await pause.wait(after: failure, deadline: deadline)
        }
    }

    /// The session for a new write. Throws `unavailable` if there is none by the deadline.
    private func current(deadline: ContinuousClock.Instant) async throws(KraftError) -> Session {
        var pause = GrowingPause()
        while true {
            let (session, cause, mustOpen) = state.withLock {
                state -> (Session?, KraftError?, Bool) in
                if let session = state.session, session.commands.isUsable {
                    return (session, nil, false)
                }
                defer { state.isOpening = true }
                return (nil, state.failure, !state.isOpening)
            }
            if let session { return session }
            // A task of its own: others wait for the session, too, even if this write is cancelled.
            if mustOpen { Task { await open() } }
            let failure = KraftError(
                .unavailable,
                "no session was opened in time" + (cause.map { ": \($0.message)" } ?? ""))
            try await pause.wait(after: failure, deadline: deadline)
        }
    }

    private func open() async {
        let mayBeBrief = state.withLock { $0.session?.commands.wasCutShort != true }
        do throws(KraftError) {
            let session = try await askForSession(mayBeBrief: mayBeBrief)
            state.withLock { $0 = State(session: session) }
        } catch {
            state.withLock { $0 = State(isOpening: true, failure: error) }
            try? await Task.sleep(for: SessionWrites.pauseAfterFailure)
            state.withLock { $0.isOpening = false }
        }
    }

    private func askForSession(mayBeBrief: Bool) async throws(KraftError) -> Session {
        struct Answer: Decodable, Sendable {
            var session: String
            var brief: Bool?
        }
        let ttl = CommandSession.timeToLive.wholeMilliseconds
        let query = "&ttl_ms=\(ttl)" + (mayBeBrief ? "&brief=true" : "")
        do throws(KraftError) {
            let answer = try await nodes.ask(
                NodeRequest(method: .post, path: "/v1/sessions", query: query), as: Answer.self,
                deadline: .now + SessionWrites.openingPatience)
            let commands = CommandSession(group: nil, isBrief: answer.brief == true)
            return Session(token: answer.session, commands: commands)
        } catch {
            // Nodes of format 3 don't know the parameter.
            guard mayBeBrief, error.code == .badRequest else { throw error }
            return try await askForSession(mayBeBrief: false)
        }
    }
}

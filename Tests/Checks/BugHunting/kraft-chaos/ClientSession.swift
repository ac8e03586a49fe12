import Foundation
import KraftHTTPClient
import KraftHarness
import Synchronization

/// A session over HTTP. It sends each request to one node after the other, until it knows the outcome.
struct ClientSession: Sendable {
    /// For `timeout_ms`: what nodes use if it is missing.
    static let timeoutMilliseconds = 5_000
    /// How long a request is repeated after the end of the run.
    private static let timeLimit: Duration = .seconds(60)
    private static let timeout: Duration = .milliseconds(2 * timeoutMilliseconds)

    private let cluster: ChaosCluster
    private let attempts: Attempts
    private let isWanted: @Sendable () -> Bool
    private var token = ""
    private var sequence = 0

    private struct Opened: Decodable { var session: String }
    private struct Refusal: Decodable {
        struct Fault: Decodable { var reason: String? }
        var error: Fault
    }

    /// Nil if the cluster opens no session.
    init?(
        _ cluster: ChaosCluster, _ attempts: Attempts,
        while isWanted: @escaping @Sendable () -> Bool
    ) async {
        (self.cluster, self.attempts, self.isWanted) = (cluster, attempts, isWanted)
        guard let answer = await insist(.post, "/v1/sessions?ttl_ms=3600000", nil, fields: []),
            let opened = try? JSONDecoder().decode(Opened.self, from: Data(answer.body))
        else { return nil }
        token = opened.session
    }

    /// The answer that tells the outcome. Nil if there is none, which `attempts` notes.
    mutating func send(
        _ method: HTTPMethod, _ path: String, body: [UInt8]? = nil
    ) async -> HTTPClientAnswer? {
        let deadline = ContinuousClock.now + ClientSession.timeLimit
        while ContinuousClock.now < deadline {
            if method != .get { sequence += 1 }
            let fields = [("Kraft-Session", token), ("Kraft-Sequence", "\(sequence)")]
            guard let answer = await insist(method, path, body, fields: fields) else { return nil }
            guard answer.status == 409,
                let reason = (try? JSONDecoder().decode(Refusal.self, from: Data(answer.body)))?
                    .error.reason
            else { return answer }
            guard reason == "locked" else {
                attempts.fail("\(path): 409 \(reason)")
                return nil
            }
            attempts.retry(after: "locked keys")
        }
        attempts.fail("\(path): the keys stay locked")
        return nil
    }

    private func insist(
        _ method: HTTPMethod, _ path: String, _ body: [UInt8]?,
        fields: [(String, String)]
    ) async -> HTTPClientAnswer? {
        let begin = ContinuousClock.now
        var deadline = begin + ClientSession.timeLimit
        var node = Int.random(in: 1...cluster.count)
        while ContinuousClock.now < deadline {
            if isWanted() { deadline = .now + ClientSession.timeLimit }
            if let answer = await attempt(method, path, body, fields, through: node) {
                attempts.answer(after: .now - begin)
                return answer
            }
            node = node % cluster.count + 1
            try? await Task.sleep(for: .milliseconds(10))
        }
        attempts.fail("\(path): no answer")
        return nil
    }

    /// Nil if the request must be sent again.
    private func attempt(
        _ method: HTTPMethod, _ path: String, _ body: [UInt8]?, _ fields: [(String, String)],
        through node: Int
    ) async -> HTTPClientAnswer? {
        let begin = ContinuousClock.now
        do {
            let answer = try await cluster.nodes.send(
                method, path, to: node, body: body, headers: fields, limit: ClientSession.timeout)
            switch answer.status {
            case 200, 201, 409: return answer
            case 404 where method == .get: return answer
            case 503: attempts.retry(after: "answers 503")
            default: attempts.fail("node \(node): \(answer.status) \(answer.text)")
            }
        } catch {
            if .now - begin >= ClientSession.timeout {
                attempts.fail("node \(node): \(error)")
            } else {
                let isNeverSent = (error as? HTTPClientError)?.isNeverSent == true
                attempts.retry(after: isNeverSent ? "refused connections" : "closed connections")
            }
        }
        return nil
    }
}

/// How the requests of all sessions have fared.
final class Attempts: Sendable {
    private struct State {
        var answered = 0
        var longest = Duration.zero
        var retries: [String: Int] = [:]
        var errorCount = 0
        var errors: [String] = []
    }

    private static let errorLimit = 20

    private let state = Mutex(State())

    func answer(after time: Duration) {
        state.withLock { state in
            state.answered += 1
            state.longest = max(state.longest, time)
        }
    }

    /// Notes what every client has to expect of a node that is stopped.
    func retry(after cause: String) { state.withLock { $0.retries[cause, default: 0] += 1 } }

    /// Notes anything else.
    func fail(_ error: String) {
        state.withLock { state in
            state.errorCount += 1
            if state.errors.count == Attempts.errorLimit { state.errors.removeFirst() }
            state.errors.append(error)
        }
    }

    var answered: Int { state.withLock { $0.answered } }
    var errorCount: Int { state.withLock { $0.errorCount } }
    /// The last ones.
    var errors: [String] { state.withLock { $0.errors } }

    var summary: String {
        state.withLock { state in
            let retries = state.retries.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }
            return "\(state.answered) answered, the slowest in "
                + "\(Int(state.longest / .milliseconds(1))) ms; \(state.errorCount) errors; "
                + "sent again after \(retries.isEmpty ? "nothing" : retries.joined(separator: ", "))"
        }
    }
}

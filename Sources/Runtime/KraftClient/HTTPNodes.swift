import KraftBodies
import KraftHTTPClient
import KraftKeyspaces
import KraftLoop

/// A request that any `kraft-node` can serve.
package struct NodeRequest: Sendable {
    var method = HTTPMethod.get
    var path: String
    /// The parameters, encoded, each after a `&`.
    var query = ""
    var body: [UInt8]?
    /// Whether the request may change something. Its outcome can then be unknown.
    package var isWrite = false
    /// What the path and the query ask of a read.
    package var consistency: ReadConsistency = .linearizable
    /// A write's session and sequence number. With a tag, the write takes effect once however often
    /// it is sent.
    var tag: (session: String, sequence: UInt64)?

    /// Whether the request is safe to resend without a session.
    package var isIdempotent = false
    /// How long the node may hold a long poll, in addition to the request's timeout.
    package var wait = Duration.zero
    /// Makes a long poll's body from its `wait`. If it is set, the time for which a failed node has
    /// held the poll is taken from `wait`, and doesn't count against the deadline.
    package var pollBody: (@Sendable (_ wait: Duration) -> [UInt8])?

    var isRepeatable: Bool { !isWrite || tag != nil || isIdempotent }
}

extension NodeRequest {
    package init(_ method: HTTPMethod, _ path: String, query: String = "", body: [UInt8]? = nil) {
        self.init(method: method, path: path, query: query, body: body, isWrite: method != .get)
    }
}

/// Sends HTTP requests to a list of `kraft-node`s, with `Failover`. `KeyValueClient` and the clients
/// of other services send through it. It turns HTTP statuses into `KraftError`s, and never resends a
/// write that could take effect twice.
package final class HTTPNodes: Sendable {
    /// Sends a request to the node in its URL.
    typealias Send =
        @Sendable (HTTPClientRequest, _ timeout: Duration) async throws(HTTPClientError) ->
        HTTPClientAnswer

    /// The longest timeout that nodes accept.
    private static let timeoutLimitMilliseconds: UInt64 = 600_000

    private let failover: Failover<String>
    private let send: Send

    init(_ addresses: [String], send: @escaping Send) {
        (failover, self.send) = (Failover(addresses), send)
    }

    /// Throws `configuration` for something that isn't an address or a token.
    package convenience init(_ addresses: [String], _ credentials: ClientCredentials)
        throws(KraftError)
    {
        guard !addresses.isEmpty, addresses.allSatisfy({ NetworkAddress($0) != nil }) else {
            throw KraftError(.configuration, "nodes: must be addresses, each as host:port")
        }
        if let fault = credentials.fault { throw KraftError(.configuration, fault) }
        self.init(addresses) { request, timeout throws(HTTPClientError) in
            var request = request
            request.credentials = credentials
            return try await HTTPClient.shared.send(request, timeout: timeout)
        }
    }

    /// Tries the nodes in turn until one executes the request, or the deadline passes.
    ///
    /// Throws `outcomeUnknown` only for writes. Throws `locked` and `sessionExpired` only for
    /// writes in a session.
    package func ask(
        _ request: NodeRequest, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> HTTPClientAnswer {
        try await (request.isWrite ? PlainCall.write : .read(request.consistency)).admit()
        var attempts: Failover<String>.Attempts = failover.attempts(
            isRepeatable: request.isRepeatable)
        var (request, deadline): (NodeRequest, ContinuousClock.Instant) = (request, deadline)
        while true {
            switch try await ask(request, &attempts, deadline: deadline) {
            case .answered(let answer): return answer
            case .interrupted(let held):
                request.wait -= held
                deadline += held
            }
        }
    }

    private enum Outcome {
        case answered(HTTPClientAnswer)
        /// A node has failed after it had held a long poll for this part of its wait.
        case interrupted(after: Duration)
    }

    private func ask(
        _ request: NodeRequest, _ attempts: inout Failover<String>.Attempts,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Outcome {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Outcome> in
            let start: ContinuousClock.Instant = .now
            let rest = deadline.timeLeft
            // A partitioned node holds a request until it times out. So a repeatable request gets
            // only a part of the remaining time.
            let time = request.isRepeatable ? min(rest, max(.seconds(1), rest / 4)) : rest
            var failure: KraftError
            do throws(KraftError) {
                return .done(.answered(try await ask(attempts.next(), request, timeout: time)))
            } catch {
                failure = error
            }
            let isOfNode = failure.isSafeToRetryIfIdempotent
            if isOfNode { attempts.fail(mayHaveTakenEffect: failure.code == .outcomeUnknown) }
            // These errors hold for all attempts, because a session repeats its recorded answer.
            let isFinal = [.conflict, .locked].contains(failure.code)
            if attempts.isUnknown, !isFinal {
                failure = KraftError(.outcomeUnknown, failure.message)
            }
            guard isOfNode, attempts.canResend else { throw failure }
            let held: Duration = min(start.duration(to: .now), request.wait)
            // A node that fails at once hasn't held the poll, so its retries back off.
            guard request.pollBody != nil, held >= .seconds(1), !Task.isCancelled else {
                return .retry(after: failure)
            }
            return .done(.interrupted(after: held))
        }
    }

    /// Like `ask(_:deadline:)`, and decodes the answer from JSON.
    func ask<Answer: JSONBody>(
        _ request: NodeRequest, as _: Answer.Type, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Answer {
        let body = try await ask(request, deadline: deadline).body
        guard let answer = try? Answer(answer: body) else {
            throw KraftError(
                request.isWrite ? .outcomeUnknown : .unavailable,
                "the answer can't be read: \(String(decoding: body.prefix(200), as: UTF8.self))")
        }
        return answer
    }

    private func ask(
        _ node: String, _ request: NodeRequest, timeout: Duration
    ) async throws(KraftError) -> HTTPClientAnswer {
        let time = min(max(1, timeout.wholeMilliseconds), HTTPNodes.timeoutLimitMilliseconds)
        var sent = HTTPClientRequest(
            request.method, "http://\(node)\(request.path)?timeout_ms=\(time)\(request.query)",
            body: (request.pollBody?(request.wait) ?? request.body).map { .bytes($0) } ?? .none)
        if request.wait > .zero {
            sent.probing = ProbePlan(
                "http://\(node)", among: failover.nodes.map { ("http://\($0)", nil) },
                isLongPoll: true)
        }
        if let tag = request.tag {
            sent.fields = [
                (name: "Kraft-Session", value: tag.session),
                (name: "Kraft-Sequence", value: "\(tag.sequence)"),
            ]
        }
        sent.fields += TraceContext.current?.fields.map { (name: $0, value: $1) } ?? []
        let answer: HTTPClientAnswer
        do throws(HTTPClientError) {
            // The node answers by its deadline. Allow a little more for the network.
            answer = try await send(sent, timeout + request.wait + .milliseconds(200))
        } catch {
            let hasNoEffect = !request.isWrite || error.isNeverSent
            throw KraftError(hasNoEffect ? .unavailable : .outcomeUnknown, "\(node): \(error)")
        }
        guard (200..<300).contains(answer.status) else {
            throw HTTPNodes.error(answer, of: node, isWrite: request.isWrite)
        }
        return answer
    }

    // MARK: Errors

    private static func error(
        _ answer: HTTPClientAnswer, of node: String, isWrite: Bool
    ) -> KraftError {
        let fault = try? ErrorInfo(answer: answer.body).error
        let code: KraftError.Code =
            switch (answer.status, fault?.reason) {
            case (400, _): .badRequest
            case (401, _): .unauthenticated
            case (403, _): .forbidden
            case (404, _): .notFound
            case (409, "locked"): .locked
            case (409, "session_expired"): .sessionExpired
            // Other nodes can serve the request.
            case (409, "divided"): .unavailable
            // Only a 409 with Kraft's error body is a recorded answer. A proxy may send its own.
            case (409, _) where fault != nil: .conflict
            case (413, _): .tooLarge
            case (429, _): .overloaded
            case (507, _) where fault != nil: .full
            case (501, _): .notImplemented
            case (503, _) where fault != nil: .unavailable
            // Any other status may come from a proxy, after the node has executed the request. Some
            // proxies send 503 in that case.
            default: isWrite ? .outcomeUnknown : .unavailable
            }
        let message = fault?.message ?? String(decoding: answer.body.prefix(200), as: UTF8.self)
        return KraftError(code, "\(node): \(message)")
    }
}

extension KraftError.Code {
    /// A write in a session has met a transaction's lock. It has no effect, and needs a new number.
    static let locked = KraftError.Code(rawValue: "locked")
}

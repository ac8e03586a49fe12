import KraftHTTP
import KraftMultiRaft
import Logging

/// Asks the gate about the requests on the HTTP port, and writes audit lines.
///
/// Requests that another node forwards skip these checks, because that node has made them.
struct Authorizer {
    /// Who has sent the current request of a connection.
    struct Visitor {
        var identity: AccessIdentity?
        /// The request's keys must be checked once the body has arrived.
        var isLimited = false
        /// The token that the request claims to be signed with. The signature is verified with the
        /// body.
        var claimedToken: String?
        /// Only set if there may be an audit line, because the connection can end before the request does.
        var address: String?
    }

    enum Verdict {
        case pass(RequestHead)
        /// Ask again after `AccessGate.pauseMilliseconds`.
        case pause(since: Instant)
    }

    /// A request's signature is wrong. It is answered after a pause, like a wrong token.
    struct WrongSignature: Error {
        let fault: HTTPFault
    }

    let gate: AccessGate?
    private var logger: Logger

    init(_ kraft: KraftMultiRaft) {
        (gate, logger) = (kraft.configuration.gate, kraft.logger)
        // A quiet log keeps its audit lines.
        logger.logLevel = min(logger.logLevel, .notice)
    }

    var needsTokens: Bool { gate?.isOptional == false }

    /// Finds a request's route, and checks all that doesn't depend on its body.
    func admit(
        _ head: HTTPHead, _ routes: RouteTable, _ visitor: inout Visitor, pausedSince: Instant?
    ) throws(HTTPFault) -> Verdict {
        guard let gate else { return .pass(try RequestHead(head, routes)) }
        let found = Result { () throws(HTTPFault) in try RequestHead(head, routes) }
        // Only clients with a token learn what is wrong with a request.
        let role: AccessRole? =
            switch found {
            case .success(let request): request.route.needs.role
            case .failure: head.effectiveMethod == "GET" && head.target == "/" ? nil : .read
            }
        guard let role else { return .pass(try found.get()) }
        if head.token == nil, case .success(let request) = found,
            let signature = request.route.needs.signature
        {
            let claim = signature.claim(ServerRequest(head, request, body: []))
            // Such clients must sign with something, also before they have a token.
            visitor.claimedToken = claim == "" && gate.isOptional ? nil : claim
        }
        if let token = visitor.claimedToken ?? head.token {
            switch gate.signIn(token, pausedSince: pausedSince) {
            case .accepted(let identity): visitor.identity = identity
            case .paused(let since): return .pause(since: since)
            case .refused(let error): throw HTTPFault(thrown: error)
            }
        }
        do { visitor.isLimited = try gate.admit(visitor.identity, as: role) != nil } catch {
            throw HTTPFault(thrown: error)
        }
        return .pass(try found.get())
    }

    /// The last check before a handler runs. A body may take a minute to arrive.
    func check(
        _ visitor: Visitor, _ route: HTTPRoute, _ request: @autoclosure () -> ServerRequest
    ) throws {
        guard let gate, let identity = visitor.identity else { return }
        guard identity.isValid else { throw KraftError.invalidToken }
        if let role = route.needs.role { try identity.freshness?.check(role, at: .loopClock) }
        if let token = visitor.claimedToken {
            do { try route.needs.signature?.verify(request(), token) } catch {
                gate.countFailure()
                throw WrongSignature(fault: HTTPFault(thrown: error))
            }
        }
        if visitor.isLimited || route.needs.mayNeedMore {
            try route.needs.check(identity, gate, request())
        }
    }

    func audit(_ visitor: Visitor, _ route: HTTPRoute, _ request: ServerRequest, status: Int) {
        // After all other errors nothing has changed.
        guard status < 400 || status == 500 || status == 504, let address = visitor.address,
            let detail = route.needs.audit?(request)
        else { return }
        let what = "\(request.method) \(request.head?.target.prefix(512) ?? "")"
        // Quoted, so that no text of a client can pass for another field or line.
        var fields: Logger.Metadata = [
            "who": "\((visitor.identity?.name ?? "anonymous").debugDescription)",
            "what": "\(what.debugDescription)", "from": "\(address)", "status": "\(status)",
        ]
        if !detail.isEmpty { fields["detail"] = "\(detail.debugDescription)" }
        logger.notice("audit", metadata: fields)
    }
}

extension HTTPHead {
    /// Other schemes count as no token: a proxy in front may have its own.
    fileprivate var token: String? {
        guard let value = self["authorization"]?.utf8, value.count > 6,
            value.lazy.map({ $0 | 0x20 }).starts(with: "bearer ".utf8)
        else { return self["api-key"] }
        return String(Substring(value.dropFirst(7).drop { $0 == 0x20 }))
    }
}

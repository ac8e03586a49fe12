import KraftHTTP
import KraftMultiRaft
import Logging

/// Authenticates and authorizes the requests on the HTTP port, and writes audit lines. The
/// decisions come from the node's gate (`AccessGate`), which knows the tokens. Without a gate, all
/// is allowed.
///
/// `HTTPConnection` calls `admit` when a request's head has arrived, `check` just before the
/// handler runs, and `audit` with the answer's status. Requests that another node forwards skip
/// these checks, because that node has made them.
struct Authorizer {
    /// Who has sent the current request of a connection.
    struct Visitor {
        var identity: AccessIdentity?
        /// The request's keys must be checked once the body has arrived.
        var isLimited = false
        /// The token that the request claims to be signed with. The signature is verified with the
        /// body.
        var claimedToken: String?
        /// The client's address, if the route writes audit lines. It is read early, because the
        /// connection can end before the request does.
        var address: String?
    }

    enum Verdict {
        case pass(RequestHead)
        /// The token can't be decided yet. Call `admit` again after `AccessGate.pauseMilliseconds`.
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
        // Audit lines are written even if the node's log level is higher than `notice`.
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
            // A client that signs must use some key even if it has no token. While tokens are
            // optional, an unknown key therefore counts as no token.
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

    /// The last check before a handler runs. It checks the token again, because the token may have
    /// been revoked while the body arrived.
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
        // Errors other than 500 and 504 guarantee that nothing has changed, so they get no line.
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
    /// The token in `Authorization: Bearer` or `api-key`. Other authorization schemes count as no
    /// token, because they may be meant for a proxy in front of the node.
    fileprivate var token: String? {
        guard let value = self["authorization"]?.utf8, value.count > 6,
            value.lazy.map({ $0 | 0x20 }).starts(with: "bearer ".utf8)
        else { return self["api-key"] }
        return String(Substring(value.dropFirst(7).drop { $0 == 0x20 }))
    }
}

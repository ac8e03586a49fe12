import KraftBodies
import KraftMultiRaft
import KraftServer

/// As a service of a `KraftServer`, `AccessTokens` keeps this node's copy of the tokens up to date,
/// and has the routes under `/v1/tokens` that create, list and revoke tokens. List it first, so
/// that the tokens are known when other services open their ports.
extension AccessTokens: KraftService {
    public func start(on server: KraftServer) throws -> [HTTPRoute] {
        guard server.kraft.configuration.gate != nil else {
            throw KraftError(.configuration, "gate: missing, so nothing would check the tokens")
        }
        attach(to: server.kraft)
        return [
            route("POST", "/v1/tokens", needs: .change) { try await self.create($0) },
            route("GET", "/v1/tokens", needs: .admin) {
                .body(try await self.list(timeout: $0.timeout).map(TokenInfo.init))
            },
            route("DELETE", "/v1/tokens/{id}", needs: .admin) { request in
                let id = try request.text(at: 0)
                try await self.revoke(id, timeout: request.timeout)
                return .json(["id": .string(id), "revoked": .bool(true)])
            },
        ] + backupRoutes
    }

    public func run() async {
        if let kraft { await run(on: kraft) }
    }

    /// Why the node isn't ready, if its tokens are unread or stale. A node that has never seen any
    /// tokens doesn't wait long for them, because their group may start only once further nodes
    /// have been restarted with an admin token.
    public func reasonNotReady() async -> String? {
        let hasSeenTokens = known.digest != nil
        switch freshness.state(at: .loopClock) {
        case .current: return nil
        case .unread:
            let waits = hasSeenTokens || kraft?.configuration.gate?.isOptional == false
            return waits ? KraftError.unreadTokens.message : nil
        case .stale:
            let waits = hasSeenTokens && kraft?.configuration.gate?.isOptional == false
            return waits ? KraftError.staleTokens.message : nil
        }
    }

    /// Makes a route that always needs a token. While tokens are optional, an unauthenticated
    /// client must not create a token that works once they are required.
    private func route(
        _ method: String, _ path: String, needs: Permission,
        _ answer: @escaping @Sendable (ServerRequest) async throws -> HTTPAnswer
    ) -> HTTPRoute {
        HTTPRoute(method, path, needs: needs) { request in
            guard request.identity != nil else { throw KraftError.missingToken }
            return try await answer(request)
        }
    }

    private func create(_ request: ServerRequest) async throws -> HTTPAnswer {
        let body = try TokenRequest(request.body)
        guard let role = AccessRole(rawValue: body.role) else {
            throw HTTPFault.badRequest("role: must be read, write or admin")
        }
        let issued = try await create(
            body.name, role: role, prefixes: body.prefixes,
            lifetime: body.ttlMs.map { .milliseconds($0) }, timeout: request.timeout)
        return .body(
            IssuedTokenInfo(id: issued.id, secret: issued.secret, token: issued.token), status: 201)
    }
}

extension TokenInfo {
    fileprivate init(_ token: TokenDescription) {
        self.init(id: token.id, name: token.name, role: token.role.rawValue)
        (prefixes, expiresUnixMs) = (token.prefixes, token.expiresUnixMilliseconds)
    }
}

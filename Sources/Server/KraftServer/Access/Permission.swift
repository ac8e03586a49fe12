import KraftMultiRaft

/// What a request's token must allow to reach a route. The server checks this before the handler
/// runs, if the node has an `AccessGate`.
///
/// A role alone, such as `.read`, needs access to all keys, so a token that is limited to key
/// prefixes is refused. `noKeys`, `pathKey` and `keys` narrow the permission to the keys that the
/// request uses.
public struct Permission: Sendable {
    typealias FindKeys = @Sendable (ServerRequest) throws -> [AccessRequest]

    /// For clients that sign their requests with a token's secret, instead of sending the token.
    public struct Signature: Sendable {
        let claim: @Sendable (ServerRequest) -> String?
        let verify: @Sendable (ServerRequest, String) throws -> Void

        /// Creates a signature scheme. Both closures run on the node's event loop.
        ///
        /// - Parameter claim: gets the request without its body. Returns the token that the request
        ///   claims to be signed with, an empty text if that token is unknown, and nil if the
        ///   request isn't signed.
        /// - Parameter verify: gets the whole request and that token. Throws unless the signature
        ///   is right.
        public init(
            claim: @escaping @Sendable (ServerRequest) -> String?,
            verify: @escaping @Sendable (ServerRequest, _ token: String) throws -> Void
        ) {
            (self.claim, self.verify) = (claim, verify)
        }
    }

    /// Nil if no token is needed.
    let role: AccessRole?
    /// Finds the keys that a request uses. Nil if the route needs access to all keys.
    private(set) var requests: FindKeys?
    /// Whether some request may need a higher role.
    private(set) var mayNeedMore = false
    /// What an audit line says beside method and path. There is no line if it returns nil.
    private(set) var audit: (@Sendable (ServerRequest) -> String?)?

    private(set) var signature: Signature?

    /// The request needs no token.
    public static let nothing = Permission(role: nil)
    /// The request needs the role `read`.
    public static let read = Permission(role: .read)
    /// The request needs the role `write`.
    public static let write = Permission(role: .write)
    /// The request needs the role `admin`. Each request but a `GET` leaves an audit line, unless it
    /// was refused.
    public static let admin = Permission(role: .admin, audit: { $0.isRead ? nil : "" })

    /// The request neither shows nor changes any key.
    public var noKeys: Permission { keys(of: nil) { _ in [.none] } }

    /// The request is only about the key that stands in the path for the first name in braces.
    public func pathKey(of keyspace: String) -> Permission {
        keys(of: keyspace) { [$0.bytes(at: 0).map { .one($0) } ?? .all] }
    }

    /// The request is only about the keys that `find` returns. `find` runs on the node's event
    /// loop, and only if the token's access depends on the keys.
    public func keys(
        of keyspace: String?,
        _ find: @escaping @Sendable (ServerRequest) throws -> [AccessRequest.Keys]
    ) -> Permission {
        guard let role else { return self }
        return requests(haveOwnRoles: false) {
            try find($0).map { AccessRequest(role, $0, in: keyspace) }
        }
    }

    /// Like ``keys(of:_:)``, for a request that is about several keyspaces.
    ///
    /// - Parameter haveOwnRoles: Whether `find` may return a higher role than this permission's. If
    ///   so, it runs for every request.
    public func requests(
        haveOwnRoles: Bool = true,
        _ find: @escaping @Sendable (ServerRequest) throws -> [AccessRequest]
    ) -> Permission {
        var permission = self
        (permission.requests, permission.mayNeedMore) = (find, haveOwnRoles)
        return permission
    }

    /// Also accepts signed requests. A valid signature grants what its token grants.
    public func accepting(_ signature: Signature) -> Permission {
        var permission = self
        permission.signature = signature
        return permission
    }

    /// Logs an audit line with the text that `describe` returns, or no line if it returns nil. The
    /// text must contain no secret.
    public func audited(_ describe: @escaping @Sendable (ServerRequest) -> String?) -> Permission {
        var permission = self
        permission.audit = describe
        return permission
    }

    /// The role `admin`, with the request's body in the audit line. For the server's own routes
    /// that change the cluster, whose bodies have no secrets.
    package static let change = admin.audited { request in
        // Without white space, which could push the rest out of the line.
        let text = (try? JSON(parsing: request.body).text) ?? ""
        return text.unicodeScalars.count > 1_024 ? "\(text.excerpt(1_024))…" : text
    }

    /// Throws unless the token may use all keys of the request. `request` is evaluated only if the
    /// keys depend on it.
    func check(
        _ identity: AccessIdentity, _ gate: AccessGate, _ request: @autoclosure () -> ServerRequest
    ) throws {
        guard let role else { return }
        let found = try requests?(request()) ?? [AccessRequest(role, .all)]
        for each in found.isEmpty ? [AccessRequest(role, .none)] : found {
            try gate.check(identity, each)
        }
    }
}

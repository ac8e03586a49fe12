import KraftMultiRaft

/// What a request needs to reach a route, if the node has a gate. The server checks it before the handler runs.
///
/// A role alone is about all keys, so tokens with prefixes are refused. `noKeys`, `pathKey` and
/// `keys` say what else it
/// is about.
public struct Permission: Sendable {
    typealias FindKeys = @Sendable (ServerRequest) throws -> [AccessRequest]

    /// For clients that sign their requests with a token's secret, instead of sending the token.
    public struct Signature: Sendable {
        let claim: @Sendable (ServerRequest) -> String?
        let verify: @Sendable (ServerRequest, String) throws -> Void

        /// Both run on the node's loop.
        ///
        /// - Parameter claim: gets the request without its body. Returns the token with which it
        ///   says that it is signed: an empty text if that is unknown, and nil if the request isn't
        ///   signed.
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
    /// Nil for all keys.
    private(set) var requests: FindKeys?
    /// Whether some request may need a higher role.
    private(set) var mayNeedMore = false
    /// What an audit line says beside method and path. There is no line if it returns nil.
    private(set) var audit: (@Sendable (ServerRequest) -> String?)?

    private(set) var signature: Signature?

    /// No token.
    public static let nothing = Permission(role: nil)
    public static let read = Permission(role: .read)
    public static let write = Permission(role: .write)
    /// Each request but a `GET` leaves an audit line, unless it was refused.
    public static let admin = Permission(role: .admin, audit: { $0.isRead ? nil : "" })

    /// The request neither shows nor changes any key.
    public var noKeys: Permission { keys(of: nil) { _ in [.none] } }

    /// The request is only about the key that stands in the path for the first name in braces.
    public func pathKey(of keyspace: String) -> Permission {
        keys(of: keyspace) { [$0.bytes(at: 0).map { .one($0) } ?? .all] }
    }

    /// The request is only about what `find` returns. That runs on the node's loop, and only if it can make a difference.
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
    /// - Parameter haveOwnRoles: some may need a higher role, so `find` runs for each request.
    public func requests(
        haveOwnRoles: Bool = true,
        _ find: @escaping @Sendable (ServerRequest) throws -> [AccessRequest]
    ) -> Permission {
        var permission = self
        (permission.requests, permission.mayNeedMore) = (find, haveOwnRoles)
        return permission
    }

    /// A signature counts like its token.
    public func accepting(_ signature: Signature) -> Permission {
        var permission = self
        permission.signature = signature
        return permission
    }

    /// The audit line has what `describe` returns, which must be no secret. Nil means no line for this request.
    public func audited(_ describe: @escaping @Sendable (ServerRequest) -> String?) -> Permission {
        var permission = self
        permission.audit = describe
        return permission
    }

    /// For the server's own changes, whose bodies have no secrets.
    package static let change = admin.audited { request in
        // Without white space, which could push the rest out of the line.
        let text = (try? JSON(parsing: request.body).text) ?? ""
        return text.count > 1_024 ? "\(text.prefix(1_024))…" : text
    }

    /// - `request`: only needed if the keys depend on it.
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

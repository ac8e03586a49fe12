import Synchronization

/// Authenticates and authorizes all requests of clients, on every port of a node. Whatever the gate
/// doesn't allow is refused.
///
/// `AccessTokens` in the product `KraftTokens` makes a gate for the cluster's own tokens. Other
/// nodes aren't asked for tokens, because TLS identifies them.
///
/// A port asks in three steps: who a token stands for (`identity`), whether that identity has the
/// role that a request needs (`admit`), and whether it may use the request's keys (`check`).
public final class AccessGate: Sendable {
    /// Returns false to refuse something that the role and the prefixes allow. Runs on the node's
    /// loop, and must not block.
    public typealias Check = @Sendable (AccessIdentity, AccessRequest) -> Bool

    /// A port waits this long and looks a token up again before refusing it. The pause slows
    /// guessing down, and lets this node learn of a token that another node has just made.
    public static let pauseMilliseconds: UInt64 = 300
    /// The limits on bytes and time for a connection that hasn't shown a valid token.
    public static let unauthenticatedLimitBytes = 32 << 10
    /// How long a connection may stay open without showing a valid token.
    public static let unauthenticatedLimitNanoseconds: UInt64 = 10_000_000_000

    /// How long a port waits for an update of the cluster's tokens before it gives up on an unknown
    /// token.
    private static let lookUpLimit = Nanoseconds.seconds(3)

    /// What a port does with a client that has shown a token.
    package enum SignIn {
        case accepted(AccessIdentity)
        /// Ask again after `pauseMilliseconds`.
        case paused(since: Instant)
        /// The error is `unauthenticated`, or `unavailable` if the token may be valid.
        case refused(KraftError)
    }

    /// Whether requests without a token pass. They are counted. A wrong token is refused all the
    /// same.
    public let isOptional: Bool
    private let identify: @Sendable (String) -> AccessIdentity?
    private let ownCheck: Check?
    package let tokens: (any ClusterTokens)?
    private let anonymous = Atomic<UInt64>(0)
    private let failures = Atomic<UInt64>(0)

    /// Makes a gate for the program's own tokens.
    ///
    /// - Parameter isOptional: Whether requests without a token pass.
    /// - Parameter identify: Returns whom a token stands for, or nil. Runs on the node's loop, must
    ///   not block, and must compare secrets in constant time.
    /// - Parameter check: A further check of each request; nil for none.
    public convenience init(
        isOptional: Bool = false,
        identify: @escaping @Sendable (_ token: String) -> AccessIdentity?,
        check: Check? = nil
    ) {
        self.init(isOptional: isOptional, identify: identify, check: check, tokens: nil)
    }

    package init(
        isOptional: Bool, identify: @escaping @Sendable (String) -> AccessIdentity?, check: Check?,
        tokens: (any ClusterTokens)?
    ) {
        (self.isOptional, self.identify, ownCheck) = (isOptional, identify, check)
        self.tokens = tokens
    }

    /// Authenticates a client. A token counts as wrong only if this node has read the cluster's
    /// tokens since the client showed it.
    ///
    /// `pausedSince` is the time in the previous `paused` answer, or nil at the first try.
    package func signIn(
        _ token: String, pausedSince: Instant?, now: @autoclosure () -> Instant = .loopClock
    ) -> SignIn {
        // Check this before the look-up. Otherwise a refresh of the tokens could end between the
        // two, and a valid new token would be refused.
        let isConfirmed = pausedSince.flatMap { tokens?.freshness.isConfirmed(since: $0) } ?? true
        let mayBeNew = !isConfirmed && tokens?.mayBeNew(token) == true
        if let identity = identity(of: token, isLastTry: pausedSince != nil && !mayBeNew) {
            return .accepted(identity)
        }
        guard let pausedSince else { return .paused(since: now()) }
        guard mayBeNew else { return .refused(.invalidToken) }
        let now = now()
        let isLate =
            now - pausedSince >= AccessGate.lookUpLimit
            || tokens?.freshness.state(at: now) != .current
        return isLate ? .refused(.unreadTokens) : .paused(since: pausedSince)
    }

    /// Counts a refused token. Ports call this for a request with a wrong signature.
    package func countFailure() { failures.add(1, ordering: .relaxed) }

    /// Returns whom a token stands for; nil if the token isn't valid.
    ///
    /// - Parameter token: The token that the client has shown.
    /// - Parameter isLastTry: Whether the port refuses the token if this call fails. Only such a
    ///   failure is counted.
    public func identity(of token: String, isLastTry: Bool) -> AccessIdentity? {
        if let identity = identify(token), identity.isValid { return identity }
        if isLastTry { countFailure() }
        return nil
    }

    /// The first check of each request: whether the token is valid, and has this role.
    ///
    /// - Parameter identity: Nil if the client has shown no token.
    /// - Parameter role: The role that the request needs.
    /// - Returns: The identity to pass to `check` for each thing that the request does; nil if the
    ///   request is allowed whatever its keys.
    /// - Throws: `unauthenticated`, `forbidden`, or `unavailable` if this node can't tell whether
    ///   the token was revoked.
    public func admit(
        _ identity: AccessIdentity?, as role: AccessRole
    ) throws(KraftError) -> AccessIdentity? {
        guard let identity else {
            guard isOptional else { throw .missingToken }
            anonymous.add(1, ordering: .relaxed)
            return nil
        }
        try check(identity, role)
        return looksAtKeys(of: identity) ? identity : nil
    }

    /// Whether `check` may refuse something that the identity's role allows.
    public func looksAtKeys(of identity: AccessIdentity) -> Bool {
        identity.prefixes != nil || ownCheck != nil
    }

    /// Checks one thing that a request does against the identity's role and key prefixes, and
    /// against the program's own check.
    ///
    /// - Throws: The same errors as `admit`.
    public func check(_ identity: AccessIdentity, _ request: AccessRequest) throws(KraftError) {
        try check(identity, request.role)
        if request.keys != .none, let prefixes = identity.prefixes,
            !prefixes.contains(where: request.isCovered)
        {
            throw .beyondPrefixes(
                request.keys == .all
                    ? "may concern any key"
                    : prefixes.contains(where: request.keys.lie)
                        ? "reaches the keys of Redis' numbered databases"
                        : "has keys outside of them")
        }
        guard ownCheck?(identity, request) != false else {
            throw KraftError(.forbidden, "the server doesn't allow this for the token")
        }
    }

    private func check(_ identity: AccessIdentity, _ role: AccessRole) throws(KraftError) {
        guard identity.isValid else { throw .invalidToken }
        guard identity.role >= role else {
            throw KraftError(
                .forbidden, "this needs the role \(role), and the token has \(identity.role)")
        }
        try identity.freshness?.check(role, at: .loopClock)
    }

    /// How many requests have passed without a token.
    public var anonymousCount: UInt64 { anonymous.load(ordering: .relaxed) }
    /// How many tokens were refused.
    public var failureCount: UInt64 { failures.load(ordering: .relaxed) }
}

extension KraftError {
    package static let missingToken = KraftError(.unauthenticated, "this needs a token")
    package static let invalidToken = KraftError(
        .unauthenticated, "the token is unknown, revoked or expired")
}

import KraftLoop
import Synchronization

/// The user or service that an access token stands for, with its rights. An `AccessGate` returns an
/// identity when a client signs in. An open connection keeps its identity, so the identity is
/// checked again for each request.
public final class AccessIdentity: Sendable {
    /// The name that audit lines show.
    public let name: String
    /// Which kinds of requests the identity may make.
    public let role: AccessRole
    /// Only keys that begin with one of these may be used, in any keyspace. Nil means all keys.
    /// Redis' databases 1 to 15 need a prefix that begins with `kraft.db`.
    public let prefixes: [[UInt8]]?
    /// When the token expires, in milliseconds since 1970 on the node's clock; nil if it never
    /// does.
    public let expiresUnixMilliseconds: UInt64?
    /// How recently this node has checked for revocations. Nil unless the token can be revoked
    /// through another node.
    package let freshness: TokenFreshness?
    private let isRevoked = Atomic(false)

    /// Creates an identity. By default it may use all keys, and never expires.
    public convenience init(
        name: String, role: AccessRole, prefixes: [[UInt8]]? = nil,
        expiresUnixMilliseconds: UInt64? = nil
    ) {
        self.init(
            name: name, role: role, prefixes: prefixes,
            expiresUnixMilliseconds: expiresUnixMilliseconds, freshness: nil)
    }

    package init(
        name: String, role: AccessRole, prefixes: [[UInt8]]?, expiresUnixMilliseconds: UInt64?,
        freshness: TokenFreshness?
    ) {
        (self.name, self.role, self.prefixes) = (name, role, prefixes)
        (self.expiresUnixMilliseconds, self.freshness) = (expiresUnixMilliseconds, freshness)
    }

    /// Makes this node refuse all further requests of this identity, on open connections too.
    public func revoke() { isRevoked.store(true, ordering: .relaxed) }

    /// Whether it is neither revoked nor expired.
    public var isValid: Bool {
        !isRevoked.load(ordering: .relaxed)
            && expiresUnixMilliseconds.map { EventLoop.wallClockMilliseconds < $0 } ?? true
    }
}

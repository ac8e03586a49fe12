import Synchronization

/// Tracks how recently this node has read the cluster's access tokens from a quorum.
///
/// A Raft group stores the tokens, and each node checks requests against its own copy. A node that
/// is cut off can miss a revocation. So the `AccessGate` asks this object about each request, and
/// allows only reads once the copy is older than `limitSeconds`.
package final class TokenFreshness: Sendable {
    package enum State: Sendable {
        /// The node has just started, and what it remembers may be long out of date.
        case unread
        case current
        /// The tokens' quorum is out of reach. Reads go on with the tokens that the node remembers.
        case stale
    }

    /// A revoked token admits writes for at most this long after its revocation.
    package static let limitSeconds: UInt64 = 10

    private let startedAt: Atomic<UInt64>
    /// When the last successful read began; 0 before the first.
    private let confirmedAt = Atomic<UInt64>(0)

    package init(at now: Instant) { startedAt = Atomic(now.nanoseconds) }

    /// Records when the node began its first read of the tokens.
    package func start(at now: Instant) { startedAt.store(now.nanoseconds, ordering: .relaxed) }

    /// A read that began at this time has succeeded, and its result is in force.
    package func confirm(readAt start: Instant) {
        confirmedAt.store(start.nanoseconds, ordering: .releasing)
    }

    /// Whether the node knows all changes that were acknowledged before this time.
    package func isConfirmed(since time: Instant) -> Bool {
        let confirmed = confirmedAt.load(ordering: .acquiring)
        return confirmed != 0 && confirmed >= time.nanoseconds
    }

    package func state(at now: Instant) -> State {
        let confirmed = confirmedAt.load(ordering: .acquiring)
        let last = confirmed != 0 ? confirmed : startedAt.load(ordering: .relaxed)
        guard now < Instant(nanoseconds: last) + .seconds(TokenFreshness.limitSeconds) else {
            return .stale
        }
        return confirmed != 0 ? .current : .unread
    }

    /// Throws `unavailable` unless a token of the cluster counts now for a request that needs this
    /// role.
    package func check(_ role: AccessRole, at now: Instant) throws(KraftError) {
        switch state(at: now) {
        case .current: break
        case .unread: throw .unreadTokens
        case .stale: guard role == .read else { throw .staleTokens }
        }
    }
}

/// What a gate must know about tokens that the cluster stores.
package protocol ClusterTokens: Sendable {
    var freshness: TokenFreshness { get }
    /// Problems with the tokens, as sentences for the node's health report.
    var faults: [String] { get }

    /// Whether the token looks like one of the cluster's, and this node knows none with its id.
    func mayBeNew(_ token: String) -> Bool
}

extension KraftError {
    package static let unreadTokens = KraftError(
        .unavailable, "this node hasn't read the current tokens yet")
    package static let staleTokens = KraftError(
        .unavailable,
        "this node hasn't confirmed the tokens with their group kraft.1 for "
            + "\(TokenFreshness.limitSeconds) s, so it takes no writes with them")
}

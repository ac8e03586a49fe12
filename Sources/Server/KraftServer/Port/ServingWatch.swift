import KraftMultiRaft

/// Decides when a port sends its clients away to other nodes. A plain value: the port passes in the
/// node's condition and the time, a few times a second.
package struct ServingWatch: Sendable {
    package enum Condition: Sendable {
        case serving
        /// No key can be served now, perhaps only because of an election.
        case leaderless
        /// The node is being drained. It still serves, but the end of the drain will cut it off.
        case leaving
        case left
    }

    /// How long a node may serve no key before it sends its clients away.
    package static let leaderlessLimit = Nanoseconds.seconds(5)

    /// Why clients should use another node; nil if they can stay.
    package private(set) var refusal: Condition?
    private var condition: Condition = .serving
    /// When `condition` began.
    private var since: Instant = .zero
    /// When a leaving node next closes its connections.
    private var nextDismissal: Instant = .zero

    package init() {}

    /// Returns whether to close the open connections after their pending answers.
    ///
    /// A leaving node does so again and again, because a load balancer sends it new clients until its
    /// next check. The pauses double, so that a long drain rarely disturbs a client that has no other
    /// address.
    package mutating func observe(_ found: Condition, at now: Instant) -> Bool {
        if found != condition { (condition, since, nextDismissal) = (found, now, now) }
        let before: Condition? = refusal
        switch found {
        case .serving: refusal = nil
        case .leaderless:
            // Kept if the node was turning clients away already.
            if before != nil || now >= since + ServingWatch.leaderlessLimit { refusal = found }
        case .left: refusal = found
        case .leaving:
            refusal = found
            guard now >= nextDismissal else { return false }
            nextDismissal = now + Nanoseconds(now.nanoseconds - since.nanoseconds)
            return true
        }
        return refusal != nil && refusal != before
    }
}

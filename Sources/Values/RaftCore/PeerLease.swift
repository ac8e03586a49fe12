/// The lease between this node and one other node, in both directions. It serves all groups on the
/// two nodes: a leader may answer reads locally while the promises of a quorum hold
/// (`Raft.holdsLease`).
///
/// Nodes exchange numbered heartbeats, called beats. A beat binds its receiver to a promise: until
/// the promise expires, the receiver doesn't vote against leaders on the sender's node. The echo of
/// a beat tells the sender that it arrived. The sender counts from when it sent the beat, so it
/// never relies on a promise for longer than the other side keeps it.
package struct PeerLease: Sendable {
    /// How many of the latest beats an echo can still confirm.
    private static var rememberedBeats: UInt64 { 16 }

    /// The number of the last beat that was sent.
    private var sent: UInt64 = 0
    /// The number of the last beat received on this connection.
    private var received: UInt64 = 0
    /// When the last beats were sent, by number.
    private var sentAt = InlineArray<16, Instant>(repeating: .zero)

    /// Until then, on this node's clock, the other node doesn't vote against leaders on this node.
    package private(set) var supportedUntil: Instant = .zero
    /// Until then, this node doesn't vote against leaders on the other node.
    package private(set) var promisedUntil: Instant = .zero

    package init() {}

    /// Returns the number of the next beat, which the caller sends now. `echo` is the number of the
    /// last beat received, or 0.
    package mutating func beat(now: Instant) -> (number: UInt64, echo: UInt64) {
        sent += 1
        sentAt[Int(sent % PeerLease.rememberedBeats)] = now
        return (sent, received)
    }

    /// A beat arrived. It binds this node for `promise`.
    package mutating func receive(_ number: UInt64, promising promise: Nanoseconds, now: Instant) {
        received = number
        if promise > .zero { promisedUntil = now + promise }
    }

    /// The other node has received beat `echo`. It supports this node for `duration`, counted from
    /// when that beat was sent.
    package mutating func confirm(_ echo: UInt64, for duration: Nanoseconds) {
        guard echo > 0, echo <= sent, sent - echo < PeerLease.rememberedBeats else { return }
        let start = sentAt[Int(echo % PeerLease.rememberedBeats)]
        supportedUntil = max(supportedUntil, start + duration)
    }

    /// When the beat `echo` was sent. For a beat that is too old to be remembered, when the oldest
    /// remembered beat was sent. Nil if there was no such beat.
    package func latestSending(of echo: UInt64) -> Instant? {
        guard echo > 0, echo <= sent else { return nil }
        return sending(of: max(echo, numbers.remembered.lowerBound))
    }

    /// There is a new connection, and no beat has arrived on it yet.
    package mutating func connected() { received = 0 }

    /// This node's own promise still binds it, but the other node's promise no longer counts.
    package mutating func disconnected() { supportedUntil = .zero }

    // MARK: For a search over all states

    /// The numbers of the last beats sent and received, and of the beats whose echo still counts.
    package var numbers: (sent: UInt64, received: UInt64, remembered: Range<UInt64>) {
        let first = sent < PeerLease.rememberedBeats ? 1 : sent - PeerLease.rememberedBeats + 1
        return (sent, received, first..<(sent + 1))
    }

    package func sending(of number: UInt64) -> Instant {
        sentAt[Int(number % PeerLease.rememberedBeats)]
    }
}

import RaftCore

/// The failure detector for one peer, and the lease between the two nodes.
///
/// Two nodes exchange "beats": one heartbeat for all their groups. Each beat has a number, and
/// echoes the number of the last beat received. With leases on, a node that receives a beat
/// promises not to vote against the sender's leaders for a while. The echo tells the sender that it
/// may rely on that promise. `PeerLease` does the arithmetic.
struct Liveness {
    private(set) var lastHeard: Instant?
    /// Something was received from the peer within the election timeout.
    private(set) var isAlive = false
    private(set) var nextBeat: Instant
    private var lease = PeerLease()
    /// The smoothed round-trip time. It may be up to a beat interval too short: see `measure`.
    private(set) var roundTrip = SmoothedTime()
    /// The echo that was measured last.
    private var lastEcho: UInt64 = 0
    /// Since when other nodes hear the peer although this one doesn't.
    var heardByOthersSince = Instant.never

    init(now: Instant) { nextBeat = now }

    /// Until then, the peer doesn't vote against leaders on this node.
    var supportedUntil: Instant { lease.supportedUntil }
    /// Until then, this node doesn't vote against leaders on the peer.
    var promisedUntil: Instant { lease.promisedUntil }

    /// Something arrived from the peer. Returns whether the peer counted as dead until now.
    mutating func heard(now: Instant) -> Bool {
        lastHeard = now
        if isAlive { return false }
        (isAlive, heardByOthersSince) = (true, .never)
        return true
    }

    func isSilent(for timeout: Nanoseconds, now: Instant) -> Bool {
        lastHeard.map { now >= $0 + timeout } ?? false
    }

    /// When a living peer counts as dead, unless something is heard from it before.
    func deadline(after timeout: Nanoseconds) -> Instant {
        guard isAlive, let lastHeard else { return .never }
        return lastHeard + timeout
    }

    mutating func died() { isAlive = false }

    mutating func connected(now: Instant) {
        nextBeat = now
        lease.connected()
    }

    /// The peer's promises no longer count. This node's own still bind it.
    mutating func disconnected() { lease.disconnected() }

    // MARK: Beats

    mutating func beatSoon(now: Instant) { nextBeat = now }

    /// Returns the number of a beat that is sent now.
    mutating func beat(every interval: Nanoseconds, now: Instant) -> (number: UInt64, echo: UInt64)
    {
        nextBeat = now + interval
        return lease.beat(now: now)
    }

    /// Handles a beat from the peer. This node is bound by its own promise for `promise`. It may
    /// rely on the peer's promise for `support`, counted from when it sent the echoed beat.
    mutating func receive(
        _ beat: NodeMessage.Beat, promise: Nanoseconds, support: Nanoseconds, now: Instant
    ) {
        lease.receive(beat.sequence, promising: promise, now: now)
        lease.confirm(beat.echo, for: support)
    }

    /// Measures the round trip by a beat's echo. Subtracts one beat `interval`, because the peer
    /// may hold an echo that long until its next beat.
    mutating func measure(_ echo: UInt64, interval: Nanoseconds, now: Instant) {
        guard echo != lastEcho, let sent = lease.latestSending(of: echo) else { return }
        lastEcho = echo
        // Not zero, which would make the next sample the first one.
        roundTrip.add(max(now - (sent + interval), Nanoseconds(4)))
    }
}

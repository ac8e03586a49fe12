import RaftCore

/// Whether a peer is alive, and what both sides have promised each other with their beats.
struct Liveness {
    private(set) var lastHeard: Instant?
    /// Something was received from the peer within the election timeout.
    private(set) var isAlive = false
    private(set) var nextBeat: Instant
    private var lease = PeerLease()
    /// Up to a beat interval too short, because the peer keeps an echo until its next beat.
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

    /// Each beat binds its receiver for `promise`. The echo in a beat shows since when the sender
    /// has been bound. This node may rely on that for `support`.
    mutating func receive(
        _ beat: NodeMessage.Beat, promise: Nanoseconds, support: Nanoseconds, now: Instant
    ) {
        lease.receive(beat.sequence, promising: promise, now: now)
        lease.confirm(beat.echo, for: support)
    }

    /// Measures the round trip by a beat's echo. `interval` is that of this node's beats.
    mutating func measure(_ echo: UInt64, interval: Nanoseconds, now: Instant) {
        guard echo != lastEcho, let sent = lease.latestSending(of: echo) else { return }
        lastEcho = echo
        // Not zero, which would make the next sample the first one.
        roundTrip.add(max(now - (sent + interval), Nanoseconds(4)))
    }
}

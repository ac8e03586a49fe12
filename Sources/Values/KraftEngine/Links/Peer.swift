import KraftRouting
import RaftCore

/// Another node: the connections to it, whether it is alive, and what it says about itself.
///
/// The engine keeps one `Peer` for each node in `Peers`, and `Engine+Links` acts on it. The node
/// with the lower id dials, at the address in its `Roster`. While no connection comes, the other
/// node announces its address from time to time (`Links.isCall`).
struct Peer {
    let node: NodeID
    /// For messages.
    var link: Link
    /// For snapshot data. Opened when it is needed, and closed together with the first one.
    var bulk = Link()
    var liveness: Liveness
    var report = PeerReport()
    /// Proposals that wait for the peer's answer.
    var forwarded = ForwardedProposals()
    /// How many requests this node has forwarded to the peer.
    var forwardedCount: UInt64 = 0
    /// The last log batch that this node has reported to the peer as durable. The peer remembers
    /// it, to detect a restart of this node on an older copy of its folder.
    var toldDurable = UInt64.max
    /// The earliest time at which this node logs again how far the peer's log is durable.
    var nextDurableRecord = Instant.zero
    /// What the peer has been told about this node's disk on this connection.
    var toldDisk = DiskReport()

    /// Until when a peer that has left is dialled, to tell it so. After that, it must dial or call.
    var noticeDeadline = Instant.zero
    var missedVerdicts = RecentVerdicts()

    /// How long to wait before the peer is dialled again. Doubles with each failure.
    private var dialPause: Nanoseconds
    private var lastReadRequest: UInt64 = 0
    private var lastChangeRequest: UInt64 = 0

    init(_ node: NodeID, now: Instant, pause: Nanoseconds) {
        self.node = node
        link = Link(nextDial: now)
        liveness = Liveness(now: now)
        dialPause = pause
    }

    var isReady: Bool { link.isReady }
    var connection: ConnectionID { link.connection }

    mutating func connected(_ hello: Hello, pause: Nanoseconds, now: Instant) {
        if report.boot != 0, report.boot != hello.boot { report.hasRestarted = true }
        report.boot = hello.boot
        report.info = hello.info
        report.newestFormat = hello.formats.upperBound
        report.folderFormat = hello.formats.lowerBound
        report.hasToldFormats = false
        report.unknownPeer = nil
        report.refusal = nil
        report.copySince = .never
        dialPause = pause
        liveness.connected(now: now)
    }

    /// The connection for messages was lost. Schedules the next dial, with backoff and jitter.
    ///
    /// - Parameter fixedPause: The pause before the next dial, in place of the backoff.
    /// - Parameter most: The limit of the backoff.
    mutating func disconnected(
        timeLimit fixedPause: Nanoseconds?, most: Nanoseconds, _ dice: inout Dice, now: Instant
    ) {
        let pause = fixedPause ?? dialPause
        let jitter = Nanoseconds(dice.next() % (pause.rawValue / 2 + 1))
        link.reset(nextDial: now + pause + jitter)
        dialPause = Nanoseconds(min(pause.rawValue * 2, most.rawValue))
        liveness.disconnected()
        (report.isBurdened, report.disk, toldDisk) = (false, DiskReport(), DiskReport())
    }

    /// The next number for a request to this peer, by kind.
    mutating func nextReadRequest() -> UInt64 {
        lastReadRequest += 1
        return lastReadRequest
    }

    mutating func nextChangeRequest() -> UInt64 {
        lastChangeRequest += 1
        return lastChangeRequest
    }

    // MARK: Time

    /// What the connection for messages needs now.
    enum Need { case nothing, dial, beat, close, closeForGood }

    /// What is due on the connection for messages: a dial, a beat (the heartbeat between two
    /// nodes), or closing it.
    ///
    /// - Parameter isDialled: Whether this node dials the peer.
    /// - Parameter hasLeft: The peer has left the cluster, and is connected only to be told so.
    func need(
        isDialled: Bool, hasLeft: Bool, _ timing: EngineConfiguration.Timing, now: Instant
    ) -> Need {
        switch link.state {
        case .down: return isDialled && now >= link.nextDial ? .dial : .nothing
        case .dialling, .greeting:
            return now >= link.since + timing.handshakeTimeout ? .close : .nothing
        case .ready:
            if hasLeft, now >= link.since + timing.beatInterval { return .closeForGood }
            // The connection may be half open, or the other side may hang. A new connection will
            // tell which.
            if liveness.isSilent(for: timing.electionTimeout, now: now) { return .close }
            if link.isFrameOverdue(timing.handshakeTimeout, now: now) { return .close }
            return now >= liveness.nextBeat ? .beat : .nothing
        }
    }

    /// When `need` or `liveness` must be checked again.
    func deadline(isDialled: Bool, _ timing: EngineConfiguration.Timing) -> Instant {
        let silence = liveness.deadline(after: timing.electionTimeout)
        switch link.state {
        case .down: return isDialled ? min(link.nextDial, silence) : silence
        case .dialling, .greeting: return min(link.since + timing.handshakeTimeout, silence)
        case .ready: return min(liveness.nextBeat, silence)
        }
    }
}

/// What a peer last said about itself.
struct PeerReport {
    /// Identifies its process; 0 before the first handshake.
    var boot: UInt64 = 0
    /// See `EngineConfiguration.info`.
    var info = ""
    /// Nil unless it has told its version on the latest connection.
    var sqliteVersion: SQLiteVersion?
    /// Whether this process has known an earlier process of the peer.
    var hasRestarted: Bool = false
    var groupsLed = 0
    var groups = 0
    /// Others should lead instead, because the peer's disk is full, slow or hanging.
    var isBurdened = false
    var disk = DiskReport()
    var memory = MemoryLevel()
    /// The nodes that it hears from and whose disks take writes. Sent only while some node misses
    /// others.
    var reach: Set<NodeID> = []  // ordered: looked up only
    var reachReceivedAt = Instant.zero
    /// The newest format that its program reads; nil before the first handshake.
    var newestFormat: FormatVersion?
    /// Its data folder is marked with this format or a later one.
    var folderFormat = FormatVersion.oldest
    /// Whether the peer has sent its formats on this connection.
    var hasToldFormats = false
    /// The last node that gave the peer's id but was refused for having another data folder.
    /// Cleared when the peer connects.
    var unknownPeer: UnknownPeer?
    var unknownPeerRefusedAt = Instant.zero
    /// Whether `unknownPeer` has said that its folder is a copy.
    var isOnCopy: Bool = false
    /// Why and when the last process with the peer's id was refused for its data folder.
    var refusal: (NodeRefusal, Instant)?
    /// Since when an older copy of the peer's folder has been answering.
    var copySince = Instant.never
    /// How long an unknown peer is remembered. A refused peer tries again every few seconds.
    static let unknownPeerMemory = Nanoseconds.seconds(30)
    /// What its wall clock showed last.
    var wallClock: ClusterClock.Reading?
}

import KraftRouting
import RaftCore

/// The second connection between two nodes. It carries snapshot data, so that nothing else has to
/// wait for that. The node that dials the first connection also dials this one when it is needed.
/// It is closed together with the first one, or when it hasn't been used for a while.
extension Engine {
    private static let bulkIdleTimeout = Nanoseconds.seconds(30)
    /// The shortest pauses between two attempts to dial, and after a connection was lost.
    private static let bulkDialPause = Nanoseconds.milliseconds(250)
    private static let bulkLossPause = Nanoseconds.milliseconds(20)

    /// Dials if that is this node's task. Otherwise the other side dials once a request has been
    /// sent.
    mutating func openBulk(_ place: Int, now: Instant) {
        guard peers[place].bulk.isDown, peers[place].isReady,
            configuration.node < peers[place].node
        else { return }
        guard now >= peers[place].bulk.nextDial else { return updateNodeDeadline() }
        let connection = peers.nextConnection()
        peers[place].bulk.dial(connection, now: now)
        peers[place].bulk.postponeDial(until: now + Engine.bulkDialPause)
        effects.connects.append((connection, roster[place].reachableAddress))
        updateNodeDeadline()
    }

    mutating func bulkConnected(_ place: Int, now: Instant) {
        guard peers[place].bulk.state == .dialling else { return }
        var hello = ownHello(to: peers[place].node, nonce: dice.next())
        hello.isBulk = true
        peers.greetBulk(place, hello, now: now)
    }

    /// Whether the connection comes from a node that this one is already connected to. The hello of
    /// that first connection was checked.
    func isBulkWelcome(_ hello: Hello) -> Bool {
        guard let place = peers.readyPlace(of: hello.node) else { return false }
        return peers[place].report.boot == hello.boot
            && hello.node < configuration.node && hello.expected == configuration.node
            && hello.clusterID == configuration.clusterID && !roster.hasLeft
    }

    mutating func acceptBulk(_ handshake: Handshake, _ hello: Hello, now: Instant) {
        guard let place = peers.place(of: hello.node) else { return }
        dropBulk(place, now: now)
        peers[place].bulk.accept(handshake, now: now)
        bulkReady(place, now: now)
    }

    private mutating func bulkReady(_ place: Int, now: Instant) {
        resumeFetches(from: peers[place].node, now: now)
        continueServing(now: now)
    }

    /// Closes the connection from this side.
    mutating func dropBulk(_ place: Int, now: Instant) {
        guard !peers[place].bulk.isDown else { return }
        effects.closes.append(peers[place].bulk.connection)
        bulkLost(place, now: now)
    }

    mutating func bulkLost(_ place: Int, now: Instant) {
        peers[place].bulk.reset(
            nextDial: max(peers[place].bulk.nextDial, now + Engine.bulkLossPause))
        suspendFetches(from: peers[place].node, now: now)
        suspendServing(to: peers[place].node)
        updateNodeDeadline()
    }

    // MARK: Bytes

    mutating func receivedOnBulk(
        _ place: Int, _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        let isGreeting = !peers[place].bulk.isReady
        var reader = peers[place].bulk.beginReading(now: now)
        do throws(FrameReader.Bad) {
            var isGood = true
            try reader.receive(bytes, format: wire) { kind, body in
                isGood = onBulkFrame(place, kind, body, now: now)
                return isGood && !isGreeting && peers[place].bulk.isOpen(on: connection)
                    && !isFenced
            }
            guard peers[place].bulk.isOpen(on: connection) else { return }
            peers[place].bulk.endReading(reader, wasGreeting: isGreeting)
            if !isGood { badBulk(place, "an unexpected frame on a bulk connection", now: now) }
        } catch {
            badBulk(place, error.reason, now: now)
        }
    }

    private mutating func badBulk(_ place: Int, _ reason: String, now: Instant) {
        counters.badFrames += 1
        noteRefusal(of: peers[place].bulk.connection, peers[place].node, reason)
        dropBulk(place, now: now)
    }

    private mutating func onBulkFrame(
        _ place: Int, _ kind: FrameKind, _ body: UnsafeRawBufferPointer, now: Instant
    ) -> Bool {
        counters.framesReceived += 1
        switch (peers[place].bulk.state, kind) {
        case (.greeting, .hello):
            guard let hello = Hello.decode(body), hello.node == peers[place].node,
                hello.boot == peers[place].report.boot, hello.isBulk
            else { return false }
            peers.proveBulk(place, hello, now: now)
            bulkReady(place, now: now)
            return true
        case (.ready, .messages):
            var reader = ByteReader(body)
            while reader.remaining > 0 {
                guard let message = try? WireMessage.read(from: &reader),
                    case .chunk(let name, let offset, let bytes) = message
                else { return false }
                onChunk(place, name, offset, bytes, now: now)
                guard peers[place].bulk.isReady else { return true }
            }
            return true
        default: return false
        }
    }

    // MARK: Time

    mutating func tickBulk(now: Instant) {
        for place in peers.indices where now >= bulkDeadline(of: place) {
            if peers[place].bulk.isDown {
                openBulk(place, now: now)
            } else {
                dropBulk(place, now: now)
            }
        }
    }

    /// When a connection must be dialled, or is closed unless something arrives.
    private func bulkDeadline(of place: Int) -> Instant {
        switch peers[place].bulk.state {
        case .down: isBulkWanted(place) ? peers[place].bulk.nextDial : .never
        case .dialling, .greeting:
            peers[place].bulk.since + configuration.timing.handshakeTimeout
        case .ready: peers[place].bulk.lastUse + Engine.bulkIdleTimeout
        }
    }

    private func isBulkWanted(_ place: Int) -> Bool {
        guard peers[place].isReady, configuration.node < peers[place].node else { return false }
        let node = peers[place].node
        return snapshots.fetches.isFetching(from: node) || snapshots.serves.isServing(node)
    }

    var bulkDeadline: Instant {
        peers.indices.reduce(.never) { min($0, bulkDeadline(of: $1)) }
    }
}

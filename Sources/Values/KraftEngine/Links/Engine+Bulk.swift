import KraftRouting
import RaftCore

/// The "bulk" connection: a second connection between two nodes that carries only snapshot data, so
/// that Raft messages and heartbeats don't wait behind that data.
///
/// The node with the lower id dials it when a snapshot is to be sent in either direction. It is
/// closed together with the main connection (`Engine+Links`), or when it has been idle for a while.
/// An `index` is a peer's index in `peers`.
extension Engine {
    private static let bulkIdleTimeout = Nanoseconds.seconds(30)
    /// The shortest pauses between two attempts to dial, and after a connection was lost.
    private static let bulkDialPause = Nanoseconds.milliseconds(250)
    private static let bulkLossPause = Nanoseconds.milliseconds(20)

    /// Dials the bulk connection if this node has the lower id. Otherwise the peer dials once a
    /// snapshot has been requested.
    mutating func openBulk(_ index: Int, now: Instant) {
        guard peers[index].bulk.isDown, peers[index].isReady,
            configuration.node < peers[index].node
        else { return }
        guard now >= peers[index].bulk.nextDial else { return updateNodeDeadline() }
        let connection = peers.nextConnection()
        peers[index].bulk.dial(connection, now: now)
        peers[index].bulk.postponeDial(until: now + Engine.bulkDialPause)
        effects.connects.append((connection, roster[index].reachableAddress))
        updateNodeDeadline()
    }

    mutating func bulkConnected(_ index: Int, now: Instant) {
        guard peers[index].bulk.state == .dialling else { return }
        var hello = ownHello(to: peers[index].node, nonce: dice.next())
        hello.isBulk = true
        peers.greetBulk(index, hello, now: now)
    }

    /// Whether the hello comes from the same process as an established main connection. The hello
    /// of the main connection was already checked in full.
    func isBulkWelcome(_ hello: Hello) -> Bool {
        guard let index = peers.readyPosition(of: hello.node) else { return false }
        return peers[index].report.boot == hello.boot
            && hello.node < configuration.node && hello.expected == configuration.node
            && hello.clusterID == configuration.clusterID && !roster.hasLeft
    }

    mutating func acceptBulk(_ handshake: Handshake, _ hello: Hello, now: Instant) {
        guard let index = peers.position(of: hello.node) else { return }
        dropBulk(index, now: now)
        peers[index].bulk.accept(handshake, now: now)
        bulkReady(index, now: now)
    }

    private mutating func bulkReady(_ index: Int, now: Instant) {
        resumeFetches(from: peers[index].node, now: now)
        continueServing(now: now)
    }

    /// Closes the connection from this side.
    mutating func dropBulk(_ index: Int, now: Instant) {
        guard !peers[index].bulk.isDown else { return }
        effects.closes.append(peers[index].bulk.connection)
        bulkLost(index, now: now)
    }

    mutating func bulkLost(_ index: Int, now: Instant) {
        peers[index].bulk.reset(
            nextDial: max(peers[index].bulk.nextDial, now + Engine.bulkLossPause))
        suspendFetches(from: peers[index].node, now: now)
        suspendServing(to: peers[index].node)
        updateNodeDeadline()
    }

    // MARK: Bytes

    mutating func receivedOnBulk(
        _ index: Int, _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        let isGreeting = !peers[index].bulk.isReady
        var reader = peers[index].bulk.beginReading(now: now)
        do throws(FrameReader.Bad) {
            var isGood = true
            try reader.receive(bytes, format: wire) { kind, body in
                isGood = onBulkFrame(index, kind, body, now: now)
                return isGood && !isGreeting && peers[index].bulk.isOpen(on: connection)
                    && !isFenced
            }
            guard peers[index].bulk.isOpen(on: connection) else { return }
            peers[index].bulk.endReading(reader, wasGreeting: isGreeting)
            if !isGood { badBulk(index, "an unexpected frame on a bulk connection", now: now) }
        } catch {
            badBulk(index, error.reason, now: now)
        }
    }

    private mutating func badBulk(_ index: Int, _ reason: String, now: Instant) {
        counters.badFrames += 1
        noteRefusal(of: peers[index].bulk.connection, peers[index].node, reason)
        dropBulk(index, now: now)
    }

    /// Handles one frame. Returns false if the frame isn't allowed in the connection's state.
    private mutating func onBulkFrame(
        _ index: Int, _ kind: FrameKind, _ body: UnsafeRawBufferPointer, now: Instant
    ) -> Bool {
        counters.framesReceived += 1
        switch (peers[index].bulk.state, kind) {
        case (.greeting, .hello):
            guard let hello = Hello.decode(body), hello.node == peers[index].node,
                hello.boot == peers[index].report.boot, hello.isBulk
            else { return false }
            peers.proveBulk(index, hello, now: now)
            bulkReady(index, now: now)
            return true
        case (.ready, .messages):
            var reader = ByteReader(body)
            while reader.remaining > 0 {
                guard let message = try? WireMessage.read(from: &reader),
                    case .chunk(let name, let offset, let bytes) = message
                else { return false }
                onChunk(index, name, offset, bytes, now: now)
                guard peers[index].bulk.isReady else { return true }
            }
            return true
        default: return false
        }
    }

    // MARK: Time

    mutating func tickBulk(now: Instant) {
        for index in peers.indices where now >= bulkDeadline(of: index) {
            if peers[index].bulk.isDown {
                openBulk(index, now: now)
            } else {
                dropBulk(index, now: now)
            }
        }
    }

    /// When a connection must be dialled, or is closed unless something arrives.
    private func bulkDeadline(of index: Int) -> Instant {
        switch peers[index].bulk.state {
        case .down: isBulkWanted(index) ? peers[index].bulk.nextDial : .never
        case .dialling, .greeting:
            peers[index].bulk.since + configuration.timing.handshakeTimeout
        case .ready: peers[index].bulk.lastUse + Engine.bulkIdleTimeout
        }
    }

    private func isBulkWanted(_ index: Int) -> Bool {
        guard peers[index].isReady, configuration.node < peers[index].node else { return false }
        let node = peers[index].node
        return snapshots.fetches.isFetching(from: node) || snapshots.serves.isServing(node)
    }

    var bulkDeadline: Instant {
        peers.indices.reduce(.never) { min($0, bulkDeadline(of: $1)) }
    }
}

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
        guard links.peers[index].bulk.isDown, links.peers[index].isReady,
            configuration.node < links.peers[index].node
        else { return }
        guard now >= links.peers[index].bulk.nextDial else { return updateNodeDeadline() }
        let connection = links.peers.nextConnection()
        links.peers[index].bulk.dial(connection, now: now)
        links.peers[index].bulk.postponeDial(until: now + Engine.bulkDialPause)
        effects.connects.append((connection, links.roster[index].reachableAddress))
        updateNodeDeadline()
    }

    mutating func bulkConnected(_ index: Int, now: Instant) {
        guard links.peers[index].bulk.state == .dialling else { return }
        var hello = ownHello(to: links.peers[index].node, nonce: dice.next())
        hello.isBulk = true
        links.peers.greetBulk(index, hello, now: now)
    }

    /// Whether the hello comes from the same process as an established main connection. The hello
    /// of the main connection was already checked in full.
    func isBulkWelcome(_ hello: Hello) -> Bool {
        guard let index = links.peers.readyPosition(of: hello.node) else { return false }
        return links.peers[index].report.boot == hello.boot
            && hello.node < configuration.node && hello.expected == configuration.node
            && hello.clusterID == configuration.clusterID && !links.roster.hasLeft
    }

    mutating func acceptBulk(_ handshake: Handshake, _ hello: Hello, now: Instant) {
        guard let index = links.peers.position(of: hello.node) else { return }
        dropBulk(index, now: now)
        links.peers[index].bulk.accept(handshake, now: now)
        bulkReady(index, now: now)
    }

    private mutating func bulkReady(_ index: Int, now: Instant) {
        resumeFetches(from: links.peers[index].node, now: now)
        continueServing(now: now)
    }

    /// Closes the connection from this side.
    mutating func dropBulk(_ index: Int, now: Instant) {
        guard !links.peers[index].bulk.isDown else { return }
        effects.closes.append(links.peers[index].bulk.connection)
        bulkLost(index, now: now)
    }

    mutating func bulkLost(_ index: Int, now: Instant) {
        links.peers[index].bulk.reset(
            nextDial: max(links.peers[index].bulk.nextDial, now + Engine.bulkLossPause))
        suspendFetches(from: links.peers[index].node, now: now)
        suspendServing(to: links.peers[index].node)
        updateNodeDeadline()
    }

    // MARK: Bytes

    mutating func receivedOnBulk(
        _ index: Int, _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        let isGreeting = !links.peers[index].bulk.isReady
        var reader = links.peers[index].bulk.beginReading(now: now)
        do throws(FrameReader.Bad) {
            var isGood = true
            try reader.receive(bytes, format: wire) { kind, body in
                isGood = onBulkFrame(index, kind, body, now: now)
                return isGood && !isGreeting && links.peers[index].bulk.isOpen(on: connection)
                    && !isFenced
            }
            guard links.peers[index].bulk.isOpen(on: connection) else { return }
            links.peers[index].bulk.endReading(reader, wasGreeting: isGreeting)
            if !isGood { badBulk(index, "an unexpected frame on a bulk connection", now: now) }
        } catch {
            badBulk(index, error.reason, now: now)
        }
    }

    private mutating func badBulk(_ index: Int, _ reason: String, now: Instant) {
        counters.badFrames += 1
        noteRefusal(of: links.peers[index].bulk.connection, links.peers[index].node, reason)
        dropBulk(index, now: now)
    }

    /// Handles one frame. Returns false if the frame isn't allowed in the connection's state.
    private mutating func onBulkFrame(
        _ index: Int, _ kind: FrameKind, _ body: UnsafeRawBufferPointer, now: Instant
    ) -> Bool {
        counters.framesReceived += 1
        switch (links.peers[index].bulk.state, kind) {
        case (.greeting, .hello):
            guard let hello = Hello.decode(body), hello.node == links.peers[index].node,
                hello.boot == links.peers[index].report.boot, hello.isBulk
            else { return false }
            links.peers.proveBulk(index, hello, now: now)
            bulkReady(index, now: now)
            return true
        case (.ready, .messages):
            var reader = ByteReader(body)
            while reader.remaining > 0 {
                guard let message = try? WireMessage.read(from: &reader),
                    case .chunk(let name, let offset, let bytes) = message
                else { return false }
                onChunk(index, name, offset, bytes, now: now)
                guard links.peers[index].bulk.isReady else { return true }
            }
            return true
        default: return false
        }
    }

    // MARK: Time

    mutating func tickBulk(now: Instant) {
        for index in links.peers.indices where now >= bulkDeadline(of: index) {
            if links.peers[index].bulk.isDown {
                openBulk(index, now: now)
            } else {
                dropBulk(index, now: now)
            }
        }
    }

    /// When a connection must be dialled, or is closed unless something arrives.
    private func bulkDeadline(of index: Int) -> Instant {
        switch links.peers[index].bulk.state {
        case .down: isBulkWanted(index) ? links.peers[index].bulk.nextDial : .never
        case .dialling, .greeting:
            links.peers[index].bulk.since + configuration.timing.handshakeTimeout
        case .ready: links.peers[index].bulk.lastUse + Engine.bulkIdleTimeout
        }
    }

    private func isBulkWanted(_ index: Int) -> Bool {
        guard links.peers[index].isReady, configuration.node < links.peers[index].node else {
            return false
        }
        let node = links.peers[index].node
        return snapshots.fetches.isFetching(from: node) || snapshots.serves.isServing(node)
    }

    var bulkDeadline: Instant {
        links.peers.indices.reduce(.never) { min($0, bulkDeadline(of: $1)) }
    }
}

import KraftRouting
import RaftCore

/// Connections to other nodes, and which nodes are alive.
///
/// Liveness is tracked per pair of nodes. Followers assume that a leader still leads as long as
/// beats arrive from its node and the connection holds. After a reconnect, the leader must confirm
/// that it leads.
extension Engine {
    private var timing: EngineConfiguration.Timing { configuration.timing }

    /// How long a leader's node has to reconnect after its connection is lost.
    private var linkGrace: Nanoseconds { Nanoseconds(timing.electionTimeout.rawValue / 4) }

    // MARK: Time

    mutating func tickLinks(now: Instant) {
        for place in peers.indices { tick(place, now: now) }
        tickJoining(now: now)
        // What this node holds changes without a hello.
        judgeDissent()
        endWaitForClocks(now: now)
        tickSnapshots(now: now)
        effects.closes += handshakes.expire(after: timing.handshakeTimeout, now: now)
        updateNodeDeadline()
    }

    private mutating func tick(_ place: Int, now: Instant) {
        let need = peers[place].need(
            isDialled: isDialled(place), hasLeft: roster.isExpelled(at: place), timing, now: now)
        switch need {
        case .nothing: break
        case .dial: dial(place, now: now)
        case .beat: sendBeat(place, now: now)
        case .close: dropLink(place, now: now)
        case .closeForGood:
            roster.removalNoticed(at: place)
            dropLink(place, now: now)
        }
        if peers[place].liveness.isAlive,
            peers[place].liveness.isSilent(for: timing.electionTimeout, now: now)
        {
            peerDied(place, now: now)
        }
    }

    /// Whether this node dials the peer. Of two nodes, the one with the lower id dials. The other one
    /// only calls.
    private func isDialled(_ place: Int) -> Bool {
        guard isIntroduced else { return false }
        // Without an address there is nothing to say.
        if isCall(place) { return !roster[place].hasLeft && !configuration.address.isEmpty }
        return !roster[place].hasLeft || roster.needsRemovalNotice(at: place)
    }

    /// Whether this node dials the peer only to say where it is, so that the peer dials back. It does
    /// that when it hasn't been dialled for a while, because it may have moved.
    func isCall(_ place: Int) -> Bool { configuration.node > peers[place].node }

    /// How long a node waits to be dialled before it calls another one that it has met before.
    static let callPause = Nanoseconds.seconds(5)

    /// For a node that has restarted, because the others dial it only about once a second by now. Nodes of format 3
    /// would refuse the call.
    package mutating func callPeers(now: Instant) {
        guard formats.inUse >= .withPeerDialing, !slots.isEmpty, !roster.hasLeft else { return }
        for place in peers.indices where isCall(place) {
            peers[place].link.postponeDial(until: now)
        }
        updateNodeDeadline()
    }

    mutating func updateNodeDeadline() {
        var deadline = isIntroduced ? joining.deadline : .never
        deadline = min(deadline, min(disk.deadline, lives.promiseDeadline))
        deadline = min(deadline, clock.waitsUntil)
        for place in peers.indices {
            deadline = min(
                deadline, peers[place].deadline(isDialled: isDialled(place), timing))
        }
        deadline = min(deadline, handshakes.deadline(after: timing.handshakeTimeout))
        nodeDeadline = min(deadline, snapshotDeadline)
    }

    private mutating func sendBeat(_ place: Int, now: Instant) {
        if peers[place].toldDisk != disk.report { tellDisk(to: place) }
        let beat = peers[place].liveness.beat(every: timing.beatInterval, now: now)
        var out = FieldWriter(reserve(NodeMessage.Beat.size, to: place), .beat)
        out.put(beat.number)
        out.put(beat.echo)
        out.put(UInt32(clamping: groupsLed))
        out.put(UInt32(clamping: groups.liveCount))
        out.put(lives.record.leaseMilliseconds)
        out.put((clock.wall?.time(at: now) ?? .zero).milliseconds)
        out.put((clock.isSettled ? clock.time(at: now) : .zero).milliseconds)
        let level = formats.inUse >= .withMemoryLevels ? memory.code : 0
        out.put(UInt8(disk.isBurdened ? 1 : 0) | level << 1)
    }

    mutating func onBeat(_ place: Int, _ beat: NodeMessage.Beat, now: Instant) {
        peers[place].report.groupsLed = Int(beat.groupsLed)
        peers[place].report.groups = Int(beat.groups)
        peers[place].report.isBurdened = beat.isBurdened
        peers[place].report.memory = beat.memory
        if isMemoryShort || beat.memory.isShort { memoryChanged() }
        timeHeard(beat, from: place, now: now)
        peers[place].liveness.measure(beat.echo, interval: timing.beatInterval, now: now)
        if now >= peers[place].nextDurableRecord { recordDurable(of: place, now: now) }
        peers[place].liveness.receive(
            beat, promise: .milliseconds(UInt64(lives.record.leaseMilliseconds)),
            support: configuration.leaseUse(of: beat.leaseMilliseconds), now: now)
    }

    /// Keeps this node's promise to the leader's node, no matter who asks for a vote.
    mutating func keepPromise(_ slot: Int) {
        guard groups[slot].raft.isLeaderSupported,
            let place = peers.place(of: groups[slot].raft.leader)
        else { return }
        groups[slot].raft.holdVotes(until: peers[place].liveness.promisedUntil)
    }

    /// The leader may be lost. This node's promise to the leader's node still holds.
    mutating func suspectLeader(of slot: Int, after delay: Nanoseconds, now: Instant) {
        let leader = peers.place(of: groups[slot].raft.leader)
        let promised = leader.map { peers[$0].liveness.promisedUntil } ?? .zero
        groups[slot].raft.leaderSuspected(now: now, after: delay, promisedUntil: promised)
        touch(slot)
    }

    /// Nothing has been heard from the node for an election timeout.
    private mutating func peerDied(_ place: Int, now: Instant) {
        let node = peers[place].node
        peers[place].liveness.died()
        effects.notices.append(.peerAlive(node, false))
        for slot in groups.indices where groups.isLive(slot) {
            if groups[slot].raft.isLeader {
                groups[slot].raft.checkQuorum(
                    alive: aliveMembers(of: slot), now: now, effects: &raftEffects)
                if !groups[slot].raft.isLeader { rare.leadersResigned += 1 }
                absorb(slot, now: now)
            } else if groups[slot].raft.leader == node {
                suspectLeader(of: slot, after: .zero, now: now)
            }
        }
    }

    /// The members on nodes that are alive.
    func aliveMembers(of slot: Int) -> MemberSet {
        groups[slot].soundMembers { peers.isAlive($0) }
    }

    // MARK: Handshake

    private mutating func dial(_ place: Int, now: Instant) {
        let connection = peers.nextConnection()
        peers[place].link.dial(connection, now: now)
        effects.connects.append((connection, roster[place].reachableAddress))
    }

    /// A connection that this node dialled is established.
    mutating func connected(_ connection: ConnectionID, now: Instant) {
        guard !isFenced else { return }
        if joining.isOn(connection) { return askToJoin(on: connection) }
        switch peers.use(of: connection) {
        case .messages(let place):
            guard peers[place].link.state == .dialling else { return }
            peers.greet(place, ownHello(to: peers[place].node, nonce: dice.next()), now: now)
            updateNodeDeadline()
        case .snapshots(let place): bulkConnected(place, now: now)
        case nil: break
        }
    }

    /// This node's hello to another node; `node` is 0 if this node doesn't know whom it has
    /// dialled.
    func ownHello(to node: NodeID, nonce: UInt64) -> Hello {
        Hello(
            formats: formats.accepted, clusterID: configuration.clusterID,
            node: configuration.node, expected: node, boot: lives.boot,
            store: lives.record.store, lives: lives.record.lives,
            known: roster.identity(of: node), address: configuration.address, info: info,
            nonce: nonce, founding: lives.record.founding, copyOf: originalToReplace,
            holding: holding)
    }

    /// The dialled node has answered with a hello that is bound to this node's.
    private mutating func answered(_ place: Int, _ hello: Hello, now: Instant) {
        if hello.node == peers[place].node, isReminder(hello) {
            let isCopy = hello.known.store == lives.record.store
            reminded(by: hello, now: now)
            if isCopy { return }
        }
        if let objection = objection(toAnswer: hello, of: place) {
            if noteStranger(hello, now: now), hello.node == peers[place].node {
                considerCopy(hello, at: place, now: now)
            }
            if hello.node == peers[place].node, roster.objection(to: hello) != nil {
                // The other side believes what this node remembers only with this proof.
                sendFrame(
                    .refusal, Array(objection.utf8), on: peers[place].connection,
                    binding: peers[place].link.proofBinding(for: hello))
            }
            return linkRefused(place, objection, now: now)
        }
        if hello.remembersAnother(than: lives.record.store) {
            let reason = "refused: " + PeerIdentity.otherFolder(configuration.node)
            return linkRefused(place, reason, now: now)
        }
        if wasAddedLater(toClusterOf: hello) {
            // The next hello names the right founding.
            adopt(hello.founding)
            return dropLink(place, now: now)
        }
        let objection = foundingObjection(to: hello)
        if objection != nil || isCall(place) {
            // The other side must learn this, too, or where this node is. It believes that only with
            // proof of this node's identity.
            sendFrame(
                .proof, [], on: peers[place].connection,
                binding: peers[place].link.proofBinding(for: hello))
            guard let objection else { return dropLink(place, now: now) }
            return linkRefused(place, objection, now: now)
        }
        peers.prove(place, hello, now: now)
        linkReady(place, hello, now: now)
    }

    private mutating func objection(toAnswer hello: Hello, of place: Int) -> String? {
        let objection = hello.objection(
            node: configuration.node, clusterID: configuration.clusterID,
            accepted: formats.accepted, isPeer: { _ in true })
        if let objection { return objection }
        if hello.node != peers[place].node {
            return "dialled node \(peers[place].node), but node \(hello.node) answered"
        }
        let stranger = roster.objection(to: hello)
        if stranger != nil { rare.identitiesRefused += 1 }
        return stranger ?? objectionToAll ?? self.objection(toFormat: hello.formats.lowerBound)
    }

    /// Changes what peers know about this node (`EngineConfiguration.info`). Connected peers are
    /// told at once. Throws `configuration` for more than 256 bytes.
    public mutating func setInfo(_ info: String) throws(KraftError) {
        guard info.utf8.count <= Hello.infoLimit else {
            throw KraftError(.configuration, "info: must have at most \(Hello.infoLimit) bytes")
        }
        guard info != self.info else { return }
        self.info = info
        for place in peers.indices where peers[place].isReady { sendInfo(to: place) }
    }

    private mutating func sendInfo(to place: Int) {
        var writer = ByteWriter()
        writer.write(MessageTag.info.rawValue)
        writer.writeString(info)
        send(writer, to: place)
    }

    // MARK: Up and down

    /// The handshake with a peer is complete.
    mutating func linkReady(_ place: Int, _ hello: Hello, now: Instant) {
        let node = peers[place].node
        let arrival = roster.arrival(of: hello.store, at: place)
        // A node that was restarted has forgotten what it was fetching.
        if peers[place].report.boot != hello.boot { endServes(to: node, now: now) }
        peers[place].connected(hello, pause: timing.reconnectMinimum, now: now)
        let tellsDurable = min(formats.newest, hello.formats.upperBound) >= .withDurableBatches
        peers[place].toldDurable = tellsDurable ? 0 : .max
        if roster.announced(hello.address, at: place, isReached: !isCall(place)) {
            _ = writeRecord(.roster, roster[place].record)
        }
        recognise(
            PeerIdentity(store: hello.store, lives: hello.lives, boot: hello.boot), at: place)
        learnFounding(hello.founding)
        judgeDissent()
        let members = peers.indices.filter { !roster[$0].hasLeft }
        joining.connected(toMajority: 2 * members.count { peers[$0].isReady } >= members.count)
        heard(place, now: now)
        // First of all, so that a node that has just started knows the time before it can lead.
        sendBeat(place, now: now)
        // Before any message of a group, so that a node that has lost its data knows that it has. If
        // it was admitted again, all learn with which folder it has come.
        if let arrival { _ = spread(arrival, now: now) }
        sendRoster(to: place)
        // After the roster, so that the peer knows whose folders count.
        formatsHeard(in: hello, from: place)
        // The text may have changed since this node's hello.
        if !info.isEmpty { sendInfo(to: place) }
        effects.notices.append(.peerConnected(node))
        forgetDamages(of: node)
        reportAllDamage(to: place)
        for slot in groups.indices where groups.isLive(slot) && groups[slot].raft.isLeader {
            groups[slot].raft.peerConnected(node)
            touch(slot)
        }
        touchWaiting()
        resumeFetches(from: node, now: now)
        updateNodeDeadline()
    }

    @inline(__always)
    private mutating func heard(_ place: Int, now: Instant) {
        if peers[place].liveness.heard(now: now) {
            effects.notices.append(.peerAlive(peers[place].node, true))
        }
    }

    /// Closes the connection from this side.
    mutating func dropLink(_ place: Int, now: Instant) {
        effects.closes.append(peers[place].connection)
        linkLost(place, now: now)
    }

    mutating func closed(_ connection: ConnectionID, now: Instant) {
        handshakes.remove(connection)
        if joining.isOn(connection) { _ = joining.end(retryAt: now + timing.reconnectMaximum) }
        switch peers.use(of: connection) {
        case .messages(let place): linkLost(place, now: now)
        case .snapshots(let place): bulkLost(place, now: now)
        case nil: break
        }
        updateNodeDeadline()
    }

    private mutating func linkLost(_ place: Int, now: Instant) {
        let node = peers[place].node
        let wasReady = peers[place].isReady
        if !wasReady { roster.notReached(at: place) }
        // If this node has left the cluster, it rarely asks whether it was readmitted. A peer that
        // has left is also dialled rarely, to tell it so.
        var patience = isCall(place) && !mayRememberAnother(place) ? Engine.callPause : nil
        if mayBeginAgain(place) { patience = Nanoseconds(Engine.listeningTime.rawValue / 4) }
        if roster.hasLeft || roster[place].hasLeft { patience = .seconds(10) }
        peers[place].disconnected(
            patience: patience, most: timing.reconnectMaximum, &dice, now: now)
        dropBulk(place, now: now)
        updateNodeDeadline()
        guard wasReady else { return }
        effects.notices.append(.peerDisconnected(node))
        recordDurable(of: place, now: now)
        // Those that went away before may be a majority now.
        for other in peers.indices
        where other != place && peers[other].link.isDown && mayBeginAgain(other) {
            peers[other].link.postponeDial(until: now)
            nodeDeadline = now
        }
        forwardsLost(place)
        for slot in groups.indices where groups.isLive(slot) {
            readRequestsLost(to: node, slot)
            changeRequestsLost(to: node, slot)
            if groups[slot].raft.isLeader {
                groups[slot].raft.peerDisconnected(node)
                touch(slot)
            } else if groups[slot].raft.leader == node {
                suspectLeader(of: slot, after: linkGrace, now: now)
            }
        }
    }

    // MARK: Bytes

    mutating func received(
        _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        guard !isFenced else { return }
        counters.bytesReceived += UInt64(bytes.count)
        switch peers.use(of: connection) {
        case .messages(let place): receivedFromPeer(place, connection, bytes, now: now)
        case .snapshots(let place): receivedOnBulk(place, connection, bytes, now: now)
        case nil:
            if let handshake = handshakes.take(connection) {
                resume(handshake, bytes, now: now)
            } else if joining.isOn(connection) {
                receivedFromSeed(connection, bytes, now: now)
            }
        }
    }

    private mutating func receivedFromPeer(
        _ place: Int, _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        let isGreeting = !peers[place].isReady
        // Part of a frame is also a sign of life: a large frame may take long.
        if !isGreeting { heard(place, now: now) }
        var reader = peers[place].link.beginReading(now: now)
        do throws(FrameReader.Bad) {
            try reader.receive(bytes, format: wire) { kind, body in
                peers[place].link.frameEnded(now: now)
                onFrame(place, kind, body, now: now)
                // Everything after the answer is bound to both sides' nonces.
                return !isGreeting && isCurrent(connection, at: place)
            }
            guard isCurrent(connection, at: place) else { return }
            peers[place].link.endReading(reader, wasGreeting: isGreeting)
        } catch {
            badFrame(place, error.reason, now: now)
        }
    }

    private func isCurrent(_ connection: ConnectionID, at place: Int) -> Bool {
        peers[place].link.isOpen(on: connection) && !isFenced
    }

    private mutating func onFrame(
        _ place: Int, _ kind: FrameKind, _ body: UnsafeRawBufferPointer, now: Instant
    ) {
        counters.framesReceived += 1
        switch (peers[place].link.state, kind) {
        case (.greeting, .hello):
            guard let hello = Hello.decode(body) else {
                return badFrame(place, "its hello is malformed", now: now)
            }
            answered(place, hello, now: now)
        case (.greeting, .refusal):
            linkRefused(place, "refused: " + body.printableText, now: now)
        case (.ready, .messages):
            heard(place, now: now)
            onMessages(place, body, now: now)
        default: badFrame(place, "a frame out of turn", now: now)
        }
    }

    private mutating func linkRefused(_ place: Int, _ reason: String, now: Instant) {
        counters.handshakesRefused += 1
        noteRefusal(of: peers[place].connection, peers[place].node, reason)
        dropLink(place, now: now)
    }

    /// A peer has sent something that it never should.
    mutating func badFrame(_ place: Int, _ reason: String, now: Instant) {
        counters.badFrames += 1
        noteRefusal(of: peers[place].connection, peers[place].node, reason)
        dropLink(place, now: now)
    }

    mutating func noteRefusal(of connection: ConnectionID, _ node: NodeID, _ reason: String) {
        effects.notices.append(.connectionRefused(connection, peer: node, reason: reason))
    }

    // MARK: Sending

    /// Reserves space for one message to a peer in this turn's frames. The caller fills it at once.
    @inline(__always)
    mutating func reserve(_ count: Int, to place: Int) -> UnsafeMutableRawPointer {
        if peers[place].toldDurable < log.promised { tellDurable(to: place) }
        return peers.reserve(count, to: place)
    }

    mutating func send(_ writer: ByteWriter, to place: Int) {
        let target = reserve(writer.count, to: place)
        writer.bytes.withUnsafeBytes { bytes in
            if let source = bytes.baseAddress {
                target.copyMemory(from: source, byteCount: bytes.count)
            }
        }
    }

    /// Whether entries may still be queued for a peer.
    func hasRoom(_ place: Int) -> Bool {
        peers[place].link.unsentBytes < configuration.limits.peerQueueBytes
    }

    /// Gives the turn's frames to the driver: one block per connection.
    mutating func finishSends() {
        for place in peers.indices {
            guard let block = peers.flush(place) else { continue }
            send(block, on: peers[place].connection)
        }
        for place in peers.indices {
            guard let block = peers.flushBulk(place) else { continue }
            send(block, on: peers[place].bulk.connection)
        }
    }

    private mutating func send(_ block: Block, on connection: ConnectionID) {
        counters.framesSent += 1
        counters.bytesSent += UInt64(block.count)
        effects.sends.append((connection, block))
    }

    mutating func sent(_ connection: ConnectionID, now: Instant) {
        switch peers.use(of: connection) {
        case .messages(let place):
            let wasFull = !hasRoom(place)
            guard peers.sent(place, now: now), wasFull, hasRoom(place) else { return }
            // Entries or proposals may have waited for this.
            for slot in groups.indices
            where groups.isLive(slot)
                && (groups[slot].raft.isLeader || groups[slot].proposals.hasParked)
            {
                touch(slot)
            }
        case .snapshots(let place):
            if peers.sentBulk(place, now: now) { continueServing(now: now) }
        case nil: handshakes.sent(connection)
        }
    }
}

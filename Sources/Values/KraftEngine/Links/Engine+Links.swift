import KraftRouting
import RaftCore

/// Dials and maintains the link (the main connection) to each other node, and tracks which nodes
/// are alive. `Engine+Handshakes` has the accepting side. An `index` is a peer's index in both
/// `peers` and `roster`, the list of the cluster's nodes.
///
/// Liveness is tracked per pair of nodes, not per group: two nodes exchange one "beat" as the
/// heartbeat for all their groups. Followers assume that a leader still leads as long as beats
/// arrive from its node and the connection holds. After a reconnect, the leader must confirm that
/// it leads. With leases, a beat also makes its receiver promise not to vote against the sender's
/// leaders for a while.
extension Engine {
    private var timing: EngineConfiguration.Timing { configuration.timing }

    /// How long a leader's node has to reconnect after its connection is lost.
    private var linkGrace: Nanoseconds { Nanoseconds(timing.electionTimeout.rawValue / 4) }

    // MARK: Time

    /// Does what is due for the node as a whole: dials, beats and timeouts.
    mutating func tickLinks(now: Instant) {
        forgetFormerNodes()
        for index in links.peers.indices { tick(index, now: now) }
        tickJoining(now: now)
        // Whether this node has data, which decides a bootstrap conflict, changes between hellos.
        judgeBootstrapMismatch()
        endWaitForClocks(now: now)
        tickSnapshots(now: now)
        effects.closes += links.handshakes.expire(after: timing.handshakeTimeout, now: now)
        updateNodeDeadline()
    }

    private mutating func tick(_ index: Int, now: Instant) {
        let need = links.peers[index].need(
            isDialled: isIntroduced && links.isDialled(index),
            hasLeft: links.roster.isExpelled(at: index), timing, now: now)
        switch need {
        case .nothing: break
        case .dial: effects.connects.append(links.dial(index, now: now))
        case .beat: sendBeat(index, now: now)
        case .close: dropLink(index, now: now)
        case .closeForGood:
            links.roster.removalNoticed(at: index)
            dropLink(index, now: now)
        }
        if links.peers[index].liveness.isAlive,
            links.peers[index].liveness.isSilent(for: timing.electionTimeout, now: now)
        {
            peerDied(index, now: now)
        }
    }

    /// Calls the peers at once. A restarted node does this because its peers have backed off to
    /// dialling about once a second.
    package mutating func callPeers(now: Instant) {
        guard !slots.isEmpty, !links.roster.hasLeft else { return }
        for index in links.peers.indices where links.isCall(index) {
            links.peers[index].link.postponeDial(until: now)
        }
        updateNodeDeadline()
    }

    /// Recomputes when the node as a whole next needs a tick.
    mutating func updateNodeDeadline() {
        var deadline: Instant = links.deadline(mayDial: isIntroduced)
        deadline = min(deadline, min(disk.deadline, bootEpochs.promiseDeadline))
        deadline = min(deadline, clock.waitsUntil)
        nodeDeadline = min(deadline, snapshotDeadline)
    }

    private mutating func sendBeat(_ index: Int, now: Instant) {
        if links.peers[index].toldDisk != disk.report { tellDisk(to: index) }
        let beat = links.peers[index].liveness.beat(every: timing.beatInterval, now: now)
        var out = FieldWriter(reserve(NodeMessage.Beat.size, to: index), .beat)
        out.put(beat.number)
        out.put(beat.echo)
        out.put(UInt32(clamping: groupsLed))
        out.put(UInt32(clamping: reportedGroupCount))
        out.put(bootEpochs.record.leaseMilliseconds)
        out.put((clock.wall?.time(at: now) ?? .zero).milliseconds)
        out.put((clock.isSettled ? clock.time(at: now) : .zero).milliseconds)
        out.put(UInt8(disk.isBurdened ? 1 : 0) | memory.code << 1)
    }

    mutating func onBeat(_ index: Int, _ beat: NodeMessage.Beat, now: Instant) {
        links.peers[index].report.groupsLed = Int(beat.groupsLed)
        links.peers[index].report.groups = Int(beat.groups)
        if beat.groups > 0 { begin(now: now) }
        links.peers[index].report.isBurdened = beat.isBurdened
        links.peers[index].report.memory = beat.memory
        if isMemoryShort || beat.memory.isShort { memoryChanged() }
        timeHeard(beat, from: index, now: now)
        links.peers[index].liveness.measure(beat.echo, interval: timing.beatInterval, now: now)
        if timing.markerInterval > .zero {
            if now >= bootEpochs.nextMarker { writeMarker(now: now) }
        } else if now >= links.peers[index].nextDurableRecord {
            recordDurable(of: index, now: now)
        }
        links.peers[index].liveness.receive(
            beat, promise: .milliseconds(UInt64(bootEpochs.record.leaseMilliseconds)),
            support: configuration.leaseUse(of: beat.leaseMilliseconds), now: now)
    }

    /// Keeps this node's promise to the leader's node, no matter who asks for a vote.
    mutating func keepPromise(_ slot: GroupSlot) {
        guard groups[slot].raft.isLeaderSupported,
            let index = links.peers.position(of: groups[slot].raft.leader)
        else { return }
        groups[slot].raft.holdVotes(until: links.peers[index].liveness.promisedUntil)
    }

    /// The leader may be lost. This node's promise to the leader's node still holds.
    mutating func suspectLeader(of slot: GroupSlot, after delay: Nanoseconds, now: Instant) {
        let leader = links.peers.position(of: groups[slot].raft.leader)
        let promised = leader.map { links.peers[$0].liveness.promisedUntil } ?? .zero
        groups[slot].raft.leaderSuspected(now: now, after: delay, promisedUntil: promised)
        touch(slot)
    }

    /// Nothing has been heard from the node for an election timeout.
    private mutating func peerDied(_ index: Int, now: Instant) {
        let node = links.peers[index].node
        links.peers[index].liveness.died()
        effects.notices.append(.peerAlive(node, false))
        for slot in groups.slots where groups.isLive(slot) {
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
    func aliveMembers(of slot: GroupSlot) -> MemberSet {
        groups[slot].soundMembers { links.peers.isAlive($0) }
    }

    // MARK: Handshake

    /// A connection that this node dialled is established.
    mutating func connected(_ connection: ConnectionID, now: Instant) {
        guard !isFenced else { return }
        if links.joining.isOn(connection) { return askToJoin(on: connection) }
        switch links.peers.use(of: connection) {
        case .messages(let index):
            guard links.peers[index].link.state == .dialling else { return }
            links.peers.greet(
                index, ownHello(to: links.peers[index].node, nonce: dice.next()), now: now)
            updateNodeDeadline()
        case .snapshots(let index): bulkConnected(index, now: now)
        case nil: break
        }
    }

    /// This node's hello to another node; `node` is 0 if this node doesn't know whom it has
    /// dialled.
    func ownHello(to node: NodeID, nonce: UInt64) -> Hello {
        Hello(
            formats: formats.accepted, clusterID: configuration.clusterID,
            node: configuration.node, expected: node, boot: bootEpochs.boot,
            store: bootEpochs.record.store, bootCount: bootEpochs.record.bootCount,
            known: links.roster.identity(of: node), address: configuration.address, info: info,
            nonce: nonce, founding: bootEpochs.record.founding, copyOf: originalToReplace,
            dataPresence: dataPresence, isCopy: links.roster.succession.newStore != 0)
    }

    /// Checks the dialled node's hello, and completes the handshake or closes the connection.
    private mutating func answered(_ index: Int, _ hello: Hello, now: Instant) {
        // The peer remembers another data folder of this node, or a later state of this one.
        if hello.node == links.peers[index].node, isReminder(hello) {
            let isCopy = hello.known.store == bootEpochs.record.store
            reminded(by: hello, now: now)
            if isCopy { return }
        }
        if let rejection = rejection(toHistoryOf: hello) {
            noteFolder(of: hello, now: now)
            return linkRefused(index, rejection, now: now)
        }
        if let rejection = rejection(toAnswer: hello, of: index) {
            if noteUnknownPeer(hello, now: now), hello.node == links.peers[index].node {
                considerCopy(hello, at: index, now: now)
            }
            noteFolder(of: hello, now: now)
            if hello.node == links.peers[index].node, links.roster.rejection(to: hello) != nil {
                // The peer has lost data. It believes that only if this frame, which is bound to
                // its hello, proves that this node's hello was no replay.
                sendFrame(
                    .refusal, Array(rejection.utf8), on: links.peers[index].connection,
                    binding: links.peers[index].link.proofBinding(for: hello))
            }
            return linkRefused(index, rejection, now: now)
        }
        if hello.remembersAnother(than: bootEpochs.record.store) {
            recordOwnRefusal(.otherFolder, on: links.peers[index].connection)
            let reason = HandshakeRefusal.otherFolder.text(about: configuration.node)
            return linkRefused(index, "refused: " + reason, now: now)
        }
        if wasAddedLater(toClusterOf: hello) {
            // This node isn't a founder after all. Reconnect with the cluster's real founding.
            adopt(hello.founding)
            return dropLink(index, now: now)
        }
        let rejection = foundingRejection(to: hello)
        if rejection != nil || links.isCall(index) {
            // The peer must learn of the bootstrap conflict too, or of this node's address. It acts
            // on a hello only after the proof, so send that before closing.
            sendFrame(
                .proof, [], on: links.peers[index].connection,
                binding: links.peers[index].link.proofBinding(for: hello))
            guard let rejection else { return dropLink(index, now: now) }
            return linkRefused(index, rejection, now: now)
        }
        links.peers.prove(index, hello, now: now)
        linkReady(index, hello, now: now)
    }

    private mutating func rejection(toAnswer hello: Hello, of index: Int) -> String? {
        let rejection = hello.rejection(
            node: configuration.node, clusterID: configuration.clusterID,
            accepted: formats.accepted, isPeer: { _ in true })
        if let rejection { return rejection }
        if hello.node != links.peers[index].node {
            return "dialled node \(links.peers[index].node), but node \(hello.node) answered"
        }
        let identityRejection = links.roster.rejection(to: hello)
        if identityRejection != nil { rare.identitiesRefused += 1 }
        return identityRejection ?? rejectionOfAll
            ?? self.rejection(toFormat: hello.formats.lowerBound)
    }

    /// Changes what peers know about this node (`EngineConfiguration.info`). Connected peers are
    /// told at once.
    ///
    /// - Throws: `configuration` for more than 256 bytes.
    package mutating func setInfo(_ info: String) throws(KraftError) {
        guard info.utf8.count <= Hello.infoLimit else {
            throw KraftError(.configuration, "info: must have at most \(Hello.infoLimit) bytes")
        }
        guard info != self.info else { return }
        self.info = info
        for index in links.peers.indices where links.peers[index].isReady { sendInfo(to: index) }
    }

    private mutating func sendInfo(to index: Int) {
        var writer = ByteWriter()
        writer.write(MessageTag.info.rawValue)
        writer.writeString(info)
        send(writer, to: index)
    }

    // MARK: Up and down

    /// The handshake with a peer is complete.
    mutating func linkReady(_ index: Int, _ hello: Hello, now: Instant) {
        let node = links.peers[index].node
        let arrival = links.roster.arrival(of: hello.store, at: index)
        // A node that was restarted has forgotten what it was fetching.
        if links.peers[index].report.boot != hello.boot { endServes(to: node, now: now) }
        links.peers[index].connected(hello, pause: timing.reconnectMinimum, now: now)
        links.peers[index].toldDurable = 0
        if links.roster.announced(hello.address, at: index, isReached: !links.isCall(index)) {
            _ = writeRecord(.roster, links.roster[index].record)
        }
        recognise(
            PeerIdentity(store: hello.store, bootCount: hello.bootCount, boot: hello.boot),
            at: index)
        learnFounding(hello.founding)
        judgeBootstrapMismatch()
        links.joining.connected(toMajority: links.isConnectedToMajority)
        heard(index, now: now)
        // The beat goes first: it carries the time, which a node that has just started must know
        // before it can lead.
        sendBeat(index, now: now)
        // The roster precedes any message of a group, so that a node that has lost its data learns
        // of that first. If the peer was readmitted, all nodes learn of its new folder.
        if let arrival { _ = spread(arrival, now: now) }
        sendRoster(to: index)
        // After the roster, so that the peer knows whose folders count.
        formatsHeard(in: hello, from: index)
        tellHorizon(to: index)
        repeatMissedVerdicts(to: index)
        // The text may have changed since this node's hello.
        if !info.isEmpty { sendInfo(to: index) }
        forgetSQLiteVersion(of: index, now: now)
        tellSQLiteVersion(to: index)
        effects.notices.append(.peerConnected(node))
        forgetDamages(of: node)
        reportAllDamage(to: index)
        for slot in groups.slots where groups.isLive(slot) && groups[slot].raft.isLeader {
            groups[slot].raft.peerConnected(node)
            touch(slot)
        }
        touchWaiting()
        resumeFetches(from: node, now: now)
        updateNodeDeadline()
    }

    @inline(__always)
    private mutating func heard(_ index: Int, now: Instant) {
        if links.peers[index].liveness.heard(now: now) {
            effects.notices.append(.peerAlive(links.peers[index].node, true))
        }
    }

    /// Closes the connection from this side.
    mutating func dropLink(_ index: Int, now: Instant) {
        effects.closes.append(links.peers[index].connection)
        linkLost(index, now: now)
    }

    mutating func closed(_ connection: ConnectionID, now: Instant) {
        links.handshakes.remove(connection)
        durability.forgetJoin(on: connection)
        if links.joining.isOn(connection) {
            _ = links.joining.end(retryAt: now + timing.reconnectMaximum)
        }
        switch links.peers.use(of: connection) {
        case .messages(let index): linkLost(index, now: now)
        case .snapshots(let index): bulkLost(index, now: now)
        case nil: break
        }
        updateNodeDeadline()
    }

    private mutating func linkLost(_ index: Int, now: Instant) {
        let node = links.peers[index].node
        let wasReady = links.peers[index].isReady
        links.linkEnded(index, founding, &dice, now: now)
        dropBulk(index, now: now)
        updateNodeDeadline()
        guard wasReady else { return }
        effects.notices.append(.peerDisconnected(node))
        recordDurable(of: index, now: now)
        noteMissedVerdicts(of: index, now: now)
        // With this peer, a majority of the founders may be away. If they came back empty they
        // could bootstrap a second cluster, so dial them at once: see `mayBeginAgain`.
        for other in links.peers.indices
        where other != index && links.peers[other].link.isDown
            && links.mayBeginAgain(other, founding)
        {
            links.peers[other].link.postponeDial(until: now)
            nodeDeadline = now
        }
        forwardsLost(index)
        for slot in groups.slots where groups.isLive(slot) {
            readRequestsLost(to: node, slot)
            changeRequestsLost(to: node, slot)
            transferRequestLost(to: node, slot, now: now)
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
        switch links.peers.use(of: connection) {
        case .messages(let index): receivedFromPeer(index, connection, bytes, now: now)
        case .snapshots(let index): receivedOnBulk(index, connection, bytes, now: now)
        case nil:
            if let handshake = links.handshakes.take(connection) {
                resume(handshake, bytes, now: now)
            } else if links.joining.isOn(connection) {
                receivedFromSeed(connection, bytes, now: now)
            }
        }
    }

    private mutating func receivedFromPeer(
        _ index: Int, _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        let isGreeting = !links.peers[index].isReady
        // Part of a frame is also a sign of life: a large frame may take long.
        if !isGreeting { heard(index, now: now) }
        var reader = links.peers[index].link.beginReading(now: now)
        do throws(FrameReader.Bad) {
            try reader.receive(bytes, format: wire) { kind, body in
                links.peers[index].link.frameEnded(now: now)
                onFrame(index, kind, body, now: now)
                // Everything after the answer is bound to both sides' nonces.
                return !isGreeting && isCurrent(connection, at: index)
            }
            guard isCurrent(connection, at: index) else { return }
            links.peers[index].link.endReading(reader, wasGreeting: isGreeting)
        } catch {
            badFrame(index, error.reason, now: now)
        }
    }

    private func isCurrent(_ connection: ConnectionID, at index: Int) -> Bool {
        links.peers[index].link.isOpen(on: connection) && !isFenced
    }

    private mutating func onFrame(
        _ index: Int, _ kind: FrameKind, _ body: UnsafeRawBufferPointer, now: Instant
    ) {
        counters.framesReceived += 1
        switch (links.peers[index].link.state, kind) {
        case (.greeting, .hello):
            guard let hello = Hello.decode(body) else {
                return badFrame(index, "its hello is malformed", now: now)
            }
            answered(index, hello, now: now)
        case (.greeting, .refusal):
            let reason: String = body.printableText
            let refusal = HandshakeRefusal(received: reason, about: configuration.node)
            if refusal == .notMember { askToReturn(at: index, now: now) }
            recordOwnRefusal(refusal, on: links.peers[index].connection)
            linkRefused(index, "refused: " + reason, now: now)
        case (.ready, .messages):
            heard(index, now: now)
            onMessages(index, body, now: now)
        default: badFrame(index, "a frame out of turn", now: now)
        }
    }

    private mutating func linkRefused(_ index: Int, _ reason: String, now: Instant) {
        counters.handshakesRefused += 1
        noteRefusal(of: links.peers[index].connection, links.peers[index].node, reason)
        dropLink(index, now: now)
    }

    /// A peer has sent something that it never should.
    mutating func badFrame(_ index: Int, _ reason: String, now: Instant) {
        counters.badFrames += 1
        noteRefusal(of: links.peers[index].connection, links.peers[index].node, reason)
        dropLink(index, now: now)
    }

    mutating func noteRefusal(of connection: ConnectionID, _ node: NodeID, _ reason: String) {
        effects.notices.append(.connectionRefused(connection, peer: node, reason: reason))
    }

    // MARK: Sending

    /// Reserves space for one message to a peer in this turn's frames. The caller fills it at once.
    @inline(__always)
    mutating func reserve(_ count: Int, to index: Int) -> UnsafeMutableRawPointer {
        if links.peers[index].toldDurable < log.promised { tellDurable(to: index) }
        return links.peers.reserve(count, to: index)
    }

    mutating func send(_ writer: ByteWriter, to index: Int) {
        let target = reserve(writer.count, to: index)
        writer.bytes.withUnsafeBytes { bytes in
            if let source = bytes.baseAddress {
                target.copyMemory(from: source, byteCount: bytes.count)
            }
        }
    }

    /// Whether entries may still be queued for a peer.
    func hasRoom(_ index: Int) -> Bool {
        links.peers[index].link.unsentBytes < configuration.limits.peerQueueBytes
    }

    /// Gives the turn's frames to the driver: one block per connection.
    mutating func finishSends() {
        for index in links.peers.indices {
            guard let block = links.peers.flush(index) else { continue }
            send(block, on: links.peers[index].connection)
        }
        for index in links.peers.indices {
            guard let block = links.peers.flushBulk(index) else { continue }
            send(block, on: links.peers[index].bulk.connection)
        }
    }

    private mutating func send(_ block: Block, on connection: ConnectionID) {
        counters.framesSent += 1
        counters.bytesSent += UInt64(block.count)
        effects.sends.append((connection, block))
    }

    mutating func sent(_ connection: ConnectionID, now: Instant) {
        switch links.peers.use(of: connection) {
        case .messages(let index):
            let wasFull = !hasRoom(index)
            guard links.peers.sent(index, now: now), wasFull, hasRoom(index) else { return }
            // Entries or proposals may have waited for this.
            for slot in groups.slots
            where groups.isLive(slot)
                && (groups[slot].raft.isLeader || groups[slot].proposals.hasParked)
            {
                touch(slot)
            }
        case .snapshots(let index):
            if links.peers.sentBulk(index, now: now) { continueServing(now: now) }
        case nil: links.handshakes.sent(connection)
        }
    }
}

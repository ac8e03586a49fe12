import KraftRouting
import RaftCore

/// The accepting side of the handshake between two nodes. `Engine+Links` has the dialling side.
///
/// 1. The dialler sends a `Hello`, and `greeted` answers with this node's hello.
/// 2. The dialler sends a proof: a frame whose checksum depends on that answer, and so can't be a
///    replay. Only then does `proved` act on the first hello.
///
/// The connection then becomes a link (the main connection to a peer) or a bulk connection for
/// snapshots. It may also be a request to join the cluster, or a "call" that asks to be dialled
/// back. A "reminder" is a hello whose sender remembers this node with another data folder, or with
/// a later state of this folder. It tells this node that it has lost data.
extension Engine {
    /// Starts the handshake of an inbound connection.
    mutating func accepted(_ connection: ConnectionID, now: Instant) {
        guard !isFenced else {
            effects.closes.append(connection)
            return
        }
        let dropped = links.handshakes.add(
            connection, limit: configuration.limits.pendingHandshakes, now: now)
        if let dropped { effects.closes.append(dropped) }
        updateNodeDeadline()
    }

    /// Continues a handshake with received bytes. The caller has taken it out of `handshakes`, and
    /// it is put back only if it goes on.
    mutating func resume(
        _ handshake: Handshake, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        var handshake = handshake
        let frame: (kind: FrameKind, body: [UInt8])?
        do throws(FrameReader.Bad) { frame = try handshake.receive(bytes, format: wire) } catch {
            counters.badFrames += 1
            return refuse(handshake, error.reason, tell: false)
        }
        guard let frame else { return links.handshakes.keep(handshake) }
        let rest = handshake.takeRest()
        if let claim = handshake.claim {
            guard frame.kind == .proof || frame.kind == .refusal else {
                return refuse(handshake, "a frame out of turn", tell: false)
            }
            if claim.isLink, isReminder(claim.hello) { reminded(by: claim.hello, now: now) }
            guard frame.kind == .proof, isIntroduced else {
                let reason = frame.body.withUnsafeBytes { $0.printableText }
                return refuse(handshake, "refused: " + reason, tell: false)
            }
            proved(handshake, claim, now: now)
        } else {
            frame.body.withUnsafeBytes { greeted(handshake, frame.kind, $0, now: now) }
        }
        if !rest.isEmpty {
            rest.withUnsafeBytes { received(handshake.connection, $0, now: now) }
        }
    }

    /// Handles the first frame, which identifies the sender and what it wants.
    private mutating func greeted(
        _ handshake: Handshake, _ kind: FrameKind, _ body: UnsafeRawBufferPointer, now: Instant
    ) {
        // No other node may rely on this boot epoch before its boot record is durable.
        guard isIntroduced else {
            effects.closes.append(handshake.connection)
            return
        }
        guard kind == .hello || kind == .join, let hello = Hello.decode(body) else {
            return refuse(handshake, "its first frame is not a hello", tell: false)
        }
        let nonce = dice.next()
        let claim = Handshake.Claim(hello: hello, isJoin: kind == .join)
        var handshake = handshake
        handshake.greeted(claim)
        // Answer a reminder even if its sender isn't known as a member.
        let isReminder = claim.isLink && isReminder(hello)
        guard isReminder || isWelcome(handshake, claim, tell: true, now: now) else { return }
        var answer = ownAnswer(to: hello, nonce: nonce)
        // This folder is an older copy. It answers under another id, so that the sender doesn't
        // mistake it for the folder that it knows.
        if isReminder, hello.known.store == answer.store {
            (answer.store, answer.isCopy) = (nextStore, true)
        }
        answer.isBulk = hello.isBulk
        if claim.isLink, wasAddedLater(toClusterOf: hello) { answer.founding = hello.founding }
        // The sender is accepted although it had another folder before. Naming that folder would
        // tell the sender that it is refused.
        if answer.remembersAnother(than: hello.store) { answer.known = PeerIdentity() }
        let block = sendFrame(
            .hello, answer.encoded(), on: handshake.connection, binding: handshake.binding)
        handshake.answered(with: block, nonce: nonce)
        links.handshakes.keep(handshake)
    }

    /// The sender has read this node's hello, so its first frame wasn't a replay.
    private mutating func proved(_ handshake: Handshake, _ claim: Handshake.Claim, now: Instant) {
        // Check again, because much may have changed since the first frame. A refused peer learns
        // the reason when it dials again.
        guard isWelcome(handshake, claim, tell: claim.isJoin, now: now) else { return }
        if claim.isLink, wasAddedLater(toClusterOf: claim.hello) { adopt(claim.hello.founding) }
        if !claim.hello.isBulk || claim.isJoin,
            let rejection = foundingRejection(to: claim.hello)
        {
            return refuse(handshake, rejection, tell: claim.isJoin)
        }
        if claim.isJoin {
            admit(handshake, claim.hello, now: now)
        } else if claim.hello.isBulk {
            acceptBulk(handshake, claim.hello, now: now)
        } else if claim.hello.node > configuration.node {
            onCall(handshake, claim.hello, now: now)
        } else {
            acceptLink(handshake, claim.hello, now: now)
        }
    }

    /// Whether the sender may connect. If not, closes the connection, and with `tell` sends the
    /// reason first.
    private mutating func isWelcome(
        _ handshake: Handshake, _ claim: Handshake.Claim, tell: Bool, now: Instant
    ) -> Bool {
        let hello = claim.hello
        if hello.isBulk, !claim.isJoin {
            if isBulkWelcome(hello) { return true }
            effects.closes.append(handshake.connection)
            return false
        }
        let rejection =
            claim.isJoin ? rejection(toJoining: hello) : rejection(toLink: hello, now: now)
        guard let rejection else { return true }
        let answer = ownAnswer(to: hello, nonce: 0)
        // A copy may take its original's place only if it answers at the original's address. A node
        // without an address of its own never calls lower ids, so it can't check that.
        let mayReplace: Bool =
            !hello.isCopy || configuration.address.isEmpty && hello.node < configuration.node
        let isUnknownFolder =
            mayReplace && noteUnknownPeer(hello, now: now)
            && answer.remembersAnother(than: hello.store)
        let isCopy = answer.known.rejection(hello) != nil
        let isReminded = (isUnknownFolder || isCopy) && tell && !claim.isJoin
        if isReminded {
            // The sender learns that it had another folder, or a later state of this one.
            sendFrame(
                .hello, answer.encoded(), on: handshake.connection, binding: handshake.binding)
        }
        let isMoved: Bool = noteFolder(of: hello, now: now) == .movedCopy
        let reason: String =
            isMoved ? HandshakeRefusal.movedCopy.text(about: hello.node) : rejection
        refuse(handshake, reason, tell: tell && !isReminded)
        return false
    }

    private mutating func rejection(toLink hello: Hello, now: Instant) -> String? {
        let rejection = hello.rejection(
            node: configuration.node, clusterID: configuration.clusterID,
            accepted: formats.accepted, isPeer: { links.roster.isLetIn($0) || isWaitingToJoin })
        if let rejection { return rejection }
        if let rejection = links.roster.rejection(to: hello) {
            rare.identitiesRefused += 1
            return rejection
        }
        if let rejection = rejectionOfAll ?? self.rejection(toHistoryOf: hello) { return rejection }
        if let rejection = self.rejection(toFormat: hello.formats.lowerBound) { return rejection }
        guard let index = links.peers.readyPosition(of: hello.node),
            links.peers[index].report.boot != hello.boot
        else { return nil }
        askForMarker(index)
        // Another process is connected under this id. Replace it only if it has missed three
        // heartbeats.
        let isSilent = links.peers[index].liveness.isSilent(
            for: Nanoseconds(3 * configuration.timing.beatInterval.rawValue), now: now)
        return isSilent ? nil : "another process is connected as node \(hello.node)"
    }

    private mutating func acceptLink(_ handshake: Handshake, _ hello: Hello, now: Instant) {
        if links.peers.position(of: hello.node) == nil { meet(hello, now: now) }
        guard let index = links.peers.position(of: hello.node) else {
            effects.closes.append(handshake.connection)
            return
        }
        if links.peers[index].isReady { rare.connectionsReplaced += 1 }
        // Drop an older connection, or a call that this node is making to the peer.
        if !links.peers[index].link.isDown { dropLink(index, now: now) }
        links.peers[index].link.accept(handshake, now: now)
        linkReady(index, hello, now: now)
    }

    /// Handles a call: a peer with a higher id, which this node should dial, announces its address.
    /// See `isCall`.
    private mutating func onCall(_ handshake: Handshake, _ hello: Hello, now: Instant) {
        effects.closes.append(handshake.connection)
        guard !hello.address.isEmpty else { return }
        if links.peers.position(of: hello.node) == nil { meet(hello, now: now) }
        located(hello, now: now)
    }

    /// Whether this is a new node that doesn't know any others yet. It accepts connections from the
    /// cluster that admitted it.
    var isWaitingToJoin: Bool {
        links.peers.indices.isEmpty && !links.roster.hasLeft && groups.liveCount == 0
            && links.roster.horizon.generation == 0
    }

    /// Adds the sender to the roster, the list of the cluster's nodes.
    mutating func meet(_ hello: Hello, now: Instant) {
        onRoster(
            [RosterEntry(node: hello.node, address: hello.address, generation: 0)], now: now)
    }

    /// Closes an inbound connection. If the sender could act on the reason, it is told first.
    private mutating func refuse(_ handshake: Handshake, _ reason: String, tell: Bool) {
        counters.handshakesRefused += 1
        if tell {
            sendFrame(
                .refusal, Array(reason.utf8.prefix(512)), on: handshake.connection,
                binding: handshake.binding)
        }
        effects.closes.append(handshake.connection)
        noteRefusal(of: handshake.connection, handshake.claim?.hello.node ?? .none, reason)
    }

    /// Sends a single frame on a connection that isn't a peer's.
    @discardableResult
    mutating func sendFrame(
        _ kind: FrameKind, _ body: [UInt8], on connection: ConnectionID, binding: FrameBinding
    ) -> Block {
        let block: Block = wire.frame(kind, body, binding: binding)
        effects.sends.append((connection, block))
        return block
    }
}

extension WireFormat {
    /// A block with a single frame.
    func frame(_ kind: FrameKind, _ body: [UInt8], binding: FrameBinding) -> Block {
        var writer = FrameWriter(
            headerSize: headerSize, block: Block(capacity: body.count + 64), binding: binding)
        let target = writer.reserve(body.count, format: self)
        body.withUnsafeBytes { bytes in
            if let source = bytes.baseAddress {
                target.copyMemory(from: source, byteCount: bytes.count)
            }
        }
        writer.seal(kind, format: self)
        return writer.block
    }
}

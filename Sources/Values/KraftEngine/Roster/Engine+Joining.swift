import RaftCore

/// Both sides of joining a cluster. A node dials one of its *seeds*, the configured addresses of
/// existing members, and asks to be admitted. `Joining` holds the state of those attempts.
///
/// The seed adds the node to the *roster*, the list of the cluster's nodes that spreads by gossip.
/// Once that is durable, the seed answers with the whole roster and closes the connection. The
/// nodes then connect as ordinary peers. Joining adds the node to no Raft group.
extension Engine {
    // MARK: The node that joins

    /// Dials the next seed when an attempt is due. Waits until this start of the node is logged.
    mutating func tickJoining(now: Instant) {
        guard now >= links.joining.deadline, isIntroduced else { return }
        endJoining(now: now)
        guard !links.joining.isDone else { return }
        let connection = links.peers.nextConnection()
        let seed = links.joining.dial(
            connection, until: now + configuration.timing.handshakeTimeout)
        effects.connects.append((connection, seed))
    }

    private mutating func endJoining(now: Instant) {
        let connection = links.joining.end(retryAt: now + configuration.timing.reconnectMaximum)
        if let connection { effects.closes.append(connection) }
        updateNodeDeadline()
    }

    /// Sends the request, once the connection to the seed is open.
    mutating func askToJoin(on connection: ConnectionID) {
        let nonce = dice.next()
        links.joining.greeted(nonce: nonce)
        // A member that only wants the others' addresses names itself as the expected receiver.
        var hello = ownHello(to: configuration.onlyFinds ? configuration.node : .none, nonce: nonce)
        if !hasBegun, !links.hasMetPeer { hello.formats = .unstated...formats.newest }
        sendFrame(.join, hello.encoded(), on: connection, binding: .opening)
    }

    mutating func receivedFromSeed(
        _ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        switch links.joining.receive(bytes, format: wire) {
        case .incomplete: break
        case .greeted(let hello):
            if links.joining.isReturning, !mayReturn(through: hello) { return endJoining(now: now) }
            guard let rejection = hello.rejectionAsSeed ?? rejection(toHistoryOf: hello) else {
                sendFrame(.proof, [], on: connection, binding: links.joining.proofBinding)
                return
            }
            // After a proof, the seed would look for the original at the address of this copy.
            endJoining(now: now)
            if isReminder(hello) { reminded(by: hello, now: now) }
            noteRefusal(of: connection, hello.node, "joining: " + rejection)
        case .malformed: endJoining(now: now)
        case .refused(let reason):
            endJoining(now: now)
            recordOwnRefusal(
                HandshakeRefusal(received: reason, about: configuration.node), on: connection)
            noteRefusal(of: connection, .none, "joining: " + reason)
            guard isClusterOfOne,
                HandshakeRefusal.isOfAnotherCluster(reason, about: configuration.node)
            else { return }
            links.joining.foreignRefusal = reason
            judgeBootstrapMismatch()
        case .admitted(let entries, let folders):
            endJoining(now: now)
            // Leaves time to connect to the peers before the next seed is asked.
            links.joining.postpone(until: now + .seconds(5))
            onRoster(
                entries.filter {
                    !isImplausible($0.generation, links.roster.generation(of: $0.node))
                },
                now: now)
            onFolders(folders)
            updateNodeDeadline()
        }
    }

    // MARK: A founder that has left

    /// A peer has said that this node is no member. A founder on an unused folder then takes that
    /// peer as its seed, so that it gets back in with the settings that it has always had.
    mutating func askToReturn(at index: Int, now: Instant) {
        guard configuration.seeds.isEmpty, !links.joining.isReturning,
            links.roster[index].identity.bootCount == 0, isUnusedFounder
        else { return }
        let connection: ConnectionID = links.peers.nextConnection()
        links.joining.dialToReturn(connection, until: now + configuration.timing.handshakeTimeout)
        effects.connects.append((connection, links.roster[index].reachableAddress))
        updateNodeDeadline()
    }

    /// Whether this is a founder whose folder has never held an entry, and was never admitted.
    private var isUnusedFounder: Bool {
        founding.members.contains(configuration.node) && !links.roster.namesThisFolder
            && !isForgetful
            && !hasRemovedGroups && !hasEntries
    }

    /// A seed that knows this very folder would admit it as one that has forgotten nothing.
    private func mayReturn(through seed: Hello) -> Bool {
        seed.founding == founding && seed.known.store != bootEpochs.record.store && isUnusedFounder
    }

    // MARK: The seed

    /// Why a node that asks to join can't be admitted; nil if it can.
    func rejection(toJoining hello: Hello) -> String? {
        // A list of all nodes, or the name of a service, also leads a node to itself.
        if hello.node == configuration.node, hello.boot == bootEpochs.boot {
            return "this node has dialled itself"
        }
        // Two such nodes would let each other in, and stop asking the cluster. This comes first,
        // because the sender may take the other refusals for those of another cluster.
        if isWaitingToJoin, !configuration.seeds.isEmpty, !configuration.onlyFinds {
            return "this node hasn't been let into a cluster itself"
        }
        let onlyFinds = hello.expected == hello.node
        let rejection = hello.rejection(
            node: configuration.node, clusterID: configuration.clusterID,
            accepted: formats.accepted, expected: onlyFinds ? hello.node : NodeID.none,
            isPeer: { _ in true })
        if let rejection { return rejection }
        if onlyFinds, !links.roster.isMember(hello.node) {
            return
                "node \(hello.node) is not a member, and its folder has founded a cluster; "
                + "move the folder aside, and start the node with --join"
        }
        if links.roster.hasLeft { return "this node has left the cluster itself" }
        if !links.roster.isMember(hello.node), links.mayMissDepartures(now: turnTime) {
            return "this node hasn't heard from its cluster yet"
        }
        // Only a folder that has been in a cluster has a founding, or states its format.
        if links.roster.mayHaveForgotten(hello.node),
            hello.founding.isKnown || hello.formats.lowerBound > .unstated
        {
            return Roster.hasLeftWithFolder(hello.node)
        }
        if let rejection = links.roster.rejection(
            toJoining: hello.node, address: hello.address, store: hello.store)
        {
            return rejection
        }
        if let rejection = links.roster.identity(of: hello.node).rejection(hello) {
            return rejection
        }
        return (1...RosterEntry.addressLimit).contains(hello.address.utf8.count)
            ? nil : "it doesn't say where it can be reached"
    }

    /// Adds the sender to the roster unless it is a member, and answers once that is durable.
    mutating func admit(_ handshake: Handshake, _ hello: Hello, now: Instant) {
        var batch = log.completed
        if links.roster.isMember(hello.node) {
            // A member asks when it can't find its peers. It may have moved to another address.
            located(hello, now: now)
        } else {
            batch = spread(
                links.roster.admission(of: hello.node, address: hello.address, store: hello.store),
                now: now)
        }
        // A node that was told that it is a member must be known here even after a crash.
        guard batch > log.completed else { return answerJoin(handshake) }
        let dropped = durability.wait(
            handshake, for: batch, limit: configuration.limits.pendingHandshakes)
        if let dropped { effects.closes.append(dropped.connection) }
    }

    /// Sends the roster and the ids of the members' data folders, and closes the connection.
    mutating func answerJoin(_ handshake: Handshake) {
        var writer = ByteWriter()
        RosterEntry.writeAll(links.currentRoster, into: &writer)
        KnownFolder.writeAll(links.roster.knownFolders, into: &writer)
        sendFrame(
            .roster, writer.bytes, on: handshake.connection, binding: handshake.binding)
        effects.closes.append(handshake.connection)
    }
}

extension Hello {
    /// Why no node of this version may join through the sender; nil if one may.
    fileprivate var rejectionAsSeed: String? {
        guard formats.lowerBound < .oldest else { return nil }
        return "node \(node) runs in format \(formats.lowerBound), and this version works only "
            + "with nodes in format \(FormatVersion.oldest). \(KraftError.upgradeRemedies)"
    }
}

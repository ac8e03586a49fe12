import RaftCore

/// How nodes join and leave the cluster, and how all nodes learn of it.
///
/// The *roster* lists the cluster's nodes with their addresses. It decides who is dialled and
/// accepted, never who votes in a group. It spreads by gossip, not through Raft: each node logs the
/// newest entry about every other node, and sends entries to its peers when it connects and when it
/// learns something. `Roster` merges the entries, and this file does the logging and sending.
extension Engine {
    /// Admits a node to the cluster, so that all nodes dial it or let it in. `token` completes when
    /// that is durable on this node. A node that left may come back, even with another address and
    /// another data folder.
    ///
    /// - Throws: `conflict` if a node with this id is a member at another address, `bad_request`
    ///   for an invalid id or address, `unavailable` if a disk failure has stopped this node.
    package mutating func join(
        _ node: NodeID, address: String, token: RequestToken, now: Instant
    ) throws(KraftError) {
        guard !isFenced else { throw KraftError(.unavailable, "the node is fenced") }
        guard !node.isNone else { throw KraftError(.badRequest, "node_id: 0 is not a node id") }
        guard (1...RosterEntry.addressLimit).contains(address.utf8.count) else {
            throw KraftError(
                .badRequest, "addr: must have 1 to \(RosterEntry.addressLimit) bytes")
        }
        if let rejection = links.roster.rejection(toJoining: node, address: address, store: nil) {
            throw KraftError(.conflict, rejection)
        }
        if node == configuration.node || links.roster.isMember(node) {
            complete(.local(token), .done(index: .zero, replyStart: 0, replyCount: 0))
            return
        }
        let batch = spread(links.roster.admission(of: node, address: address), now: now)
        durability.wait(token, for: batch)
    }

    /// Removes a node from the cluster, so that it is no longer dialled or let in. Remove its
    /// replicas from their groups first, because they count towards quorums as long as they are
    /// members. `token` completes when the removal is durable on this node.
    ///
    /// - Throws: `not_found` for a node that isn't a member, `unavailable` if a disk failure has
    ///   stopped this node.
    package mutating func leave(
        _ node: NodeID, token: RequestToken, now: Instant
    ) throws(KraftError) {
        guard !isFenced else { throw KraftError(.unavailable, "the node is fenced") }
        let batch = spread(try links.roster.removal(of: node), now: now)
        durability.wait(token, for: batch)
    }

    /// Lets a member that has lost its data come back at `address` with the data folder `store`.
    /// From now on, nobody talks to the node that has the old folder. The groups replace the
    /// member's replicas, because the new folder can't know what they have promised. `token`
    /// completes when that is durable on this node.
    ///
    /// Throws `not_found` for a node that isn't a member, `conflict` if it is connected.
    package mutating func readmit(
        _ node: NodeID, address: String, store: UInt64, token: RequestToken, now: Instant
    ) throws(KraftError) {
        guard !isFenced else { throw KraftError(.unavailable, "the node is fenced") }
        guard !links.peers.isReady(node) else {
            throw KraftError(.conflict, "node \(node) is connected")
        }
        let entry = try links.roster.readmission(of: node, address: address, store: store)
        guard let entry else {
            complete(.local(token), .done(index: .zero, replyStart: 0, replyCount: 0))
            return
        }
        let batch = spread(entry, now: now)
        durability.wait(token, for: batch)
    }

    /// Applies an entry that was made here, and tells all peers. Returns the entry's batch.
    mutating func spread(_ entry: RosterEntry, now: Instant) -> UInt64 {
        let batch = learn(entry, now: now) ?? log.collecting
        broadcastRoster([links.roster.record(of: entry.node)])
        return batch
    }

    // MARK: Learning

    /// Rebuilds the roster from the log at startup.
    mutating func restoreRoster(_ lists: NodeLists, now: Instant) {
        for entry in lists.roster { applyRosterEntry(entry, now: now) }
        links.roster.hadFolder(Succession(of: configuration.node, in: lists))
        for neighbour in lists.neighbours {
            guard let index = links.roster.position(of: neighbour.node) else { continue }
            _ = links.roster.recognise(neighbour.identity, at: index)
        }
        var horizon: Roster.Horizon = lists.horizon
        // A damaged log may lack members, which this node would then report as gone.
        if isForgetful { horizon.generation = 0 }
        links.roster.learn(horizon)
        links.dropForgottenNodes(founding)
        for index in links.peers.indices {
            links.peers[index].noticeDeadline = now + Links.callPause
        }
        // Peers that this data folder has never met are dialled at once, because they may remember
        // another folder of this node.
        for index in links.peers.indices
        where links.mayRememberAnother(index) || links.mayBeginAgain(index, founding) {
            links.peers[index].link.postponeDial(until: now)
        }
        // A node that knows others asks the seeds only if it can't reach enough of them.
        if links.roster.count > 0 { links.joining.seekMajority(from: now + .seconds(5)) }
        // A seed that has never met this folder would admit it again.
        if links.roster.hasLeft { links.joining.finish() }
    }

    /// Logs and applies an entry if it changes the roster. Returns its batch, or nil otherwise.
    mutating func learn(_ entry: RosterEntry, now: Instant) -> UInt64? {
        guard let update = links.roster.update(in: entry) else { return nil }
        let wasSuccessor = links.roster.isSuccessor
        let generation: UInt64 = links.roster.generation(of: configuration.node)
        applyRosterEntry(update, now: now)
        // The node had another data folder, in which its replicas may have voted. They are marked
        // as damaged before the entry is logged, so that no crash can leave them unmarked.
        // A node that is let back in may have replicas of groups that the others have forgotten.
        let isBack: Bool =
            generation > 0 && !links.roster.hasLeft
            && links.roster.generation(of: configuration.node) > generation
        if links.roster.isSuccessor, !wasSuccessor || isBack { doubtReplicas(now: now) }
        updateNodeDeadline()
        return writeRecord(.roster, links.roster.record(of: entry.node))
    }

    private mutating func applyRosterEntry(_ entry: RosterEntry, now: Instant) {
        switch links.store(entry, now: now) {
        case .own: if links.roster.hasLeft { effects.notices.append(.leftCluster) }
        case .details: break
        case .added, .changed:
            effects.notices.append(.rosterChanged(entry.node, hasLeft: entry.hasLeft))
        }
    }

    /// Logs the identity by which a peer will be recognised.
    mutating func recognise(_ identity: PeerIdentity, at index: Int) {
        guard links.roster.recognise(identity, at: index) else { return }
        _ = writeRecord(.identity, identity, about: links.peers[index].node)
    }

    // MARK: Finding

    /// A node that isn't connected has announced its address. Dials it there.
    mutating func located(_ hello: Hello, now: Instant) {
        guard let index = links.peers.position(of: hello.node), !links.peers[index].isReady else {
            return
        }
        links.peers[index].noticeDeadline = now + Links.callPause
        let dialled = links.roster[index].reachableAddress
        if links.roster.announced(hello.address, at: index, isReached: false) {
            _ = writeRecord(.roster, links.roster[index].record)
        }
        redial(index, insteadOf: dialled, now: now)
    }

    /// Dials at once, unless this node is dialling the right address already.
    private mutating func redial(_ index: Int, insteadOf dialled: String, now: Instant) {
        if !links.peers[index].link.isDown {
            guard links.roster[index].reachableAddress != dialled else { return }
            // The address that is being dialled may never answer.
            effects.closes.append(links.peers[index].connection)
        }
        links.peers[index].link.reset(nextDial: now)
        updateNodeDeadline()
    }

    // MARK: Telling

    /// Sends an update to all connected peers, including a node that has just left.
    private mutating func broadcastRoster(_ entries: [RosterEntry]) {
        for index in links.peers.indices where links.peers[index].isReady {
            sendRoster(entries, to: index)
        }
    }

    /// Sends a peer the whole roster, because a new node may know only the node that it has asked.
    mutating func sendRoster(to index: Int) {
        sendRoster(links.currentRoster, to: index)
        var writer = ByteWriter()
        writer.write(MessageTag.folders.rawValue)
        KnownFolder.writeAll(links.roster.knownFolders, into: &writer)
        send(writer, to: index)
    }

    private mutating func sendRoster(_ entries: [RosterEntry], to index: Int) {
        var writer = ByteWriter()
        writer.write(MessageTag.roster.rawValue)
        RosterEntry.writeAll(entries, into: &writer)
        send(writer, to: index)
    }

    /// Merges the entries that a peer has sent, passes the changes on, and redials nodes that
    /// moved.
    mutating func onRoster(_ entries: [RosterEntry], now: Instant) {
        // Passes on the merged entries, which may say more than the received ones.
        let update = entries.filter { learn($0, now: now) != nil }.map {
            links.roster.record(of: $0.node)
        }
        if !update.isEmpty { broadcastRoster(update) }
        for entry in entries where !entry.movedTo.isEmpty {
            guard let index = links.peers.position(of: entry.node), !links.peers[index].isReady
            else {
                continue
            }
            let dialled = links.roster[index].reachableAddress
            guard links.roster.noteSeen(index, at: entry.movedTo) else { continue }
            redial(index, insteadOf: dialled, now: now)
        }
    }

    // MARK: The log

    /// Logs that the lease promises from before the node's last start have expired.
    mutating func forgetEarlierPromises(now: Instant) {
        if bootEpochs.forgetEarlierPromises(now: now) { _ = writeRecord(.boot, bootEpochs.record) }
    }

    /// Everything that the log says about the node itself, but for its tombstones.
    var nodeLists: NodeLists {
        var lists = NodeLists()
        lists.boot = bootEpochs.record
        lists.isForgetful = isForgetful
        lists.format = formats.inUse
        lists.epochs = bootEpochs.newest
        links.roster.add(to: &lists, configured: configuration.peers)
        return lists
    }
}

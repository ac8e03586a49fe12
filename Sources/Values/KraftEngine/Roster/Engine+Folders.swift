import RaftCore

/// How nodes tell each other that a data folder is empty, or an older copy, although its node has
/// made promises (`docs/decisions/0013-store-identity.md`).
///
/// Such a folder keeps its data, but all its replicas count as damaged, and the others refuse it until
/// it is let in again. An older copy first takes another id, so that it is an unknown peer, as an
/// empty folder is.
extension Engine {
    // MARK: What others remember of this node

    /// Whether the sender remembers something that this folder can't be.
    func isReminder(_ hello: Hello) -> Bool {
        let rejection = hello.rejection(
            node: configuration.node, clusterID: configuration.clusterID,
            accepted: formats.accepted, isPeer: { _ in true })
        // A node that was given up for lost knows more than the one that was recovered.
        let hasLeft = roster.position(of: hello.node).map { roster[$0].hasLeft } ?? false
        guard rejection == nil, !hasLeft else { return false }
        guard hello.remembersAnother(than: lives.record.store) else {
            return !lives.include(hello.known)
        }
        // If this folder has met the sender before, the other folder is the later one.
        return !roster.isSuccessor && roster.identity(of: hello.node).lives == 0
    }

    /// The id that this folder takes if it is an older copy.
    var nextStore: UInt64 { max(1, lives.boot) }

    /// Takes a reminder whose sender has proved that it is there. This isn't left to the nodes that
    /// let this one in again: emptied nodes could begin a second cluster before that.
    mutating func reminded(by hello: Hello, now: Instant) {
        let isCopy = hello.known.store == lives.record.store
        let staysApart =
            !isCopy
            && groups.indices.contains {
                groups.isLive($0) && groups[$0].raft.log.lastIndex > .zero
            }
        rare.identitiesRefused += 1
        roster.hadFolder(
            Succession(
                formerStore: hello.known.store,
                newStore: isCopy ? nextStore : roster.succession.newStore, staysApart: staysApart))
        if !staysApart, !hello.address.isEmpty { meet(hello, now: now) }
        effects.notices.append(.folderDoubted(by: hello.node, isOlderCopy: isCopy))
        doubtReplicas(now: now)
        _ = writeRecord(.identity, roster.succession.record, about: configuration.node)
        guard isCopy else { return }
        lives.rename(to: nextStore)
        // Like a boot record, the id must be durable before others learn of it.
        bootBatch = writeRecord(.boot, lives.record)
        effects.closes += handshakes.removeAll()
        for index in peers.indices where !peers[index].link.isDown { dropLink(index, now: now) }
    }

    /// Why this node connects to nobody; nil if it does.
    var rejectionOfAll: String? {
        guard roster.succession.staysApart else { return nil }
        return "node \(configuration.node) has lost its data folder and begun another cluster; "
            + "to let it back in, move its folder aside and start it with --join"
    }

    /// See `Hello.copyOf`.
    var originalToReplace: UInt64 {
        guard roster.isShutOut, roster.succession.newStore != 0 else { return 0 }
        let isNeeded = groups.indices.contains { slot in
            groups.isLive(slot)
                && !groups[slot].raft.membership.isQuorum(
                    groups[slot].soundMembers { $0 != configuration.node })
        }
        return isNeeded ? 0 : roster.succession.formerStore
    }

    /// Tells a peer how far the log is durable. This goes ahead of any message that relies on it.
    @inline(never)
    mutating func tellDurable(to index: Int) {
        peers[index].toldDurable = log.promised
        var out = FieldWriter(peers.reserve(1 + 8, to: index), .durable)
        out.put(log.promised)
    }

    // MARK: What this node remembers of others

    /// Logs how far a peer's log is durable, if that has changed.
    mutating func recordDurable(of index: Int, now: Instant) {
        guard formats.inUse >= .withDurableBatches, hasLogRoom, !disk.isBurdened,
            let news = roster.recordDurableUpdate(at: index)
        else { return }
        peers[index].nextDurableRecord = now + .seconds(1)
        var lists = NodeLists()
        lists.neighbours = [news]
        _ = writeRecord(.nodeLists, lists)
    }

    /// An unknown folder has answered this node. If it is an older copy of the peer's folder, it is
    /// let in once the true folder has been away for a while, and all others serve the groups
    /// without it.
    mutating func considerCopy(_ hello: Hello, at index: Int, now: Instant) {
        guard hello.copyOf != 0, !roster.isStranger(hello.copyOf, at: index) else { return }
        peers[index].report.copySince = min(peers[index].report.copySince, now)
        let timeLimit = Nanoseconds(10 * configuration.timing.electionTimeout.rawValue)
        let others = peers.indices.filter { $0 != index && !roster[$0].hasLeft }
        guard now >= peers[index].report.copySince + timeLimit, !others.isEmpty,
            others.allSatisfy({ peers[$0].isReady })
        else { return }
        for slot in groups.indices where groups.isLive(slot) {
            guard groups[slot].raft.membership.position(of: hello.node) != nil else { continue }
            let isLed = groups[slot].raft.isLeader || peers.isAlive(groups[slot].raft.leader)
            guard isLed, !groups[slot].isDamaged else { return }
        }
        let entry = try? roster.readmission(of: hello.node, address: "", store: hello.store)
        if let entry { _ = spread(entry, now: now) }
    }

    /// Whether this node would tell another one that it runs on an older copy.
    package func knowsMore(than other: borrowing Engine) -> Bool {
        !other.lives.include(roster.identity(of: other.configuration.node))
    }

    /// Whether a peer is one of the first nodes, and so many of them are away that they could begin
    /// another cluster without this one, if they came back empty. They don't know this node, so it must
    /// reach them while they listen.
    func mayBeginAgain(_ index: Int) -> Bool {
        let first = peers.indices.filter { isFirst(roster[$0].node) }
        guard !isFirst(configuration.node), first.contains(index) else { return false }
        return first.count { $0 == index || !peers[$0].isReady } * 2 > first.count
    }

    private func isFirst(_ node: NodeID) -> Bool {
        let founding = lives.record.founding
        return founding.isKnown ? founding.members.contains(node) : roster.generation(of: node) == 0
    }

    /// Whether a peer hasn't yet said by which data folder it knows this node.
    func mayRememberAnother(_ index: Int) -> Bool {
        roster[index].identity.store == 0 && !roster.isSuccessor
    }

    /// Others have met nodes that this one may never have met.
    mutating func onFolders(_ folders: [KnownFolder]) {
        for folder in folders {
            guard let index = roster.position(of: folder.node), roster[index].identity.store == 0
            else { continue }
            recognise(PeerIdentity(store: folder.store), at: index)
        }
    }

    /// Remembers who gives the id of a member, but has another data folder. Returns whether it is so.
    @discardableResult
    mutating func noteUnknownPeer(_ hello: Hello, now: Instant) -> Bool {
        guard hello.clusterID == configuration.clusterID, roster.isMember(hello.node),
            let index = peers.position(of: hello.node), roster.isStranger(hello.store, at: index)
        else { return false }
        peers[index].report.stranger = UnknownPeer(store: hello.store, address: hello.address)
        peers[index].report.unknownPeerRefusedAt = now
        return true
    }
}

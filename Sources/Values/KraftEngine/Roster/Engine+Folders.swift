import RaftCore

/// Detects a node that has restarted on an empty data folder, or on an older copy of its folder.
/// Such a node may have forgotten a vote or an acknowledged entry, which would break Raft's safety.
///
/// Each folder has a random store id, and counts the node's starts (boot epochs). Peers remember
/// both, and how far the node's log was durable. They send what they remember in the handshake's
/// `Hello`. A hello that contradicts the receiver's folder is called a *reminder*.
///
/// A reminded node keeps its data, but treats all its replicas as damaged. Peers refuse the node
/// until it is readmitted. An older copy first takes another store id, so that peers treat it like
/// an empty folder: as an unknown peer. See `docs/decisions/0013-store-identity.md`.
extension Engine {
    // MARK: What others remember of this node

    /// Whether the sender remembers another folder of this node, or a later state of this folder.
    func isReminder(_ hello: Hello) -> Bool {
        let rejection = hello.rejection(
            node: configuration.node, clusterID: configuration.clusterID,
            accepted: formats.accepted, isPeer: { _ in true })
        // Ignore a node that has left: after a recovery, it may remember a later state.
        let hasLeft =
            links.roster.position(of: hello.node).map { links.roster[$0].hasLeft }
            ?? links.roster.mayHaveForgotten(hello.node)
        guard rejection == nil, !hasLeft else { return false }
        guard hello.remembersAnother(than: bootEpochs.record.store) else {
            return bootEpochs.isCutShort(hello.known)
                || !bootEpochs.include(hello.known) && !mayRememberCopy(hello)
        }
        guard !isRefusedCopy(hello) else { return false }
        // If this folder has met the sender before, the other folder is the later one.
        return !links.roster.isSuccessor && links.roster.identity(of: hello.node).bootCount == 0
    }

    /// The id that this folder takes if it is an older copy.
    var nextStore: UInt64 { max(1, bootEpochs.boot) }

    /// Whether any replica here has ever stored an entry.
    var hasEntries: Bool {
        groups.slots.contains { groups.isLive($0) && groups[$0].raft.log.lastIndex > .zero }
    }

    /// Marks this node's replicas as damaged, after the sender of a reminder has completed the
    /// handshake. This can't wait for readmission: emptied nodes could bootstrap a second cluster
    /// before then.
    mutating func reminded(by hello: Hello, now: Instant) {
        let isCopy = hello.known.store == bootEpochs.record.store
        let staysApart = !isCopy && hasEntries
        rare.identitiesRefused += 1
        links.roster.hadFolder(
            Succession(
                formerStore: hello.known.store,
                newStore: isCopy ? nextStore : links.roster.succession.newStore,
                staysApart: staysApart))
        if !staysApart, !hello.address.isEmpty { meet(hello, now: now) }
        effects.notices.append(.folderDoubted(by: hello.node, isOlderCopy: isCopy))
        doubtReplicas(now: now)
        _ = writeRecord(.identity, links.roster.succession.record, about: configuration.node)
        guard isCopy else { return }
        bootEpochs.rename(to: nextStore)
        // Like a boot record, the id must be durable before others learn of it.
        bootBatch = writeRecord(.boot, bootEpochs.record)
        effects.closes += links.handshakes.removeAll()
        for index in links.peers.indices where !links.peers[index].link.isDown {
            dropLink(index, now: now)
        }
    }

    /// The reason why this node refuses all connections; nil if it accepts them.
    package var rejectionOfAll: String? {
        guard links.roster.succession.staysApart else { return nil }
        return "node \(configuration.node) has lost its data folder and begun another cluster; "
            + "to let it back in, move its folder aside and start it with --join"
    }

    /// The store id of the folder of which this folder is an older copy. 0 if it is no copy that
    /// awaits readmission, or if a group has no quorum without this node. Sent as `Hello.copyOf`.
    var originalToReplace: UInt64 {
        guard links.roster.isShutOut, links.roster.succession.newStore != 0 else { return 0 }
        let isNeeded = groups.slots.contains { slot in
            groups.isLive(slot)
                && !groups[slot].raft.membership.isQuorum(
                    groups[slot].soundMembers { $0 != configuration.node })
        }
        return isNeeded ? 0 : links.roster.succession.formerStore
    }

    /// Tells a peer how far the log is durable. This goes ahead of any message that relies on it.
    @inline(never)
    mutating func tellDurable(to index: Int) {
        links.peers[index].toldDurable = log.promised
        var out = FieldWriter(links.peers.reserve(1 + 8, to: index), .durable)
        out.put(log.promised)
    }

    // MARK: What this node remembers of others

    /// Logs how far a peer's log is durable, if that has changed.
    mutating func recordDurable(of index: Int, now: Instant) {
        guard hasLogRoom, !disk.isBurdened,
            let update = links.roster.takeUnloggedDurable(at: index)
        else { return }
        links.peers[index].nextDurableRecord = now + .seconds(1)
        var lists = NodeLists()
        lists.neighbours = [update]
        _ = writeRecord(.nodeLists, lists)
    }

    /// Readmits a peer that runs on an older copy of its folder, once that is safe: the copy has
    /// answered for ten election timeouts, all other peers are connected, and each group that this
    /// node shares with the peer has a leader and is undamaged here.
    mutating func considerCopy(_ hello: Hello, at index: Int, now: Instant) {
        guard hello.copyOf != 0, !links.roster.isUnknownFolder(hello.copyOf, at: index) else {
            return
        }
        links.peers[index].report.copySince = min(links.peers[index].report.copySince, now)
        let timeLimit = Nanoseconds(10 * configuration.timing.electionTimeout.rawValue)
        let others = links.peers.indices.filter { $0 != index && !links.roster[$0].hasLeft }
        guard now >= links.peers[index].report.copySince + timeLimit, !others.isEmpty,
            others.allSatisfy({ links.peers[$0].isReady })
        else { return }
        for slot in groups.slots where groups.isLive(slot) {
            guard groups[slot].raft.membership.position(of: hello.node) != nil else { continue }
            let isLed = groups[slot].raft.isLeader || links.peers.isAlive(groups[slot].raft.leader)
            guard isLed, !groups[slot].isDamaged else { return }
        }
        let entry = try? links.roster.readmission(of: hello.node, address: "", store: hello.store)
        if let entry { _ = spread(entry, now: now) }
    }

    /// Whether this node remembers a later state of `other` than the folder of `other` holds.
    package func knowsMore(than other: borrowing Engine) -> Bool {
        !other.bootEpochs.include(links.roster.identity(of: other.configuration.node))
    }

    /// Adopts the store ids that a peer reports, for nodes whose folder this node doesn't know yet.
    mutating func onFolders(_ folders: [KnownFolder]) {
        for folder in folders {
            guard let index = links.roster.position(of: folder.node),
                links.roster[index].identity.store == 0
            else { continue }
            recognise(PeerIdentity(store: folder.store), at: index)
        }
    }

    /// Records a sender that has a member's node id but another data folder. Returns whether the
    /// sender is such an unknown peer.
    @discardableResult
    mutating func noteUnknownPeer(_ hello: Hello, now: Instant) -> Bool {
        guard hello.clusterID == configuration.clusterID, links.roster.isMember(hello.node),
            let index = links.peers.position(of: hello.node),
            links.roster.isUnknownFolder(hello.store, at: index)
        else { return false }
        links.peers[index].report.unknownPeer = UnknownPeer(
            store: hello.store, address: hello.address)
        links.peers[index].report.unknownPeerRefusedAt = now
        links.peers[index].report.isOnCopy = hello.isCopy
        return true
    }
}

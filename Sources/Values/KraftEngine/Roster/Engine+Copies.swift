import RaftCore

/// Keeps a copy of a data folder apart from its original while both run, as when volumes are copied
/// for a staging cluster. `Engine+Folders` handles a copy that has replaced its original.
///
/// See `docs/decisions/0013-store-identity.md`.
extension Engine {
    // MARK: Markers

    /// Advances the log by a record that says nothing. Peers remember that position, and an earlier
    /// copy lacks it. Without markers, a copy of an idle node would look like a restart.
    mutating func writeMarker(now: Instant) {
        bootEpochs.nextMarker = now + configuration.timing.markerInterval
        // A slow disk goes on, because only writes can show that it has recovered.
        guard hasLogRoom, disk.takesVotes, !disk.isOutOfSpace else { return }
        // These share the marker's sync.
        for index in links.peers.indices { recordDurable(of: index, now: now) }
        let batch: UInt64 = writeRecord(.nodeLists, NodeLists())
        log.promise(batch)
    }

    /// Asks a connected peer for a marker at once, because a second process claims to be that peer.
    mutating func askForMarker(_ index: Int) {
        guard configuration.timing.markerInterval > .zero, hasRoom(index) else { return }
        var out = FieldWriter(reserve(1 + 8, to: index), .durable)
        out.put(UInt64(0))
    }

    // MARK: Two histories

    func ownAnswer(to hello: Hello, nonce: UInt64) -> Hello {
        var answer: Hello = ownHello(to: hello.node, nonce: nonce)
        answer.isMisremembered = !bootEpochs.include(hello.known)
        return answer
    }

    /// A reason if the sender remembers something of this folder that the folder doesn't hold. The two
    /// must not connect, whichever of them is right, and even if one has left the other's cluster.
    func rejection(toHistoryOf hello: Hello) -> String? {
        guard !bootEpochs.include(hello.known) else { return nil }
        return "node \(hello.node) remembers another history of node \(configuration.node), "
            + "so one of the two runs on a copy of a data folder"
    }

    /// Whether a start of this node that only the sender knows may have been the start of a copy. That
    /// is so if the sender doesn't seem to belong to this node's cluster itself.
    func mayRememberCopy(_ hello: Hello) -> Bool {
        let isOlder: Bool = links.roster.identity(of: hello.node).rejection(hello) != nil
        if isOlder || hello.isMisremembered || isRefusedCopy(hello) { return true }
        // The sender's node has accepted this very start, so it has heard of the other one since.
        if let index = links.peers.position(of: hello.node), links.peers[index].report.boot != 0 {
            return true
        }
        // A majority would have told this node of a member or a folder that was admitted.
        let isStranger: Bool =
            !links.roster.isMember(hello.node) || links.roster.rejection(to: hello) != nil
        return isStranger && links.isConnectedToMajority
            && links.peers.indices.contains { links.peers[$0].isReady }
    }

    func isRefusedCopy(_ hello: Hello) -> Bool {
        hello.isCopy && links.roster.rejection(to: hello) != nil
    }
}

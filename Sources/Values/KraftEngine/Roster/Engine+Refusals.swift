import RaftCore

/// Remembers which nodes are refused for their data folders. Only explanations use that.
extension Engine {
    /// How long a refusal counts. A refused node that still runs calls again before then.
    private static let refusalMemory: Nanoseconds = .seconds(12)

    /// Nil unless this node is shut out.
    package var ownRefusal: NodeRefusal? {
        guard links.roster.isShutOut else { return nil }
        if links.roster.succession.isFrozen { return .frozen }
        return links.roster.succession.newStore == 0 ? .otherFolder : .olderCopy
    }

    /// Why a process with the id of this peer was refused lately. Nil while the true peer is heard.
    package func refusal(of node: NodeID, now: Instant) -> NodeRefusal? {
        guard let index = links.peers.position(of: node), !links.peers[index].liveness.isAlive,
            let (refusal, time) = links.peers[index].report.refusal,
            now < time + Engine.refusalMemory,
            links.roster[index].hasLeft == (refusal == .givenUp)
        else { return nil }
        return refusal
    }

    /// Tells the driver what a peer has found wrong with this node's folder, if anything.
    mutating func recordOwnRefusal(_ told: HandshakeRefusal?, on connection: ConnectionID) {
        if let refusal = NodeRefusal(told) { effects.ownRefusals.append((connection, refusal)) }
    }

    /// Records what is wrong with the folder of a sender that is being refused, if anything.
    @discardableResult
    mutating func noteFolder(of hello: Hello, now: Instant) -> NodeRefusal? {
        guard hello.clusterID == configuration.clusterID,
            let index = links.peers.position(of: hello.node),
            let refusal = refusal(of: hello, at: index, now: now)
        else { return nil }
        links.peers[index].report.refusal = (refusal, now)
        return refusal
    }

    private func refusal(of hello: Hello, at index: Int, now: Instant) -> NodeRefusal? {
        let member: Roster.Member = links.roster[index]
        if member.hasLeft {
            let knowsOriginal: Bool =
                !bootEpochs.include(hello.known)
                || links.roster.succession.newStore != 0
                    && hello.remembersAnother(than: bootEpochs.record.store)
            return knowsOriginal ? .givenUp : nil
        }
        guard links.roster.isUnknownFolder(hello.store, at: index) else {
            return member.identity.rejection(hello) == nil ? nil : .olderCopy
        }
        guard hello.isCopy else { return .otherFolder }
        // A name that is dialled may lead to the copy, whatever address the copy announces.
        let hasAnswered: Bool =
            links.peers[index].report.unknownPeer?.store == hello.store
            && now < links.peers[index].report.unknownPeerRefusedAt + Engine.refusalMemory
        let isInPlace: Bool = ["", member.lastAddress, member.entry.address].contains(hello.address)
        return hasAnswered || isInPlace ? .olderCopy : .movedCopy
    }
}

import RaftCore

/// Carries opaque messages between the servers that run beside the engines, such as HTTP requests
/// that another node can answer. They share the connection that Raft uses, so servers need none of
/// their own. Received messages appear in `Effects.serverMessages`.
extension Engine {
    /// The largest message in bytes. A larger one would delay heartbeats for too long.
    package static let serverMessageSizeLimit = 8 << 20
    /// Further messages are refused while more than this is queued for a peer.
    private static let serverQueueLimit = 16 << 20

    /// Sends a message to the server of another node. It arrives whole, at most once, and in order,
    /// unless the connection is lost, which `Notice.peerDisconnected` reports.
    ///
    /// - Returns: False if the message can't be sent: it is too large, there is no connection, or
    ///   too much is queued.
    package mutating func sendToServer(
        of node: NodeID, _ bytes: UnsafeRawBufferPointer
    ) -> Bool {
        guard !isFenced, bytes.count <= Engine.serverMessageSizeLimit,
            let index = links.peers.readyPosition(of: node),
            links.peers[index].link.unsentBytes < Engine.serverQueueLimit
        else { return false }
        var out = FieldWriter(reserve(1 + 4 + bytes.count, to: index), .server)
        out.put(UInt32(bytes.count))
        out.put(bytes)
        return true
    }

    mutating func onServerMessage(_ index: Int, _ bytes: UnsafeRawBufferPointer) {
        effects.serverMessages.append((from: links.peers[index].node, bytes: Array(bytes)))
    }
}

import KraftLoop

/// The driver's interface for servers that run on the node's event loop (`LoopServer`), such as the
/// HTTP port.
///
/// Such a server makes requests without a lock or a thread switch. Each request has a token, and
/// the token's high bits say which server gets the result. A server can also send messages to the
/// servers of other nodes, over the connections between peers.
extension NodeDriver {
    /// A server's requests carry its number in bits 56 to 62 of their tokens. The number 0 stands
    /// for the driver's `sink`, which benchmarks use.
    private static let serverShift: UInt64 = 56
    private static let tokenMask: UInt64 = 1 << serverShift - 1

    /// Adds a server for as long as the node runs. Returns the prefix of its tokens. The server
    /// chooses the lower 56 bits.
    package func add(_ server: any LoopServer) -> RequestToken {
        precondition(servers.count < 127, "too many servers")
        servers.append(server)
        return NodeDriver.localBit | UInt64(servers.count) << NodeDriver.serverShift
    }

    /// The server that a token belongs to, and the part of the token that the server chose.
    @inline(__always)
    func server(of token: RequestToken) -> (server: any LoopServer, token: RequestToken)? {
        let number = Int((token & ~NodeDriver.localBit) >> NodeDriver.serverShift)
        guard number > 0 else { return nil }
        return (servers[number - 1], token & NodeDriver.tokenMask)
    }

    /// Whether new requests are accepted. Each accepted request is completed, unless the server's
    /// `abandoned` is called.
    package var acceptsRequests: Bool { isServing }

    package func name(of slot: GroupSlot) -> GroupName { engine.name(of: slot) }

    /// An estimate of the group's clock now.
    package func time(of slot: GroupSlot) -> GroupTime { engine.time(of: slot, now: now) }

    /// An estimate of the clock of a group that has no replica on this node.
    package var clusterTime: GroupTime { engine.clusterTime(now: now) }
    package var wallTime: GroupTime { engine.wallTime(now: now) }

    /// The group's leader, as far as this node knows; `none` if there is none.
    package func leader(of slot: GroupSlot) -> NodeID { groups[slot.rawValue]?.leader ?? .none }

    package func appliedIndex(of slot: GroupSlot) -> LogIndex { engine.appliedIndex(of: slot) }

    /// Sends a message to another node's server. False if there is no connection or no room.
    package func sendToServer(of node: NodeID, _ message: [UInt8]) -> Bool {
        guard shutdown != .done else { return false }
        noteInput()
        return message.withUnsafeBytes { engine.sendToServer(of: node, $0) }
    }

    package func isAlive(_ node: NodeID) -> Bool { peersSeen[node]?.isAlive == true }

    package var info: String { engine.info }

    package var peers: [PeerStatus] { engine.peerStatus(now: now) }

    // MARK: For the driver

    func passServerMessages() {
        for (node, message) in effects.serverMessages {
            for server in servers { server.received(message, from: node) }
        }
    }

    /// Ends all servers, then calls `then`.
    func endServers(then: @escaping () -> Void) {
        var missing = servers.count
        guard missing > 0 else { return then() }
        for server in servers {
            server.end {
                missing -= 1
                if missing == 0 { then() }
            }
        }
        servers = []
    }
}

import KraftEngine
import RaftCore

/// How someone who isn't a node of the cluster misbehaves at a node's peer port. A hello is the
/// first frame of the handshake.
public enum UnknownPeerConduct: CaseIterable, Sendable {
    /// Sends bytes that don't start a frame.
    case garbage
    /// Sends nothing, until the node gives up.
    case silence
    /// Sends a valid hello, cut off somewhere, and then closes.
    case truncatedHello
    /// Sends a header that announces more bytes than anybody may send.
    case enormousLength
    /// Sends a valid header, and a body that doesn't match its checksum.
    case wrongChecksum
    /// Sends a hello slowly, byte by byte.
    case slowHello
    /// Sends the hello of a node of another cluster.
    case otherCluster
    /// Sends the hello of a node that wants to reach another node.
    case wrongNode
    /// Sends the hello of an unknown node.
    case unknownNode
    /// Sends messages before any hello.
    case messagesFirst
    /// Sends a valid hello of a known member, then garbage.
    case impostor
}

/// What an unknown peer does at one moment.
enum UnknownPeerStep {
    case dial
    case send([UInt8])
    case hangUp
}

/// Connections from programs that aren't nodes of the cluster, such as port scanners or
/// misconfigured nodes. Their bytes go straight to the engine, without a `SimulatedConnection`, and
/// the engine's replies are dropped.
extension Simulation {
    /// An unknown peer connects to a node and misbehaves. This must cost nothing but that peer's
    /// own connection.
    public func connectUnknownPeer(_ conduct: UnknownPeerConduct, at node: NodeID) {
        let target = nodes[position(of: node)]
        guard target.isUp else { return }
        pastCoverage.count(.strangers)
        note("a stranger comes to node \(node): \(conduct)")
        visit(target, saying: portions(of: conduct, target: target), hangsUp: conduct != .silence)
    }

    /// An unknown peer connects to a node and sends these portions.
    func visit(
        _ target: SimulatedNode<Machine>, saying portions: [[UInt8]], hangsUp: Bool = true
    ) {
        let id = ConnectionID(rawValue: target.nextInboundID)
        // Inbound connections have odd ids.
        target.nextInboundID += 2
        target.unknownPeers.append(id)
        var time: UInt64 = 0
        func plan(_ step: UnknownPeerStep, _ delay: ClosedRange<UInt64> = 100_000...20_000_000) {
            time += networkRandom.number(in: delay)
            schedule(
                .node(.unknownPeer(step, id), node: target.position, bootEpoch: target.bootEpoch),
                after: time)
        }
        plan(.dial)
        for bytes in portions { plan(.send(bytes)) }
        if hangsUp { plan(.hangUp, 1_000_000...3_000_000_000) }
    }

    private func portions(
        of conduct: UnknownPeerConduct, target: SimulatedNode<Machine>
    ) -> [[UInt8]] {
        let hello = helloBytes(of: conduct, to: target.id)
        switch conduct {
        case .silence: return []
        case .garbage:
            return (0..<1 + networkRandom.below(4)).map { _ in
                randomBytes(1 + networkRandom.below(2_000))
            }
        case .truncatedHello: return [Array(hello.prefix(1 + networkRandom.below(hello.count - 1)))]
        case .enormousLength:
            var bytes = hello
            // Overwrite the length field of the frame's header.
            bytes.replaceSubrange(4..<8, with: [0xFF, 0xFF, 0xFF, 0x7F])
            return [bytes]
        case .wrongChecksum:
            var bytes = hello
            bytes[bytes.count - 1] ^= 0x40
            return [bytes]
        case .slowHello: return hello.prefix(24).map { [$0] }
        case .messagesFirst:
            var frame =
                [UInt8](repeating: 0, count: StandardWireFormat().headerSize) + randomBytes(64)
            frame.withUnsafeMutableBytes {
                StandardWireFormat().seal($0, kind: .messages, binding: .opening)
            }
            return [frame]
        case .otherCluster, .wrongNode, .unknownNode: return [hello]
        case .impostor: return [hello, randomBytes(200)]
        }
    }

    private func randomBytes(_ count: Int) -> [UInt8] {
        (0..<count).map { _ in UInt8(truncatingIfNeeded: networkRandom.next()) }
    }

    /// A hello as a real engine would send it, so that it keeps up with changes of the handshake.
    /// Only the sender and the receiver are overwritten.
    private func helloBytes(of conduct: UnknownPeerConduct, to target: NodeID) -> [UInt8] {
        let cluster = conduct == .otherCluster ? "another" : clusterID
        var bytes = unknownPeerHellos[cluster] ?? forgeHello(of: cluster)
        unknownPeerHellos[cluster] = bytes
        let member = NodeID(max(1, target.rawValue - 1))
        let speaker = conduct == .unknownNode ? NodeID(76) : member
        let expected = conduct == .wrongNode ? NodeID(77) : target
        let format = StandardWireFormat()
        bytes.withUnsafeMutableBytes { frame in
            // The body begins with magic and versions, 4 bytes each. The ids of the sender and the
            // receiver follow.
            let body = format.headerSize + 8
            guard frame.count >= body + 8 else { return }
            frame.storeBytes(of: speaker.rawValue.littleEndian, toByteOffset: body, as: UInt32.self)
            frame.storeBytes(
                of: expected.rawValue.littleEndian, toByteOffset: body + 4, as: UInt32.self)
            format.seal(frame, kind: .hello, binding: .opening)
        }
        return bytes
    }

    /// Lets a separate engine dial, and returns what it sends first.
    private func forgeHello(of cluster: String) -> [UInt8] {
        var configuration = EngineConfiguration(
            node: 1, clusterID: cluster,
            peers: [EngineConfiguration.Peer(node: 2, address: "target")])
        configuration.log.segmentSizeBytes = 64 << 10
        configuration.limits.commandSizeBytes = 4 << 10
        var directory = SimulatedDisk(random: SeededRandom(seed: 1))
        let start = Instant(nanoseconds: 1_000_000_000)
        guard
            var engine = try? Engine(
                configuration, directory: &directory, boot: 99, seed: 99, now: start)
        else { preconditionFailure("an engine that can't start") }
        func turn() {
            engine.endTurn(now: start) { _, _ in preconditionFailure("it has no groups") }
        }
        // The engine contacts nobody before its first write is durable.
        turn()
        let writes = engine.effects.logWrites.map(\.id)
        engine.effects.removeAll()
        for write in writes { engine.step(.logWritten(write), now: start) }
        engine.step(.tick, now: start)
        turn()
        guard let connection = engine.effects.connects.first?.connection else {
            preconditionFailure("an engine that doesn't dial")
        }
        engine.effects.removeAll()
        engine.step(.connected(connection), now: start)
        turn()
        guard let hello = engine.effects.sends.first else {
            preconditionFailure("an engine that doesn't introduce itself")
        }
        return Array(hello.block.bytes)
    }

    /// Passes an unknown peer's step on to the node. Returns whether the engine got an event.
    func handleUnknownPeer(
        _ step: UnknownPeerStep, _ id: ConnectionID, _ node: SimulatedNode<Machine>,
        _ box: EngineBox
    ) -> Bool {
        guard node.unknownPeers.contains(id) else { return false }
        let now = instant(node)
        switch step {
        case .dial: box.engine.step(.accepted(id), now: now)
        case .send(let bytes):
            badStreams += 1
            bytes.withUnsafeBytes { box.engine.step(.received(id, $0), now: now) }
        case .hangUp:
            node.unknownPeers.removeAll { $0 == id }
            node.closedInTurn.append(id)
            box.engine.step(.closed(id), now: now)
        }
        return true
    }
}

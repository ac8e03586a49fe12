import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Connections alone")
struct LinkPieceTests {
    private let now = Instant.zero + .seconds(1)
    private let format = StandardWireFormat()

    private func hello(_ node: NodeID, nonce: UInt64) -> Hello {
        Hello(
            clusterID: "c", node: node, expected: node == 1 ? 2 : 1,
            boot: 5, nonce: nonce)
    }

    /// Delivers a block, and returns the kinds of its frames.
    private func deliver(_ block: Block?, to link: inout Link) throws -> [FrameKind] {
        guard let block else { return [] }
        let wasGreeting = !link.isReady
        var kinds: [FrameKind] = []
        var reader = link.beginReading(now: now)
        try reader.receive(block.bytes, format: format) { kind, _ in
            kinds.append(kind)
            return true
        }
        link.endReading(reader, wasGreeting: wasGreeting)
        return kinds
    }

    @Test("after a handshake, two ends accept only each other's frames")
    func handshake() throws {
        var blocks = BlockPool()
        var dialler = Link()
        dialler.dial(ConnectionID(rawValue: 2), now: now)
        dialler.greet(hello(1, nonce: 11), &blocks, format: format, now: now)
        let sentGreeting = dialler.flush(format: format)
        let greeting = try #require(sentGreeting)

        var handshake = Handshake(connection: ConnectionID(rawValue: 1), since: now)
        let first = try #require(try handshake.receive(greeting.bytes, format: format))
        #expect(first.kind == .hello)
        let claimed = try #require(first.body.withUnsafeBytes { Hello.decode($0) })
        handshake.greeted(.init(hello: claimed, isJoin: false))
        var writer = FrameWriter(
            headerSize: format.headerSize, block: Block(capacity: 64), binding: handshake.binding)
        _ = writer.reserve(0, format: format)
        writer.seal(.hello, format: format)
        handshake.answered(with: writer.block, nonce: 22)

        #expect(try deliver(writer.block, to: &dialler) == [.hello])
        dialler.prove(hello(2, nonce: 22), &blocks, format: format, now: now)
        let sentProof = dialler.flush(format: format)
        let proof = try #require(sentProof)
        #expect(try handshake.receive(proof.bytes, format: format)?.kind == .proof)
        #expect(throws: FrameReader.Bad.self, "an old hello on the same connection") {
            try handshake.receive(greeting.bytes, format: format)
        }

        var acceptor = Link()
        acceptor.accept(handshake, now: now)
        #expect(acceptor.isReady)
        _ = dialler.reserve(8, &blocks, format: format)
        #expect(try deliver(dialler.flush(format: format), to: &acceptor) == [.messages])
    }

    @Test("what was sent counts as queued until the driver has sent it")
    func queued() {
        var blocks = BlockPool()
        var link = Link()
        link.accept(Handshake(connection: ConnectionID(rawValue: 1), since: now), now: now)
        _ = link.reserve(100, &blocks, format: format)
        let unsent = link.unsentBytes
        #expect(unsent >= 100)
        #expect(link.flush(format: format)?.count == unsent)
        #expect(link.flush(format: format) == nil, "nothing new")
        #expect(link.unsentBytes == unsent)
        #expect(link.sent(&blocks, now: now))
        #expect(link.unsentBytes == 0)
        #expect(!link.sent(&blocks, now: now))
    }

    @Test("a peer is dialled when its pause is over, and dropped when it is silent")
    func need() {
        let timing = EngineConfiguration.Timing()
        var peer = Peer(2, now: now, pause: .milliseconds(20))
        func need(_ now: Instant, isDialled: Bool = true, hasLeft: Bool = false) -> Peer.Need {
            peer.need(isDialled: isDialled, hasLeft: hasLeft, timing, now: now)
        }
        #expect(need(now) == .dial)
        #expect(need(now, isDialled: false) == .nothing)
        peer.link.dial(ConnectionID(rawValue: 2), now: now)
        #expect(need(now) == .nothing)
        #expect(need(now + timing.handshakeTimeout) == .close)
        var dice = Dice(seed: 1)
        peer.disconnected(timeLimit: nil, most: .seconds(1), &dice, now: now)
        #expect(need(now) == .nothing, "there is a pause first")
        peer.link.accept(Handshake(connection: ConnectionID(rawValue: 1), since: now), now: now)
        peer.connected(hello(2, nonce: 1), pause: .milliseconds(20), now: now)
        #expect(peer.liveness.heard(now: now) == true)
        #expect(need(now) == .beat)
        #expect(need(now + timing.beatInterval, hasLeft: true) == .closeForGood)
        #expect(need(now + timing.electionTimeout) == .close)
    }

    @Test("an answer ends one forwarded proposal, in whatever order answers come")
    func forwarded() {
        var forwarded = ForwardedProposals()
        func request(_ size: Int, _ seconds: UInt64) -> ForwardedRequest {
            ForwardedRequest(
                slot: 0, serial: 1,
                proposal: ParkedProposal(
                    kind: .command, command: Array(repeating: 0, count: size), route: 0,
                    origin: .local(UInt64(size)), deadline: now + .seconds(seconds)))
        }
        let numbers = (1...4).map { forwarded.add(request($0, UInt64($0))) }
        #expect(forwarded.take(numbers[1])?.proposal.command.count == 2)
        #expect(forwarded.take(numbers[1]) == nil, "it has been answered")
        #expect(forwarded.take(numbers[0])?.proposal.command.count == 1)
        #expect(forwarded.take(99) == nil)
        #expect(forwarded.expire(now: now + .seconds(3)).map(\.proposal.command.count) == [3])
        #expect(forwarded.deadline == now + .seconds(4))
        #expect(forwarded.removeAll().map(\.proposal.command.count) == [4])
        #expect(forwarded.count == 0)
    }
}

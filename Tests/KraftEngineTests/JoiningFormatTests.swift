import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// The test plays the seed of node 2.
@Suite("Formats in a request to join")
struct JoiningFormatTests {
    private let net = TestNet()

    /// Starts node 2 on its folder, and runs it alone until it has sent its request.
    private func ask() throws -> (node: TestNode, connection: ConnectionID, request: Hello) {
        try net.start(2, seeds: ["seed"])
        let node = try #require(net.nodes.last)
        func dial() -> ConnectionID? {
            node.outgoing.connects.first { $0.address == "seed" }?.connection
        }
        try node.endTurn()
        for _ in 0..<1_000 where dial() == nil { try node.run(.milliseconds(20)) }
        let connection = try #require(dial())
        try node.step(.connected(connection))
        let frame = try #require(frames(of: node, on: connection).first)
        let body = Array(frame.dropFirst(StandardWireFormat().headerSize))
        return (node, connection, try #require(body.withUnsafeBytes(Hello.decode)))
    }

    private func frames(of node: TestNode, on connection: ConnectionID) -> [[UInt8]] {
        node.outgoing.sends.filter { $0.connection == connection }.map(\.bytes)
    }

    /// Returns what the node has done about the seed's hello.
    private func answer(as formats: ClosedRange<UInt16>) throws
        -> (hasSentProof: Bool, hasClosed: Bool, refusals: [String])
    {
        let (node, connection, request) = try ask()
        var hello = Hello(clusterID: "net", node: 1, expected: 2, boot: 1, nonce: 9)
        hello.formats = FormatVersion(formats.lowerBound)...FormatVersion(formats.upperBound)
        try WireSamples.frame(
            .hello, formats.upperBound == 3 ? hello.encodedAsInFormat3 : hello.encoded(),
            binding: ConnectionNonces(dialler: request.nonce).answer
        ).withUnsafeBytes { try node.step(.received(connection, $0)) }
        return (
            frames(of: node, on: connection).count > 1, node.outgoing.closes.contains(connection),
            node.refusals
        )
    }

    @Test(arguments: [3...3, 7...7, 3...8, 7...8] as [ClosedRange<UInt16>])
    func `a seed that runs below format 8 is refused with both remedies`(
        formats: ClosedRange<UInt16>
    ) throws {
        let (hasSentProof, hasClosed, refusals) = try answer(as: formats)
        #expect(!hasSentProof && hasClosed)
        let reason = try #require(refusals.first)
        #expect(reason.contains("node 1 runs in format \(formats.lowerBound)"))
        #expect(reason.hasSuffix(KraftError.upgradeRemedies))
    }

    @Test func `a seed that runs in format 8 gets the proof`() throws {
        let (hasSentProof, hasClosed, refusals) = try answer(as: 8...8)
        #expect(hasSentProof && !hasClosed && refusals.isEmpty)
    }

    @Test func `an unused folder states no format`() throws {
        #expect(try ask().request.formats == FormatVersion.unstated...FormatVersion.newest)
    }

    @Test func `a folder that has been in a cluster states its format`() throws {
        try net.start(1)
        try net.start(2, seeds: ["node-1"])
        net.run(for: .seconds(8))
        try #require(net.connected(to: 2) == [1])
        let (node, _, request) = try ask()
        #expect(request.formats == node.engine.format...FormatVersion.newest)
        #expect(request.formats.lowerBound >= .oldest)
    }
}

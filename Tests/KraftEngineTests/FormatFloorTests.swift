import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

extension Hello {
    /// Format 3 has neither the durable batch, nor the original folder, nor the two last bytes.
    var encodedAsInFormat3: [UInt8] { encoded().dropLast(18) }
}

/// What the folders of the releases hold after they were raised is checked in `Tests/Checks/Releases`.
@Suite("Folders and peers of older formats")
struct FormatFloorTests {
    private static let olderFormats = (3...7 as ClosedRange<UInt16>).map(FormatVersion.init)

    private var configuration: EngineConfiguration {
        var configuration = EngineConfiguration(
            node: 1, clusterID: "test",
            peers: [.init(node: 2, address: "node-2"), .init(node: 3, address: "node-3")])
        configuration.log = LogUnderTest.limits
        configuration.limits.commandSizeBytes = 8 << 10
        return configuration
    }

    /// The log of a node that has run in `format`, with ten entries.
    private func folder(_ format: FormatVersion, marked mark: FormatVersion? = nil) throws
        -> LogMemory
    {
        var memory = LogMemory()
        let store = try LogRecovery.recover(
            &memory, node: 1, clusterID: "test", limits: LogUnderTest.limits, seed: 1,
            newest: mark ?? format
        ).store
        var log = try LogUnderTest(memory: memory)
        var lists = NodeLists()
        lists.format = format
        lists.boot = BootRecord(
            store: store, bootCount: 4, leaseMilliseconds: 0, earlierLeaseMilliseconds: 0, boot: 9)
        var writer = ByteWriter()
        lists.encode(into: &writer)
        log.add(.nodeLists, writer.bytes, index: 0, term: 0, count: 0)
        log.createGroup()
        for index in 1...10 as ClosedRange<UInt64> { log.addEntry(index, size: 100) }
        log.write()
        return log.memory
    }

    private func start(_ memory: inout LogMemory, asksPeers: Bool = false) throws -> FormatVersion {
        var configuration = configuration
        configuration.asksPeersBeforeRaising = asksPeers
        return try Engine(configuration, directory: &memory, boot: 5, seed: 1, now: .zero).format
    }

    private func isRefusedByFormat7(_ memory: LogMemory) -> Bool {
        var copy = memory
        return
            (try? LogRecovery.recover(
                &copy, node: 1, clusterID: "test", limits: LogUnderTest.limits, seed: 1,
                newest: FormatVersion(7))) == nil
    }

    // MARK: Folders

    @Test(arguments: olderFormats)
    func `a folder is marked before its node does anything, and only once`(format: FormatVersion)
        throws
    {
        var memory = try folder(format)
        let before = memory.segments
        #expect(!isRefusedByFormat7(memory))
        // The engine's first write is never performed, as if the node had crashed.
        #expect(try start(&memory) == .oldest && isRefusedByFormat7(memory))
        #expect(before.allSatisfy { memory.segments[$0.key] == $0.value })
        let raised = memory.segments
        #expect(try start(&memory) == .oldest && memory.segments == raised)
        let found = try LogUnderTest.recover(memory)
        #expect(found.damages.isEmpty && found.groups.first?.terms.lastIndex == LogIndex(10))
    }

    @Test(arguments: [FormatVersion(7), .oldest])
    func `a node records the format with its start, without any peer`(mark: FormatVersion) throws {
        let node = try TestNode(
            configuration, disk: folder(.unstated, marked: mark), boot: 5, seed: 1)
        try node.endTurn()
        try node.settle()
        #expect(try LogUnderTest.recover(node.memory).lists.format == .oldest)
        var memory = node.memory
        #expect(try start(&memory, asksPeers: true) == .oldest)
    }

    @Test func `a full disk leaves the folder as it was`() throws {
        var memory = try folder(FormatVersion(7))
        let before = memory.segments
        memory.isFull = true
        let error = #expect(throws: KraftError.self) { try start(&memory) }
        #expect(error?.code == .storage && error?.message.contains("no space left") == true)
        #expect(memory.segments == before)
        memory.isFull = false
        #expect(try start(&memory) == .oldest)
    }

    @Test func `a recovery marks the folder before it writes`() throws {
        var memory = try folder(FormatVersion(4))
        _ = try QuorumRecovery(
            &memory, owner: .init(node: 1, clusterID: "test"),
            segmentSizeBytes: LogUnderTest.limits.segmentSizeBytes, seed: 1)
        #expect(isRefusedByFormat7(memory))
    }

    @Test(arguments: [FormatVersion(7), .oldest])
    func `a node that wants to ask its peers changes nothing`(mark: FormatVersion) throws {
        var memory = try folder(FormatVersion(7), marked: mark)
        let before = memory.segments
        let error = #expect(throws: KraftError.self) { try start(&memory, asksPeers: true) }
        #expect(error?.reason == .olderFolder && memory.segments == before)
        var unused = LogMemory()
        #expect(try start(&unused, asksPeers: true) == .oldest)
    }

    // MARK: Asking

    /// - Parameter peers: The formats in use and the newest formats of nodes 2 and 3; nil if one is down.
    private func refusal(beside peers: [ClosedRange<UInt16>?]) throws -> KraftError? {
        var memory = try folder(FormatVersion(7))
        var probe = try FormatProbe(
            configuration, directory: &memory, seed: 1, wire: StandardWireFormat())
        try #require(probe.dials.map(\.address) == ["node-2", "node-3"])
        for ((connection, _), formats) in zip(probe.dials, peers) {
            #expect(!probe.hasAllAnswers)
            guard let formats else {
                probe.closed(connection)
                continue
            }
            let frame = probe.greeting(on: connection)
            let body = Array(frame.bytes.dropFirst(StandardWireFormat().headerSize))
            let asked = try #require(body.withUnsafeBytes(Hello.decode))
            #expect(asked.bootCount == 5 && asked.formats.contains(FormatVersion(3)))
            var answer = Hello(clusterID: "test", node: asked.expected, expected: 1, boot: 1)
            answer.formats = FormatVersion(formats.lowerBound)...FormatVersion(formats.upperBound)
            let bytes = WireSamples.frame(
                .hello, formats.upperBound == 3 ? answer.encodedAsInFormat3 : answer.encoded(),
                binding: ConnectionNonces(dialler: asked.nonce).answer)
            for byte in bytes { [byte].withUnsafeBytes { probe.received($0, on: connection) } }
        }
        #expect(probe.hasAllAnswers)
        return probe.refusal
    }

    @Test(arguments: [[7...7, 7...7], [nil, 3...3], [7...8, nil]] as [[ClosedRange<UInt16>?]])
    func `a peer in an older format prevents the raising`(peers: [ClosedRange<UInt16>?]) throws {
        let error = try #require(try refusal(beside: peers))
        #expect(error.code == .conflict && error.message.hasSuffix(KraftError.upgradeRemedies))
    }

    @Test(arguments: [[nil, nil], [8...8, nil], [7...7, 8...8]] as [[ClosedRange<UInt16>?]])
    func `stopped or raised peers allow the raising`(peers: [ClosedRange<UInt16>?]) throws {
        #expect(try refusal(beside: peers) == nil)
    }

    // MARK: Running nodes

    @Test(arguments: [FrameKind.hello, .join], olderFormats)
    func `an older peer is refused with both remedies`(kind: FrameKind, format: FormatVersion)
        throws
    {
        let node = try TestNode(configuration, disk: LogMemory(), boot: 5, seed: 1)
        try node.endTurn()
        try node.settle()
        var hello = Hello(clusterID: "test", node: 2, expected: kind == .join ? .none : 1, boot: 1)
        hello.formats = FormatVersion(3)...format
        let connection = ConnectionID(rawValue: 1 << 62)
        node.engine.step(.accepted(connection), now: node.now)
        WireSamples.frame(kind, hello.encodedAsInFormat3).withUnsafeBytes {
            node.engine.step(.received(connection, $0), now: node.now)
        }
        let told = try #require(node.engine.effects.sends.last?.1)
        #expect(String(decoding: told.bytes, as: UTF8.self).hasSuffix(KraftError.upgradeRemedies))
        #expect(node.engine.effects.closes.contains(connection))
        #expect(node.engine.peerStatus(now: node.now).allSatisfy { $0.unknownPeer == nil })
    }
}

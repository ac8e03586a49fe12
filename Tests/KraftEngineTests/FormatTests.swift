import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("The format that a cluster uses")
struct FormatTests {
    private static let all: [NodeID] = [1, 2, 3]

    private func restart(_ net: TestNet, _ node: NodeID, _ newest: FormatVersion) throws {
        net.stop(node)
        try net.start(node, peers: FormatTests.all.filter { $0 != node }, newest: newest)
        net.run(for: .seconds(2))
    }

    private func oldCluster() throws -> TestNet {
        let net = TestNet()
        for node in FormatTests.all { try restart(net, node, .oldest) }
        return net
    }

    private func format(_ net: TestNet, _ node: NodeID) throws -> FormatVersion? {
        var format: FormatVersion?
        try net.act(node) { engine, _ in format = engine.format }
        return format
    }

    private func refusal(_ net: TestNet, on node: NodeID) -> String? {
        do {
            try net.act(node) { engine, _ throws(KraftError) in
                try engine.require(.newest, for: "this")
            }
            return nil
        } catch {
            #expect(error.code == .conflict)
            return error.message
        }
    }

    @Test("A feature is refused with the nodes that lag, until the last one is upgraded")
    func rising() throws {
        let net = try oldCluster()
        try restart(net, 2, .newest)
        #expect(refusal(net, on: 2)?.hasSuffix(": node 1, node 3") == true)
        try restart(net, 1, .newest)
        #expect(refusal(net, on: 2)?.hasSuffix(": node 3") == true)
        #expect(try format(net, 1) == .oldest && net.connected(to: 3) == [1, 2])
        try restart(net, 3, .newest)
        for node in FormatTests.all { #expect(refusal(net, on: node) == nil) }
    }

    @Test("A node can go back while another one lags, and the cluster waits for it again")
    func goingBack() throws {
        let net = try oldCluster()
        try restart(net, 1, .newest)
        try restart(net, 2, .newest)
        // Nodes 1 and 3 have each seen node 2 upgraded or away, but never all three together.
        net.stop(2)
        try restart(net, 3, .newest)
        try restart(net, 2, .oldest)
        try restart(net, 1, .oldest)
        #expect(net.connected(to: 2) == [1, 3])
        #expect(refusal(net, on: 3)?.hasSuffix(": node 1, node 2") == true)
    }

    @Test("A node that has missed the arrival of an older one doesn't mark its folder")
    func unknownNode() throws {
        let net = TestNet()
        try net.start(1, peers: [2], newest: .oldest)
        try net.start(2, peers: [1], newest: .oldest)
        net.run(for: .seconds(2))
        net.stop(1)
        try net.start(3, seeds: ["node-2"], newest: .oldest)
        net.run(for: .seconds(8))
        net.stop(2)
        try net.start(2, peers: [1], newest: .newest)
        try net.start(1, peers: [2], newest: .newest)
        net.run(for: .seconds(2))
        net.stop(1)
        try net.start(1, peers: [2], newest: .oldest)
        net.run(for: .seconds(2))
        #expect(net.connected(to: 1) == [2, 3])
    }

    @Test("Once the format has risen, an older program refuses the folder and leaves it unchanged")
    func tooLate() throws {
        let net = try oldCluster()
        for node in FormatTests.all { try restart(net, node, .newest) }
        net.stop(1)
        let folder = net.folder(of: 1)
        var copy = folder
        let error = #expect(throws: KraftError.self) {
            try LogRecovery.recover(
                &copy, node: 1, clusterID: "net", limits: .init(), seed: 1, newest: .oldest)
        }
        #expect(error?.code == .storage && error?.message.contains("a newer version") == true)
        #expect(copy.segments == folder.segments)
    }

    @Test("The format is remembered while the others are away, and keeps an older program out")
    func remembered() throws {
        let net = try oldCluster()
        for node in FormatTests.all { try restart(net, node, .newest) }
        for node in FormatTests.all { net.stop(node) }
        try restart(net, 1, .newest)
        #expect(refusal(net, on: 1) == nil)
        try net.start(4, seeds: ["node-1"], newest: .oldest)
        net.run(for: .seconds(8))
        #expect(net.peers(of: 1).map(\.node) == [2, 3] && net.peers(of: 4).isEmpty)
    }

    @Test("A node that was never reached lags until it leaves")
    func absent() throws {
        let net = TestNet()
        try restart(net, 1, .newest)
        try restart(net, 2, .newest)
        #expect(refusal(net, on: 1)?.hasSuffix(": node 3") == true)
        try net.act(1) { engine, now throws(KraftError) in try engine.leave(3, token: 1, now: now) }
        net.run(for: .seconds(1))
        #expect(refusal(net, on: 1) == nil && refusal(net, on: 2) == nil)
    }

    @Test("A new node joins a cluster of an older format, and uses that")
    func newcomer() throws {
        let net = try oldCluster()
        try net.start(4, seeds: ["node-1"], newest: .newest)
        net.run(for: .seconds(8))
        #expect(try net.connected(to: 4) == [1, 2, 3] && format(net, 4) == .oldest)
    }

    @Test("A node that comes back with an unmarked folder marks it before it gets anything")
    func latecomer() throws {
        let net = try oldCluster()
        net.stop(3)
        try net.act(1) { engine, now throws(KraftError) in try engine.leave(3, token: 1, now: now) }
        net.run(for: .seconds(1))
        try restart(net, 1, .newest)
        try restart(net, 2, .newest)
        #expect(try format(net, 1) == .newest)
        try net.act(1) { engine, now throws(KraftError) in
            try engine.join(3, address: "node-3", token: 2, now: now)
        }
        var folder = net.folder(of: 3)
        folder.isFull = true
        net.setFolder(of: 3, folder)
        try restart(net, 3, .newest)
        var disk: DiskCondition?
        try net.act(3) { engine, _ in disk = engine.diskCondition }
        #expect(net.connected(to: 3).isEmpty && disk == .sound)
        folder = net.folder(of: 3)
        folder.isFull = false
        net.setFolder(of: 3, folder)
        net.run(for: .seconds(4))
        #expect(try net.connected(to: 3) == [1, 2] && format(net, 3) == .newest)
    }

    @Test("A new cluster begins in the newest format, although a founder is missing")
    func founding() throws {
        let net = TestNet()
        try restart(net, 1, .newest)
        try restart(net, 2, .newest)
        try net.act(1) { engine, _ in engine.foundCluster() }
        #expect(try format(net, 1) == .newest)
        net.run(for: .seconds(1))
        #expect(try format(net, 2) == .newest)
        try restart(net, 3, .newest)
        #expect(try net.connected(to: 3) == [1, 2] && format(net, 3) == .newest)
    }

    @Test("A founder that has lost its folder doesn't lift its cluster to a later format")
    func wipedFounder() throws {
        let net = try oldCluster()
        net.wipe(1)
        try restart(net, 1, .newest)
        try net.act(1) { engine, _ in engine.foundCluster() }
        #expect(try format(net, 1) == .oldest)
    }

    @Test("A log is called newer if all its headers say so, even if their checksums are unknown")
    func unknownHeaders() throws {
        let header = SegmentPreparation.make(
            number: 1, nonce: 2, sizeBytes: 8_192, node: 1, store: 3, clusterID: "c"
        ).header
        var changed = header
        changed[8] = UInt8(FormatVersion.newest.rawValue + 1)
        #expect(try FormatVersion.oldest(among: [changed, header]) == .newest, "only damaged")
        #expect(throws: KraftError.self) { try FormatVersion.oldest(among: [changed, changed]) }
    }
}

import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Folders that are empty, or older, although their nodes have made promises")
struct LostFolderTests {
    private let group = GroupName("g")!
    private let all: [NodeID] = [1, 2, 3]

    private func start(_ net: TestNet, _ node: NodeID, voters: [NodeID]) throws {
        try net.start(
            node, peers: voters.filter { $0 != node }, founding: Founding(members: voters))
        try open(net, node, voters: voters)
    }

    private func open(_ net: TestNet, _ node: NodeID, voters: [NodeID]) throws {
        try net.act(node) { engine, now throws(KraftError) in
            _ = try engine.openGroup(group, voters: voters, token: 100, now: now)
        }
    }

    private func isWritten(_ net: TestNet, through node: NodeID) -> Bool {
        let request = net.propose([1], to: group, on: node)
        net.run(for: .seconds(3))
        return net.completed.contains(request)
    }

    private func isShutOut(_ net: TestNet, _ node: NodeID) throws -> Bool {
        var answer = false
        try net.act(node) { engine, _ throws(KraftError) in answer = engine.isShutOut }
        return answer
    }

    /// Node 1 founds a cluster alone, two nodes join, and node 1 loses its folder.
    private func grownCluster(founding: Founding) throws -> TestNet {
        let net = TestNet()
        try net.start(1, founding: founding)
        try open(net, 1, voters: [1])
        for node in [NodeID(2), 3] { try net.start(node, seeds: ["node-1"]) }
        net.run(for: .seconds(3))
        try #require(net.connected(to: 1) == [2, 3])
        net.wipe(1)
        return net
    }

    @Test(arguments: [Founding(members: [1]), .unknown], [UInt64(0), 1_700, 9_100])
    func `an emptied founder is stopped while it listens`(founding: Founding, away: UInt64) throws {
        let net = try grownCluster(founding: founding)
        net.run(for: .milliseconds(away))
        try net.start(1, founding: founding)
        net.run(for: Engine.listeningTime)
        #expect(try isShutOut(net, 1))
        try open(net, 1, voters: [1])
        #expect(!isWritten(net, through: 1))
        net.wipe(1)
        try net.start(1, founding: founding)
        net.run(for: Engine.listeningTime)
        #expect(try isShutOut(net, 1))
    }

    @Test func `an emptied founder is stopped later, keeps its entries, and stays apart`() throws {
        let net = try grownCluster(founding: Founding(members: [1]))
        net.isolate([1])
        for _ in 0..<2 {
            net.stop(1)
            try start(net, 1, voters: [1])
            #expect(isWritten(net, through: 1))
        }
        let last = net.summary(group, on: 1)?.lastIndex
        net.isolate([])
        net.run(for: .seconds(1))
        #expect(!isWritten(net, through: 1))
        // It remembers that, whoever can reach it.
        net.isolate([1])
        net.stop(1)
        try start(net, 1, voters: [1])
        #expect(!isWritten(net, through: 1))
        #expect(net.summary(group, on: 1)?.lastIndex == last && net.peers(of: 1).isEmpty)
    }

    @Test func `founders that have begun a second cluster keep it when they are let in`() throws {
        let net = TestNet()
        for node in all { try start(net, node, voters: all) }
        net.run(for: .seconds(3))
        net.isolate([3])
        for node in [NodeID(1), 2] { net.wipe(node) }
        for node in [NodeID(1), 2] { try start(net, node, voters: all) }
        net.run(for: .seconds(3))
        try #require(isWritten(net, through: 1))
        net.isolate([])
        net.run(for: .seconds(3))
        #expect(!isWritten(net, through: 1))
        let unknownPeer = try #require(net.peers(of: 3).first?.unknownPeer)
        try net.act(3) { engine, now throws(KraftError) in
            try engine.readmit(1, address: "", store: unknownPeer.store, token: 7, now: now)
        }
        net.run(for: .seconds(8))
        #expect(net.connected(to: 3) == [])
    }

    @Test func `a node that has left can't make another one doubt its folder`() throws {
        let net = try rolledBack(1, lagging: 3)
        net.isolate([1])
        try start(net, 1, voters: all)
        try net.act(1) { engine, now throws(KraftError) in try engine.leave(2, token: 5, now: now) }
        net.stop(3)
        net.isolate([])
        net.run(for: .seconds(16))
        #expect(try !isShutOut(net, 1))
    }

    @Test func `a first frame alone stops nobody`() throws {
        let net = TestNet()
        try start(net, 1, voters: [1])
        net.run(for: .seconds(1))
        var hello = Hello(clusterID: "net", node: 2, expected: 1, boot: 9)
        hello.known = PeerIdentity(store: 77, bootCount: 1, boot: 5)
        net.speak(to: 1, .hello, hello.encoded())
        #expect(isWritten(net, through: 1))
    }

    /// The copy is made while its node runs. One node misses the next write, which the others commit.
    private func rolledBack(_ copied: NodeID, lagging: NodeID) throws -> TestNet {
        let net = TestNet()
        for node in all { try start(net, node, voters: all) }
        net.run(for: .seconds(3))
        net.isolate([lagging])
        net.run(for: .seconds(4))
        let copy = net.folder(of: copied)
        try #require(isWritten(net, through: copied))
        net.stop(copied)
        net.setFolder(of: copied, copy)
        return net
    }

    @Test(arguments: [(NodeID(1), NodeID(2)), (2, 1)], [false, true])
    func `a copy from the latest run is found out, and healed beside a majority`(
        nodes: (copied: NodeID, witness: NodeID), isRestarted: Bool
    ) throws {
        let net = try rolledBack(nodes.copied, lagging: 3)
        if isRestarted {
            // Neither forgets: the one that remembers, and the one that starts many times.
            net.run(for: .milliseconds(10))
            net.stop(nodes.witness)
            for _ in 0..<3 {
                try start(net, nodes.copied, voters: all)
                net.run(for: .milliseconds(10))
                net.stop(nodes.copied)
            }
            try start(net, nodes.witness, voters: all)
        }
        try start(net, nodes.copied, voters: all)
        net.run(for: .seconds(8))
        #expect(try isShutOut(net, nodes.copied))
        #expect(net.summary(group, on: nodes.copied)?.state == .damaged)
        // It isn't let in while its group needs it.
        net.run(for: .seconds(10))
        #expect(net.connected(to: nodes.copied) == [])
        net.isolate([])
        net.run(for: .seconds(20))
        #expect(try !isShutOut(net, nodes.copied))
        let healed = try #require(net.summary(group, on: nodes.copied))
        #expect(healed.state != .damaged && healed.replica.id != .initial)
        #expect(healed.lastIndex == net.summary(group, on: nodes.witness)?.lastIndex)
        // It keeps the id that it has taken.
        net.stop(nodes.copied)
        try start(net, nodes.copied, voters: all)
        net.run(for: .seconds(3))
        #expect(net.connected(to: nodes.copied).count == 2)
    }

    @Test func `a copy that was found out elects nobody, and the true folder may come back`() throws
    {
        let net = TestNet()
        for node in all { try start(net, node, voters: all) }
        net.run(for: .seconds(3))
        let copy = net.folder(of: 2)
        net.isolate([3])
        net.run(for: .seconds(4))
        try #require(isWritten(net, through: 2))
        net.stop(2)
        let real = net.folder(of: 2)
        net.setFolder(of: 2, copy)
        try start(net, 2, voters: all)
        let last = net.summary(group, on: 2)?.lastIndex
        net.run(for: .seconds(3))
        net.stop(1)
        net.isolate([])
        net.run(for: .seconds(5))
        #expect(!isWritten(net, through: 3))
        #expect(net.summary(group, on: 2)?.lastIndex == last)
        net.stop(2)
        net.setFolder(of: 2, real)
        try start(net, 2, voters: all)
        net.run(for: .seconds(5))
        #expect(isWritten(net, through: 3))
    }

    @Test func `nodes at rest don't log each other's logs for ever`() throws {
        let net = TestNet()
        for node in all { try start(net, node, voters: all) }
        net.run(for: .seconds(5))
        func writes() throws -> UInt64 {
            var count: UInt64 = 0
            try net.act(1) { engine, _ throws(KraftError) in count = engine.nodeMetrics.logWrites }
            return count
        }
        let before = try writes()
        net.run(for: .seconds(5))
        #expect(try writes() == before)
    }
}

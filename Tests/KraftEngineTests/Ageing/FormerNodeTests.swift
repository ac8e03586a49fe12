import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Nodes 1 and 2 found a cluster that remembers two departures. Others come and go.
@Suite struct FormerNodeTests {
    private let net = TestNet()

    init() throws {
        for node: NodeID in [1, 2] { try start(node) }
        net.run(for: .seconds(2))
    }

    private func start(_ node: NodeID) throws {
        try net.start(node, peers: node <= 2 ? [1, 2] : [], seeds: node <= 2 ? [] : ["node-1"]) {
            $0.retention.formerNodes = 2
        }
    }

    private func join(_ node: NodeID) throws {
        try start(node)
        try #require(net.run(atMost: .seconds(10)) { net.connected(to: node).contains(1) })
        net.run(for: .milliseconds(200))
    }

    private func remove(_ node: NodeID) throws {
        try net.act(1) { engine, now throws(KraftError) in
            try engine.leave(node, token: net.token(), now: now)
        }
        net.run(for: .seconds(1))
    }

    private func comeAndGo(_ nodes: ClosedRange<UInt32>) throws {
        for node in nodes.map({ NodeID($0) }) {
            try join(node)
            try remove(node)
            net.wipe(node)
        }
        net.run(for: .seconds(2))
    }

    private func listed(on node: NodeID) -> [NodeID] { net.peers(of: node).map(\.node).sorted() }

    @Test func `only the latest departures are listed, also after a restart`() throws {
        try comeAndGo(3...9)
        #expect(listed(on: 1) == [2, 8, 9] && listed(on: 2) == [1, 8, 9])
        try start(1)
        #expect(listed(on: 1) == [2, 8, 9])
    }

    @Test func `a node that was away brings no forgotten node back, and learns that it has left`()
        throws
    {
        try join(3)
        try join(4)
        net.stop(2)
        try remove(3)
        net.stop(3)
        try comeAndGo(5...8)
        try start(2)
        net.run(for: .seconds(8))
        #expect(listed(on: 1) == [2, 4, 7, 8] && listed(on: 2) == [1, 4, 7, 8])
    }

    @Test func `the folder of a forgotten node is refused, and an empty one takes its id`() throws {
        try join(3)
        net.stop(3)
        try remove(3)
        try comeAndGo(4...7)
        try start(3)
        net.run(for: .seconds(15))
        #expect(listed(on: 1) == [2, 6, 7] && net.connected(to: 3).isEmpty)
        net.wipe(3)
        try join(3)
        try net.act(3) { engine, _ in
            let isSuccessor = engine.isSuccessor
            #expect(isSuccessor, "groups may still count on the earlier folder")
        }
    }

    @Test func `a node that was removed while it was down isn't dialled for ever`() throws {
        try join(3)
        net.stop(3)
        net.run(for: .seconds(1))
        try remove(3)
        func isDialled() throws -> Bool {
            var isDialled = false
            try net.act(1) { engine, _ in isDialled = engine.links.isDialled(1) }
            return isDialled
        }
        #expect(try isDialled())
        try start(1)
        net.run(for: .seconds(6))
        #expect(try !isDialled())
        try start(3)
        #expect(net.run(atMost: .seconds(20)) { net.nodes.last?.engine.hasLeft == true })
    }
}

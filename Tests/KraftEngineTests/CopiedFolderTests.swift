import RaftCore
import Testing

@testable import KraftEngine

/// Nodes 1 to 3 are an idle cluster. Their copies run as 11 to 13.
struct CopiedFolderTests {
    private let net = TestNet()
    private let originals: [NodeID] = [1, 2, 3]

    init() throws {
        for node in originals { try start(node) }
        net.run(for: .seconds(10))
    }

    /// - `peers`: the processes at whose addresses the node looks for its peers.
    private func start(_ name: NodeID, peers: [UInt32] = [1, 2, 3], seeds: [String] = []) throws {
        let id = name.rawValue % 10
        try net.start(name, id: NodeID(id), seeds: seeds) {
            $0.timing.markerInterval = .seconds(1)
            $0.peers = peers.filter { $0 % 10 != id }.map {
                .init(node: NodeID($0 % 10), address: "node-\($0)")
            }
        }
    }

    private func copyAll() {
        for node in originals { net.folders[NodeID(node.rawValue + 10)] = net.folder(of: node) }
    }

    private func expectOriginalsWhole() throws {
        net.run(for: .seconds(8))
        for node in originals {
            #expect(net.connected(to: node) == originals.filter { $0 != node })
            var isSuccessor = true
            try net.act(node) { engine, _ in isSuccessor = engine.links.roster.isSuccessor }
            #expect(!isSuccessor)
        }
    }

    @Test(arguments: [UInt32(1), 3], [false, true])
    func `a copy of an idle node doesn't take its place`(id: UInt32, joins: Bool) throws {
        copyAll()
        net.run(for: .seconds(2))
        net.stop(NodeID(id))
        try start(
            NodeID(id + 10), peers: joins ? [11, 12, 13] : [1, 2, 3], seeds: joins ? ["node-2"] : []
        )
        net.run(for: .seconds(40))
        #expect(net.connected(to: NodeID(id + 10)).isEmpty)
        // Placement would readmit an unknown peer.
        #expect(net.peers(of: 2).allSatisfy { $0.unknownPeer == nil })
        #expect(try refusal(of: NodeID(id), on: 2) == .movedCopy)
        #expect(net.nodes.flatMap(\.ownRefusals).last == .movedCopy)
        try start(NodeID(id))
        try expectOriginalsWhole()
        #expect(try refusal(of: NodeID(id), on: 2) == nil)
    }

    @Test(arguments: [false, true])
    func `a node on an empty folder learns why it is refused`(joins: Bool) throws {
        net.stop(1)
        try start(11, peers: joins ? [] : [1, 2, 3], seeds: joins ? ["node-2"] : [])
        net.run(for: .seconds(10))
        #expect(Set(net.nodes.flatMap(\.ownRefusals)) == [.otherFolder])
    }

    private func refusal(of node: NodeID, on other: NodeID) throws -> NodeRefusal? {
        var found: NodeRefusal?
        try net.act(other) { engine, now in found = engine.refusal(of: node, now: now) }
        return found
    }

    @Test func `an older copy notices nodes that it has given up, until they stop`() throws {
        copyAll()
        net.run(for: .seconds(2))
        net.stop(1)
        net.folders[1] = net.folders[11]
        net.isolate([1])
        try start(1)
        try net.act(1) { engine, now throws(KraftError) in
            try engine.leave(2, token: 1, now: now)
            try engine.leave(3, token: 2, now: now)
        }
        net.isolate([])
        net.run(for: .seconds(20))
        net.stop(3)
        net.run(for: .seconds(20))
        #expect(try refusal(of: 2, on: 1) == .givenUp)
        #expect(try refusal(of: 3, on: 1) == nil)
    }

    @Test func `a copy that starts at once is found out before the next marker`() throws {
        for pause in 0..<4 {
            net.stop(11)
            net.run(for: .milliseconds(UInt64(pause) * 250))
            copyAll()
            try start(11)
            net.run(for: .milliseconds(400))
            net.stop(1)
            net.run(for: .seconds(5))
            #expect(net.connected(to: 11).isEmpty)
            try start(1)
            try expectOriginalsWhole()
        }
    }

    @Test(arguments: [false, true], [0, 3])
    func `copies that have run together don't shut an original out`(
        areStopped: Bool, restarts: Int
    ) throws {
        if areStopped { for node in originals { net.stop(node) } }
        copyAll()
        if areStopped { for node in originals { try start(node) } }
        net.isolate([11, 12, 13])
        for _ in 0...restarts {
            for copy: NodeID in [11, 12, 13] { try start(copy, peers: [11, 12, 13]) }
            net.run(for: .seconds(3))
        }
        #expect(net.connected(to: 11) == [2, 3])
        net.isolate([])
        for copy: NodeID in [12, 13] { net.stop(copy) }
        net.stop(1)
        try start(11)
        net.run(for: .seconds(30))
        #expect(net.connected(to: 11).isEmpty)
        try start(1)
        try expectOriginalsWhole()
    }

    @Test func `a copy can't tell the originals that they have left`() throws {
        copyAll()
        net.run(for: .seconds(2))
        net.isolate([11])
        try start(11)
        try net.act(11) { engine, now throws(KraftError) in try engine.leave(2, token: 1, now: now)
        }
        try net.act(11) { engine, now throws(KraftError) in try engine.leave(3, token: 2, now: now)
        }
        net.stop(1)
        net.isolate([])
        net.run(for: .seconds(40))
        try start(1)
        try expectOriginalsWhole()
    }

    @Test func `a node that has met the copies first doesn't shut the originals out`() throws {
        net.stop(3)
        copyAll()
        net.isolate([3, 11, 12])
        for copy: NodeID in [11, 12] { try start(copy, peers: [11, 12, 3]) }
        try start(3)
        net.run(for: .seconds(3))
        for copy: NodeID in [11, 12] { net.stop(copy) }
        net.isolate([])
        net.run(for: .seconds(20))
        #expect(net.connected(to: 1) == [2])
    }

    @Test func `an idle node writes one batch a second`() throws {
        var batches: [UInt64] = []
        for _ in 0..<2 {
            try net.act(1) { engine, _ in batches.append(engine.log.completed) }
            net.run(for: .seconds(20))
        }
        #expect((15...21).contains(batches[1] - batches[0]))
    }

    @Test(arguments: [UInt32(1), 3]) func `a node moves with its folder`(id: UInt32) throws {
        net.stop(NodeID(id))
        copyAll()
        try start(NodeID(id + 10))
        net.run(for: .seconds(15))
        #expect(net.connected(to: NodeID(id + 10)).count == 2)
    }
}

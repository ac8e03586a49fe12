import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Nodes that join, leave, lose their folder, or come back with an old one: engines wired to each
/// other by hand.
@Suite("The roster, and how nodes are recognized")
struct RosterTests {
    @Test("a node that knows only a seed is taken in, and all come to know each other")
    func joins() throws {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        net.run(for: .seconds(1))
        try net.start(3, seeds: ["node-9", "node-1"])
        net.run(for: .seconds(8))
        for node in [NodeID(1), 2, 3] {
            let known = net.peers(of: node)
            #expect(known.filter(\.isConnected).count == 2, "node \(node): \(known)")
        }
        // It restarts without being told anything.
        net.stop(3)
        try net.start(3)
        net.run(for: .seconds(3))
        #expect(net.peers(of: 3).filter(\.isConnected).count == 2)
    }

    @Test("nodes that name each other as seeds still find the cluster when it comes up")
    func seedsThatJoinThemselves() throws {
        let net = TestNet()
        try net.start(2, seeds: ["node-3", "node-1"])
        try net.start(3, seeds: ["node-2", "node-1"])
        net.run(for: .seconds(8))
        #expect(net.peers(of: 2).isEmpty && net.peers(of: 3).isEmpty)
        try net.start(1)
        net.run(for: .seconds(15))
        for node in [NodeID(1), 2, 3] {
            #expect(net.peers(of: node).filter(\.isConnected).count == 2, "node \(node)")
        }
    }

    @Test("a node that others add accepts the cluster, although it knows nobody")
    func takenIn() throws {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        try net.start(3)
        net.run(for: .seconds(1))
        try net.act(2) { engine, now throws(KraftError) in
            try engine.join(3, address: "node-3", token: 77, now: now)
        }
        net.run(for: .seconds(4))
        for node in [NodeID(1), 2, 3] {
            #expect(net.peers(of: node).filter(\.isConnected).count == 2, "node \(node)")
        }
        #expect(net.completed.contains(77))
    }

    @Test("a node that left is refused until it is added again")
    func leaves() throws {
        let net = TestNet()
        for node in [NodeID(1), 2, 3] {
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
        }
        net.run(for: .seconds(1))
        try net.act(1) { engine, now throws(KraftError) in
            try engine.leave(3, token: 5, now: now)
        }
        net.run(for: .seconds(2))
        #expect(net.peers(of: 2).first { $0.node == 3 }?.hasLeft == true)
        #expect(net.peers(of: 3).allSatisfy { !$0.isConnected })
        net.stop(3)
        try net.start(3, peers: [1, 2])
        net.run(for: .seconds(3))
        #expect(net.peers(of: 3).allSatisfy { !$0.isConnected })
        // With an empty folder and the cluster's consent it comes back.
        net.wipe(3)
        try net.act(2) { engine, now throws(KraftError) in
            try engine.join(3, address: "node-3", token: 6, now: now)
        }
        try net.start(3)
        net.run(for: .seconds(4))
        #expect(net.peers(of: 3).filter(\.isConnected).count == 2)
    }

    @Test(
        "a node that left while it was away is told so when it comes back",
        arguments: [NodeID(1), NodeID(3)])
    func toldLate(_ away: NodeID) throws {
        let net = TestNet()
        for node in [NodeID(1), 2, 3] {
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
        }
        net.run(for: .seconds(1))
        net.stop(away)
        try net.act(2) { engine, now throws(KraftError) in
            try engine.leave(away, token: 5, now: now)
        }
        net.run(for: .seconds(1))
        // Those that know come from the disk, too.
        for node in [NodeID(1), 2, 3] where node != away {
            net.stop(node)
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
        }
        try net.start(away, peers: [1, 2, 3].filter { $0 != away })
        net.run(for: .seconds(25))
        var hasLeft = false
        try net.act(away) { engine, _ throws(KraftError) in hasLeft = engine.hasLeft }
        #expect(hasLeft)
        #expect(net.peers(of: away).allSatisfy { !$0.isConnected })
    }

    @Test("a node with an empty folder under an old id is refused by all who knew it")
    func wiped() throws {
        let net = TestNet()
        for node in [NodeID(1), 2, 3] {
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
        }
        net.run(for: .seconds(1))
        net.wipe(3)
        try net.start(3, peers: [1, 2])
        net.run(for: .seconds(3))
        #expect(net.peers(of: 3).allSatisfy { !$0.isConnected })
        // They know it still after a restart of their own.
        net.stop(1)
        try net.start(1, peers: [2, 3])
        net.run(for: .seconds(3))
        #expect(net.peers(of: 1).first { $0.node == 3 }?.isConnected == false)
        #expect(net.peers(of: 1).first { $0.node == 2 }?.isConnected == true)
    }

    @Test("a node with an older copy of its folder is refused")
    func olderCopy() throws {
        let net = TestNet()
        for node in [NodeID(1), 2] {
            try net.start(node, peers: [3 - node.rawValue].map { NodeID($0) })
        }
        net.run(for: .seconds(1))
        let copy = net.folder(of: 2)
        net.stop(2)
        try net.start(2, peers: [1])
        net.run(for: .seconds(1))
        #expect(net.peers(of: 1).contains { $0.isConnected })
        net.stop(2)
        net.setFolder(of: 2, copy)
        try net.start(2, peers: [1])
        net.run(for: .seconds(3))
        #expect(!net.peers(of: 1).contains { $0.isConnected })
    }

    @Test("a used id isn't given to another node")
    func taken() throws {
        let net = TestNet()
        for node in [NodeID(1), 2] {
            try net.start(node, peers: [3 - node.rawValue].map { NodeID($0) })
        }
        net.run(for: .seconds(1))
        var code: KraftError.Code?
        do {
            try net.act(1) { engine, now throws(KraftError) in
                try engine.join(2, address: "elsewhere", token: 9, now: now)
            }
        } catch { code = error.code }
        #expect(code == .conflict)
        try net.act(1) { engine, now throws(KraftError) in
            try engine.join(2, address: "node-2", token: 10, now: now)
        }
        net.run(for: .milliseconds(100))
        #expect(net.completed.contains(10))
    }

    @Test("an older copy is refused after any number of restarts")
    func olderCopyRestarted() throws {
        let net = TestNet()
        for node in [NodeID(1), 2] { try net.start(node, peers: [NodeID(3 - node.rawValue)]) }
        net.run(for: .seconds(1))
        let copy = net.folder(of: 2)
        for _ in 0..<3 {
            net.stop(2)
            try net.start(2, peers: [1])
            net.run(for: .seconds(1))
        }
        net.stop(2)
        net.setFolder(of: 2, copy)
        for _ in 0..<6 {
            try net.start(2, peers: [1])
            net.run(for: .seconds(2))
            #expect(!net.peers(of: 1).contains { $0.isConnected })
            net.stop(2)
        }
    }

    @Test("an older copy is refused also when it is the one that dials")
    func olderCopyDials() throws {
        let net = TestNet()
        for node in [NodeID(1), 2] { try net.start(node, peers: [NodeID(3 - node.rawValue)]) }
        net.run(for: .seconds(1))
        let copy = net.folder(of: 1)
        for _ in 0..<2 {
            net.stop(1)
            try net.start(1, peers: [2])
            net.run(for: .seconds(1))
        }
        net.stop(1)
        net.setFolder(of: 1, copy)
        for _ in 0..<6 {
            try net.start(1, peers: [2])
            net.run(for: .seconds(2))
            #expect(!net.peers(of: 1).contains { $0.isConnected })
            net.stop(1)
        }
    }

    @Test("a stranger that calls itself node 0 is not let in, nor told of")
    func nodeZero() throws {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        net.run(for: .seconds(1))
        var hello = Hello(clusterID: "net", node: 0, expected: 0, boot: 9)
        hello.address = "nowhere"
        net.speak(to: 1, .join, hello.encoded())
        net.run(for: .seconds(2))
        #expect(net.peers(of: 1).map(\.node) == [2])
        #expect(net.peers(of: 1).allSatisfy { $0.isConnected })
    }

    private func twoFoundersAndAJoiner() throws -> TestNet {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        try net.start(3, seeds: ["node-1"])
        net.run(for: .seconds(1))
        return net
    }

    @Test("a replayed request to join doesn't bring back a node that has left")
    func oldJoin() throws {
        let net = try twoFoundersAndAJoiner()
        func members() -> [NodeID] { net.peers(of: 1).filter { !$0.hasLeft }.map(\.node) }
        #expect(members() == [2, 3])
        net.stop(3)
        try net.act(1) { engine, now throws(KraftError) in
            try engine.leave(3, token: 5, now: now)
        }
        net.run(for: .seconds(1))
        #expect(members() == [2])
        var hello = Hello(clusterID: "net", node: 3, expected: 0, boot: 3)
        hello.address = "node-3"
        net.speak(to: 1, .join, hello.encoded())
        net.run(for: .seconds(2))
        #expect(members() == [2])
    }

    @Test func `a node that has left can't join again on its old folder`() throws {
        let net = try twoFoundersAndAJoiner()
        func members() -> [NodeID] { net.peers(of: 1).filter { !$0.hasLeft }.map(\.node) }
        try net.act(1) { engine, now throws(KraftError) in
            try engine.leave(3, token: 5, now: now)
        }
        net.run(for: .seconds(1))
        net.stop(3)
        try net.start(4, seeds: ["node-1"])
        net.run(for: .seconds(1))
        // Node 4 has never met the folder.
        try net.start(3, seeds: ["node-4"])
        net.run(for: .seconds(30))
        #expect(members() == [2, 4])
        net.wipe(3)
        try net.start(3, seeds: ["node-1"])
        net.run(for: .seconds(5))
        #expect(members() == [2, 3, 4])
    }

    @Test("a node that left and is added again reconnects, whichever id is lower")
    func lowestComesBack() throws {
        let net = TestNet()
        for node in [NodeID(1), 2, 3] {
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
        }
        net.run(for: .seconds(1))
        try net.act(2) { engine, now throws(KraftError) in
            try engine.leave(1, token: 5, now: now)
        }
        net.run(for: .seconds(3))
        #expect(net.peers(of: 1).allSatisfy { !$0.isConnected })
        try net.act(2) { engine, now throws(KraftError) in
            try engine.join(1, address: "node-1", token: 6, now: now)
        }
        net.run(for: .seconds(40))
        #expect(net.peers(of: 1).filter(\.isConnected).count == 2)
    }

    @Test("a node that was announced, but never came, isn't taken for another one")
    func announced() throws {
        let net = TestNet()
        try net.start(1)
        net.run(for: .milliseconds(100))
        try net.act(1) { engine, now throws(KraftError) in
            try engine.join(2, address: "node-2", token: 3, now: now)
            try engine.join(2, address: "node-2", token: 4, now: now)
        }
        #expect(throws: KraftError.self) {
            try net.act(1) { engine, now throws(KraftError) in
                try engine.join(2, address: "elsewhere", token: 5, now: now)
            }
        }
        // It is a member itself; nothing has to be written for that.
        try net.act(1) { engine, now throws(KraftError) in
            try engine.join(1, address: "node-1", token: 6, now: now)
        }
        net.run(for: .milliseconds(100))
        #expect(net.completed.isSuperset(of: [3, 4, 6]))
    }

    @Test("a node's information reaches its peers at once, and later ones when they connect")
    func info() throws {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        net.run(for: .seconds(1))
        func told(_ node: NodeID, of peer: NodeID) -> String? {
            net.peers(of: node).first { $0.node == peer }?.info
        }
        #expect(told(2, of: 1) == "")
        try net.act(1) { engine, now throws(KraftError) in try engine.setInfo("http=a:1") }
        net.run(for: .milliseconds(5))
        #expect(told(2, of: 1) == "http=a:1")
        net.stop(2)
        try net.start(2, peers: [1])
        net.run(for: .seconds(1))
        #expect(told(2, of: 1) == "http=a:1")
        #expect(throws: KraftError.self) {
            try net.act(1) { engine, now throws(KraftError) in
                try engine.setInfo(String(repeating: "x", count: 257))
            }
        }
    }
}

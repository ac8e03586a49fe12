import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Nodes that come back without their data, at another address, or twice.
@Suite("Nodes that come back as others")
struct ReturningNodeTests {
    private let group = GroupName("g")!

    private func start(_ net: TestNet, _ nodes: [NodeID]) throws {
        for node in nodes { try net.start(node, peers: nodes.filter { $0 != node }) }
    }

    /// As a program does each time that it starts.
    private func open(_ net: TestNet, on nodes: [NodeID], voters: [NodeID]) throws {
        for node in nodes {
            try net.act(node) { engine, now throws(KraftError) in
                _ = try engine.openGroup(group, voters: voters, token: 100, now: now)
            }
        }
    }

    private func leader(_ net: TestNet, _ nodes: [NodeID]) -> NodeID? {
        nodes.first { net.summary(group, on: $0)?.role == .leader }
    }

    private func write(_ net: TestNet, through nodes: [NodeID]) throws {
        let first = try #require(leader(net, nodes))
        let request = net.propose([1], to: group, on: first)
        net.run(for: .seconds(1))
        #expect(net.completed.contains(request))
    }

    @Test func `a restarted node calls at once`() throws {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        try open(net, on: [1, 2], voters: [1, 2])
        net.run(for: .seconds(5))
        net.stop(2)
        net.run(for: .seconds(10))
        try net.start(2, peers: [1])
        try net.act(2) { engine, now in engine.callPeers(now: now) }
        net.run(for: .milliseconds(20))
        #expect(net.connected(to: 2) == [1])
    }

    private func mayHaveForgotten(_ net: TestNet, _ node: NodeID) throws -> Bool {
        var answer = false
        try net.act(node) { engine, _ throws(KraftError) in answer = engine.mayHaveForgotten }
        return answer
    }

    private func unknownPeer(_ net: TestNet, _ node: NodeID, on other: NodeID) -> UnknownPeer? {
        net.peers(of: other).first { $0.node == node }?.unknownPeer
    }

    /// Whether a node has a sound replica that isn't one of the first.
    private func isReplaced(_ net: TestNet, on node: NodeID) -> Bool {
        guard let replica = net.summary(group, on: node), let first = leader(net, [1, 2, 4, 5]),
            let whole = net.summary(group, on: first), let members = whole.configurations.last
        else { return false }
        let position = members.membership.position(of: replica.replica)
        return replica.replica.id != .initial && replica.state != .damaged
            && replica.lastIndex == whole.lastIndex
            && position.map { members.membership.voters.contains($0) } ?? false
    }

    @Test("an emptied node is let in by name, and its replicas are replaced by new ones")
    func emptied() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        try open(net, on: [1, 2, 3], voters: [1, 2, 3])
        net.run(for: .seconds(3))
        net.wipe(3)
        net.run(for: .seconds(3))
        try write(net, through: [1, 2])
        try net.start(3, peers: [1, 2])
        try open(net, on: [3], voters: [1, 2, 3])
        net.run(for: .seconds(3))
        #expect(net.connected(to: 3) == [])
        let other = try #require(unknownPeer(net, 3, on: 1))
        #expect(other.address == "node-3" && unknownPeer(net, 2, on: 1) == nil)
        try net.act(1) { engine, now throws(KraftError) in
            try engine.readmit(
                3, address: other.address, store: other.store, token: 7, now: now)
        }
        net.run(for: .seconds(20))
        #expect(net.completed.contains(7))
        #expect(net.connected(to: 3) == [1, 2])
        #expect(unknownPeer(net, 3, on: 1) == nil)
        #expect(isReplaced(net, on: 3))
        // It knows for ever that it may have forgotten something.
        net.stop(3)
        try net.start(3, peers: [1, 2])
        let isInDoubt = try mayHaveForgotten(net, 3)
        #expect(isInDoubt)
    }

    @Test("a follower that lost entries unnoticed gets them again if its group can't do without it")
    func neededAlthoughForgetful() throws {
        let net = TestNet()
        try net.start(1, peers: [2])
        try net.start(2, peers: [1])
        try open(net, on: [1, 2], voters: [1, 2])
        net.run(for: .seconds(3))
        let first = try #require(leader(net, [1, 2]))
        let other: NodeID = first == 1 ? 2 : 1
        let folder = net.folder(of: other)
        // Otherwise the leader would learn how far this log is durable, and notice the loss at once.
        try net.act(other) { engine, _ in engine.links.peers[0].toldDurable = .max }
        try write(net, through: [first])
        // It is back before the leader misses it, but without what it has acknowledged since.
        net.stop(other)
        net.setFolder(of: other, folder)
        try net.start(other, peers: [first])
        try open(net, on: [other], voters: [1, 2])
        net.run(for: .seconds(10))
        var damagesTold: UInt64 = 0
        try net.act(first) { engine, _ throws(KraftError) in
            damagesTold = engine.rare.damagesTold
        }
        #expect(damagesTold > 0)
        try write(net, through: [1, 2])
        let whole = try #require(net.summary(group, on: first))
        #expect(net.summary(group, on: other)?.lastIndex == whole.lastIndex)
    }

    @Test("an emptied node doesn't vote as the replica that it was")
    func silent() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        try open(net, on: [1, 2, 3], voters: [1, 2, 3])
        net.run(for: .seconds(3))
        // Node 2 misses what the others commit.
        net.isolate([2])
        net.run(for: .seconds(4))
        try write(net, through: [1, 3])
        let end = try #require(net.summary(group, on: 1)).lastIndex
        net.wipe(3)
        net.stop(1)
        net.isolate([])
        try net.start(3, peers: [1, 2])
        try open(net, on: [3], voters: [1, 2, 3])
        try net.act(2) { engine, now throws(KraftError) in
            try engine.leave(3, token: 5, now: now)
            try engine.join(3, address: "node-3", token: 6, now: now)
        }
        net.run(for: .seconds(20))
        #expect(net.connected(to: 3) == [2])
        #expect(leader(net, [2, 3]) == nil)
        #expect(net.summary(group, on: 3)?.state == .damaged)
        // With node 1 there is a majority that has forgotten nothing.
        try net.start(1, peers: [2, 3])
        try open(net, on: [1], voters: [1, 2, 3])
        net.run(for: .seconds(25))
        #expect(isReplaced(net, on: 3))
        let last = try #require(net.summary(group, on: 3)).lastIndex
        #expect(last > end)
    }

    @Test("an emptied node doesn't vote, even if no node that it meets remembers its folder")
    func silentWithoutReminder() throws {
        let net = TestNet()
        try net.start(1, peers: [2, 3])
        try net.start(3, peers: [1, 2])
        try open(net, on: [1, 3], voters: [1, 2, 3])
        net.run(for: .seconds(15))
        try write(net, through: [1, 3])
        net.wipe(3)
        net.stop(1)
        try net.start(2, peers: [1, 3])
        try net.start(3, peers: [1, 2])
        try open(net, on: [2, 3], voters: [1, 2, 3])
        try net.act(2) { engine, now throws(KraftError) in
            try engine.leave(3, token: 5, now: now)
            try engine.join(3, address: "node-3", token: 6, now: now)
        }
        net.run(for: .seconds(20))
        #expect(net.connected(to: 3) == [2])
        #expect(leader(net, [2, 3]) == nil)
        #expect(net.summary(group, on: 3)?.state == .damaged)
    }

    @Test("a node that was away while another one left and joined again takes its new folder")
    func away() throws {
        let net = TestNet()
        try start(net, [1, 2, 3, 4])
        try open(net, on: [1, 3, 4], voters: [1, 3, 4])
        net.run(for: .seconds(3))
        net.stop(4)
        net.wipe(3)
        try net.act(2) { engine, now throws(KraftError) in
            try engine.leave(3, token: 5, now: now)
            try engine.join(3, address: "node-3", token: 6, now: now)
        }
        try net.start(3, peers: [1, 2, 4])
        net.run(for: .seconds(5))
        #expect(net.connected(to: 3) == [1, 2])
        // Its group still counts on the old replica.
        try net.start(4, peers: [1, 2, 3])
        try open(net, on: [4], voters: [1, 3, 4])
        net.run(for: .seconds(25))
        #expect(net.connected(to: 4) == [1, 2, 3])
        #expect(isReplaced(net, on: 3))
    }

    @Test("a new group begins on nodes most of which have lost their data before")
    func begins() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        for node in [NodeID(2), 3] {
            net.wipe(node)
            try net.act(1) { engine, now throws(KraftError) in
                try engine.leave(node, token: 5, now: now)
                try engine.join(node, address: "node-\(node)", token: 6, now: now)
            }
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
            net.run(for: .seconds(5))
        }
        try open(net, on: [1, 2, 3], voters: [1, 2, 3])
        net.run(for: .seconds(10))
        try write(net, through: [1, 2, 3])
        let end = try #require(net.summary(group, on: 1)).lastIndex
        #expect(end > .zero)
        for node in [NodeID(2), 3] {
            // They still know after a restart that they may take part.
            net.stop(node)
            try net.start(node, peers: [1, 2, 3].filter { $0 != node })
            let replica = try #require(net.summary(group, on: node))
            #expect(replica.state != .damaged && replica.lastIndex == end)
        }
    }

    @Test("a group that a node creates once more gives way to the one that has followed it")
    func outdated() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        try open(net, on: [1, 2], voters: [1, 2])
        for node in [NodeID(1), 2] {
            try net.act(node) { engine, now throws(KraftError) in
                guard let slot = engine.slot(of: group) else { return }
                engine.removeGroup(slot, token: 5, now: now)
            }
        }
        try open(net, on: [1, 2], voters: [1, 2])
        try open(net, on: [3], voters: [1, 2, 3])
        net.run(for: .seconds(3))
        try add(3, net)
        let id = try #require(net.summary(group, on: 1)).id
        #expect(net.summary(group, on: 3)?.id == id)
    }

    /// Makes a node a member.
    private func add(_ node: NodeID, _ net: TestNet) throws {
        let first = try #require(leader(net, [1, 2, 4, 5]))
        try net.act(first) { engine, now throws(KraftError) in
            guard let slot = engine.slot(of: group) else { return }
            engine.changeMembers(
                slot, MembershipChange(add: [.init(node, .voter)]), token: 8,
                deadline: now + .seconds(30), now: now)
        }
        net.run(for: .seconds(15))
    }

    @Test("of two living nodes with one id, only the one that was let in last gets replicas")
    func twice() throws {
        let net = TestNet()
        let others: [NodeID] = [1, 2, 4, 5]
        try start(net, [1, 2, 3, 4, 5])
        try open(net, on: [1, 2, 5], voters: [1, 2, 5])
        net.run(for: .seconds(3))
        net.isolate([3, 5])
        let successor: NodeID = 33
        try net.start(successor, id: 3, peers: others)
        net.run(for: .seconds(3))
        #expect(net.connected(to: successor) == [])
        let other = try #require(unknownPeer(net, 3, on: 4))
        try net.act(1) { engine, now throws(KraftError) in
            try engine.readmit(
                3, address: other.address, store: other.store, token: 7, now: now)
        }
        net.run(for: .seconds(5))
        #expect(net.connected(to: successor) == [1, 2, 4])
        #expect(net.connected(to: 3) == [5])
        net.isolate([])
        net.run(for: .seconds(15))
        #expect(net.connected(to: successor) == others)
        #expect(net.connected(to: 3) == [])
        var hasLeft = false
        try net.act(3) { engine, _ throws(KraftError) in hasLeft = engine.hasLeft }
        #expect(hasLeft)
        try add(3, net)
        #expect(isReplaced(net, on: successor))
        #expect(net.summary(group, on: 3) == nil)
    }

    @Test("a node that never met another one doesn't take an empty folder for it")
    func newcomer() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        net.wipe(3)
        try net.start(4, seeds: ["node-1"])
        net.run(for: .seconds(8))
        #expect(net.connected(to: 4) == [1, 2])
        try net.start(3, peers: [1, 2, 4])
        net.run(for: .seconds(8))
        #expect(net.connected(to: 3) == [])
        #expect(unknownPeer(net, 3, on: 4) != nil)
    }

    @Test("a node comes back at another address, and is found there", arguments: [NodeID(1), 2, 3])
    func moves(_ node: NodeID) throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        net.stop(node)
        let others = [NodeID(1), 2, 3].filter { $0 != node }
        try net.start(node, peers: others, address: "elsewhere")
        net.run(for: .seconds(12))
        #expect(net.connected(to: node) == others)
        for other in others {
            #expect(net.peers(of: other).first { $0.node == node }?.address == "elsewhere")
            // They are told the old address again.
            net.stop(other)
            try net.start(other, peers: [1, 2, 3].filter { $0 != other })
        }
        net.run(for: .seconds(12))
        #expect(net.connected(to: node) == others)
    }

    @Test("nodes that move one after another find each other, though all are told old addresses")
    func moveInTurn() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        for node in [NodeID(3), 2, 1] {
            net.stop(node)
            let others = [NodeID(1), 2, 3].filter { $0 != node }
            try net.start(node, peers: others, address: "new-\(node)")
            net.run(for: .seconds(12))
            #expect(net.connected(to: node) == others)
        }
        #expect(net.connected(to: 2) == [1, 3])
    }

    @Test("a node that was away while another one moved is told where that is")
    func moveWhileAway() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        net.stop(2)
        net.stop(3)
        try net.start(3, peers: [1, 2], address: "new-3")
        net.run(for: .seconds(12))
        try net.start(2, peers: [1, 3], address: "new-2")
        net.run(for: .seconds(12))
        #expect(net.connected(to: 2) == [1, 3])
    }

    @Test("two nodes that have both moved find each other if one asks the other to let it in")
    func bothMove() throws {
        let net = TestNet()
        try start(net, [1, 2])
        net.run(for: .seconds(1))
        for node in [NodeID(1), 2] { net.stop(node) }
        try net.start(1, peers: [2], address: "new-1")
        try net.start(2, peers: [1], seeds: ["new-1"], address: "new-2")
        net.run(for: .seconds(12))
        #expect(net.connected(to: 1) == [2])
    }

    @Test("a node that has moved is found at once, even if its old address never answers")
    func silentAddress() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        net.stop(3)
        net.silentAddresses = ["node-3"]
        net.run(for: .seconds(3))
        try net.start(3, peers: [1, 2], address: "elsewhere")
        // It waits for 5 s before it says where it is.
        net.run(for: .milliseconds(5_200))
        #expect(net.connected(to: 3) == [1, 2])
        // When it is dead, its address doesn't change any more.
        net.stop(3)
        for _ in 0..<40 {
            net.run(for: .milliseconds(100))
            #expect(net.peers(of: 1).first { $0.node == 3 }?.address == "elsewhere")
        }
    }

    @Test(
        "two emptied founders don't begin a second cluster beside the third",
        arguments: [[2, 3], [1, 2], [1, 3]] as [[NodeID]])
    func emptiedFounders(_ emptied: [NodeID]) throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        try open(net, on: [1, 2, 3], voters: [1, 2, 3])
        net.run(for: .seconds(3))
        try write(net, through: [1, 2, 3])
        for node in emptied { net.wipe(node) }
        net.run(for: .seconds(3))
        for _ in 1...2 {
            for node in emptied {
                net.stop(node)
                try net.start(node, peers: [1, 2, 3].filter { $0 != node })
                try open(net, on: [node], voters: [1, 2, 3])
            }
            for _ in 0..<100 {
                net.run(for: .milliseconds(100))
                #expect(leader(net, [1, 2, 3]) == nil)
            }
        }
        // Nor do they trust themselves with other groups.
        for node in emptied {
            let isInDoubt = try mayHaveForgotten(net, node)
            #expect(isInDoubt)
        }
    }

    @Test("a copy of a folder doesn't take over the node's address")
    func copied() throws {
        let net = TestNet()
        try start(net, [1, 2, 3])
        net.run(for: .seconds(1))
        let copy = net.folder(of: 3)
        net.stop(3)
        try net.start(3, peers: [1, 2])
        net.run(for: .seconds(2))
        net.setFolder(of: 33, copy)
        try net.start(33, id: 3, peers: [1, 2])
        net.run(for: .seconds(12))
        #expect(net.connected(to: 33) == [] && net.connected(to: 3) == [1, 2])
        net.stop(3)
        try net.start(3, peers: [1, 2])
        net.run(for: .seconds(4))
        #expect(net.connected(to: 33) == [] && net.connected(to: 3) == [1, 2])
    }
}

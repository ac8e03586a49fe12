import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Clusters whose nodes were not told the same when they began.
@Suite("What a cluster was founded with")
struct FoundingTests {
    private static let three = Founding(members: [1, 2, 3], settings: "router hash, 8 groups")

    /// Starts nodes with these first members.
    private func start(_ net: TestNet, _ nodes: [NodeID], _ founding: Founding) throws {
        for node in nodes {
            try net.start(
                node, peers: founding.members.filter { $0 != node }, founding: founding)
        }
    }

    @Test("Of nodes with a list of three and nodes with a list of five, only one side goes on")
    func twoLists() throws {
        let net = TestNet()
        try start(net, [1, 2], Founding(members: [1, 2, 3]))
        try start(net, [3, 4, 5], Founding(members: [1, 2, 3, 4, 5]))
        net.run(for: .seconds(3))
        for node in [NodeID(1), 2] {
            let conflict = try #require(net.conflict(on: node))
            #expect(conflict.isOutvoted && conflict.node == 3)
            #expect("\(conflict)".contains("nodes 1, 2, 3, 4, 5"), "names both")
            #expect(net.connected(to: node) == [node == 1 ? 2 : 1])
        }
        for node in [NodeID(3), 4, 5] {
            #expect(net.conflict(on: node)?.isOutvoted != true)
            #expect(net.connected(to: node) == [3, 4, 5].filter { $0 != node })
        }
        #expect(net.conflict(on: 3) != nil, "both sides know")
    }

    @Test("One node with another number of groups serves nothing until it begins anew and joins")
    func oddOne() throws {
        let net = TestNet()
        let odd = Founding(members: [1, 2, 3], settings: "router hash, 9 groups")
        try start(net, [1, 2], FoundingTests.three)
        try start(net, [3], odd)
        net.run(for: .seconds(3))
        #expect(net.conflict(on: 3)?.isOutvoted == true)
        #expect(
            net.conflict(on: 1)?.isOutvoted == false && net.conflict(on: 2)?.isOutvoted == false)
        try refused(net, on: 3, .divided)

        // The folder remembers, whatever it is told now.
        net.stop(3)
        try start(net, [3], FoundingTests.three)
        net.run(for: .seconds(3))
        #expect(net.conflict(on: 3)?.isOutvoted == true)

        net.wipe(3)
        try net.start(3, seeds: ["node-1"])
        net.run(for: .seconds(8))
        for node in [NodeID(1), 2, 3] {
            #expect(net.connected(to: node).count == 2 && net.conflict(on: node) == nil)
        }
        // It has learned from the others, and remembers that too.
        net.stop(3)
        try net.start(3, founding: odd)
        net.run(for: .seconds(3))
        #expect(net.connected(to: 3) == [1, 2])
    }

    /// Starts two clusters: the founders, and others who list everybody. Then the founders add the
    /// others, one by one.
    private func add(_ later: [NodeID], to founders: [NodeID], isAssumed: Bool) throws -> TestNet {
        let net = TestNet()
        try start(net, founders, Founding(members: founders))
        let all = Founding(members: founders + later)
        for node in later {
            let peers = all.members.filter { $0 != node }
            try net.start(node, peers: peers, founding: all, isAssumed: isAssumed)
        }
        for node in later {
            net.run(for: .seconds(5))
            try net.act(founders[0]) { engine, now throws(KraftError) in
                try engine.join(node, address: "node-\(node)", token: 6, now: now)
            }
        }
        net.run(for: .seconds(20))
        return net
    }

    @Test(
        "Nodes that are added later may list all nodes as their peers",
        arguments: [[4], [4, 5], [5, 4], [1, 2]] as [[NodeID]])
    func addedLater(later: [NodeID]) throws {
        let founders = Array([1, 2, 3, 4, 5].filter { !later.contains($0) }.prefix(3))
        let net = try add(later, to: founders, isAssumed: true)
        for node in founders + later {
            #expect(net.connected(to: node) == (founders + later).filter { $0 != node }.sorted())
            #expect(net.conflict(on: node) == nil)
        }
    }

    @Test("A node keeps a founding that it was told, or whose majority it has met")
    func notAddedLater() throws {
        #expect(try add([4], to: [1, 2, 3], isAssumed: false).connected(to: 4) == [])
        #expect(try add([3, 4, 5], to: [1, 2], isAssumed: true).connected(to: 3) == [4, 5])
    }

    /// Proposes to a new group of the node alone.
    private func refused(
        _ net: TestNet, on node: NodeID, _ refusal: Completion.Refusal
    ) throws {
        let name = try #require(GroupName("g"))
        var outcomes: [Completion.Outcome] = []
        try net.act(node) { engine, now throws(KraftError) in
            let slot = try engine.openGroup(name, voters: [node], token: 40, now: now)
            engine.propose(
                slot, UnsafeRawBufferPointer(start: nil, count: 0), token: 41,
                deadline: now + .seconds(1), now: now)
            engine.read(slot, token: 42, deadline: now + .seconds(1), now: now)
            outcomes = engine.effects.completions.map(\.outcome)
        }
        #expect(outcomes.count == 2)
        for outcome in outcomes {
            guard case .refused(refusal, _) = outcome else {
                Issue.record("\(outcome)")
                continue
            }
        }
    }

    // MARK: Nodes with and without data

    /// When the nodes without data make their group.
    enum Beginning: CaseIterable, Sendable {
        case atStart
        /// After they have met the node with data.
        case onInit
        /// Before the node with data is back.
        case beforehand
    }

    private func open(_ net: TestNet, on nodes: [NodeID], voters: [NodeID]) throws {
        let name = try #require(GroupName("g"))
        for node in nodes {
            try net.act(node) { engine, now throws(KraftError) in
                _ = try engine.openGroup(name, voters: voters, token: 1, now: now)
            }
        }
    }

    private func isWritten(_ net: TestNet, on node: NodeID) throws -> Bool {
        let name = try #require(GroupName("g"))
        let token = net.propose([7], to: name, on: node)
        net.run(for: .seconds(2))
        return net.completed.contains(token)
    }

    /// A cluster of one that has taken a write, and is stopped.
    private func stoppedWithData(_ owner: NodeID) throws -> TestNet {
        let net = TestNet()
        try start(net, [owner], Founding(members: [owner]))
        try open(net, on: [owner], voters: [owner])
        net.run(for: .seconds(1))
        #expect(try isWritten(net, on: owner))
        net.stop(owner)
        return net
    }

    @Test(
        "Two empty nodes don't outvote a cluster of one that has data",
        arguments: Beginning.allCases, [NodeID(1), NodeID(3)])
    func grownWithPeers(beginning: Beginning, owner: NodeID) throws {
        let net = try stoppedWithData(owner)
        let all = FoundingTests.three.members
        let empty = all.filter { $0 != owner }
        try start(net, empty, FoundingTests.three)
        if beginning != .onInit { try open(net, on: empty, voters: all) }
        if beginning == .beforehand {
            net.run(for: .seconds(5))
            let name = try #require(GroupName("g"))
            #expect(empty.contains { net.summary(name, on: $0)?.role == .leader })
        }
        try start(net, [owner], FoundingTests.three)
        try open(net, on: [owner], voters: all)
        net.run(for: .seconds(8))
        if beginning == .onInit {
            for node in empty { #expect(net.conflict(on: node)?.isOutvoted == true) }
            try open(net, on: empty, voters: all)
            net.run(for: .seconds(8))
        }
        for node in empty {
            let conflict = try #require(net.conflict(on: node))
            #expect(conflict.isOutvoted && conflict.node == owner)
            #expect(conflict.description.contains("start this one with --join"))
            #expect(try !isWritten(net, on: node))
        }
        let conflict = try #require(net.conflict(on: owner))
        #expect(!conflict.isOutvoted)
        #expect(conflict.description.contains("start that one with --join"))
        #expect(try isWritten(net, on: owner))
    }

    @Test("Empty nodes yield to a node that hasn't applied its log yet")
    func notYetApplied() throws {
        let net = try stoppedWithData(1)
        try start(net, [1, 2, 3], FoundingTests.three)
        try open(net, on: [2, 3], voters: [1, 2, 3])
        net.run(for: .seconds(8))
        #expect(net.conflict(on: 1)?.isOutvoted == false)
        #expect(net.conflict(on: 2)?.isOutvoted == true && net.conflict(on: 3)?.isOutvoted == true)
    }

    @Test("An empty node that was restarted without a quorum doesn't outvote the one with data")
    func restartedWithoutQuorum() throws {
        let net = try stoppedWithData(1)
        let all = FoundingTests.three.members
        // Each election leaves an entry.
        for _ in 0..<2 {
            try start(net, [2, 3], FoundingTests.three)
            try open(net, on: [2, 3], voters: all)
            net.run(for: .seconds(5))
            net.stop(2)
            net.stop(3)
        }
        try start(net, [1, 2], FoundingTests.three)
        try open(net, on: [1, 2], voters: all)
        net.run(for: .seconds(8))
        #expect(net.conflict(on: 1)?.isOutvoted == false)
        #expect(net.conflict(on: 2)?.isOutvoted == true)
        #expect(try isWritten(net, on: 1))
    }

    @Test("A snapshot of nothing but elections isn't data, and data on another loop is")
    func emptySnapshot() throws {
        let first = try TestNode(groups: 1, limits: LostLog.limits)
        let node = try TestNode(groups: 1, memory: first.memory, limits: LostLog.limits, life: 2)
        try node.settle()
        try node.compact(0)
        let (last, alone) = (node.last(0), node.engine.dataPresence)
        #expect(last > LogIndex(1) && alone == .nothing)
        try node.withEngine { $0.setDataPresenceOfOtherLoops(.data) }
        let (whole, own) = (node.engine.dataPresence, node.engine.dataPresenceOfGroups)
        #expect(whole == .data && own == .nothing)
    }

    @Test("If both sides have data, the majority goes on, and all are told to keep their folders")
    func bothWithData() throws {
        let net = try stoppedWithData(1)
        try start(net, [2, 3], FoundingTests.three)
        try open(net, on: [2, 3], voters: [1, 2, 3])
        net.run(for: .seconds(5))
        #expect(try isWritten(net, on: 2))
        try start(net, [1], FoundingTests.three)
        try open(net, on: [1], voters: [1])
        net.run(for: .seconds(8))
        for node in FoundingTests.three.members {
            let conflict = try #require(net.conflict(on: node))
            #expect(conflict.isOutvoted == (node == 1))
            #expect(conflict.description.hasSuffix("keep both folders"))
        }
    }

    @Test("The majority decides if the sides hold the same, or one of them doesn't say")
    func sameDataPresence() {
        let all = FoundingTests.three.members
        func isOutvoted(_ side: [NodeID], _ own: DataPresence?, by other: DataPresence?) -> Bool {
            var bootstrapMismatch = BootstrapMismatch()
            for node in all where !side.contains(node) {
                _ = bootstrapMismatch.note(node, FoundingTests.three, other)
            }
            return bootstrapMismatch.isOutvoted(
                members: all, agreeing: side, former: [], dataPresence: own)
        }
        let presences: [(DataPresence?, DataPresence?)] = [
            (.nothing, .nothing), (.data, .data), (.data, nil), (nil, .data), (.nothing, nil),
            (nil, .nothing),
        ]
        for (own, other) in presences {
            #expect(isOutvoted([1], own, by: other) && !isOutvoted([2, 3], own, by: other))
        }
        #expect(!isOutvoted([1], .data, by: .nothing) && isOutvoted([2, 3], .nothing, by: .data))
    }

    @Test("A node's hello says that it has data once one of its groups has applied a command")
    func ownHolding() throws {
        func dataPresence(_ node: TestNode) -> DataPresence? {
            node.engine.ownHello(to: 2, nonce: 0).dataPresence
        }
        let limits = LostLog.limits
        let unused = try TestNode(groups: 0, limits: limits)
        let node = try TestNode(groups: 1, limits: limits)
        #expect(dataPresence(unused) == .nothing && dataPresence(node) == .nothing)
        try node.propose(1, to: 0)
        try node.settle()
        let unopened = try TestNode(groups: 0, memory: node.memory, limits: limits, life: 2)
        let restarted = try TestNode(groups: 1, memory: node.memory, limits: limits, life: 2)
        #expect(dataPresence(node) == .data && dataPresence(restarted) == .data)
        #expect(dataPresence(unopened) == .undecided)
        // Its cluster has begun, but users' groups may all be on other nodes.
        try unused.open("kraft.directory", voters: [1])
        #expect(dataPresence(unused) == nil)
    }

    // MARK: Groups

    @Test("Two groups of one name with other first members end up serving nobody")
    func twoGroups() throws {
        let cluster = try TestNet(5, voters: { $0 <= 2 ? [1, 2, 3] : [1, 2, 3, 4, 5] })
        cluster.run(for: .seconds(10))
        for place in 0..<5 {
            _ = cluster.propose(UInt64(100 + place), on: place)
        }
        cluster.run(for: .seconds(10))
        for place in 0..<5 {
            let token = cluster.propose(UInt64(200 + place), on: place)
            cluster.run(for: .seconds(2))
            guard case .refused(.divided, _)? = cluster.nodes[place].outcomes[token] else {
                Issue.record(
                    """
                    the other half serves: node \(place + 1), \
                    \(cluster.nodes[place].outcomes[token] as Any)
                    """)
                continue
            }
        }
        #expect(cluster.nodes.contains { $0.engine.rareBranches.groupsDivided > 0 })
    }

    @Test("Another group of the name that never had a leader doesn't stop the real one")
    func idleImpostor() throws {
        let cluster = try TestNet(4, voters: { $0 <= 3 ? [1, 2, 3] : [1, 2, 3, 4] })
        #expect(cluster.run(atMost: .seconds(10)) { cluster.leader != nil })
        cluster.run(for: .seconds(5))
        for place in 0..<3 { #expect(cluster.write(UInt64(10 + place), on: place)) }
    }

    @Test("What a node says it was founded with is read back, and nothing else is")
    func coding() throws {
        var writer = ByteWriter()
        FoundingTests.three.encode(into: &writer)
        let bytes = writer.bytes
        func decoded(_ bytes: [UInt8]) -> Founding? {
            bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try? Founding(from: &reader)
            }
        }
        #expect(decoded(bytes) == FoundingTests.three)
        var unordered = bytes
        unordered.swapAt(2, 6)
        #expect(decoded(unordered) == nil)
        #expect(decoded(Array(bytes.dropLast())) == nil)
    }
}

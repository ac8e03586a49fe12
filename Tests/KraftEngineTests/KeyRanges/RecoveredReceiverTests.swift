import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite struct RecoveredReceiverTests {
    private let giver = GroupName("giver")!
    private let receiver = GroupName("receiver")!
    private let lower = KeyPart(.key, from: [], to: [9])!
    private let upper = KeyPart(.key, from: [9])!

    private func start(_ node: NodeID, _ net: TestNet) throws {
        try net.start(node, peers: [1, 2, 3, 4].filter { $0 != node })
    }

    private func open(
        _ group: GroupName, on node: NodeID, voters: [NodeID] = [], _ net: TestNet
    ) throws {
        try net.act(node) { engine, now throws(KraftError) in
            _ = try engine.openGroup(group, voters: voters, token: 1, now: now)
        }
    }

    /// Calls the engine of a node that has the group, and lets time pass.
    private func order(
        _ group: GroupName, on node: NodeID, _ net: TestNet,
        _ body: (inout Engine, GroupSlot, Instant) -> Void
    ) throws {
        try net.act(node) { engine, now throws(KraftError) in
            guard let slot = engine.slot(of: group) else { throw KraftError(.notFound, "no group") }
            body(&engine, slot, now)
        }
        net.run(for: .seconds(2))
    }

    @Test("a giver finds a receiver that was recovered on another node", arguments: [false, true])
    func found(hasMovedOn: Bool) throws {
        let net = TestNet()
        for node: NodeID in [1, 2, 3, 4] { try start(node, net) }
        try open(giver, on: 1, voters: [1], net)
        for node: NodeID in [2, 3] { try open(receiver, on: node, voters: [2, 3], net) }
        net.run(for: .seconds(2))
        for (group, node, part) in [(giver, NodeID(1), lower), (receiver, 2, upper)] {
            try order(group, on: node, net) {
                $0.own(part, $1, at: .first, token: 2, deadline: $2 + .seconds(1), now: $2)
            }
        }
        let old = try #require(net.summary(receiver, on: 2)).id
        for node: NodeID in [2, 3] { net.stop(node) }
        try order(giver, on: 1, net) {
            $0.give(
                lower, of: $1, to: old, at: .first, from: .first, token: 3,
                deadline: $2 + .seconds(1), now: $2)
        }
        #expect(net.completed.contains(3))
        net.stop(1)

        var folder = net.folder(of: 2)
        var recovery = try QuorumRecovery(
            &folder, owner: .init(node: 2, clusterID: "net"), segmentSizeBytes: 64 << 10, seed: 5)
        try recovery.leave([3], &folder)
        _ = try recovery.recover(receiver, &folder) { _, _, _ throws(KraftError) in
            throw KraftError(.storage, "there is no snapshot in this log")
        }
        net.setFolder(of: 2, folder)
        try start(2, net)
        try open(receiver, on: 2, net)
        net.run(for: .seconds(2))
        if hasMovedOn {
            try order(receiver, on: 2, net) {
                $0.changeMembers(
                    $1, .init(add: [.init(4, .voter)], remove: [2]), token: 4,
                    deadline: $2 + .seconds(1), now: $2)
            }
            try open(receiver, on: 4, net)
            net.run(for: .seconds(3))
            #expect(net.summary(receiver, on: 2) == nil)
        }

        try start(1, net)
        try open(giver, on: 1, net)
        net.run(for: .seconds(5))
        try order(giver, on: 1, net) { engine, slot, _ in
            let status = engine.status(of: slot)
            #expect(status.handsOver == nil && status.owned == KeyPart(noneOf: .key))
        }
        try order(receiver, on: hasMovedOn ? 4 : 2, net) { engine, slot, _ in
            let owned = engine.owned(slot)?.part
            #expect(owned == KeyPart(allOf: .key))
        }
    }
}

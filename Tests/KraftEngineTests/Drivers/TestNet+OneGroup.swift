import KraftRouting
import KraftTestKit
import RaftCore

@testable import KraftEngine

/// A cluster with one group on all nodes. A node is known by its position in `nodes`.
extension TestNet {
    /// The group's id in a cluster of three nodes.
    static let groupID: GroupID = {
        guard let name = GroupName("g"), let base = Membership(voters: [1, 2, 3]) else {
            return GroupID(0)
        }
        return Engine.groupID(.init(name: name, incarnation: 1, replica: .initial, base: base))
    }()

    /// Nodes 1 to `count`.
    ///
    /// - `voters`: the first members that a node is told; by default all.
    convenience init(_ count: Int, voters: ((NodeID) -> [NodeID])? = nil) throws {
        self.init()
        resetsOnClose = true
        let ids = (1...UInt32(count)).map { NodeID($0) }
        for id in ids {
            var configuration = EngineConfiguration(
                node: id, clusterID: "fuzz",
                peers: ids.filter { $0 != id }.map { .init(node: $0, address: "\($0)") })
            configuration.log = LogUnderTest.limits
            configuration.limits.commandSizeBytes = 16 << 10
            let boot = UInt64(id.rawValue)
            let node = try TestNode(configuration, boot: boot, seed: boot << 32, now: now)
            node.addMachine(try node.open("g", voters: voters?(id) ?? ids))
            add(node)
        }
        for place in nodes.indices { try turn(place) { try $0.endTurn() } }
    }

    var leader: Int? { nodes.indices.first { summary($0)?.role == .leader } }

    func summary(_ place: Int) -> Engine.GroupSummary? {
        nodes[place].slots.first.map { nodes[place].engine.summary(at: $0) }
    }

    /// Proposes on a node. Returns the token that its `outcomes` will have.
    func propose(_ id: UInt64, on place: Int) -> RequestToken {
        let token = token()
        recordingErrors {
            try turn(place) {
                try $0.propose(.init(id: id), to: $0.slots[0], token: token, timeout: .seconds(120))
            }
        }
        return token
    }

    /// Whether a command of this id takes effect, and its proposer is told so, in a second.
    func write(_ id: UInt64, on place: Int) -> Bool {
        let token = propose(id, on: place)
        _ = run(atMost: .seconds(1)) { nodes[place].outcomes[token] != nil }
        return completed.contains(token)
    }

    /// Has a node lead, if it can; says whether it does.
    func lead(_ place: Int) -> Bool {
        run(atMost: .seconds(20)) {
            guard let leader, leader != place else { return leader == place }
            recordingErrors {
                try turn(leader) { node in
                    node.engine.transfer(
                        node.slots[0], to: nodes[place].id, token: token(),
                        deadline: now + .seconds(1), now: now)
                    try node.endTurn()
                }
            }
            return false
        }
    }
}

extension TestNode {
    /// The state machine of the node's first group.
    var machine: AuditLog { machines[slots[0].rawValue] ?? AuditLog() }
}

import Foundation
import KraftRouting
import KraftSeeds
import RaftCore

@testable import KraftDirectory

extension GroupName: ExpressibleByStringLiteral {
    public init(stringLiteral value: String) { self.init(value)! }
}

extension FuzzRounds {
    init(_ count: Int) { self.init(count, environment: ProcessInfo.processInfo.environment) }
}

extension ClusterView {
    /// Groups of three on so many nodes, spread in turn.
    static func even(nodes: Int, groups: Int, datacenters: Int = 1, copies: Int = 3) -> ClusterView
    {
        let ids = (1...nodes).map { NodeID(UInt32($0)) }
        return ClusterView(
            nodes: ids.map { Node($0, datacenter: "dc\(Int($0.rawValue) % datacenters)") },
            groups: (0..<groups).map { number in
                let members = (0..<copies).map { ids[(number + $0) % nodes] }
                return Group(
                    GroupName("g\(number)")!, on: members, leader: members[0], wantedCopies: copies)
            })
    }

    /// Any cluster, in any condition.
    static func random(_ random: inout SeededRandom) -> ClusterView {
        let nodeCount = random.number(in: 1...12)
        let datacenterCount = random.number(in: 1...4)
        let nodes = (1...nodeCount).map { number in
            var node = Node(
                NodeID(UInt32(number * 3)), datacenter: "dc\(random.below(datacenterCount))",
                mode: random.chance(150)
                    ? random.pick(.maintenance, .leaving, .left) : .active,
                silence: random.chance(150) ? .seconds(random.pick(1, 299, 300, 4_000)) : nil)
            node.hasRoom = !random.chance(50)
            return node
        }
        var view = ClusterView(
            nodes: nodes,
            groups: (0..<random.below(60)).map { number in
                group(number, nodes.map(\.id), &random)
            })
        for place in view.groups.indices {
            view.electLeader(of: place)
            if place > 0, random.chance(500) {
                view.borders.append(Border(left: place - 1, right: place))
            }
        }
        return view
    }

    private static func group(
        _ number: Int, _ nodes: [NodeID], _ random: inout SeededRandom
    ) -> Group {
        // Some members are on nodes that nobody knows.
        var nodes = nodes + [NodeID(1_000)]
        random.shuffle(&nodes)
        let members = Array(nodes.prefix(random.number(in: 1...5)))
        var group = Group(
            GroupName("g\(number)")!, on: members, leader: .none,
            wantedCopies: random.number(in: 1...5))
        for place in group.replicas.indices.dropFirst() where random.chance(100) {
            group.replicas[place].kind = .learner
        }
        for place in group.replicas.indices where random.chance(100) {
            group.replicas[place].isCurrent = false
        }
        group.isBusy = random.chance(50)
        group.isPlanned = random.chance(100)
        group.isDivisible = !random.chance(100)
        group.sizeBytes = random.chance(300) ? 0 : UInt64(random.below(200 << 20))
        group.load = Load(steady: random.chance(300) ? 0 : UInt64(random.below(20_000)))
        if random.chance(200) { group.home = random.pick("dc0", "dc1", "elsewhere") }
        return group
    }

    func livingVoters(_ group: Group) -> Int {
        group.replicas.count { $0.kind != .learner && isAlive($0.node) }
    }
}

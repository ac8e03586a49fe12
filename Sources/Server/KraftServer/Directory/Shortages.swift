import Foundation
import KraftDirectory
import KraftMultiRaft

/// The groups that a node leads and that have fewer living replicas than they should.
struct Shortages: Equatable {
    struct Shortage: Equatable {
        var living: Int
        var wanted: Int
        var since: Date
    }

    private(set) var groups: [GroupName: Shortage] = [:]
    /// Whether there are enough nodes for as many replicas as all groups should have.
    private(set) var canEnd = true

    /// When the first of the present shortages was seen; nil if there are none.
    var since: Date? { groups.values.map(\.since).min() }

    mutating func look(_ status: NodeStatus, _ table: DirectoryTable, at now: Date) {
        let absent = Set(status.peers.filter { !$0.isAlive || $0.hasLeft }.map(\.node))
        let nodeCount = table.nodes.count { $0.mode != .left }
        let old = groups
        groups = [:]
        canEnd = true
        for group in status.groups where group.role == .leader {
            guard let wanted = table.group(group.name)?.copies else { continue }
            let living = group.replicas.count { replica in
                replica.kind != .learner && !absent.contains(replica.node)
                    && replica.state != "unreachable" && replica.state != "damaged"
            }
            guard living < wanted else { continue }
            if nodeCount < wanted { canEnd = false }
            groups[group.name] = Shortage(
                living: living, wanted: wanted, since: old[group.name]?.since ?? now)
        }
    }
}

import KraftRouting
import RaftCore

/// What the nodes have said about all their replicas at about one moment, arranged by group. It
/// answers whether a node can be stopped, and whether a node has made up for a lost disk.
package struct ReplicaSurvey {
    /// One node's view of a group.
    struct View {
        let node: NodeID
        let group: NodeCondition.Group
        let change: NodeCondition.Change?

        /// Each set of voters of which the group needs a majority, now or when its change ends.
        var voterSets: [[NodeID]] {
            change?.voterSets ?? [group.members.filter(\.votes).map(\.node)]
        }

        func member(_ node: NodeID) -> NodeCondition.Member? {
            group.members.first { $0.node == node }
        }

        func hasVoter(_ node: NodeID) -> Bool { voterSets.contains { $0.contains(node) } }

        func isQuorum(_ counts: (NodeID) -> Bool) -> Bool {
            voterSets.allSatisfy { 2 * $0.count(where: counts) > $0.count }
        }
    }

    /// All views of a group. There are none if only the directory knows the group.
    struct Group {
        let name: String
        var views: [View] = []

        func view(of node: NodeID) -> View? { views.first { $0.node == node } }

        var leader: View? {
            views.filter { $0.group.leader == $0.node }.max { $0.group.term < $1.group.term }
        }
    }

    /// The report of the node that has asked.
    let own: NodeCondition
    let table: DirectoryTable
    /// Ascending by name.
    let groups: [Group]
    let reports: [NodeID: NodeCondition]  // ordered: looked up only

    /// - Parameter conditions: The reports, each with all its node's groups. The first is that of
    ///   the node that has asked.
    package init(_ conditions: [NodeCondition], table: DirectoryTable) {
        (own, self.table) = (conditions[0], table)
        // ordered: looked up only
        reports = Dictionary(conditions.map { ($0.node, $0) }) { first, _ in first }
        var named: [String: Group] = [:]  // ordered: sorted below
        for record in table.groups { named[record.name.string] = Group(name: record.name.string) }
        for report in conditions {
            // ordered: looked up only
            let changes = Dictionary(grouping: report.changes ?? [], by: \.group)
            for group in report.groups {
                named[group.name, default: Group(name: group.name)].views.append(
                    View(node: report.node, group: group, change: changes[group.name]?.first))
            }
        }
        groups = named.values.sorted { $0.name < $1.name }
    }

    /// Whether the node that has asked hears fewer than half of the members, itself included.
    var isInMinority: Bool {
        let others: [NodeCondition.Peer] = own.peers.filter { !$0.hasLeft }
        return 2 * (others.count { isHeard($0.node) } + 1) < others.count + 1
    }

    /// The groups of which some replica has entries.
    package var begunGroups: [GroupName] {
        groups.filter { $0.views.contains { $0.group.last > 0 } }.compactMap { GroupName($0.name) }
    }

    /// Whether a node has answered, or is heard by a node that has.
    func isHeard(_ node: NodeID) -> Bool {
        reports[node] != nil || reports.values.contains { $0.hears(node) }
    }
}

extension NodeCondition {
    func hears(_ other: NodeID) -> Bool {
        other == node || peers.contains { $0.node == other && $0.isAlive && !$0.hasLeft }
    }
}

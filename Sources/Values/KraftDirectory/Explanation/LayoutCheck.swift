import KraftRouting
import RaftCore

/// Warns of groups that lack a witness, a datacenter or read replicas, usually for want of nodes.
/// Health applies it to a node's groups, and a `Diagnosis` to the cluster's.
package struct LayoutCheck {
    private let table: DirectoryTable
    private let hasTwoDatacenters: Bool

    package init(_ table: DirectoryTable) {
        self.table = table
        let members = table.nodes.filter { $0.mode != .left }
        hasTwoDatacenters = Set(members.map(\.datacenter)).count == 2  // ordered: only counted
    }

    /// The warnings about a group whose members aren't changing. Each text follows "the group has".
    ///
    /// - Parameter voters: Includes witnesses.
    package func warnings(about group: GroupName, voters: [NodeID], learnerCount: Int)
        -> [(code: Explanation.Code, text: String)]
    {
        guard !group.isInternal else { return [] }
        var found: [(code: Explanation.Code, text: String)] = []
        let settings: KeyspaceSettings = table.settings(of: group)
        if voters.count == 2, table.group(group)?.copies ?? 2 == 2 {
            let text: String =
                "two voters, and the loss of either stops all writes; "
                + "a third node can hold a witness or a third copy"
            found.append((.twoVoters, text))
        }
        // With more datacenters, the directory's leader raises an alert. Voters keep away from read
        // replicas on purpose.
        if hasTwoDatacenters, settings.readReplicas == nil,
            table.datacenter(withMajorityOf: voters) != nil
        {
            let text: String =
                "a majority in one datacenter; "
                + "only a third datacenter lets a group survive the loss of any"
            found.append((.twoDatacenters, text))
        }
        if learnerCount < settings.readReplicaCount {
            let text: String =
                "too few read replicas; each needs a node of its own, and the settings ask for "
            found.append((.fewReadReplicas, text + wantedReadReplicas(settings)))
        }
        return found
    }

    private func wantedReadReplicas(_ settings: KeyspaceSettings) -> String {
        settings.readReplicaRules.map { rule in
            let nodeCount: Int = table.nodes.count {
                $0.mode != .left && $0.datacenter == rule.datacenter
            }
            return rule.datacenter == "*"
                ? "\(rule.count) anywhere"
                : "\(rule.count) in the datacenter \(rule.datacenter), which has \(nodeCount) nodes"
        }.joined(separator: ", and ")
    }
}

import KraftRouting
import RaftCore

/// The records that the directory's leader adds on its own: the cluster's nodes, and the groups
/// that were founded before the directory could list them.
///
/// The directory is the Raft group with the cluster's metadata, and starts empty. In each round,
/// the `NodeAgent` on its leader calls `missing` and proposes the result. The scheduler runs only
/// once nothing is missing.
package enum DirectoryEntries {
    /// A node as the directory's leader sees it.
    public struct Node: Sendable {
        public var id: NodeID
        public var address: String
        public var http: String
        /// Nil if this leader doesn't know the node's datacenter.
        public var datacenter: String?
        public var hasLeft: Bool
        /// Whether the node has reported its groups to this leader.
        public var hasReported: Bool

        public init(
            id: NodeID, address: String, http: String, datacenter: String? = nil,
            hasLeft: Bool = false, hasReported: Bool = true
        ) {
            (self.id, self.address, self.http, self.datacenter) = (id, address, http, datacenter)
            (self.hasLeft, self.hasReported) = (hasLeft, hasReported)
        }
    }

    /// The commands that bring the directory up to date. They are safe to repeat.
    ///
    /// - Parameter copies: How many copies the cluster is founded with, if that was chosen.
    public static func missing(
        in directory: Directory, _ nodes: [Node], _ reports: Reports, _ router: Router?,
        copies: Int? = nil
    ) -> [DirectoryCommand] {
        nodes.compactMap { command(for: $0, directory.table) }
            + groups(in: directory.table, reports, router, directory.table.isRebuilt ? nil : copies)
    }

    /// The command that brings a node's record up to date; nil if the record needs no change.
    private static func command(for node: Node, _ table: DirectoryTable) -> DirectoryCommand? {
        guard let known = table.node(node.id) else {
            guard !node.hasLeft, !node.address.isEmpty else { return nil }
            return .join(
                NodeRecord(
                    node.id, address: node.address, http: node.http,
                    datacenter: node.datacenter ?? ""))
        }
        if node.hasLeft { return known.mode == .left ? nil : .setMode(node.id, .left) }
        // A node that has left may rejoin. Until it reports, this leader's view of it may be stale.
        if known.mode == .left, !node.hasReported { return nil }
        let http = node.http.isEmpty ? known.http : node.http
        let new = NodeRecord(
            node.id, address: node.address, http: http,
            datacenter: node.datacenter ?? known.datacenter)
        guard !new.address.isEmpty,
            known.mode == .left || known.address != new.address || known.http != new.http
                || known.datacenter != new.datacenter
        else { return nil }
        return .join(new)
    }

    /// The commands that list the groups that were created with the cluster, once all of these
    /// groups have been reported.
    private static func groups(
        in table: DirectoryTable, _ reports: Reports, _ router: Router?, _ chosenCopies: Int?
    ) -> [DirectoryCommand] {
        var commands: [DirectoryCommand] = []
        if let router, table.keyspace(.defaultKeyspace) == nil {
            if let chosenCopies, table.policy.copies != chosenCopies {
                var policy: PlacementPolicy = table.policy.withoutRebalanceLimits
                policy.copies = chosenCopies
                return [.setPolicy(policy)]
            }
            var descriptors: [GroupDescriptor] = []
            var copies = PlacementPolicy().copies
            for owner in router.owners {
                guard let report = reports.group(owner.group),
                    let part = report.owned ?? router.part(of: owner.group)
                else { return commands }
                copies = max(copies, report.members.count { $0.kind != .learner })
                descriptors.append(
                    GroupDescriptor(
                        owner.group, id: report.id, incarnation: report.incarnation,
                        epoch: report.epoch, part: part))
            }
            guard let placement = descriptors.first?.part?.placement else { return commands }
            commands.append(
                .createKeyspace(
                    KeyspaceRecord(.defaultKeyspace, kind: router.kind, placement: placement),
                    descriptors,
                    copies: chosenCopies ?? min(copies, copiesLimit)))
        }
        if table.group(.directory) == nil, let report = reports.group(.directory) {
            let voters = report.members.count { $0.kind != .learner }
            commands.append(
                .createGroup(
                    GroupDescriptor(
                        .directory, id: report.id, incarnation: report.incarnation,
                        epoch: report.epoch),
                    copies: min(max(PlacementPolicy().copies, voters), copiesLimit)))
        }
        return commands
    }

    private static let copiesLimit = Membership.memberLimit / 2
}

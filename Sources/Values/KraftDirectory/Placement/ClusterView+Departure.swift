import KraftRouting
import RaftCore

extension ClusterView {
    /// The groups that would suffer if a node left the cluster. It is checked when an operator asks
    /// to remove a node.
    package struct Departure: Hashable, Sendable {
        /// Groups that would be lost: no other living node has their data or could take it.
        package var last: [GroupName]
        /// Groups that would be under-replicated, because too few nodes remain.
        package var fewer: [GroupName]

        package init(last: [GroupName], fewer: [GroupName]) {
            (self.last, self.fewer) = (last, fewer)
        }
    }

    /// Why a node can't leave now.
    package enum Rejection {
        case onlyCopy(GroupName, reason: String)
        /// A living node has the group, but hasn't reported its members yet.
        case unknownMembers(GroupName)
    }

    /// Nil if no group would lose its last copy.
    package func rejection(
        to departure: Departure, of id: NodeID, _ table: DirectoryTable, _ reports: Reports
    ) -> Rejection? {
        let isDown: Bool = node(id)?.silence != nil
        // A dead node may have the only copy of a group that nobody has reported.
        let unreported: GroupRecord? = table.groups.first { group in
            isDown && group.keyspace != nil && !group.name.isInternal
                && reports.group(group.name) == nil
                && (node(id)?.hasReported != true || reports.node(id)?.holds(group.name) == true)
        }
        guard let last = departure.last.first ?? unreported?.name else { return nil }
        guard
            reports.group(last) != nil
                || nodes.allSatisfy({ !isAlive($0.id) || reports.node($0.id)?.holds(last) == false }
                )
        else { return .unknownMembers(last) }
        guard isDown else {
            return .onlyCopy(last, reason: "only node \(id) has the data of \(last)")
        }
        // A deletion would also destroy the keyspace's other groups, listed or not.
        let hasOtherData: Bool =
            table.group(last)?.keyspace.map { keyspace in
                nodes.filter { $0.id != id }.compactMap { reports.node($0.id) }.contains { node in
                    table.index.groups(of: keyspace).contains(where: node.holds)
                        || node.held.records(namedAfter: keyspace).contains { _ in true }
                }
            } ?? false
        let remedy: String =
            hasOtherData
            ? "bring it back. Other nodes have the rest of the keyspace: see docs/runbook.md#a-majority-is-lost"
            : "bring it back, or delete the keyspace by force"
        return .onlyCopy(
            last,
            reason: "node \(id) is down, and no living node has the data of \(last): \(remedy)")
    }

    /// What it would cost if a node left now.
    package func departure(of leaver: NodeID) -> Departure {
        var departure = Departure(last: [], fewer: [])
        let rest = nodes.filter { $0.id != leaver && $0.mode != .leaving && $0.mode != .left }
        for group in groups where group.replicas.contains(where: { $0.node == leaver }) {
            // `barred` lists the nodes that lack the group's state machine.
            let hasHolder = rest.contains {
                $0.mode == .active && $0.silence == nil && $0.hasRoom
                    && !group.barred.contains($0.id)
            }
            let hasCopy = group.replicas.contains { replica in
                replica.node != leaver && replica.kind == .voter && isAlive(replica.node)
            }
            // A dead node can't hand its data over.
            if !hasCopy, !hasHolder || !isAlive(leaver) {
                departure.last.append(group.name)
            } else if rest.count(where: { $0.isNew || !group.barred.contains($0.id) })
                < group.wantedCopies
            {
                departure.fewer.append(group.name)
            }
        }

        return departure
    }
}

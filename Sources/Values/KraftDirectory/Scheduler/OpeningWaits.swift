import KraftRouting
import RaftCore

/// Keeps a drain from shrinking a group whose replica another node is about to be able to take.
///
/// A node opens its keyspaces some seconds after it has joined or restarted. The wait is bounded,
/// because its program may never open them.
struct OpeningWaits: Sendable {
    private static let timeLimit: Nanoseconds = .seconds(30)

    /// When each waiting group began to wait.
    private var waitingSince: [GroupName: Instant] = [:]  // ordered: looked up only
    /// When the scheduler saw each node join, for `timeLimit`.
    private var joined: [NodeID: Instant] = [:]  // ordered: looked up only

    func isNew(_ node: NodeID) -> Bool { joined[node] != nil }

    /// Notes the nodes that have joined between two versions of the table.
    mutating func follow(_ old: DirectoryTable, to new: DirectoryTable, at now: Instant) {
        joined = joined.filter { now - $0.value < OpeningWaits.timeLimit }
        waitingSince = waitingSince.filter { new.group($0.key) != nil }
        guard old.groupCount > 0 else { return }
        for node in new.nodes where old.node(node.id) == nil { joined[node.id] = now }
    }

    /// Marks the groups that wait, so that placement leaves their replicas where they are.
    mutating func markWaiting(in view: inout ClusterView, at now: Instant) {
        for index in view.groups.indices where !view.groups[index].isBusy {
            let name: GroupName = view.groups[index].name
            let since: Instant = waitingSince.removeValue(forKey: name) ?? now
            guard view.awaitsOpening(index) else { continue }
            waitingSince[name] = since
            if now - since < OpeningWaits.timeLimit { view.groups[index].isPlanned = true }
        }
    }
}

extension ClusterView {
    /// Whether a group has a voter on a leaving node, and none of the nodes that might take it has
    /// opened the group's keyspace.
    fileprivate func awaitsOpening(_ index: Int) -> Bool {
        let group: Group = groups[index]
        guard !group.barred.isEmpty,
            group.replicas.contains(where: {
                $0.kind != .learner && node($0.node)?.mode == .leaving
            })
        else { return false }
        let candidates: [Node] = nodes.filter { node in
            isAlive(node.id) && node.mode != .leaving
                && !group.replicas.contains { $0.node == node.id }
        }
        return !candidates.isEmpty && candidates.allSatisfy { group.barred.contains($0.id) }
    }
}

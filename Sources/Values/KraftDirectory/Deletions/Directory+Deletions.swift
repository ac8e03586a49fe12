import KraftEngineTypes
import KraftRouting
import RaftCore

/// Computes the steps of a keyspace's deletion from the table and the nodes' reports.
extension Directory {
    /// The next step of a plan that deletes a keyspace. It doesn't wait for a group that has no
    /// live leader or that no live node holds.
    func delete(keyspace name: GroupName, _ reports: Reports) -> PlanStep {
        guard table.keyspace(name) != nil else {
            // A node that opens the keyspace after this plan must find it gone.
            let closing: Epoch = max(
                table.lastRemoval(in: name), table.deletion(of: name)?.began ?? Epoch(0))
            guard let leased = reports.leasedVersion, leased < closing else { return .done }
            return .wait(.cleanup, for: "all nodes to close \(name)")
        }
        if table.deletion(of: name).map(table.hasOutlived) == true {
            return .fail("another keyspace has the name \(name) now")
        }
        guard table.deletion(of: name)?.stage != .sealing else {
            let group: GroupName? = table.index.groups(of: name).first {
                !reports.hasLiveLeader($0)
            }
            let reason: String =
                group.map { "\($0) to have a leader" }
                ?? "nodes to open \(name), and its transactions to end"
            return .wait(.planned, for: reason + ", or for the deletion to be forced")
        }
        // Wait until no split or move is in progress. Nodes delete only groups that were listed,
        // and no group that another group is waiting for.
        for group in table.groups(of: name) {
            guard !group.isUnfounded else {
                let able = group.founders.compactMap(reports.node).count {
                    $0.silence == nil && $0.serves(name)
                }
                let isHeard = group.founders.allSatisfy { reports.node($0) != nil }
                if isHeard, able <= group.founders.count / 2 { continue }
                return .wait(.planned, for: "\(group.name) to have a leader")
            }
            guard let report = reports.group(group.name) else {
                let isLost = table.nodes.allSatisfy { node in
                    node.mode == .left
                        || reports.node(node.id).map { $0.silence != nil || !$0.holds(group.name) }
                            ?? false
                }
                if isLost { continue }
                return .wait(.planned, for: "news of \(group.name)")
            }
            guard reports.hasLiveLeader(group.name) else { continue }
            if report.isSplitting || report.givesTo != nil || report.id != group.id
                || report.epoch > group.epoch
            {
                return .wait(.planned, for: "the keys of \(group.name) to come to rest")
            }
        }
        return .record(.removeKeyspace(name))
    }

    /// The command that takes a keyspace out of the table. Unless its groups are sealed, it records
    /// which nodes could go on serving them.
    func removal(for deletion: Deletion, _ reports: Reports) -> DeletionCommand {
        let groups: [GroupRecord] =
            deletion.stage == .sealed ? [] : table.groups(of: deletion.keyspace)
        var quorums: [Deletion.Quorum] = []
        for quorum in groups.map({ quorum(of: $0, reports) })
        where quorum.size <= quorum.nodes.count && !quorums.contains(quorum) {
            quorums.append(quorum)
            guard quorums.count > Deletion.quorumLimit else { continue }
            // One quorum stands for two. It may keep the name for longer, but never frees it sooner.
            let (a, b) = (quorums.removeLast(), quorums.removeLast())
            let nodes: [NodeID] = a.nodes + b.nodes.filter { !a.nodes.contains($0) }
            quorums.append(.init(nodes: nodes.sorted(), size: min(a.size, b.size)))
        }
        return DeletionCommand(keyspace: deletion.keyspace, step: .remove(deletion.plan, quorums))
    }

    private func quorum(of group: GroupRecord, _ reports: Reports) -> Deletion.Quorum {
        if let report = reports.group(group.name), !report.voters.isEmpty {
            // During a change, learners may have become voters, and leaving voters may have left.
            let members: [GroupReport.Member] = report.isChanging ? report.members : report.voters
            return .init(
                nodes: members.map(\.node).sorted(),
                size: report.voters.count { !$0.isLeaving } / 2 + 1)
        }
        if group.isUnfounded {
            return .init(nodes: group.founders, size: group.founders.count / 2 + 1)
        }
        // Nobody has told the members, so any silent node may be the only voter.
        let suspects: [NodeRecord] = table.nodes.filter { node in
            node.mode != .left
                && reports.node(node.id).map { $0.silence != nil || $0.holds(group.name) } ?? true
        }
        return .init(nodes: suspects.map(\.id), size: 1)
    }

    /// The nodes that may not have deleted a removed group, and are enough to acknowledge its writes.
    /// The keyspace's name isn't used again while there are any.
    package func holdouts(of deletion: Deletion, _ reports: Reports) -> [NodeID] {
        guard !deletion.quorums.isEmpty else { return [] }
        let removal: Epoch = table.lastRemoval(in: deletion.keyspace)
        func mayServe(_ id: NodeID) -> Bool {
            guard !table.hasLeft(id) else { return false }
            guard let report = reports.node(id), !report.isPresumed,
                reports.tableVersions[id] ?? Epoch(0) >= removal
            else { return true }
            return report.held.records(namedAfter: deletion.keyspace).contains(
                where: table.wasRemoved)
        }
        var holdouts: [NodeID] = []
        for quorum in deletion.quorums {
            let nodes: [NodeID] = quorum.nodes.filter(mayServe)
            guard nodes.count >= quorum.size else { continue }
            holdouts += nodes.filter { !holdouts.contains($0) }
        }
        return holdouts.sorted()
    }

    /// Leaves out the nodes that haven't heard of a keyspace's last deletion. What they have opened is
    /// the deleted keyspace, and they may be dead.
    func informed(_ nodes: [NodeID], about keyspace: GroupName, _ reports: Reports) -> [NodeID] {
        let removal: Epoch = table.lastRemoval(in: keyspace)
        return nodes.filter { reports.tableVersions[$0] ?? removal >= removal }
    }

    /// The command for a deletion whose plan isn't running; nil while the name must stay blocked.
    func sequel(to deletion: Deletion, _ reports: Reports) -> DeletionCommand? {
        let name: GroupName = deletion.keyspace
        let release = DeletionCommand(keyspace: name, step: .release(deletion.plan))
        // No plan survives a rebuilding, but the groups may be sealed or closed already.
        if let keyspace = table.keyspace(name), !table.hasOutlived(deletion) {
            guard let census = Census(table, reports) else { return nil }
            guard !mayHaveLaterKeyspace(than: deletion, census, reports) else { return release }
            // Silent nodes may have a later keyspace, unless this one still serves.
            let serves: Bool = table.index.groups(of: name).contains(where: reports.hasLiveLeader)
            guard serves || census.silent.isEmpty else { return nil }
            return .begin(name, firstEpoch: keyspace.firstEpoch, isForced: false)
        }
        guard holdouts(of: deletion, reports).isEmpty else { return nil }
        return release
    }

    /// Whether a deletion in an old table may have ended since, and the name was used again. A replica
    /// that no program has opened can't tell its epoch, and so may be of a later keyspace.
    private func mayHaveLaterKeyspace(than deletion: Deletion, _ census: Census, _ reports: Reports)
        -> Bool
    {
        let limit: Epoch = table.epochLimit(of: deletion)
        return census.held(namedAfter: deletion.keyspace).contains { name in
            guard table.group(name) == nil, !table.wasRemoved(name) else { return false }
            return reports.group(name).map { $0.owned == nil || $0.epoch >= limit } ?? true
        }
    }
}

extension Reports {
    fileprivate func hasLiveLeader(_ name: GroupName) -> Bool {
        group(name).map { !$0.leader.isNone && node($0.leader)?.silence == nil } ?? false
    }
}

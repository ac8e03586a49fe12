import KraftRouting
import RaftCore

/// Finds the changes that groups have made in their own logs, and that the table doesn't show yet.
///
/// Groups commit splits, merges and moves without asking the directory. The scheduler calls
/// `updates` in each round, and proposes the resulting commands, which publish the changed key
/// ranges to all nodes.
extension Directory {
    /// The most reported groups with changed keys that one call considers.
    private static let updateLimit = 1_024

    /// The commands that publish the groups' changed key ranges and ids. A change of ranges is
    /// published only once all groups involved have reported it. While keys are in flight, one
    /// side's update is missing, and the table stays as it is.
    package func updates(in reports: Reports) -> [DirectoryCommand] {
        let names = NameSet(table.groups.map(\.name) + reports.groups.map(\.name))
        return updates(of: names.filter { lags(behind: $0, reports) }, in: reports)
    }

    /// Whether the table may have to catch up with a group. If not, that stays so until the group's record
    /// or report changes.
    func lags(behind name: GroupName, _ reports: Reports) -> Bool {
        let report: GroupReport? = reports.group(name)
        guard let known = table.group(name) else { return report?.owned?.isEmpty == false }
        guard let report else { return true }
        return known.id != report.id || known.epoch < report.epoch || known.isUnfounded
            || mayHaveEnded(known, report, reports)
            || !known.founders.isEmpty && report.members.allSatisfy { $0.progress == .current }
    }

    /// - Parameter names: Ascending, and all for which `lags` holds.
    func updates(of names: [GroupName], in reports: Reports) -> [DirectoryCommand] {
        let (records, reported) = (names.compactMap(table.group), names.compactMap(reports.group))
        var changes: [Change] = []
        var commands = renewals(of: reported) + foundings(of: records, in: reports)
        for report in reported {
            guard changes.count < Directory.updateLimit else { break }
            guard let owned = report.owned else { continue }
            let known = table.group(report.name)
            if let known {
                guard known.id == report.id, known.epoch < report.epoch, known.part != nil else {
                    continue
                }
            } else {
                // A group of a deleted keyspace with the same name has a lower epoch.
                guard !owned.isEmpty, !table.isRemoved(report.id),
                    let keyspace = report.keyspace.flatMap(table.keyspace),
                    report.epoch >= keyspace.firstEpoch
                else { continue }
                // The group is of a later keyspace than the record, which `corrections` replaces.
                if table.isRebuilt, report.partitionKey != keyspace.partitionKey { continue }
            }
            changes.append(Change(report: report, known: known, new: owned))
        }
        let reportedCount = changes.count
        if reportedCount > 0 { changes += losses(among: records, in: reports) }
        var isDone = [Bool](repeating: false, count: changes.count)
        for first in changes.indices where changes[first].known != nil && !isDone[first] {
            guard let set = Directory.relatedChanges(first, changes) else { continue }
            for position in set { isDone[position] = true }
            commands.append(publication(of: set.map { changes[$0] }))
            for index in set where index >= reportedCount {
                precondition(changes[index].new.isEmpty, "only a group without keys may be removed")
                commands.append(.removeGroup(changes[index].report.name, changes[index].report.id))
            }
        }
        return commands + corrections(of: names, in: reports)
    }

    /// Makes up a change for each listed group that no node holds, because such a group can't
    /// report that it has lost its keys. The change leaves the group without keys. It is published
    /// only together with the groups that have taken over all these keys.
    private func losses(among records: [GroupRecord], in reports: Reports) -> [Change] {
        records.compactMap { group -> Change? in
            guard reports.group(group.name) == nil, !group.isUnfounded, let part = group.part,
                !part.isEmpty
            else { return nil }
            for node in table.nodes where node.mode != .left {
                guard let report = reports.node(node.id), !report.isPresumed, report.silence == nil,
                    !report.holds(group.name)
                else { return nil }
            }
            let report = GroupReport(
                group.name, id: group.id, incarnation: group.incarnation, leader: .none,
                members: [], epoch: group.epoch.next)
            return Change(report: report, known: group, new: KeyPart(noneOf: part.placement))
        }
    }

    /// The commands that record the ids of recreated groups. A group without a leader is skipped,
    /// because it may be obsolete.
    private func renewals(of reported: [GroupReport]) -> [DirectoryCommand] {
        reported.compactMap { report in
            guard let known = table.group(report.name), known.id != report.id,
                known.incarnation < report.incarnation, !report.leader.isNone,
                !known.isUnfounded || report.tracksKeys(since: known.epoch)
            else { return nil }
            return .renew(report.name, report.id, incarnation: report.incarnation)
        }
    }

    /// The commands that clear a group's founders (the nodes that must create it), once all its
    /// members have caught up.
    private func foundings(of records: [GroupRecord], in reports: Reports) -> [DirectoryCommand] {
        records.compactMap { group in
            guard !group.founders.isEmpty, let report = reports.group(group.name),
                report.id == group.id, report.members.allSatisfy({ $0.progress == .current })
            else { return nil }
            return .endFounding(group.name)
        }
    }

    /// A group's keys according to its report (`new`), next to its record in the table (`known`,
    /// nil for an unlisted group).
    private struct Change {
        var report: GroupReport
        var known: GroupRecord?
        var new: KeyPart

        var keyspace: GroupName? { known?.keyspace ?? report.keyspace }
        /// What the table says that the group owns.
        var old: KeyPart { known?.part ?? KeyPart(noneOf: new.placement) }
    }

    /// The indices of the changes that must be published together with `first`: all groups that
    /// have exchanged keys with it, directly or not. Nil if one of these groups hasn't reported.
    private static func relatedChanges(_ first: Int, _ changes: [Change]) -> [Int]? {
        let placement = changes[first].new.placement
        let others = changes.indices.filter {
            changes[$0].new.placement == placement
                && changes[$0].keyspace == changes[first].keyspace
        }
        var set = [first]
        while true {
            guard let old = KeyPart.joined(set.map { changes[$0].old }, placement),
                let new = KeyPart.joined(set.map { changes[$0].new }, placement)
            else { return nil }
            if old == new { return set }
            let (lost, gained) = (old.subtracting(new), new.subtracting(old))
            let next = others.first { other in
                !set.contains(other)
                    && (!changes[other].new.isDisjoint(with: lost)
                        || !changes[other].old.isDisjoint(with: gained))
            }
            guard let next else { return nil }
            set.append(next)
        }
    }

    /// The command that publishes these changes. Borders that an operator has chosen are pinned, so
    /// that placement doesn't merge them away.
    private func publication(of changes: [Change]) -> DirectoryCommand {
        let descriptors = changes.map { change in
            GroupDescriptor(
                change.report.name, id: change.report.id, incarnation: change.report.incarnation,
                epoch: change.report.epoch, part: change.new)
        }
        return .publishKeepingPins(descriptors, isPinned: !isAutomatic(changes))
    }

    /// Whether the new borders arose without an operator choosing them. Either a plan let the group
    /// choose, or the borders lie between two slices of a merge. A merge counts even if it has
    /// ended, since its last slice may arrive after it was cancelled.
    private func isAutomatic(_ changes: [Change]) -> Bool {
        let old = changes.filter { $0.known != nil }.map(\.report.name)
        let new = changes.filter { $0.known == nil }.map(\.report.name)
        let last = plans.filter { plan in
            switch plan.goal {
            case .split(_, _, let child): new.contains(child)
            case .create(let name, _, _, _): plan.isRunning && (old + new).contains(name)
            case .merge(let giver, let receiver), .move(_, let giver, let receiver):
                old.contains(giver) && old.contains(receiver)
            default: false
            }
        }.last
        guard let goal = last?.goal else { return false }
        return switch goal {
        case .split(_, let position, _): position == nil
        case .merge: true
        // Operators request a merge as a move of all keys. If the source group is pinned, the rest
        // of it stays pinned.
        case .move(_, let giver, _):
            goal.kind == .merge && !(table.group(giver)?.isPinned ?? true)
        default: false
        }
    }
}

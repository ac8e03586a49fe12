import KraftDirectory
import Synchronization

/// Finds the groups that placement would split, but whose data leaves no border. Their leader
/// reports them as indivisible, so that they don't use up placement's few concurrent splits. It also
/// raises an alert for those that are too large.
///
/// A check samples the keys and may wait for a worker, so it runs beside the node agent's rounds.
final class BorderWatch: Sendable {
    private static let checkInterval: Nanoseconds = .seconds(10)
    /// Longer than the pause between two rounds, each of which renews or withdraws the alert.
    private static let alertLifetime: Duration = .seconds(120)

    private struct Entry {
        let part: KeyPart
        /// `never` during a check.
        var nextCheck: Instant = .zero
        var hasBorder: Bool = true
        /// What to raise if the group is too large.
        var alert: GroupAlert?
    }

    private let entries: Mutex<[GroupName: Entry]> = Mutex([:])

    /// Starts the checks that are due, and returns the groups that are known to have no border.
    func review(_ candidates: [NodeAgent.SplitCandidate], on kraft: any ClusterHost) -> [GroupName]
    {
        let now: Instant = kraft.agent.now
        let (before, after) = entries.withLock { entries in
            let before: [GroupName: Entry] = entries
            entries = [:]
            for group in candidates {
                var entry = Entry(part: group.part)
                if let known = before[group.name], known.part == group.part { entry = known }
                if entry.nextCheck <= now {
                    entry.nextCheck = .never
                    Environment.spawn { await self.check(group, on: kraft) }
                }
                entries[group.name] = entry
            }
            return (before, entries)
        }
        var ended: Set<GroupName> = Set(before.keys)
        for group in candidates where group.isTooLarge {
            guard let alert = after[group.name]?.alert else { continue }
            kraft.control.alerts.raise(alert, for: BorderWatch.alertLifetime, on: kraft)
            ended.remove(group.name)
        }
        for name in ended { kraft.control.alerts.withdraw(.largePartition, of: name) }
        return candidates.map(\.name).filter { after[$0]?.hasBorder == false }
    }

    private func check(_ group: NodeAgent.SplitCandidate, on kraft: any ClusterHost) async {
        let found: (hasBorder: Bool, partition: KeyPartition?)? = try? await kraft.adapter(
            of: group.name
        )
        .withMachine(of: group.name) { $0.findBorder(in: group.part) }
        entries.withLock { entries in
            guard var entry = entries[group.name], entry.part == group.part else { return }
            if let found {
                entry.hasBorder = found.hasBorder
                entry.alert = found.partition.map {
                    GroupAlert(.largePartition, of: group.name, "too much data", in: $0)
                }
            }
            entry.nextCheck = kraft.agent.now + BorderWatch.checkInterval
            entries[group.name] = entry
        }
    }
}

extension MachineBox {
    /// Whether the group can be split, and otherwise the partition that has its data, if there is one.
    fileprivate func findBorder(in part: KeyPart) -> (hasBorder: Bool, partition: KeyPartition?) {
        guard audited?.linkedKeys == nil else { return (false, nil) }
        guard traits.partitionKey.isDeclared, middle(of: part) == nil, let partition = mainPartition
        else { return (true, nil) }
        return (false, partition)
    }
}

/// The splits and changes of members that the groups of one event loop know of.
/// `KraftCluster.plans` lists them as plans, beside the plans of automatic placement.
struct GroupWork: Sendable {
    /// The splits that aren't over.
    var splits: [(parent: GroupName, child: GroupName)] = []
    /// The parents and children of splits.
    var groups: [GroupStatus] = []
    /// The changes that were begun through this node, then the current or latest change of each
    /// group.
    var changes: [ChangeStatus] = []
}

extension AdapterControl {
    /// Collects the splits and membership changes of this adapter's groups. Open admin pages ask for
    /// them every few seconds, so the status is built only for groups that have a plan.
    ///
    /// - `splits`: splits whose groups are to be included even if the split is over.
    func groupWork(splits: [(parent: GroupName, child: GroupName)]) -> GroupWork {
        host.inspect { groupWork(splits: splits, $0) }
    }

    private func groupWork(
        splits: [(parent: GroupName, child: GroupName)], _ engine: borrowing Engine
    ) -> GroupWork {
        var work = GroupWork()
        var changes = begunChanges
        for slot in engine.slots {
            // A group with an unfinished split can't change its keys, so the cheap first check
            // skips the groups that have none.
            if engine.errorBlockingRangeChange(slot, into: nil) != nil,
                let id = engine.status(of: slot).splitOff, let child = engine.slot(of: id)
            {
                work.splits.append((engine.name(of: slot), engine.name(of: child)))
            }
            let configurations = engine.summary(at: slot).configurations
            if let finished = configurations.first?.membership.finished {
                changes.append(ChangeID(group: engine.name(of: slot), position: finished.change))
            }
            if let goal = configurations.last?.membership.goal {
                changes.append(ChangeID(group: engine.name(of: slot), position: goal.change))
            }
        }
        work.groups = (splits + work.splits).flatMap { [$0.parent, $0.child] }
            .compactMap { engine.slot(of: $0) }.map { engine.status(of: $0) }
        var seen: Set<ChangeID> = []
        work.changes = changes.filter { seen.insert($0).inserted }.compactMap {
            engine.status(of: $0)
        }
        return work
    }
}

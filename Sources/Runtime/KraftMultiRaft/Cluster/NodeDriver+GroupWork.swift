/// The splits and changes of members that one driver's groups know of.
struct GroupWork: Sendable {
    /// Those that aren't over.
    var splits: [(parent: GroupName, child: GroupName)] = []
    /// The parents and children of splits.
    var groups: [GroupStatus] = []
    /// Those that were begun through this node, then the current or latest one of each group.
    var changes: [ChangeStatus] = []
}

extension NodeDriver {
    /// Open admin pages ask for this every few seconds, so it builds the status only of groups that have a plan.
    ///
    /// - `splits`: whose groups are wanted even if the split is over.
    func groupWork(splits: [(parent: GroupName, child: GroupName)]) -> GroupWork {
        var work = GroupWork()
        var changes = begunChanges
        for slot in engine.slots {
            // A split that isn't over is such an obstacle.
            if engine.obstacleToReshaping(slot, into: nil) != nil,
                let id = engine.status(of: slot).splitOff, let child = engine.slot(of: id)
            {
                work.splits.append((engine.name(of: slot), engine.name(of: child)))
            }
            let configurations = engine.glance(at: slot).configurations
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
        work.changes = changes.filter { seen.insert($0).inserted }.compactMap { status(of: $0) }
        return work
    }
}

import KraftRouting
import RaftCore

/// Keeps placement from undoing at once what an operator has done to a group.
struct PlacementDelays: Sendable {
    /// For how long placement leaves a group alone after somebody has cancelled its migration.
    private static let spareTime = Nanoseconds.seconds(600)
    /// How long a group has the wrong number of replicas before placement adds or removes any.
    private static let copiesTime = Nanoseconds.seconds(3)

    /// Groups whose replicas placement leaves where they are for a while.
    private var spared = SortedTable<SparedGroup>()
    /// For each group with too many or too few replicas, when the scheduler first saw that.
    // ordered: looked up only
    private var wrongCopies: [GroupName: Instant] = [:]

    mutating func spare(_ group: GroupName, at now: Instant) {
        spared.put(SparedGroup(name: group, until: now + PlacementDelays.spareTime))
    }

    mutating func expire(at now: Instant) {
        for group in spared where group.until <= now { spared.remove(group.name) }
    }

    func markSpared(in view: inout ClusterView) {
        for group in spared {
            guard let index = view.position(of: group.name), !view.isOnLeavingNode(index) else {
                continue
            }
            view.groups[index].isPlanned = true
        }
    }

    /// Makes placement accept a group's current number of replicas for `copiesTime`. A manual
    /// membership change, or its cancellation, reaches the directory a moment after the group.
    /// Without this delay, placement would undo the change.
    mutating func awaitCopies(in view: inout ClusterView, at now: Instant) {
        for index in view.groups.indices {
            let name = view.groups[index].name
            let since = wrongCopies.removeValue(forKey: name) ?? now
            let count = view.groups[index].copyCount
            guard !view.groups[index].isBusy, count != view.groups[index].wantedCopies,
                !view.isOnLeavingNode(index)
            else {
                continue
            }
            wrongCopies[name] = since
            guard now - since < PlacementDelays.copiesTime else { continue }
            view.groups[index].wantedCopies = count
            view.groups[index].isPlanned = true
        }
    }

    mutating func forget(_ group: GroupName) { wrongCopies[group] = nil }
}

/// A group whose replicas placement leaves where they are until a deadline.
private struct SparedGroup: Keyed {
    var name: GroupName
    var until: Instant

    var key: GroupName { name }
}

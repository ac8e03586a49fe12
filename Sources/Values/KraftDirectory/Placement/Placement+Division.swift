import KraftRouting
import RaftCore

/// The pass of `Placement` that changes the number of groups. It only proposes splits and merges.
/// The scheduler turns each proposal into a plan, because a split or merge takes several steps.
extension Placement {
    /// Splits groups that are too large or too busy, and merges neighbours that are small and
    /// quiet.
    ///
    /// The merge thresholds are a quarter of the split thresholds. The two halves of a split
    /// therefore aren't merged again, and a merged group isn't split again. The load of other
    /// groups can't cause such a cycle either: it affects the split threshold, but not the merge
    /// threshold.
    mutating func divide() {
        let share = busyLoad
        // A group that `isTaken` already has an action in this call, or can't get one.
        for (index, group) in view.groups.enumerated()
        where !groups[index].isTaken && group.isDivisible {
            let policy = group.settings.applied(to: policy)
            guard policy.isDividing else { continue }
            if group.sizeBytes > policy.splitSizeBytes {
                order(.split(group.name), because: .large(sizeBytes: group.sizeBytes), at: index)
            } else if group.load.lasting > max(share, policy.leastSplitLoad), !group.isHotSpot {
                order(
                    .split(group.name), because: .hot(requestsPerSecond: group.load.lasting),
                    at: index)
            }
        }
        for border in view.borders
        where !groups[border.left].isTaken && !groups[border.right].isTaken {
            let (left, right) = (view.groups[border.left], view.groups[border.right])
            let size =
                max(left.sizeBytes, left.peakSizeBytes) + max(right.sizeBytes, right.peakSizeBytes)
            let policy = left.settings.applied(to: policy)
            guard policy.isDividing, size < policy.splitSizeBytes / 4,
                left.load.peak + right.load.peak < policy.leastSplitLoad / 4
            else { continue }
            // The right group is the one to remove. No operator chose its start, so nobody relies
            // on its name.
            order(
                .merge(right.name, into: left.name), because: .small(sizeBytes: size),
                at: border.right, and: border.left)
            groups[border.left].isTaken = true
        }
    }

    /// The request rate above which one group is too large a share of a node's mean load.
    private var busyLoad: UInt64 {
        // A group's sustained load isn't known during its first minute.
        let total = view.groups.reduce(0) { $0 + max($1.load.lasting, $1.load.now) }
        let mean = total / UInt64(max(1, nodes.count { $0.canHold }))
        return mean * policy.splitLoadPercent / 100
    }
}

import KraftRouting
import RaftCore

extension Placement {
    /// Splits groups that are too large or too busy, and merges neighbours that are neither.
    ///
    /// Two halves have more than a quarter of the limit together, so what was split isn't merged again, and what
    /// was merged isn't split. Nor do they follow the load of other groups by turns: that changes what is
    /// too busy, but not what is quiet.
    mutating func divide() {
        let share = busyLoad
        for (place, group) in view.groups.enumerated()
        where !groups[place].isTaken && group.canBeSplit {
            let policy = group.settings.applied(to: policy)
            guard policy.isDividing else { continue }
            if group.sizeBytes > policy.splitSizeBytes {
                order(.split(group.name), because: .large(sizeBytes: group.sizeBytes), at: place)
            } else if group.load.lasting > max(share, policy.leastSplitLoad), !group.isHotSpot {
                order(
                    .split(group.name), because: .hot(requestsPerSecond: group.load.lasting),
                    at: place)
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
            // Nobody has chosen where the right one begins, so nobody knows it by name: it is the one that
            // goes.
            order(
                .merge(right.name, into: left.name), because: .small(sizeBytes: size),
                at: border.right, and: border.left)
            groups[border.left].isTaken = true
        }
    }

    /// More requests per second are too great a share of a node's load.
    private var busyLoad: UInt64 {
        // What a group surely bears isn't known during its first minute.
        let total = view.groups.reduce(0) { $0 + max($1.load.lasting, $1.load.now) }
        let mean = total / UInt64(max(1, nodes.count { $0.canHold }))
        return mean * policy.splitLoadPercent / 100
    }
}

extension ClusterView.Group {
    /// Witnesses and learners can't take part in a split.
    fileprivate var canBeSplit: Bool {
        isDivisible && replicas.allSatisfy { $0.kind == .voter }
    }
}

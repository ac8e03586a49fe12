import KraftEngineTypes
import KraftRouting
import RaftCore

/// An order whose effect can't be seen yet.
struct PendingOrder: Keyed {
    var order: Action.Order
    var since: Instant
    /// How many of `repeatTimes` have been used or have passed.
    private(set) var repeatCount: Int = 0

    /// How long after an order it is sent again, unless it is over. The last time follows the two
    /// seconds for which an earlier transfer can block this one. There are no more, because writes
    /// wait during each transfer to a node that fails to take over.
    private static let repeatTimes: [Nanoseconds] = [
        .milliseconds(500), .milliseconds(1_000), .milliseconds(2_500),
    ]

    var group: GroupName { order.group }
    var key: GroupName { group }

    /// Whether the reports show the effect, or it is time to try again.
    func isOver(_ reports: Reports, at now: Instant) -> Bool {
        guard now - since < DirectoryScheduler.retry, let report = reports.group(group) else {
            return true
        }
        return switch order {
        case .change(_, let change):
            report.isChanging || report.isJoint
                || change.add.allSatisfy { report.member($0.node) != nil }
                    && change.remove.allSatisfy { report.member($0) == nil }
        // Any other leader ends the order: the target may have led only between two reports.
        case .transfer(_, let from, _): !report.leader.isNone && report.leader != from
        case .split(_, _, let child): report.isSplitting || child.flatMap(reports.group) != nil
        // The keys go in slices. An order that ended between two slices would be given again, and
        // start the same move twice.
        case .merge: report.owned?.isEmpty ?? false
        case .move(let part, _, _), .carve(let part, _, _):
            report.owned?.isDisjoint(with: part) ?? false
        case .own(_, _, let least): report.owned != nil && report.epoch >= least
        case .remove: false
        }
    }

    /// Returns whether the order should be sent again now, and records that.
    ///
    /// Only transfers and membership changes are repeated. They show in the reports at once, and a
    /// duplicate has no effect. The other orders may work for seconds before a report shows it.
    mutating func repeatIfDue(_ reports: Reports, at now: Instant) -> Bool {
        switch order {
        case .change, .transfer: break
        case .split, .merge, .move, .carve, .own, .remove: return false
        }
        let age: Nanoseconds = now - since
        let dueCount: Int = PendingOrder.repeatTimes.count(where: { $0 <= age })
        guard dueCount > repeatCount, !isOver(reports, at: now) else { return false }
        repeatCount = dueCount
        return true
    }
}

extension MembershipChange {
    /// The nodes that gain or lose a replica.
    var nodes: [NodeID] { add.map(\.node) + remove }
}

extension ClusterView {
    /// A group's index in `groups`; nil if it isn't listed. The groups must be sorted by name, as
    /// they are in a view that was built from the directory.
    func position(of group: GroupName) -> Int? {
        let index: Int = countOfLeading(groups.count) { groups[$0].name < group }
        return index < groups.count && groups[index].name == group ? index : nil
    }

    /// Whether the group has a replica on a node that is leaving. Such a move is never delayed.
    func isOnLeavingNode(_ index: Int) -> Bool {
        groups[index].replicas.contains { node($0.node)?.mode == .leaving }
    }

    /// Updates the view for an order in flight, whose effect the reports don't show yet.
    mutating func expect(_ order: Action.Order) {
        guard let index = position(of: order.group) else { return }
        switch order {
        case .change(_, let change):
            groups[index].isBusy = true
            for id in change.nodes {
                let node = nodes.partition(before: id)
                if node < nodes.count, nodes[node].id == id {
                    nodes[node].workload.add(isSmall: groups[index].isSmall)
                }
            }
            groups[index].replicas.removeAll { change.nodes.contains($0.node) }
            groups[index].replicas += change.add.map { Replica($0.node, $0.kind, isCurrent: false) }
        case .transfer(_, _, let to):
            groups[index].isBusy = true
            groups[index].leader = to
        // The group may refuse these orders again and again, so repairs don't wait for them.
        case .split, .merge, .move, .own, .carve: groups[index].isPlanned = true
        case .remove: groups[index].isBusy = true
        }
    }
}

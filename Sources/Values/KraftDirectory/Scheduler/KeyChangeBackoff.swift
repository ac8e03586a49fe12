import KraftRouting
import RaftCore

/// Slows down the splits, merges and moves of a group that get nowhere, and names them for health. Each
/// attempt at a merge makes keys unavailable for a moment.
struct KeyChangeBackoff: Sendable {
    /// Attempts are made at the usual pace for this long.
    private static let graceTime: Nanoseconds = .seconds(60)
    private static let pauseLimit: Nanoseconds = .seconds(900)
    /// The most alerts.
    private static let alertLimit: Int = 20

    /// The attempts since a group's keys have last changed.
    private struct Attempts: Keyed {
        var key: GroupName
        var owned: KeyPart?
        var plan: Plan
        var first: Instant
        var last: Instant

        var isFailing: Bool { last - first >= KeyChangeBackoff.graceTime }

        /// Each pause is half as long as all attempts so far have taken.
        var next: Instant {
            let pause = Nanoseconds((last - first).rawValue / 2)
            return isFailing ? last + min(pause, KeyChangeBackoff.pauseLimit) : last
        }
    }

    private var groups = SortedTable<Attempts>()

    /// Whether placement must not begin a plan for the group yet.
    func isWaiting(_ group: GroupName, at now: Instant) -> Bool {
        groups[group].map { now < $0.next } ?? false
    }

    /// Whether a plan's order may be given now, which then counts as an attempt. The first order of each
    /// plan may, because an operator may have removed the cause.
    mutating func admit(_ order: Action.Order, of plan: Plan, _ reports: Reports, at now: Instant)
        -> Bool
    {
        switch order {
        case .split, .carve, .merge, .move: break
        case .change, .transfer, .own, .remove: return true
        }
        let owned: KeyPart? = reports.group(order.group)?.owned
        var attempts = Attempts(key: order.group, owned: owned, plan: plan, first: now, last: now)
        if let known = groups[order.group], known.owned == owned {
            guard known.plan.id != plan.id || now >= known.next else { return false }
            attempts.first = known.first
        }
        groups.put(attempts)
        return true
    }

    /// Forgets the groups whose plans have succeeded or were cancelled, or that nobody tries any more.
    mutating func expire(_ directory: Directory, at now: Instant) {
        for attempts in groups {
            let isOver: Bool =
                switch directory.plan(attempts.plan.id)?.outcome {
                case .done, .cancelled: true
                case .failed, nil:
                    directory.plan(attempts.plan.id)?.isRunning != true
                        && now >= attempts.next + KeyChangeBackoff.graceTime
                }
            if isOver { groups.remove(attempts.key) }
        }
    }

    var alerts: [GroupAlert] {
        groups.filter(\.isFailing).prefix(KeyChangeBackoff.alertLimit).map {
            GroupAlert(
                .planFailing, of: $0.key, "a plan whose attempts keep failing",
                detail: "plan \($0.plan.id): \($0.plan.goal)")
        }
    }
}

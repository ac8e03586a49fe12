import KraftRouting
import RaftCore

/// Times out the plans (long-running operations, such as splits and migrations) that make no
/// progress. The scheduler asks `expiry` for each running plan in each round. The timers are not
/// replicated, so they restart when the directory's leader changes.
struct PlanDeadlines {
    /// The timeout for a split, or the creation or deletion of a keyspace. A merge or a move of keys
    /// times out after this long without progress.
    static let keysTime = Nanoseconds.seconds(600)
    /// How long a plan that moves replicas or leaders may make no progress. It is longer than
    /// `keysTime`, because placement doesn't move a group's replicas while a plan changes its keys.
    static let replicasTime = Nanoseconds.seconds(900)
    /// How long a plan waits for nodes to join, if a group is to have more replicas than there are
    /// nodes.
    static let joinTime = Nanoseconds.seconds(60)
    /// The hard limit for any plan. Other work on the same nodes counts as a plan's progress, and
    /// could otherwise keep a stuck plan alive for ever.
    static let longestTime = Nanoseconds.seconds(24 * 3_600)

    /// The timers of one plan.
    private struct Watch {
        let began: Instant
        /// When the plan last made progress.
        var since: Instant
        /// The smallest set of keys that was still to move. Nil unless the plan is a merge or move whose
        /// source has reported.
        var left: KeyPart?
        /// When the cluster last had enough nodes for the plan.
        var possibleAt: Instant

        /// Restarts the timer after each slice of keys. Keys that were given back don't count as
        /// progress when they move again.
        mutating func note(left keys: KeyPart?, at now: Instant) {
            guard let keys, left.map({ $0 != keys && keys.isSubset(of: $0) }) ?? true else {
                return
            }
            (since, left) = (now, keys)
        }
    }

    // ordered: looked up only
    private var watches: [PlanID: Watch] = [:]
    var migrationProgress = MigrationProgress()

    /// Drops the timers of the plans that have ended, and returns the ids of these plans.
    mutating func forgetEndedPlans(of directory: Directory) -> [PlanID] {
        let ended: [PlanID] = watches.keys.filter { directory.plan($0)?.isRunning != true }.sorted()
        for id in ended { watches[id] = nil }
        return ended
    }

    /// Why a running plan has timed out; nil if it still has time. The first call starts its
    /// timers.
    mutating func expiry(
        of plan: Plan, _ table: DirectoryTable, _ reports: Reports, at now: Instant
    ) -> Expiry? {
        precondition(plan.isRunning, "plan \(plan.id) has ended, and can't time out")
        var watch = watches[plan.id] ?? Watch(began: now, since: now, possibleAt: now)
        defer { watches[plan.id] = watch }
        var limit = PlanDeadlines.keysTime
        switch plan.goal {
        case .split, .createKeyspace, .deleteKeyspace: break
        case .merge(let giver, _): watch.note(left: reports.group(giver)?.owned, at: now)
        case .move(let part, let giver, _):
            watch.note(left: reports.group(giver)?.owned?.intersection(part), at: now)
        case .migrate, .copies, .leave, .maintenance, .rebalance, .create:
            limit = PlanDeadlines.replicasTime
            watch.since = max(
                watch.since, migrationProgress.last(at: plan.goal.nodes) ?? watch.since)
        }
        if case .copies(_, let wanted) = plan.goal {
            let count = table.nodes.count { $0.mode != .left && $0.mode != .leaving }
            if count >= wanted { watch.possibleAt = now }
            if now - watch.possibleAt >= PlanDeadlines.joinTime { return .tooFewNodes(count) }
        }
        let isLate = now - watch.since >= limit || now - watch.began >= PlanDeadlines.longestTime
        return isLate ? .late : nil
    }

    /// Why a plan has timed out.
    enum Expiry {
        case late
        case tooFewNodes(Int)

        /// The outcome of a plan that is at this step.
        func outcome(at step: PlanStep) -> Plan.Outcome {
            switch self {
            case .tooFewNodes(let count):
                return .failed(
                    "the cluster has only \(count) nodes: more replicas follow when others join"
                )
            case .late:
                let reason = "it wasn't done in time, and waited for: \(step.waitsFor ?? "nothing")"
                // The directory can't decode a longer message. ASCII stays valid wherever it is
                // cut.
                let bytes = reason.utf8.map { min($0, 127) }.prefix(DirectoryLimits.messageBytes)
                return .failed(String(decoding: bytes, as: UTF8.self))
            }
        }
    }
}

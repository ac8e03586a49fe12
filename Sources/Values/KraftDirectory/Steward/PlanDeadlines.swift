import KraftRouting
import RaftCore

/// Ends the plans that get no further. A new leader of the directory counts from the beginning.
struct PlanDeadlines {
    /// A split or merge that takes longer is given up, and so are keys that don't get on for so
    /// long.
    static let keysTime = Nanoseconds.seconds(600)
    /// The same for replicas and leaders. It is longer, because placement doesn't move the replicas
    /// of groups whose keys a plan changes.
    static let replicasTime = Nanoseconds.seconds(900)
    /// How long a plan waits for nodes to join, if a group is to have more replicas than there are
    /// nodes.
    static let joinTime = Nanoseconds.seconds(60)
    /// Other work on the same nodes counts as a plan's headway, but no plan runs for longer than
    /// this.
    static let longestTime = Nanoseconds.seconds(24 * 3_600)

    private struct Watch {
        let began: Instant
        /// When the plan last got further.
        var since: Instant
        /// The fewest keys that were still to move. Nil if nobody counts them.
        var left: KeyPart?
        /// When the cluster last had enough nodes for it.
        var possibleAt: Instant
    }

    // ordered: looked up only
    private var watches: [PlanID: Watch] = [:]
    var headway = Headway()

    /// Returns whether the plan was seen running.
    mutating func forget(_ plan: PlanID) -> Bool { watches.removeValue(forKey: plan) != nil }

    /// Why a running plan must be given up; nil while it has time.
    mutating func expiry(
        of plan: Plan, _ table: DirectoryTable, _ reports: Reports, at now: Instant
    ) -> Expiry? {
        var watch = watches[plan.id] ?? Watch(began: now, since: now, possibleAt: now)
        defer { watches[plan.id] = watch }
        var limit = PlanDeadlines.keysTime
        switch plan.goal {
        case .split, .merge, .createKeyspace, .deleteKeyspace: break
        case .move(let part, let giver, _):
            // Much data takes long. Keys that were given back don't count as new ones when they go
            // again.
            if let left = reports.group(giver)?.owned?.intersection(part),
                watch.left.map({ $0 != left && left.isSubset(of: $0) }) ?? true
            {
                (watch.since, watch.left) = (now, left)
            }
        case .migrate, .copies, .leave, .maintenance, .rebalance, .create:
            limit = PlanDeadlines.replicasTime
            watch.since = max(watch.since, headway.last(at: plan.goal.nodes) ?? watch.since)
        }
        if case .copies(_, let wanted) = plan.goal {
            let count = table.nodes.count { $0.mode != .left && $0.mode != .leaving }
            if count >= wanted { watch.possibleAt = now }
            if now - watch.possibleAt >= PlanDeadlines.joinTime { return .tooFewNodes(count) }
        }
        let isLate = now - watch.since >= limit || now - watch.began >= PlanDeadlines.longestTime
        return isLate ? .late : nil
    }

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
                // The directory can't read a longer one.
                let bytes = reason.utf8.map { min($0, 127) }.prefix(DirectoryLimits.messageBytes)
                return .failed(String(decoding: bytes, as: UTF8.self))
            }
        }
    }
}

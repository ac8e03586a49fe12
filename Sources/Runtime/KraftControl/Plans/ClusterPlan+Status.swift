import KraftDirectory

extension ClusterPlan {
    /// A plan's state and progress, and what the plan waits for. A plan is a change that takes
    /// time, such as a drain or a merge.
    public struct Status: Hashable, Sendable, Codable, CustomStringConvertible {
        /// Whether a plan still runs, or how it has ended.
        public enum State: String, Sendable, Codable {
            /// The plan hasn't ended yet.
            case running
            /// The plan has reached its goal.
            case done
            /// The plan has ended without reaching its goal. `error` says why.
            case failed
            /// The plan was stopped. The steps that it had completed aren't undone.
            case cancelled
        }

        /// The id by which any node finds the plan.
        public var id: ID
        /// Such as `members`, `split`, `merge`, `move`, `migrate`, `replication` or `leave`.
        public var kind: String
        /// Nil if the plan is about the cluster.
        public var group: String?
        /// The keyspace that the plan creates or deletes.
        package var keyspace: String?
        /// What the plan is doing, in a word.
        public var step: String
        /// Whether the plan still runs, or how it has ended.
        public var state = State.running
        /// 100 if the plan is done. Nil if nobody can tell.
        public var percent: Int?
        /// How much data has arrived, and how much there is, if the plan empties a node or a group.
        public var bytesMoved: UInt64?
        /// How much data is to move in all; nil if that isn't known.
        public var bytesTotal: UInt64?
        /// What holds the plan up, in words for a person; nil if nothing is known to.
        public var waitsFor: String?
        /// Why the plan has failed.
        public var error: String?
        /// When the plan began. Nil if the node that executed the plan has restarted since, or no
        /// longer leads the directory.
        public var begunUnixMilliseconds: UInt64?
        /// When the plan ended; nil while it runs, or if that isn't known.
        public var endedUnixMilliseconds: UInt64?

        public var description: String {
            let more = (error ?? waitsFor.map { "waits for \($0)" }).map { ", \($0)" } ?? ""
            return "\(kind) \(id): \(state)" + (percent.map { ", \($0) %" } ?? "") + more
        }

        init(_ id: ID, kind: String, group: GroupName?, step: String, moved: MovedBytes? = nil) {
            (self.id, self.kind, self.group, self.step) = (id, kind, group?.string, step)
            (bytesMoved, bytesTotal) = (moved?.count, moved?.total)
        }

        func running(_ percent: Int?, waitsFor: String?) -> Status {
            var status = self
            (status.percent, status.waitsFor) = (percent, waitsFor)
            return status
        }

        func ended(_ state: State, _ error: String? = nil) -> Status {
            var status = self
            (status.state, status.percent, status.error) = (
                state, state == .done ? 100 : nil, error
            )
            return status
        }
    }
}

/// Builds a status from each source of plans: the directory (the Raft group that places replicas),
/// a split, a change of members, and a hand-over (a move of keys that one node executes).
extension ClusterPlan.Status {
    /// How many ended plans of each kind a node lists.
    static let endedLimit = 20

    init(_ plan: Plan, _ step: PlanStep) {
        self.init(
            .init(.directory(plan.id)), kind: plan.goal.kind.rawValue, group: plan.goal.subject,
            step: step.phase.rawValue, moved: step.moved)
        keyspace = plan.goal.keyspace?.string
        self =
            switch plan.outcome {
            case nil: running(step.percent, waitsFor: step.waitsFor)
            case .done: ended(.done)
            case .cancelled: ended(.cancelled)
            case .failed(let reason): ended(.failed, reason)
            }
    }

    /// The status of a running plan of the directory, while no leader reports its progress.
    init(unled plan: Plan) {
        self.init(
            .init(.directory(plan.id)), kind: plan.goal.kind.rawValue, group: plan.goal.subject,
            step: "unknown")
        keyspace = plan.goal.keyspace?.string
        waitsFor = "the directory's leader"
    }

    /// The status of a split that is already applied. What remains is for the child group to serve
    /// its keys.
    init(split parent: GroupName, into child: GroupName, isSafe: Bool, isLed: Bool) {
        self.init(
            .init(.split(parent, into: child)), kind: "split", group: parent, step: "first_state")
        let missing =
            isLed ? "a majority to have the state of \(child)" : "\(child) to have a leader"
        self = isSafe && isLed ? ended(.done) : running(50, waitsFor: missing)
    }

    /// Nil if the outcome of the change has been forgotten.
    init?(_ change: ChangeStatus, isCancelled: Bool = false) {
        self.init(
            .init(change.id), kind: "members", group: change.id.group, step: change.step.rawValue,
            moved: change.moved)
        let asBefore = "; the group is as it was before"
        switch change.state {
        case .running: self = running(change.moved?.percent, waitsFor: change.waitsFor)
        case .done: self = ended(.done)
        case .abandoned where isCancelled: self = ended(.cancelled)
        case .abandoned:
            self = ended(
                .failed,
                "the new members didn't catch up in time, or the change was cancelled, or another "
                    + "one took its place" + asBefore)
        case .lost: self = ended(.failed, "the leader was lost before the change began" + asBefore)
        case .forgotten: return nil
        }
    }

    init(_ id: ClusterPlan.ID.HandOver, _ state: KeyMove.State, isCancelled: Bool = false) {
        self.init(.init(.handOver(id)), kind: id.kind, group: id.giver, step: "handing_over")
        self =
            switch state {
            case .running(let percent, let waitsFor): running(percent, waitsFor: waitsFor)
            case .done: ended(.done)
            case .failed(let error): isCancelled ? ended(.cancelled) : ended(.failed, error.message)
            }
    }
}

extension [ClusterPlan.Status] {
    /// The running plans, and the last plans that have ended.
    var recent: Self {
        filter { $0.state == .running } + filter { $0.state != .running }.suffix(Element.endedLimit)
    }

    /// Merges the lists of several nodes, so that each plan occurs once. Running plans come first,
    /// and newer plans before older ones.
    ///
    /// The lists may disagree. A node that lags may not know yet that a plan has ended. Only one
    /// node knows how much was moved, or that a change was cancelled.
    package var merged: Self {
        var (plans, indexes) = (Self(), [ClusterPlan.ID: Int]())
        for plan in self {
            guard let index = indexes[plan.id] else {
                indexes[plan.id] = plans.count
                plans.append(plan)
                continue
            }
            let known = plans[index]
            let isNewer =
                known.state == .running && (plan.state != .running || known.bytesMoved == nil)
            if isNewer || known.state == .failed && plan.state == .cancelled { plans[index] = plan }
            plans[index].begunUnixMilliseconds =
                known.begunUnixMilliseconds ?? plan.begunUnixMilliseconds
            plans[index].endedUnixMilliseconds =
                known.endedUnixMilliseconds ?? plan.endedUnixMilliseconds
        }
        // The directory's plans have numbers that rise.
        func rank(_ plan: Element) -> (UInt64, UInt64) {
            (plan.begunUnixMilliseconds ?? 0, UInt64(plan.id.description) ?? 0)
        }
        plans = plans.map { (rank: rank($0), plan: $0) }.sorted { $0.rank > $1.rank }.map(\.plan)
        return plans.filter { $0.state == .running } + plans.filter { $0.state != .running }
    }
}

extension KraftCluster {
    /// A replica that moves to another node.
    public struct Migration: Hashable, Sendable, Codable {
        /// Nil if placement has begun the migration by itself.
        public var plan: ClusterPlan.ID?
        /// The group whose replica moves.
        public var group: String
        /// `none` if the group only gets another replica.
        public var from: NodeID
        /// The node that gets the replica.
        public var to: NodeID
        /// Such as `streaming`, `catching_up` or `committing`.
        public var phase: String
        /// How much of the phase is done; nil if that isn't known.
        public var percent: Int?
        /// How much of the replica's data has arrived.
        public var bytesMoved: UInt64
        /// How much data is to arrive in all.
        public var bytesTotal: UInt64
        /// On average; nil if that isn't known yet.
        public var bytesPerSecond: UInt64?

        /// Derives a migration from a group's report to the directory. Nil if the group is getting
        /// no new replica. `plans` are the running plans, and `office` is the state of the
        /// directory's leader.
        init?(_ report: GroupReport, _ plans: [Plan], _ office: NodeAgent.Office) {
            group = report.name.string
            (bytesMoved, bytesTotal) = (report.arrival.count, report.arrival.total)
            bytesPerSecond = office.scheduler.bytesPerSecond(to: report.name)
            for plan in plans {
                guard case .migrate(report.name, let from, let to) = plan.goal else { continue }
                let step = office.step(of: plan)
                (self.plan, self.from, self.to) = (.init(.directory(plan.id)), from, to)
                (phase, percent) = (step.phase.rawValue, step.percent)
                return
            }
            guard report.isChanging || report.isJoint,
                let new = report.newcomer
            else { return nil }
            (from, to) = (report.members.first(where: \.isLeaving)?.node ?? .none, new.node)
            let step: (phase: PlanStep.Phase, percent: Int?) =
                switch new.progress {
                case _ where report.isJoint: (.committing, nil)
                case .unknown: (.dualWrite, nil)
                case .snapshot(let percent): (.streaming, percent)
                case .behind(let percent): (.catchingUp, percent)
                case .current: (.committing, nil)
                }
            (phase, percent) = (step.phase.rawValue, step.percent)
        }
    }
}

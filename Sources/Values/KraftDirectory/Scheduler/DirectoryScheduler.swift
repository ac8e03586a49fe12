import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore

/// The cluster's scheduler. It has the role of PD's coordinator. It runs on the leader of
/// `kraft.directory` (the Raft group with the cluster's metadata), compares what the nodes report
/// with what the directory wants, and returns the actions that close the gap.
///
/// The scheduler is a plain value that reads no clock and sends nothing. Its caller passes it each
/// node's report with `take`, and each other sign of life with `hear`. About once a second, the
/// caller calls `next` with the current directory, and executes the result. Each call of `next`
/// does the following:
/// 1. It marks the nodes that haven't been heard for five seconds as silent.
/// 2. It publishes the splits, merges and moves that groups have committed in their own logs.
/// 3. It orders the first groups of a keyspace to start tracking their keys, that is, to record in
///    their logs which keys they own.
/// 4. It advances each running plan (a long-running operation, such as a split) by one step, or
///    ends the plan if it is done or has timed out. Repairs of missing replicas take priority over
///    a plan's orders.
/// 5. It asks `Placement` what else should change. Membership changes and leader transfers are
///    ordered directly. Splits and merges take several steps, so they become plans.
/// 6. It readmits members that have come back without their data.
///
/// Orders are not acknowledged. An order counts as in flight until the reports show its effect, or
/// for ten seconds at most. Meanwhile no plan gives its group another order, and placement takes
/// the order into account. If the order is still needed after the timeout, a later call gives it
/// again. Duplicate and late orders are expected: a group refuses an order that no longer fits its
/// state.
///
/// None of the scheduler's state is durable, so a failover needs no recovery. A newly elected
/// leader starts with an empty scheduler, and rebuilds the state from reports. Placement waits
/// until each node has reported or is silent. The reports also say since when nodes are silent, and
/// what the average load is. So a failover delays no repair, though it can delay a split or a merge.
public struct DirectoryScheduler: Sendable {
    /// The best known report of each node and each group.
    public private(set) var reports = Reports()
    private var liveness: NodeLiveness
    // ordered: looked up only
    private var loads: [GroupName: LoadHistory] = [:]
    /// The table that the last call of `next` saw.
    private var table = DirectoryTable()
    private var deadlines = PlanDeadlines()
    /// For each plan, the most bytes that this scheduler has seen it still have to move.
    // ordered: looked up only
    private var bytesToMove: [PlanID: UInt64] = [:]
    /// When each group's leader last changed, if this scheduler saw the change.
    // ordered: looked up only
    private var leaderSince: [GroupName: Instant] = [:]
    /// How fast the data of groups reaches their new replicas.
    // ordered: looked up only
    private var arrivals: [GroupName: Arrival] = [:]
    private var delays = PlacementDelays()
    /// The directory's last known version, and when it last changed or an order was last given.
    private var lastActivity: (version: Epoch, time: Instant)
    /// Whether nodes should report more often. True while a plan is running or many orders are in
    /// flight, unless nothing has happened for `urgentTime`.
    public private(set) var hasUrgentWork = false
    /// While this is set, placement runs at most once a tick. Quicker rounds serve plans, and would
    /// let placement chase every change of load.
    var isHurried: Bool = false
    private var lastPlacement: Instant?
    /// Counts the calls of `next`, so that the leader hints cycle through all groups.
    private var round = 0
    private var foundings = FoundingWaits()
    /// The leader hints to send to all nodes. Each call of `next` replaces them.
    public private(set) var leaders = LeaderHints()
    /// The nodes that were silent at the last call of `next`.
    private(set) var absences: [Absence] = []
    /// What placement has found in its last run.
    package private(set) var alerts: [GroupAlert] = []
    /// The orders in flight, whose effect the reports don't show yet. At most one for each group.
    private var pending = SortedTable<PendingOrder>()

    /// The actions that the caller must execute, in the order of these fields.
    public struct Actions: Hashable, Sendable {
        /// Commands to propose to the directory.
        public var commands: [DirectoryCommand] = []
        /// Orders for the groups' leaders. An order that fails is given again later.
        public var orders: [Action.Order] = []
        /// Nodes to admit as replacements for members that have lost their data.
        public var readmissions: [NodeReport.UnknownPeer] = []
        /// The reasons for these actions, for the log.
        public var reasons: [String] = []

        public init() {}
    }

    /// A node counts as silent once it hasn't been heard for this long.
    static let timeLimit = Nanoseconds.seconds(5)
    /// After this time an order without effect is given again.
    static let retry = Nanoseconds.seconds(10)
    /// Nodes return to their usual report interval after this long without progress. A plan may
    /// wait for a long time, for example for a node that is down.
    static let urgentTime = Nanoseconds.seconds(60)
    /// For how long after a change of leader every set of leader hints includes the group.
    static let recentLeaderTime = Nanoseconds.seconds(10)
    /// Placement starts no split or merge while this many are running.
    static let divisionLimit = 4
    /// With more orders than this, nodes report sooner, and only the first reasons are logged.
    static let manyOrders = 256

    public init(now: Instant) {
        liveness = NodeLiveness(began: now)
        lastActivity = (Epoch(0), now)
    }

    // MARK: Reports

    /// Records the format that the cluster uses.
    mutating func use(_ format: FormatVersion) { reports.format = format }

    /// Records that a node is alive.
    public mutating func hear(_ node: NodeID, at now: Instant) { liveness.hear(node, at: now) }

    /// Records a node's report about itself and its groups. Each group's `load.now` is its current
    /// rate of writes. The scheduler derives the other load figures from its history.
    public mutating func take(_ node: NodeReport, _ groups: [GroupReport], at now: Instant) {
        hear(node.id, at: now)
        // A node that was down may still hold a removed group whose name has been reused.
        var groups = groups
        groups.removeAll { table.isRemoved($0.id) }
        for index in groups.indices {
            let group = groups[index]
            let keyspace = node.keyspace(of: group.name)
            groups[index].keyspace = keyspace
            if group.leader == node.id {
                recordLoad(of: group, in: keyspace, ledBy: node, at: now)
                let known = reports.group(group.name)
                if let known, known.leader != node.id { leaderSince[group.name] = now }
                deadlines.migrationProgress.record(group, after: known, at: now)
                if group.isChanging || group.isJoint {
                    let count = group.arrival.count
                    arrivals[group.name, default: Arrival(count, at: now)].record(count, at: now)
                } else if !arrivals.isEmpty {
                    arrivals[group.name] = nil
                }
            }
            let history = loads[group.name] ?? LoadHistory(at: now)
            groups[index].load = history.load
            groups[index].peakSizeBytes = history.peakSizeBytes
            groups[index].isHotSpot = history.isHotSpot || history.hasHotKey
            groups[index].hasHotKey = history.hasHotKey
        }
        reports.take(node, groups)
    }

    /// A group's load is its writes, and the reads on all its replicas.
    private mutating func recordLoad(
        of group: GroupReport, in keyspace: GroupName?, ledBy leader: NodeReport, at now: Instant
    ) {
        let replicas: [ReplicaLoad] = group.members.compactMap { member in
            let node: NodeReport? = member.node == leader.id ? leader : reports.node(member.node)
            return node?.silence == nil ? node?.history.load(of: group.name) : nil
        }
        var history: LoadHistory =
            loads[group.name]
            ?? LoadHistory(
                at: now, average: leader.history.load(of: group.name)?.average ?? LoadAverage())
        history.take(
            replicas.reduce(min(group.load.now, ClusterView.Load.limit)) { $0 + $1.reads },
            sizeBytes: group.sizeBytes, epoch: group.epoch, at: now,
            quietTime: table.policy(of: keyspace).mergeAfter)
        history.takeKeys(of: replicas)
        loads[group.name] = history
    }

    // MARK: Progress

    /// A plan's progress. Data that the plan moved before this scheduler started isn't counted.
    public func step(of plan: Plan, in directory: Directory) -> PlanStep {
        var step = directory.nextAction(for: plan, reports)
        guard let total = bytesToMove[plan.id], total > 0,
            let left = directory.bytesLeft(for: plan, reports)
        else { return step }
        let moved = MovedBytes(total - min(left, total), of: total)
        step.moved = moved
        if step.phase == .streaming, step.percent == nil { step.percent = moved.percent }
        return step
    }

    /// The average rate at which a group's new replica has received data, since this scheduler
    /// first saw the migration. Nil if the rate isn't known yet.
    public func bytesPerSecond(to group: GroupName) -> UInt64? { arrivals[group]?.bytesPerSecond }

    // MARK: Deciding

    /// Keeps placement from moving a group's replicas for ten minutes. Lost replicas are still
    /// replaced, and replicas still move off nodes that are leaving.
    public mutating func spare(_ group: GroupName, at now: Instant) { delays.spare(group, at: now) }

    /// The commands that cancel a plan. Cancelling undoes nothing. If the plan was changing a
    /// group's number of replicas, the group's current number becomes the wanted number.
    public func cancellation(of id: PlanID, in directory: Directory) -> [DirectoryCommand] {
        let end = DirectoryCommand.end(id, .cancelled)
        guard let plan = directory.plan(id), plan.isRunning, let name = plan.goal.replicatedGroup,
            let count = directory.table.copyCount(of: name, reports),
            count != directory.table.group(name)?.copies
        else { return [end] }
        return [end, .begin(.copies(name, count))]
    }

    /// Runs one round of scheduling. Call it about once a second, and when a plan has begun.
    ///
    /// - Parameters:
    ///   - directory: The current state of the directory.
    ///   - now: The current time.
    ///   - keepsPins: False while some nodes may not know `DirectoryCommand.publishKeepingPins`.
    /// - Returns: The actions to execute.
    public mutating func next(
        _ directory: Directory, at now: Instant, keepsPins: Bool = true
    ) -> Actions {
        table = directory.table
        absences = []
        for node in directory.table.nodes where node.mode != .left {
            let silence: Nanoseconds = liveness.silence(of: node.id, table, reports, at: now)
            let isSilent: Bool = silence >= DirectoryScheduler.timeLimit
            reports.set(silence: isSilent ? silence : nil, of: node.id)
            if isSilent {
                absences.append(Absence(node: node.id, silence: silence, isWitnessed: false))
            }
        }
        for group in reports.groups where directory.table.isRemoved(group.id) {
            reports.forget(group.name)
            loads[group.name] = nil
            leaderSince[group.name] = nil
            arrivals[group.name] = nil
            deadlines.migrationProgress.forget(group.name)
        }
        round += 1
        leaders = LeaderHints(reports, round: round) { [leaderSince] group in
            leaderSince[group].map { now - $0 < DirectoryScheduler.recentLeaderTime } ?? false
        }
        for plan in directory.plans where !plan.isRunning {
            let wasRunning = deadlines.forget(plan.id)
            if wasRunning, plan.outcome == .cancelled { postponeMerge(plan.goal, at: now) }
        }
        bytesToMove = bytesToMove.filter { directory.plan($0.key) != nil }
        foundings.forgetEndedPlans(of: directory)
        for order in pending where order.isOver(reports, at: now) { pending.remove(order.group) }
        delays.expire(at: now)
        var decided = Actions()
        decided.commands = directory.updates(in: reports, keepsPins: keepsPins)
        if let change = table.tokenCopiesChange { decided.commands.append(change) }
        orderKeyTracking(at: now, &decided)
        advancePlans(directory, at: now, &decided)
        if !isHurried || lastPlacement.map({ now - $0 >= NodeAgent.tick }) ?? true {
            lastPlacement = now
            runPlacement(directory, at: now, &decided)
        }
        liveness.readmit(directory, reports, at: now, &decided)
        if !decided.orders.isEmpty || directory.table.version != lastActivity.version {
            lastActivity = (directory.table.version, now)
        }
        hasUrgentWork =
            now - lastActivity.time < DirectoryScheduler.urgentTime
            && (pending.count > DirectoryScheduler.manyOrders
                || directory.plans.contains { $0.isRunning })
        if decided.reasons.count > DirectoryScheduler.manyOrders {
            decided.reasons =
                decided.reasons.prefix(16) + ["and \(decided.reasons.count - 16) more"]
        }
        return decided
    }

    /// Orders the first groups of a keyspace to start tracking their keys, at the table's epoch.
    private mutating func orderKeyTracking(at now: Instant, _ decided: inout Actions) {
        for group in table.groups where group.isUnfounded && pending[group.name] == nil {
            guard let part = group.part, let report = reports.group(group.name),
                report.owned == nil, !report.leader.isNone
            else { continue }
            let order = Action.Order.own(group.name, part, atLeast: group.epoch)
            give(order, because: "\(order), because it is new", at: now, &decided)
        }
    }

    /// Adds the next step of each running plan, and ends the plans that are done or timed out.
    private mutating func advancePlans(
        _ directory: Directory, at now: Instant, _ decided: inout Actions
    ) {
        var wanted: [(order: Action.Order, plan: Plan)] = []
        // With the keyspaces that this round founds, so that the next one begins on other nodes.
        var foreseen: Directory = directory
        for plan in directory.plans where plan.isRunning {
            if case .split(let parent, _, let new) = plan.goal, let history = loads[parent] {
                loads[new]?.inherit(from: history)
            }
            if let left = directory.bytesLeft(for: plan, reports) {
                bytesToMove[plan.id] = max(bytesToMove[plan.id] ?? 0, left)
            }
            var step = foreseen.nextAction(for: plan, reports)
            if case .createKeyspace(let new) = plan.goal, new.name == .tokens {
                step = directory.create(new, reports, isUrgent: foundings.areTokensOverdue(at: now))
            }
            let expiry = deadlines.expiry(of: plan, directory.table, reports, at: now)
            switch (step.next, expiry) {
            case (.end(let outcome), _): decided.commands.append(.end(plan.id, outcome))
            case (.order(.remove(let group, let id)), _):
                decided.commands.append(.removeGroup(group, id))
            case (_, let expiry?):
                decided.commands.append(
                    removal(endingLate: plan, directory.table)
                        ?? .end(plan.id, expiry.outcome(at: step)))
            case (.order(let order), nil):
                if pending[order.group] == nil { wanted.append((order, plan)) }
            case (.record(.removeKeyspace(let name)), nil)
            where pending.contains(where: { table.group($0.group)?.keyspace == name }):
                // A split in flight would leave a group behind.
                break
            case (.record(.foundKeyspace(let new, let founders)), nil):
                guard
                    founders.isEmpty
                        || !foundings.awaitsReports(
                            for: plan.id, founding: new.name, table, reports, at: now)
                else { break }
                decided.commands.append(.foundKeyspace(new, founders: founders))
                _ = foreseen.apply(.foundKeyspace(new, founders: founders))
            case (.record(let command), nil): decided.commands.append(command)
            case (.wait, nil): break
            }
        }
        guard !wanted.isEmpty else { return }
        // Repairs go first. A plan that is refused again and again would keep its group busy.
        for action in actions(directory, at: now) where action.reason.isRepair {
            give(action.order, because: action.description, at: now, &decided)
        }
        let limit = directory.table.policy.inForce.migrationsAtOnce
        for (order, plan) in wanted {
            guard pending[order.group] == nil, hasMigrationBudget(for: order, limit) else {
                continue
            }
            give(order, because: "\(order), for plan \(plan.id): \(plan.goal)", at: now, &decided)
        }
    }

    /// Adds an order to the result, and records it as in flight.
    private mutating func give(
        _ order: Action.Order, because reason: String, at now: Instant, _ decided: inout Actions
    ) {
        decided.orders.append(order)
        decided.reasons.append(reason)
        pending.put(PendingOrder(order: order, since: now))
    }

    /// The command that removes the emptied group of a merge that has timed out, without waiting
    /// any longer for slow replicas. Nil if the group still owns keys or may be receiving some.
    private func removal(endingLate plan: Plan, _ table: DirectoryTable) -> DirectoryCommand? {
        guard case .merge(let giver, _) = plan.goal, let group = table.group(giver),
            group.part?.isEmpty ?? false, OpenHandOvers(table, reports).giver(to: group) == nil
        else { return nil }
        return .removeGroup(giver, group.id)
    }

    /// Whether each node of a migration is below the limit of concurrent migrations. Orders in
    /// flight count toward the limit.
    private func hasMigrationBudget(for order: Action.Order, _ limit: Int) -> Bool {
        guard case .change(_, let change) = order, !change.add.isEmpty else { return true }
        return change.nodes.allSatisfy { node in
            let ordered = pending.count { other in
                guard case .change(_, let change) = other.order else { return false }
                return change.nodes.contains(node)
            }
            return reports.migrationCount(at: node) + ordered < limit
        }
    }

    /// Keeps placement from restarting a cancelled merge at once. Both groups lose their load
    /// history, so they must again be small and quiet for the policy's `mergeAfter`.
    private mutating func postponeMerge(_ goal: Goal, at now: Instant) {
        guard case .merge(let giver, let receiver) = goal else { return }
        loads[giver] = nil
        loads[receiver] = nil
        // This entry blocks the merge until the groups' leaders have reported again.
        pending.put(PendingOrder(order: .merge(giver, into: receiver), since: now))
    }

    /// The actions that placement wants, given the orders in flight.
    private mutating func actions(_ directory: Directory, at now: Instant) -> [Action] {
        var view = ClusterView(directory, reports)
        alerts = view.alerts(directory.table, reports)
        delays.awaitCopies(in: &view, at: now)
        for order in pending { view.expect(order.order) }
        delays.markSpared(in: &view)
        var policy = directory.table.policy
        if directory.plans.contains(where: { $0.isRunning && $0.goal == .rebalance }) {
            policy.isBalancing = true
        }
        return Placement.actions(for: view, policy: policy)
    }

    /// Turns placement's actions into orders, and its splits and merges into plans.
    private mutating func runPlacement(
        _ directory: Directory, at now: Instant, _ decided: inout Actions
    ) {
        var divisions = 0
        for plan in directory.plans where plan.isRunning {
            switch plan.goal {
            case .split, .merge: divisions += 1
            default: break
            }
        }
        var handOvers: OpenHandOvers?
        for action in actions(directory, at: now) {
            let goal: Goal
            switch action.order {
            case .split(let name, _, _):
                guard let child = directory.table.newName(besides: name, divisions) else {
                    continue
                }
                goal = .split(name, at: nil, into: child)
            case .merge(let giver, let receiver):
                let open = handOvers ?? OpenHandOvers(directory.table, reports)
                handOvers = open
                guard let group = directory.table.group(giver), open.giver(to: group) == nil else {
                    continue
                }
                goal = .merge(giver, into: receiver)
            default:
                give(action.order, because: action.description, at: now, &decided)
                continue
            }
            guard divisions < DirectoryScheduler.divisionLimit else { continue }
            divisions += 1
            decided.commands.append(.begin(goal))
            decided.reasons.append(action.description)
        }
    }
}

extension Action.Reason {
    fileprivate var isRepair: Bool {
        switch self {
        case .lost, .incomplete: true
        default: false
        }
    }
}

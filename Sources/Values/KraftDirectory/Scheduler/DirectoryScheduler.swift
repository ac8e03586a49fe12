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
/// 7. It lets the table forget old removals: see `HorizonPlanner`.
///
/// A call costs as much as has changed since the last one: see `PlacementScope`.
///
/// Orders are not acknowledged. An order counts as in flight until the reports show its effect, or
/// for ten seconds at most. Meanwhile no plan gives its group another order, and placement takes
/// the order into account. `takeRepeatedOrders` sends it again in between. If it is still needed
/// after the timeout, a later call gives it again.
///
/// Duplicate and late orders are expected: a group refuses an order that no longer fits its state.
///
/// None of the scheduler's state is durable, so a failover needs no recovery. A newly elected
/// leader starts with an empty scheduler, and rebuilds the state from reports. Placement waits
/// until each node has reported or is silent. The reports also say since when nodes are silent, and
/// what the average load is. So a failover delays no repair, though it can delay a split or a merge.
package struct DirectoryScheduler: Sendable {
    /// The best known report of each node and each group.
    package var reports: Reports { intake.reports }
    private(set) var intake = ReportIntake()
    private var scope = PlacementScope()
    /// Contains every group for which `Directory.lags` holds.
    private var lagging = NameSet()
    /// Rises whenever a report shows that a group's members or keys have changed, or its founding has advanced.
    private(set) var stepCount: Int = 0
    private var liveness: NodeLiveness

    /// The table that the last call of `next` saw.
    private var table = DirectoryTable()
    private var deadlines = PlanDeadlines()
    /// For each plan, the most bytes that this scheduler has seen it still have to move.
    // ordered: looked up only
    private var bytesToMove: [PlanID: UInt64] = [:]
    /// When the plans that concern all groups take their next step.
    private var nextWalk: Instant = .zero
    /// No automatic split names its child with a lower number.
    private var nextChildNumber: UInt64 = 0
    private var delays = PlacementDelays()
    private var openings = OpeningWaits()
    private var backoff = KeyChangeBackoff()
    private var horizons = HorizonPlanner()
    private var splitPace = SplitPace()
    /// The directory's last known version, and when it last changed or an order was last given.
    private var lastActivity: (version: Epoch, time: Instant)
    /// Whether nodes should report more often. True while a plan is running or many orders are in
    /// flight, unless nothing has happened for `urgentTime`.
    package private(set) var hasUrgentWork = false
    /// While this is set, placement runs at most once a tick, and whenever a migration, split or merge has ended.
    var isHurried: Bool = false
    private var lastPlacement: Instant?
    private var foundings = FoundingWaits()
    /// The nodes that were silent at the last call of `next`.
    private(set) var absences: [Absence] = []
    /// What placement has found in its last run.
    package private(set) var alerts: [GroupAlert] = []
    /// The orders in flight, whose effect the reports don't show yet. At most one for each group.
    private var pending = SortedTable<PendingOrder>()

    /// The actions that the caller must execute, in the order of these fields.
    package struct Actions: Hashable, Sendable {
        /// Commands to propose to the directory.
        package var commands: [DirectoryCommand] = []
        /// The steps of deletions, which are proposed likewise.
        package var deletions: [DeletionCommand] = []
        /// The table's next horizon, which is proposed likewise.
        package var horizon: TableHorizon?
        /// Orders for the groups' leaders. An order that fails is given again later.
        package var orders: [Action.Order] = []
        /// Nodes to admit as replacements for members that have lost their data.
        package var readmissions: [NodeReport.UnknownPeer] = []
        /// The reasons for these actions, for the log.
        package var reasons: [String] = []

        package init() {}
    }

    /// A node counts as silent once it hasn't been heard for this long.
    static let timeLimit = Nanoseconds.seconds(5)
    /// After this time an order without effect is given again.
    static let retry = Nanoseconds.seconds(10)
    /// Nodes return to their usual report interval after this long without progress. A plan may
    /// wait for a long time, for example for a node that is down.
    static let urgentTime = Nanoseconds.seconds(60)
    /// A split or merge of up to this size counts as small: see `Workload`.
    static let smallDivisionBytes: UInt64 = 2 << 20
    /// Placement starts no split or merge while this many are running.
    static let divisionLimit = 4
    /// With more orders than this, nodes report sooner, and only the first reasons are logged.
    static let manyOrders = 256

    package init(now: Instant) {
        liveness = NodeLiveness(began: now)
        lastActivity = (Epoch(0), now)
    }

    init(now: Instant, patrol: Patrol, retention: Retention = Retention()) {
        self.init(now: now)
        horizons.retention = retention
        scope.patrol = patrol
    }

    // MARK: Reports

    /// Records the oldest version of the table that a node may still trust.
    mutating func note(leasedVersion: Epoch?) {
        intake.reports.leasedVersion = leasedVersion
    }

    /// Records which version of the table a node has.
    mutating func note(_ version: Epoch, on node: NodeID) {
        intake.reports.tableVersions[node] = version
    }

    /// Records that a node is alive.
    package mutating func hear(_ node: NodeID, at now: Instant) { liveness.hear(node, at: now) }

    /// Records a node's report about itself and its groups. Each group's `load.now` is its current
    /// rate of writes. The scheduler derives the other load figures from its history.
    package mutating func take(_ node: NodeReport, _ groups: [GroupReport], at now: Instant) {
        hear(node.id, at: now)
        for (old, new) in intake.record(node, groups, table, at: now) {
            scope.watch(new.name)
            lagging.put(new.name)
            guard new.leader == node.id else { continue }
            deadlines.migrationProgress.record(new, after: old, at: now)
            if new.isStep(after: old) { stepCount += 1 }
            if old?.configuration ?? new.configuration != new.configuration, !new.isChanging {
                lastPlacement = nil
            }
        }
    }

    /// Records that a node's program has opened these keyspaces or groups, so it can take their replicas.
    mutating func opened(_ names: [GroupName]) {
        for name in names {
            let groups = Array(table.index.groups(of: name).prefix(DirectoryScheduler.manyOrders))
            if groups.count == DirectoryScheduler.manyOrders { scope.requestScan() }
            for group in groups + [name] { scope.watch(group) }
        }
    }

    // MARK: Progress

    /// A plan's progress. Data that the plan moved before this scheduler started isn't counted.
    package func step(of plan: Plan, in directory: Directory) -> PlanStep {
        var context = PlanContext()
        // Progress doesn't depend on which nodes would be chosen.
        if plan.isRunning, plan.goal.kind == .createKeyspace {
            context.foundingView = ClusterView(
                nodes: ClusterView.nodes(directory, reports), groups: [])
        }
        var step = directory.nextAction(for: plan, reports, &context)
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
    package func bytesPerSecond(to group: GroupName) -> UInt64? { intake.bytesPerSecond(to: group) }

    /// Whether a node has only just joined, and may yet have to open its keyspaces.
    package func isNew(_ node: NodeID) -> Bool {
        openings.isNew(node) || table.groupCount > 0 && table.node(node) == nil
    }

    // MARK: Deciding

    /// Keeps placement from moving a group's replicas for ten minutes. Lost replicas are still
    /// replaced, and replicas still move off nodes that are leaving.
    package mutating func spare(_ group: GroupName, at now: Instant) {
        delays.spare(group, at: now)
    }

    /// The commands that cancel a plan. Cancelling undoes nothing. If the plan was changing a
    /// group's number of replicas, the group's current number becomes the wanted number.
    package func cancellation(of id: PlanID, in directory: Directory) -> [DirectoryCommand] {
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
    /// - Returns: The actions to execute.
    package mutating func next(_ directory: Directory, at now: Instant) -> Actions {
        openings.follow(table, to: directory.table, at: now)
        follow(directory.table)
        absences = []
        for node in directory.table.nodes where node.mode != .left {
            let silence: Nanoseconds = liveness.silence(of: node.id, table, reports, at: now)
            let isSilent: Bool = silence >= DirectoryScheduler.timeLimit
            intake.reports.set(silence: isSilent ? silence : nil, of: node.id)
            if isSilent {
                absences.append(Absence(node: node.id, silence: silence, isWitnessed: false))
            }
        }
        for plan in deadlines.forgetEndedPlans(of: directory).compactMap(directory.plan) {
            if plan.outcome == .cancelled { postponeMerge(plan.goal, at: now) }
            if plan.goal.keyspace == nil, plan.outcome == .done { lastPlacement = nil }
        }
        if bytesToMove.count > DirectoryLimits.runningPlans + DirectoryLimits.endedPlans {
            bytesToMove = bytesToMove.filter { directory.plan($0.key) != nil }
        }
        foundings.forgetEndedPlans(of: directory)
        for order in pending where order.isOver(reports, at: now) { pending.remove(order.group) }
        delays.expire(at: now)
        backoff.expire(directory, at: now)
        var decided = Actions()
        lagging = NameSet(lagging.filter { directory.lags(behind: $0, reports) })
        decided.commands = directory.updates(of: Array(lagging), in: reports)
        if let change = table.tokenCopiesChange { decided.commands.append(change) }
        orderKeyTracking(at: now, &decided)
        advancePlans(directory, at: now, &decided)
        for deletion in table.deletions where directory.plan(deletion.plan)?.isRunning != true {
            if let next = directory.sequel(to: deletion, reports) { decided.deletions.append(next) }
        }
        if !isHurried || lastPlacement.map({ now - $0 >= NodeAgent.tick }) ?? true {
            lastPlacement = now
            runPlacement(directory, at: now, &decided)
        }
        liveness.readmit(directory, reports, at: now, &decided)
        decided.horizon = horizons.next(table, reports, at: now)
        if !decided.orders.isEmpty || directory.table.version != lastActivity.version {
            lastActivity = (directory.table.version, now)
        }
        hasUrgentWork =
            now - lastActivity.time < DirectoryScheduler.urgentTime
            && (pending.count > DirectoryScheduler.manyOrders
                || directory.runningPlans.contains { _ in true })
        if decided.reasons.count > DirectoryScheduler.manyOrders {
            decided.reasons =
                decided.reasons.prefix(16) + ["and \(decided.reasons.count - 16) more"]
        }
        return decided
    }

    /// The orders in flight that should be sent again now. An order can be lost, or refused by a node
    /// that is still busy with the order before it, and would then hold its group until `retry`.
    ///
    /// Nothing is repeated while many orders are in flight, because their reports take longer.
    mutating func takeRepeatedOrders(at now: Instant) -> [Action.Order] {
        guard pending.count <= DirectoryScheduler.manyOrders else { return [] }
        var orders: [Action.Order] = []
        for var entry in Array(pending) {
            guard entry.repeatIfDue(reports, at: now) else { continue }
            pending.put(entry)
            orders.append(entry.order)
        }
        return orders
    }

    /// Switches to another version of the table, and notes the groups that it concerns.
    private mutating func follow(_ next: DirectoryTable) {
        let changed = next.differences(from: table)
        for name in changed.groups {
            lagging.put(name)
            scope.replace(table.group(name), by: next.group(name))
            guard let id = reports.group(name)?.id, next.isRemoved(id) else { continue }
            intake.forget(name)
            delays.forget(name)
            deadlines.migrationProgress.forget(name)
        }
        for name in changed.keyspaces.flatMap(next.index.groups(of:)) { scope.watch(name) }
        for node in next.horizon.nodes == table.horizon.nodes ? [] : table.nodes.map(\.id)
        where next.node(node) == nil {
            intake.forget(node)
            liveness.forget(node)
            deadlines.migrationProgress.forget(node)
        }
        table = next
    }

    /// Orders the first groups of a keyspace to start tracking their keys, at the table's epoch.
    private mutating func orderKeyTracking(at now: Instant, _ decided: inout Actions) {
        for group in lagging.compactMap(table.group)
        where pending[group.name] == nil {
            guard let order = group.trackingOrder, let report = reports.group(group.name),
                !report.tracksKeys(since: group.epoch), !report.leader.isNone
            else { continue }

            give(order, because: "\(order), because it is new", at: now, &decided)
        }
    }

    /// Adds the next step of each running plan, and ends the plans that are done or timed out.
    private mutating func advancePlans(
        _ directory: Directory, at now: Instant, _ decided: inout Actions
    ) {
        var wanted: [(order: Action.Order, plan: Plan)] = []
        var context = PlanContext()
        let mayWalk: Bool = now >= nextWalk
        var waitingCount: Int = 0
        for plan in directory.runningPlans {
            switch plan.goal {
            case .createKeyspace(let new)
            where directory.awaitedNodes(of: new, reports)?.isEmpty == false:
                waitingCount += 1
                guard waitingCount > Directory.waitingPlanLimit else { break }
                // The nodes that have opened the keyspace ask for it again.
                decided.commands.append(.end(plan.id, .cancelled))
                continue
            case .split(let parent, _, let new): intake.passLoad(of: parent, to: new)
            case .createKeyspace(let new)
            where context.foundingView == nil && table.keyspace(new.name) == nil:
                context.foundingView = scope.foundingView(directory, reports)
            case .leave, .maintenance, .rebalance:
                guard mayWalk else { continue }
                nextWalk = now + scope.scanPause(in: table)
                if plan.goal == .rebalance { scope.requestScan() }
            case .deleteKeyspace(let name):
                guard let deletion = table.deletion(of: name) else {
                    decided.commands += UnrecordedDeletion.commands(
                        for: plan.id, at: directory.delete(keyspace: name, reports),
                        expiry: deadlines.expiry(of: plan, table, reports, at: now),
                        hasOrders: hasOrders(in: name))
                    continue
                }
                advance(deletion, plan, directory, at: now, &decided)
                continue
            default: break
            }
            if let left = directory.bytesLeft(for: plan, reports) {
                bytesToMove[plan.id] = max(bytesToMove[plan.id] ?? 0, left)
            }
            var step = directory.nextAction(for: plan, reports, &context)
            if case .createKeyspace(let new) = plan.goal, new.name == .tokens {
                step = directory.create(
                    new, reports, in: context.foundingView,
                    isUrgent: foundings.areTokensOverdue(at: now))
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
            case (.record(.foundKeyspace(let new, let founders)), nil):
                guard
                    founders.isEmpty
                        || !foundings.awaitsReports(
                            for: plan.id, founding: new.name, table, reports, at: now)
                else { break }
                decided.commands.append(.foundKeyspace(new, founders: founders))
                for voters in founders { context.foundingView?.omitted.add(voters) }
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
            guard pending[order.group] == nil, hasMigrationBudget(for: order, limit),
                backoff.admit(order, of: plan, reports, at: now)
            else { continue }
            give(order, because: "\(order), for plan \(plan.id): \(plan.goal)", at: now, &decided)
        }
    }

    /// Adds the next step of a plan that has a `Deletion`. Such a plan never times out, because its
    /// groups may be sealed or closed already. It only stops waiting for their keys to come to rest.
    private mutating func advance(
        _ deletion: Deletion, _ plan: Plan, _ directory: Directory, at now: Instant,
        _ decided: inout Actions
    ) {
        let step: PlanStep = directory.delete(keyspace: deletion.keyspace, reports)
        if case .end(let outcome) = step.next {
            return decided.commands.append(.end(plan.id, outcome))
        }
        guard deletion.stage != .sealing, table.keyspace(deletion.keyspace) != nil else { return }
        let isLate: Bool = deadlines.expiry(of: plan, table, reports, at: now) != nil
        let isAtRest: Bool =
            step == .record(.removeKeyspace(deletion.keyspace)) && !hasOrders(in: deletion.keyspace)
        if isAtRest || isLate {
            decided.deletions.append(directory.removal(for: deletion, reports))
        }
    }

    /// Whether a keyspace's removal must wait, because a split in flight would leave a group behind.
    private func hasOrders(in keyspace: GroupName) -> Bool {
        pending.contains { table.group($0.group)?.keyspace == keyspace }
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
            group.part?.isEmpty ?? false,
            OpenHandOvers(in: group.keyspace, table, reports).giver(to: group) == nil
        else { return nil }
        return .removeGroup(giver, group.id)
    }

    /// Whether each node of a migration is below the limit of concurrent migrations. Orders in
    /// flight count toward the limit.
    private func hasMigrationBudget(for order: Action.Order, _ limit: Int) -> Bool {
        guard case .change(_, let change) = order, !change.add.isEmpty else { return true }
        return change.nodes.allSatisfy { node in
            var migrations: Workload = reports.migrations(at: node)
            for other in pending {
                guard case .change(let group, let change) = other.order, change.nodes.contains(node)
                else { continue }
                migrations.add(isSmall: reports.group(group)?.isSmall == true)
            }
            return migrations.admits(
                isSmall: reports.group(order.group)?.isSmall == true, limit: limit)
        }
    }

    /// Keeps placement from restarting a cancelled merge at once. Both groups lose their load
    /// history, so they must again be small and quiet for the policy's `mergeAfter`.
    private mutating func postponeMerge(_ goal: Goal, at now: Instant) {
        guard case .merge(let giver, let receiver) = goal else { return }
        intake.forgetLoad(of: giver)
        intake.forgetLoad(of: receiver)
        // This entry blocks the merge until the groups' leaders have reported again.
        pending.put(PendingOrder(order: .merge(giver, into: receiver), since: now))
    }

    /// The actions that placement wants, given the orders in flight.
    private mutating func actions(_ directory: Directory, at now: Instant) -> [Action] {
        var policy = directory.table.policy
        if directory.runningPlans.contains(where: { $0.goal == .rebalance }) {
            policy.isBalancing = true
        }
        for order in pending { scope.watch(order.group) }
        var view: ClusterView = scope.nextView(directory, reports, policy, at: now)
        // Whether a group may be merged changes with time alone.
        for index in view.borders.flatMap({ [$0.left, $0.right] })
            + view.groups.indices.filter({ view.groups[$0].hasLoad })
        {
            intake.askToRepeat(view.groups[index].name, on: view.groups[index].leader)
        }
        alerts = view.alerts(directory.table, reports) + backoff.alerts
        delays.awaitCopies(in: &view, at: now)
        for order in pending { view.expect(order.order) }
        delays.markSpared(in: &view)
        openings.markWaiting(in: &view, at: now)
        let (actions, isLimited) = Placement.decide(for: view, policy: policy)
        scope.review(view, isLimited: isLimited)
        for name in actions.map(\.order.group) + alerts.compactMap({ GroupName($0.group) }) {
            scope.watch(name)
        }
        return actions
    }

    /// Whether splitting this group, or merging it away, costs little. A group under load never does.
    private func isSmallDivision(of name: GroupName) -> Bool {
        guard let group = reports.group(name) else { return false }
        return group.sizeBytes <= DirectoryScheduler.smallDivisionBytes
            && group.load.now <= table.policy(of: group.keyspace).leastSplitLoad
    }

    private mutating func admitSplit(of name: GroupName, at now: Instant) -> Bool {
        guard let group = reports.group(name) else { return true }
        return splitPace.admit(
            on: group.members.map(\.node), sizeBytes: group.sizeBytes,
            limitBytes: table.policy(of: group.keyspace).splitSizeBytes, isBusy: group.load.now > 0,
            at: now)
    }

    /// Turns placement's actions into orders, and its splits and merges into plans.
    private mutating func runPlacement(
        _ directory: Directory, at now: Instant, _ decided: inout Actions
    ) {
        var divisions = Workload()
        for plan in directory.runningPlans {
            switch plan.goal {
            case .split(let name, _, _), .merge(let name, _):
                divisions.add(isSmall: isSmallDivision(of: name))
            default: break
            }
        }
        var context = PlanContext()
        for action in actions(directory, at: now) {
            let isSmall: Bool = isSmallDivision(of: action.order.group)
            let hasBudget: Bool =
                divisions.admits(isSmall: isSmall, limit: DirectoryScheduler.divisionLimit)
                && !backoff.isWaiting(action.order.group, at: now)
            let goal: Goal
            switch action.order {
            case .split(let name, _, _):
                nextChildNumber = max(nextChildNumber, table.version.rawValue)
                guard hasBudget, admitSplit(of: name, at: now),
                    let child = table.newName(besides: name, from: &nextChildNumber)
                else { continue }
                nextChildNumber += 1
                goal = .split(name, at: nil, into: child)
            case .merge(let giver, let receiver):
                guard hasBudget, let group = table.group(giver),
                    context.giver(to: group, table, reports) == nil
                else { continue }
                goal = .merge(giver, into: receiver)
            default:
                give(action.order, because: action.description, at: now, &decided)
                continue
            }
            divisions.add(isSmall: isSmall)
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

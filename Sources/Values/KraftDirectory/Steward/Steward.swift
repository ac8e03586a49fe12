import KraftMachines
import KraftRouting
import RaftCore

/// What the leader of `kraft.directory` does: it compares what nodes report with what the directory wants,
/// and says what to order.
///
/// It keeps nothing that matters. A new leader begins with a new steward, waits until all living nodes have
/// reported, and goes on.
public struct Steward: Sendable {
    public private(set) var reports = Reports()
    private let began: Instant
    // ordered: looked up only
    private var heard: [NodeID: Instant] = [:]
    /// When others last heard nodes that are silent here.
    // ordered: looked up only
    private var heardByOthers: [NodeID: Instant] = [:]
    // ordered: looked up only
    private var loads: [GroupName: LoadHistory] = [:]
    /// As it was at the last `next`.
    private var table = DirectoryTable()
    private var deadlines = PlanDeadlines()
    /// The most that plans still had to move since this steward knows them.
    // ordered: looked up only
    private var bytesToMove: [PlanID: UInt64] = [:]
    /// Since when groups have their present leaders, if they have changed while this steward watched.
    // ordered: looked up only
    private var leaderSince: [GroupName: Instant] = [:]
    /// How fast the data of groups reaches their new replicas.
    // ordered: looked up only
    private var arrivals: [GroupName: Arrival] = [:]
    /// Groups whose replicas placement leaves where they are for a while.
    private var spared = SortedTable<SparedGroup>()
    /// Since when groups have another number of replicas than they should.
    // ordered: looked up only
    private var wrongCopies: [GroupName: Instant] = [:]
    /// When the directory has changed last, or something was ordered.
    private var lastNews: (version: Epoch, time: Instant)
    /// Whether plans or many orders are under way and get on, so that somebody may be waiting for what nodes report.
    public private(set) var isInHaste = false
    private var turn = 0
    /// When this steward first saw the plan that creates the tokens.
    private var tokensWantedSince: Instant?
    /// For all nodes. Changes with each `next`.
    public private(set) var leaders = LeaderHints()
    /// What was ordered and can't be seen in the reports yet.
    private var pending = SortedTable<PendingOrder>()

    /// What is to be done, in this order.
    public struct Errands: Hashable, Sendable {
        /// For the directory itself.
        public var commands: [DirectoryCommand] = []
        /// For the leaders of the groups. Those that fail are given again later.
        public var orders: [Action.Order] = []
        /// Those that take the place of members who have lost their data.
        public var readmissions: [NodeReport.Stranger] = []
        /// Why, for logs.
        public var reasons: [String] = []

        public init() {}
    }

    /// A node that wasn't heard for so long is silent.
    static let patience = Nanoseconds.seconds(5)
    /// After this time an order without effect is given again.
    static let retry = Nanoseconds.seconds(10)
    /// For how long placement leaves a group alone after somebody has cancelled its migration.
    static let spareTime = Nanoseconds.seconds(600)
    /// How long a group has the wrong number of replicas before placement adds or removes any.
    static let copiesTime = Nanoseconds.seconds(3)
    /// After this time without news there is no more haste. A plan may wait for long, for a node
    /// say.
    static let hasteTime = Nanoseconds.seconds(60)
    /// How long a group's new leader is told again and again.
    static let newsTime = Nanoseconds.seconds(10)
    /// How many splits and merges run by themselves at once.
    static let divisionLimit = 4
    /// With more orders than this, nodes report sooner, and not all reasons are told.
    static let manyOrders = 256

    public init(now: Instant) {
        began = now
        lastNews = (Epoch(0), now)
    }

    // MARK: News

    /// A node has said something, if only that it is alive.
    public mutating func hear(_ node: NodeID, at now: Instant) { heard[node] = now }

    /// A node tells about itself and its groups. `load` is what the groups get at the moment.
    public mutating func take(_ node: NodeReport, _ groups: [GroupReport], at now: Instant) {
        hear(node.id, at: now)
        // A node that was away may still have a removed group, whose name another one has now.
        var groups = groups
        groups.removeAll { table.isRemoved($0.id) }
        for place in groups.indices {
            let group = groups[place]
            let keyspace = node.keyspace(of: group.name)
            groups[place].keyspace = keyspace
            // The others don't know how busy the group is.
            if group.leader == node.id {
                loads[group.name, default: LoadHistory(at: now)].take(
                    group.load.now, sizeBytes: group.sizeBytes, epoch: group.epoch, at: now,
                    quietTime: table.policy(of: keyspace).mergeAfter)
                let known = reports.group(group.name)
                if let known, known.leader != node.id { leaderSince[group.name] = now }
                deadlines.headway.take(group, after: known, at: now)
                if group.isChanging || group.isJoint {
                    let count = group.arrival.count
                    arrivals[group.name, default: Arrival(count, at: now)].take(count, at: now)
                } else if !arrivals.isEmpty {
                    arrivals[group.name] = nil
                }
            }
            let history = loads[group.name] ?? LoadHistory(at: now)
            groups[place].load = history.load
            groups[place].peakSizeBytes = history.peakSizeBytes
            groups[place].isHotSpot = history.isHotSpot
        }
        reports.take(node, groups)
    }

    // MARK: Telling

    /// How far a plan is. What it moved before this steward knew it isn't counted.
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

    /// How many bytes per second a group's new replica has got on average, since this steward knows that it is
    /// on its way. Nil if that isn't known yet.
    public func bytesPerSecond(to group: GroupName) -> UInt64? { arrivals[group]?.bytesPerSecond }

    // MARK: Deciding

    /// Somebody wants a group's replicas to stay where they are. Lost ones are replaced all the same, and those
    /// on nodes that leave move away.
    public mutating func spare(_ group: GroupName, at now: Instant) {
        spared.put(SparedGroup(name: group, until: now + Steward.spareTime))
    }

    /// The commands that cancel a plan. What it has done stays, so a group that was to get another
    /// number of replicas keeps those that it has.
    public func cancellation(of id: PlanID, in directory: Directory) -> [DirectoryCommand] {
        let end = DirectoryCommand.end(id, .cancelled)
        guard let plan = directory.plan(id), plan.isRunning, let name = plan.goal.replicatedGroup,
            let count = reports.group(name)?.voters.count,
            count != directory.table.group(name)?.copies
        else { return [end] }
        return [end, .begin(.copies(name, count))]
    }

    /// What to do now. Call it every second or so, and when a plan has begun.
    ///
    /// - `keepsPins`: false while some nodes may not know `DirectoryCommand.publishKeepingPins`.
    public mutating func next(
        _ directory: Directory, at now: Instant, keepsPins: Bool = true
    ) -> Errands {
        table = directory.table
        for node in directory.table.nodes where node.mode != .left {
            let silence = now - (heard[node.id] ?? began)
            reports.set(silence: silence >= Steward.patience ? silence : nil, of: node.id)
        }
        for group in reports.groups where directory.table.isRemoved(group.id) {
            reports.forget(group.name)
            loads[group.name] = nil
            leaderSince[group.name] = nil
            arrivals[group.name] = nil
            deadlines.headway.forget(group.name)
        }
        turn += 1
        leaders = LeaderHints(reports, turn: turn) { [leaderSince] group in
            leaderSince[group].map { now - $0 < Steward.newsTime } ?? false
        }
        for plan in directory.plans where !plan.isRunning {
            let wasRunning = deadlines.forget(plan.id)
            if wasRunning, plan.outcome == .cancelled { putOff(plan.goal, at: now) }
        }
        bytesToMove = bytesToMove.filter { directory.plan($0.key) != nil }
        for order in pending where order.isOver(reports, at: now) { pending.remove(order.group) }
        for group in spared where group.until <= now { spared.remove(group.name) }
        var errands = Errands()
        errands.commands = directory.news(in: reports, keepsPins: keepsPins)
        if let change = table.tokenCopiesChange { errands.commands.append(change) }
        account(at: now, &errands)
        advancePlans(directory, at: now, &errands)
        place(directory, at: now, &errands)
        readmit(directory, at: now, &errands)
        if !errands.orders.isEmpty || directory.table.version != lastNews.version {
            lastNews = (directory.table.version, now)
        }
        isInHaste =
            now - lastNews.time < Steward.hasteTime
            && (pending.count > Steward.manyOrders || directory.plans.contains { $0.isRunning })
        if errands.reasons.count > Steward.manyOrders {
            errands.reasons =
                errands.reasons.prefix(16) + ["and \(errands.reasons.count - 16) more"]
        }
        return errands
    }

    /// The first groups of a keyspace begin to keep track of their keys, at the epoch that is listed.
    private mutating func account(at now: Instant, _ errands: inout Errands) {
        for group in table.groups where group.isUnfounded && pending[group.name] == nil {
            guard let part = group.part, let report = reports.group(group.name),
                report.owned == nil, !report.leader.isNone
            else { continue }
            let order = Action.Order.own(group.name, part, atLeast: group.epoch)
            give(order, because: "\(order), because it is new", at: now, &errands)
        }
    }

    /// Finds members that come back without their data. They are let in once nobody has heard the node
    /// that had the data for as long as it takes to give up its replicas.
    private mutating func readmit(
        _ directory: Directory, at now: Instant, _ errands: inout Errands
    ) {
        let policy = directory.table.policy
        let living = directory.table.nodes.filter {
            $0.mode != .left && reports.node($0.id)?.silence == nil
        }
        for node in directory.table.nodes where reports.node(node.id)?.silence != nil {
            let patience: Nanoseconds
            switch node.mode {
            case .active: patience = policy.replaceAfter
            case .maintenance: patience = policy.replaceInMaintenanceAfter
            case .leaving, .left: continue
            }
            // Who hasn't reported may hear it.
            let isMissed = living.allSatisfy {
                reports.node($0.id)?.missing.contains(node.id) ?? false
            }
            if !isMissed { heardByOthers[node.id] = now }
            let last = max(heard[node.id] ?? began, heardByOthers[node.id] ?? began)
            let strangers = living.flatMap { reports.node($0.id)?.strangers ?? [] }
            guard isMissed, now - last >= patience,
                let stranger = strangers.first(where: { $0.node == node.id }),
                directory.table.groups.allSatisfy({ reports.group($0.name) != nil }),
                reports.canSpare(node.id)
            else { continue }
            errands.readmissions.append(stranger)
            errands.reasons.append(
                "node \(node.id) is let in without its data, because the one that had it has been "
                    + "silent for \((now - last).rawValue / 1_000_000_000) s")
        }
    }

    private mutating func advancePlans(
        _ directory: Directory, at now: Instant, _ errands: inout Errands
    ) {
        var wanted: [(order: Action.Order, plan: Plan)] = []
        for plan in directory.plans where plan.isRunning {
            if case .split(let parent, _, let new) = plan.goal, let history = loads[parent] {
                loads[new]?.comes(from: history)
            }
            if let left = directory.bytesLeft(for: plan, reports) {
                bytesToMove[plan.id] = max(bytesToMove[plan.id] ?? 0, left)
            }
            var step = directory.nextAction(for: plan, reports)
            if case .createKeyspace(let new) = plan.goal, new.name == .tokens {
                // Some nodes may run without tokens for good.
                let since = tokensWantedSince ?? now
                tokensWantedSince = since
                step = directory.create(new, reports, isUrgent: now - since >= Steward.patience)
            }
            let expiry = deadlines.expiry(of: plan, directory.table, reports, at: now)
            switch (step.next, expiry) {
            case (.end(let outcome), _): errands.commands.append(.end(plan.id, outcome))
            case (.order(.remove(let group, let id)), _):
                errands.commands.append(.removeGroup(group, id))
            case (_, let expiry?):
                errands.commands.append(
                    removal(endingLate: plan, directory.table)
                        ?? .end(plan.id, expiry.outcome(at: step)))
            case (.order(let order), nil):
                if pending[order.group] == nil { wanted.append((order, plan)) }
            case (.record(.removeKeyspace(let name)), nil)
            where pending.contains(where: { table.group($0.group)?.keyspace == name }):
                // A split that is on its way would leave a group behind.
                break
            case (.record(let command), nil): errands.commands.append(command)
            case (.wait, nil): break
            }
        }
        guard !wanted.isEmpty else { return }
        // Repairs go first. A plan that is refused again and again would keep its group busy.
        for action in actions(directory, at: now) where action.reason.isRepair {
            give(action.order, because: action.description, at: now, &errands)
        }
        let limit = directory.table.policy.migrationsAtOnce
        for (order, plan) in wanted {
            guard pending[order.group] == nil, hasPlace(for: order, limit) else { continue }
            give(order, because: "\(order), for plan \(plan.id): \(plan.goal)", at: now, &errands)
        }
    }

    private mutating func give(
        _ order: Action.Order, because reason: String, at now: Instant, _ errands: inout Errands
    ) {
        errands.orders.append(order)
        errands.reasons.append(reason)
        pending.put(PendingOrder(order: order, since: now))
    }

    /// When the time of a merge is over, slow replicas no longer keep its empty group.
    private func removal(endingLate plan: Plan, _ table: DirectoryTable) -> DirectoryCommand? {
        guard case .merge(let giver, _) = plan.goal, let group = table.group(giver),
            group.part?.isEmpty ?? false, OpenHandOvers(table, reports).giver(to: group) == nil
        else { return nil }
        return .removeGroup(giver, group.id)
    }

    /// Whether the nodes of a migration take part in few enough others, including those that were just ordered.
    private func hasPlace(for order: Action.Order, _ limit: Int) -> Bool {
        guard case .change(_, let change) = order, !change.add.isEmpty else { return true }
        return change.nodes.allSatisfy { node in
            let ordered = pending.count { other in
                guard case .change(_, let change) = other.order else { return false }
                return change.nodes.contains(node)
            }
            return reports.migrationCount(at: node) + ordered < limit
        }
    }

    /// Placement would begin a cancelled merge again at once. Now the groups must first be small
    /// and quiet for as long as if they were new.
    private mutating func putOff(_ goal: Goal, at now: Instant) {
        guard case .merge(let giver, let receiver) = goal else { return }
        loads[giver] = nil
        loads[receiver] = nil
        // Until the groups' leaders have reported again.
        pending.put(PendingOrder(order: .merge(giver, into: receiver), since: now))
    }

    /// Whoever changes a group's members by hand, or cancels that, tells the directory the new
    /// number of replicas a moment later. Until then the group keeps those that it has.
    private mutating func awaitCopies(in view: inout ClusterView, at now: Instant) {
        // ordered: looked up only
        var found: [GroupName: Instant] = [:]
        for place in view.groups.indices where !view.groups[place].isBusy {
            let count = view.groups[place].replicas.count { $0.kind != .learner }
            guard count != view.groups[place].wantedCopies, !view.isLeft(place) else { continue }
            let name = view.groups[place].name
            let since = wrongCopies[name] ?? now
            found[name] = since
            guard now - since < Steward.copiesTime else { continue }
            view.groups[place].wantedCopies = count
            view.groups[place].isPlanned = true
        }
        wrongCopies = found
    }

    /// What placement wants, after the orders that are pending.
    private mutating func actions(_ directory: Directory, at now: Instant) -> [Action] {
        var view = ClusterView(directory, reports)
        awaitCopies(in: &view, at: now)
        for order in pending { view.expect(order.order) }
        for group in spared {
            guard let place = view.place(of: group.name), !view.isLeft(place) else { continue }
            view.groups[place].isPlanned = true
        }
        var policy = directory.table.policy
        if directory.plans.contains(where: { $0.isRunning && $0.goal == .rebalance }) {
            policy.isBalancing = true
        }
        return Placement.actions(for: view, policy: policy)
    }

    private mutating func place(_ directory: Directory, at now: Instant, _ errands: inout Errands) {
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
                give(action.order, because: action.description, at: now, &errands)
                continue
            }
            guard divisions < Steward.divisionLimit else { continue }
            divisions += 1
            errands.commands.append(.begin(goal))
            errands.reasons.append(action.description)
        }
    }
}

/// An order whose effect can't be seen yet.
private struct PendingOrder: Keyed {
    var order: Action.Order
    var since: Instant

    var group: GroupName { order.group }
    var key: GroupName { group }

    /// Whether the reports show the effect, or it is time to try again.
    func isOver(_ reports: Reports, at now: Instant) -> Bool {
        guard now - since < Steward.retry, let report = reports.group(group) else { return true }
        return switch order {
        case .change(_, let change):
            report.isChanging || report.isJoint
                || change.add.allSatisfy { report.member($0.node) != nil }
                    && change.remove.allSatisfy { report.member($0) == nil }
        case .transfer(_, _, let to): report.leader == to
        case .split: report.isSplitting
        // The keys go in slices. Between two of them, another order would begin the same once more.
        case .merge: report.owned?.isEmpty ?? false
        case .move(let part, _, _), .carve(let part, _, _):
            report.owned?.isDisjoint(with: part) ?? false
        case .own(_, _, let least): report.owned != nil && report.epoch >= least
        case .remove: false
        }
    }
}

private struct SparedGroup: Keyed {
    var name: GroupName
    var until: Instant

    var key: GroupName { name }
}

/// How much data a new replica has got.
private struct Arrival {
    private var began: Instant
    private var first: UInt64
    private var last: Instant
    private var count: UInt64

    init(_ count: UInt64, at now: Instant) {
        (began, first, last, self.count) = (now, count, now, count)
    }

    mutating func take(_ count: UInt64, at now: Instant) {
        // Another migration has begun meanwhile.
        if count < self.count { self = Arrival(count, at: now) }
        (last, self.count) = (now, count)
    }

    var bytesPerSecond: UInt64? {
        let milliseconds = (last - began).rawValue / 1_000_000
        return milliseconds > 0 ? (count - first) * 1_000 / milliseconds : nil
    }
}

extension DirectoryTable {
    /// A name for a group that is split off another one. It has the table's version instead of a number that
    /// the other one may have, so names don't get longer with each generation.
    ///
    /// - `place`: tells apart those that are given at the same time.
    package func newName(besides group: GroupName, _ place: Int) -> GroupName? {
        var parts = group.string.split(separator: ".", omittingEmptySubsequences: false)
        while parts.count > 1, parts.last.map({ $0.allSatisfy(\.isNumber) }) ?? false {
            parts.removeLast()
        }
        var number = version.rawValue + UInt64(place)
        while true {
            guard let name = GroupName("\(parts.joined(separator: ".")).\(number)") else {
                return nil
            }
            if self.group(name) == nil, !wasRemoved(name) { return name }
            number += 1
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

extension MembershipChange {
    /// Those that get or lose a replica.
    fileprivate var nodes: [NodeID] { add.map(\.node) + remove }
}

extension ClusterView {
    /// Where a group is in a view of the directory; nil if it isn't listed.
    fileprivate func place(of group: GroupName) -> Int? {
        var (low, high) = (0, groups.count)
        while low < high {
            let middle = (low + high) / 2
            if groups[middle].name < group { low = middle + 1 } else { high = middle }
        }
        return low < groups.count && groups[low].name == group ? low : nil
    }

    /// Whether a node that leaves has a replica of the group. Nobody wants to wait for it.
    fileprivate func isLeft(_ place: Int) -> Bool {
        groups[place].replicas.contains { node($0.node)?.mode == .leaving }
    }

    /// Counts an order as carried out, although the reports don't show it yet.
    fileprivate mutating func expect(_ order: Action.Order) {
        guard let place = place(of: order.group) else { return }
        switch order {
        case .change(_, let change):
            groups[place].isBusy = true
            for id in change.nodes {
                let node = nodes.partition(before: id)
                if node < nodes.count, nodes[node].id == id { nodes[node].migrations += 1 }
            }
            groups[place].replicas.removeAll { change.remove.contains($0.node) }
            groups[place].replicas += change.add.map { Replica($0.node, $0.kind, isCurrent: false) }
        case .transfer(_, _, let to):
            groups[place].isBusy = true
            groups[place].leader = to
        // The group may refuse these again and again, so repairs don't wait for them.
        case .split, .merge, .move, .own, .carve: groups[place].isPlanned = true
        case .remove: groups[place].isBusy = true
        }
    }
}

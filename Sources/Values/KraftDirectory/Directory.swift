import KraftMachines
import KraftRouting
import RaftCore

/// The cluster's metadata: the replicated state machine of the Raft group `kraft.directory`.
///
/// The directory has the role that PD's store has for TiKV. It has two parts:
/// - The `table` lists the nodes, the keyspaces, the groups with their key ranges, and the
///   placement policy. Every node keeps a copy of the table, and updates its routers from that
///   copy.
/// - The `plans` are long-running operations, such as a split, a migration or the removal of a
///   node. A plan stores only its goal and its outcome. Its next step is computed from what the
///   nodes report, so any leader of the directory can continue any plan.
///
/// The directory does not decide who owns a key. A group commits each split, merge or move in its
/// own log, and its epoch rises. The directory's leader sees the higher epoch in a report, and then
/// publishes the ranges here. The table can therefore lag behind the groups. A stale table costs a
/// retry, never safety, because a group refuses keys that it doesn't own. For the same reason,
/// groups keep serving while the directory has no quorum. Only plans, placement and the creation of
/// groups have to wait.
///
/// `apply` executes each command completely or not at all, and keeps these invariants:
/// - The table's version rises by one with each command that changes something, and only then.
/// - Each position of a keyspace has exactly one owner, unless the keyspace has a custom router.
///   Groups that have exchanged keys must therefore be published in one command.
/// - A plan's id is the version at which the plan began, so the ids ascend.
/// - A plan doesn't begin while a running plan works on the same group.
///
/// The directory is a plain value that reads no clock and does no I/O. Its records are stored in
/// pages that copies share, so a copy for a read or a rollback is cheap. Leaders, members, sizes
/// and load change too often to be replicated. The directory's leader keeps them in memory, in
/// `Reports`.
package struct Directory: Hashable, Sendable {
    /// The part of the directory that every node keeps a copy of.
    package internal(set) var table = DirectoryTable()
    /// Ascending by id. No id is greater than `table.version`.
    private var planTable = SortedTable<Plan>()
    /// Those of `planTable` that haven't ended.
    private var runningTable = SortedTable<Plan>()
    /// The pieces of a lost directory's table that have arrived so far.
    var arrivingTable: [UInt8] = []

    package init() {}

    /// The running plans and the most recent finished plans, oldest first.
    package var plans: some Sequence<Plan> { planTable }

    package var runningPlans: some Sequence<Plan> { runningTable }
    /// The plan with this id; nil if it never existed or has been forgotten.
    package func plan(_ id: PlanID) -> Plan? { planTable[id] }

    /// Executes a command atomically. A refused command changes nothing. A command that is repeated
    /// right away either changes nothing or is refused.
    ///
    /// - Parameter command: The change to make.
    /// - Returns: The table's version after the command, or the reason for the refusal.
    package mutating func apply(_ command: DirectoryCommand) -> DirectoryReply {
        apply(command, keyspaceLimit: DirectoryLimits.keyspaces)
    }

    mutating func apply(_ command: DirectoryCommand, keyspaceLimit: Int) -> DirectoryReply {
        let limit: Int = max(keyspaceLimit, table.keyspaceCount)
        return change { directory throws(Refusal) in
            let hasChanged: Bool = try directory.perform(command)
            guard directory.table.keyspaceCount <= limit else {
                throw Refusal(.conflict, "over \(keyspaceLimit) keyspaces")
            }
            return hasChanged
        }
    }

    /// Runs `body` at the table's next version. Rolls back if it throws, or says that it has changed nothing.
    mutating func change(_ body: (inout Directory) throws(Refusal) -> Bool) -> DirectoryReply {
        // This copy for the rollback is cheap, because copies share their pages.
        let before = self
        table.advance()
        do throws(Refusal) {
            if try !body(&self) { self = before }
            return .done(at: table.version)
        } catch {
            self = before
            return .refused(error)
        }
    }

    /// Executes a command, and returns whether anything has changed. The caller rolls back on an
    /// error.
    private mutating func perform(_ command: DirectoryCommand) throws(Refusal) -> Bool {
        switch command {
        case .join(let node): return try join(node)
        case .setMode(let node, let mode): return try set(mode, of: node)
        case .setPolicy(let policy):
            if let fault = policy.fault { throw Refusal(.badRequest, fault) }
            if let limits = policy.rebalanceLimits {
                try begin(.rebalance)
                table.set(table.policy.with(limits))
                return true
            }
            guard policy != table.policy.withoutRebalanceLimits else { return false }
            table.set(policy.with(table.policy.rebalanceLimits))
        case .createKeyspace(let keyspace, let groups, let copies):
            try create(keyspace, groups, copies: copies)
        case .createGroup(let descriptor, let copies): try create(descriptor, copies: copies)
        case .removeGroup(let name, let id): return try remove(name, id)
        case .publish(let descriptors, let isPinned):
            return try replayPublication(of: descriptors, isPinned: isPinned)
        case .publishKeepingPins(let descriptors, let isPinned):
            return try publish(descriptors, isPinned: isPinned)
        case .renew(let name, let id, let incarnation):
            return try renew(name, id, incarnation)
        case .setHome(let name, let home):
            guard home.utf8.count <= DirectoryLimits.datacenterBytes else {
                throw Refusal(.badRequest, "home: up to \(DirectoryLimits.datacenterBytes) bytes")
            }
            var group = try group(name)
            guard group.home != home else { return false }
            group.home = home
            table.put(group)
        case .begin(let goal): try begin(goal)
        case .end(let id, let outcome): return try end(id, outcome)
        case .setKeyspace(let name, let settings): return try set(settings, of: name)
        case .foundKeyspace(let keyspace, let founders): try found(keyspace, founders)
        case .endFounding(let name):
            var group = try group(name)
            guard !group.founders.isEmpty, !group.isUnfounded else { return false }
            group.founders = []
            table.put(group)
        case .removeKeyspace(let name):
            try check(.deleteKeyspace(name))
            table.remove(keyspace: name)
        case .pin(let name, let anchors):
            let old = try group(name)
            var group = old
            (group.isPinned, group.isAnchored) = (true, anchors > 0)
            if anchors > 0 {
                try check(.copies(name, anchors))
                group.copies = anchors
            }
            guard group != old else { return false }
            table.put(group)
        }
        return true
    }

    func group(_ name: GroupName) throws(Refusal) -> GroupRecord {
        guard let group = table.group(name) else {
            throw Refusal(.notFound, "there is no group \(name)")
        }
        return group
    }

    private func node(_ id: NodeID) throws(Refusal) -> NodeRecord {
        guard let node = table.node(id), node.mode != .left else {
            throw Refusal(.notFound, "node \(id) isn't in the cluster")
        }
        return node
    }

    // MARK: Nodes

    private mutating func join(_ new: NodeRecord) throws(Refusal) -> Bool {
        guard !new.id.isNone, !new.address.isEmpty,
            max(new.address.utf8.count, new.http.utf8.count) <= DirectoryLimits.addressBytes,
            new.datacenter.utf8.count <= DirectoryLimits.datacenterBytes
        else { throw Refusal(.badRequest, "a node needs an id from 1 and an address") }
        var node = new
        if let old = table.node(new.id) {
            // A known node keeps its mode, unless it rejoins after it has left.
            node.mode = old.mode == .left ? .active : old.mode
            node.version = old.version
            if node == old { return false }
        } else {
            guard table.nodeCount < DirectoryLimits.nodes else {
                throw Refusal(.conflict, "over \(DirectoryLimits.nodes) nodes")
            }
            node.mode = .active
        }
        table.put(node)
        return true
    }

    private mutating func set(_ mode: NodeMode, of id: NodeID) throws(Refusal) -> Bool {
        var node = try node(id)
        guard node.mode != mode else { return false }
        node.mode = mode
        table.put(node)
        return true
    }

    // MARK: Groups

    mutating func create(
        _ keyspace: KeyspaceRecord, _ groups: [GroupDescriptor], copies: Int
    ) throws(Refusal) {
        guard table.keyspace(keyspace.name) == nil else {
            throw Refusal(.conflict, "there is a keyspace \(keyspace.name) already")
        }
        let parts = groups.compactMap(\.part)
        if let placement = keyspace.placement {
            guard parts.count == groups.count,
                KeyPart.joined(parts, placement) == KeyPart(allOf: placement)
            else { throw Refusal(.badRequest, "groups: each position needs exactly one owner") }
        } else if !parts.isEmpty {
            throw Refusal(.badRequest, "groups: those of a custom router own no intervals")
        }

        table.put(keyspace)
        for (index, descriptor) in groups.enumerated() {
            try add(descriptor, to: keyspace.name, copies: copies, index, isPinned: true)
        }
    }

    private mutating func create(_ descriptor: GroupDescriptor, copies: Int) throws(Refusal) {
        guard descriptor.part == nil else {
            throw Refusal(.badRequest, "part: only groups of a keyspace own keys")
        }
        try add(descriptor, to: nil, copies: copies, 0, isPinned: true)
    }

    /// Adds a group to the table, and gives it an id if it has none.
    ///
    /// - Parameter index: The group's index among the groups that one command adds.
    private mutating func add(
        _ descriptor: GroupDescriptor, to keyspace: GroupName?, copies: Int, _ index: Int,
        isPinned: Bool
    ) throws(Refusal) {
        guard table.group(descriptor.name) == nil else {
            throw Refusal(.conflict, "there is a group \(descriptor.name) already")
        }
        guard (1...Membership.memberLimit / 2).contains(copies) else {
            throw Refusal(.badRequest, "copies: 1 to \(Membership.memberLimit / 2)")
        }
        guard table.groupCount < DirectoryLimits.groups else {
            throw Refusal(.conflict, "over \(DirectoryLimits.groups) groups")
        }
        if let id = descriptor.id, table.isRemoved(id) {
            throw Refusal(.conflict, "the group \(descriptor.name) was removed")
        }
        for plan in runningTable where plan.goal.newGroup == descriptor.name {
            // The plan has reserved this name for the group that it splits off. That group has a
            // keyspace and an id, and any other group is refused.
            guard keyspace != nil, descriptor.id != nil else {
                throw Refusal(.conflict, "plan \(plan.id) makes a group \(descriptor.name)")
            }
        }
        let new = Directory.newID(table.version, index)
        table.put(
            GroupRecord(
                name: descriptor.name, id: descriptor.id ?? new.id,
                incarnation: descriptor.id == nil ? new.incarnation : descriptor.incarnation,
                keyspace: keyspace, part: descriptor.part, epoch: descriptor.epoch,
                isPinned: isPinned,
                copies: copies))
    }

    /// Derives an unused group id from the table's version and the group's index in its command.
    /// The incarnation, which tells groups of the same name apart, is greater than the incarnations
    /// that nodes count by themselves.
    private static func newID(_ version: Epoch, _ index: Int) -> (id: GroupID, incarnation: UInt64)
    {
        precondition(index < 1 << 20, "group \(index) of one command has no id of its own")
        let number = version.rawValue << 20 | UInt64(index)
        return (GroupID(StateEncoder.mix(number)), 1 << 32 + version.rawValue)
    }

    private mutating func remove(_ name: GroupName, _ id: GroupID) throws(Refusal) -> Bool {
        if table.isRemoved(id) { return false }
        let group = try group(name)
        guard group.id == id else {
            throw Refusal(.conflict, "another group has the name \(name) now")
        }
        guard group.part?.isEmpty ?? true, group.keyspace == nil || group.part != nil else {
            throw Refusal(.conflict, "\(name) still owns keys: merge it into another group first")
        }
        table.remove(group)
        return true
    }

    /// Records the id of a group that was recreated. An incarnation that isn't higher is ignored.
    private mutating func renew(
        _ name: GroupName, _ id: GroupID, _ incarnation: UInt64
    ) throws(Refusal) -> Bool {
        var group = try group(name)
        guard incarnation > group.incarnation else { return false }
        guard !table.isRemoved(id) else {
            throw Refusal(.conflict, "that group \(name) was removed")
        }
        (group.id, group.incarnation) = (id, incarnation)
        table.put(group)
        return true
    }

    /// Records what groups have committed in their own logs: which keys they own, and since which
    /// epoch. Stale entries are ignored. All groups that have exchanged keys must be given
    /// together, so that each key keeps exactly one owner.
    private mutating func publish(_ descriptors: [GroupDescriptor], isPinned: Bool)
        throws(Refusal) -> Bool
    {
        let changed = try recordRanges(of: descriptors, isPinned: isPinned)
        for (name, source) in changed {
            var group = try group(name)
            // A pinned group stays pinned, and a new group gets its parent's leader preference.
            if source.name == name, source.isPinned { group.isPinned = true }
            group.home = source.home
            table.put(group)
        }
        return !changed.isEmpty
    }

    /// Gives the groups their keys and epochs, and pins them by their borders alone. Returns the
    /// changed groups, each with its former record, or with its parent's if it is new.
    mutating func recordRanges(of descriptors: [GroupDescriptor], isPinned: Bool)
        throws(Refusal) -> [(name: GroupName, source: GroupRecord)]
    {
        // Keep a listed group if its epoch has risen, and an unlisted group if it has an id that
        // wasn't removed.
        let changed = descriptors.filter { descriptor in
            table.group(descriptor.name).map {
                $0.id == descriptor.id && $0.epoch < descriptor.epoch
            }
                ?? !(descriptor.id.map { table.isRemoved($0) } ?? true)
        }
        guard !changed.isEmpty else { return [] }
        let names = changed.map(\.name).sorted()
        guard zip(names, names.dropFirst()).allSatisfy({ $0 != $1 }) else {
            throw Refusal(.badRequest, "a group is listed twice")
        }
        let old = changed.compactMap { table.group($0.name) }
        guard let first = old.first, let name = first.keyspace, let keyspace = table.keyspace(name),
            let placement = keyspace.placement, old.allSatisfy({ $0.keyspace == name }),
            let before = KeyPart.joined(old.compactMap(\.part), placement),
            KeyPart.joined(changed.compactMap(\.part), placement) == before
        else { throw Refusal(.conflict, "these groups don't own together what they owned before") }
        let (pinned, starts) = Directory.starts(of: old)
        var sources: [(name: GroupName, source: GroupRecord)] = []
        for (index, descriptor) in changed.enumerated() {
            guard let part = descriptor.part else {
                throw Refusal(.badRequest, "\(descriptor.name): part missing")
            }
            // Placement never merges a pinned group away. A group is pinned if one of its ranges
            // starts where a pinned group's range started, or at a border that an operator has just
            // chosen.
            let hasPinnedStart = part.starts.contains { start in
                contains(pinned, start) || isPinned && !contains(starts, start)
            }
            guard var group = table.group(descriptor.name) else {
                // A group that was split off inherits its parent's number of replicas.
                let parent = old.first { !($0.part?.isDisjoint(with: part) ?? true) } ?? first
                try add(
                    descriptor, to: name, copies: parent.copies, index, isPinned: hasPinnedStart)
                sources.append((descriptor.name, parent))
                continue
            }
            precondition(group.epoch < descriptor.epoch, "the epoch of \(group.name) must rise")
            precondition(group.keyspace == name, "\(group.name) isn't in the keyspace \(name)")
            sources.append((group.name, group))
            (group.part, group.epoch) = (part, descriptor.epoch)
            group.isPinned = hasPinnedStart
            table.put(group)
        }
        return sources
    }

    /// The sorted start positions of the groups' ranges: of the pinned groups, and of all groups.
    private static func starts(of groups: [GroupRecord]) -> (pinned: [[UInt8]], all: [[UInt8]]) {
        func sorted(_ groups: [GroupRecord]) -> [[UInt8]] {
            groups.flatMap { $0.part?.starts ?? [] }.sorted { $0.lexicographicallyPrecedes($1) }
        }
        return (sorted(groups.filter(\.isPinned)), sorted(groups))
    }

    /// A binary search in `starts`, which must be sorted.
    private func contains(_ starts: [[UInt8]], _ start: [UInt8]) -> Bool {
        let index: Int = countOfLeading(starts.count) {
            starts[$0].lexicographicallyPrecedes(start)
        }
        return index < starts.count && starts[index] == start
    }

    // MARK: Plans

    /// Starts a plan, unless its goal is invalid or conflicts with a running plan.
    mutating func begin(_ goal: Goal, checksGoal: Bool = true) throws(Refusal) {
        let (running, ended) = (runningTable.count, planTable.count - runningTable.count)
        for plan in runningTable {
            if let shared = plan.goal.conflict(with: goal) {
                throw Refusal(.conflict, "plan \(plan.id) works on \(shared): \(plan.goal)")
            }
        }
        guard running < DirectoryLimits.runningPlans else {
            throw Refusal(.conflict, "\(running) plans are running")
        }
        if checksGoal { try check(goal) }
        if ended >= DirectoryLimits.endedPlans,
            let oldest = planTable.first(where: { !$0.isRunning })
        {
            planTable.remove(oldest.id)
        }
        switch goal {
        case .leave(let node): _ = try set(.leaving, of: node)
        case .maintenance(let node): _ = try set(.maintenance, of: node)
        case .copies(let name, let copies):
            var group = try group(name)
            group.copies = copies
            table.put(group)
        default: break
        }
        precondition(
            planTable[PlanID(table.version.rawValue)] == nil,
            "a plan has the id \(table.version) already")
        store(Plan(id: PlanID(table.version.rawValue), goal: goal))
    }

    private mutating func store(_ plan: Plan) {
        planTable.put(plan)
        if plan.isRunning { runningTable.put(plan) } else { runningTable.remove(plan.id) }
    }

    /// Throws if the current table doesn't allow a plan with this goal.
    func check(_ goal: Goal) throws(Refusal) {
        for name in goal.groups { _ = try group(name) }
        for id in goal.nodes { _ = try node(id) }
        switch goal {
        case .split(let name, let position, let new):
            try check(name: new, besides: try group(name))
            guard let part = try group(name).part, !part.isEmpty else {
                throw Refusal(.conflict, "\(name) has no keys that could be divided")
            }
            if let position, !part.contains(position: position) {
                throw Refusal(.badRequest, "at: \(name) doesn't own that key")
            }
            if let position, let rest = KeyPart(part.placement, from: position) {
                try checkBorders(of: rest, in: try group(name))
            }
        case .merge(let giver, let receiver), .move(_, let giver, let receiver):
            let (from, to) = (try group(giver), try group(receiver))
            guard from.keyspace != nil, from.keyspace == to.keyspace, from.part != nil,
                giver != receiver
            else { throw Refusal(.badRequest, "keys move between two groups of one keyspace") }
            guard case .move(let part, _, _) = goal else { break }
            guard part.placement == from.part?.placement, !part.isEmpty else {
                throw Refusal(.badRequest, "the part isn't one of that keyspace")
            }
            try checkBorders(of: part, in: from)
        case .migrate(_, let from, let to):
            guard from != to else { throw Refusal(.badRequest, "to: the replica is there already") }
            guard try node(to).mode == .active else {
                throw Refusal(
                    .conflict, "node \(to) takes no replicas: it is in maintenance or leaves")
            }
        case .copies(_, let copies):
            guard (1...Membership.memberLimit / 2).contains(copies) else {
                throw Refusal(.badRequest, "copies: 1 to \(Membership.memberLimit / 2)")
            }
        case .leave(let leaver):
            guard
                table.nodes.contains(where: {
                    $0.id != leaver && $0.mode != .left && $0.mode != .leaving
                })
            else { throw Refusal(.conflict, "node \(leaver) is the last one") }
        case .create(let name, let part, let parent, let replicas):
            try check(name, part, from: try group(parent), on: replicas)
        case .createKeyspace(let keyspace): try check(keyspace)
        case .deleteKeyspace(let name):
            guard try keyspace(name).name != .defaultKeyspace else {
                throw Refusal(.conflict, "the keyspace \(name) belongs to the cluster, and stays")
            }
        case .maintenance, .rebalance: break
        }
    }

    /// The running plan that must be cancelled before a plan with this goal can begin. Nil if no
    /// plan is in the way, or if the goal is invalid.
    package func plan(replacedBy goal: Goal) -> PlanID? {
        guard (try? check(goal)) != nil else { return nil }
        return runningTable.first { goal.replaces($0.goal) }?.id
    }

    mutating func end(_ id: PlanID, _ outcome: Plan.Outcome) throws(Refusal) -> Bool {
        guard var plan = planTable[id] else { throw Refusal(.notFound, "there is no plan \(id)") }
        guard plan.isRunning else { return false }
        plan.outcome = outcome
        store(plan)
        if plan.goal == .rebalance, table.policy.rebalanceLimits != nil {
            table.set(table.policy.withoutRebalanceLimits)
        }
        // If the plan has failed or was cancelled, the node becomes active again.
        if case .leave(let node) = plan.goal, table.node(node)?.mode == .leaving {
            _ = try set(outcome == .done ? .left : .active, of: node)
        }
        return true
    }

    // MARK: From outside

    /// Builds a directory from decoded parts. Nil if no sequence of commands leads to this state.
    init?(_ table: DirectoryTable, _ plans: [Plan]) {
        guard table.isSound,
            plans.count <= DirectoryLimits.runningPlans + DirectoryLimits.endedPlans,
            zip(plans, plans.dropFirst()).allSatisfy({ $0.id < $1.id }),
            plans.last.map({ $0.id.rawValue <= table.version.rawValue }) ?? true
        else { return nil }
        self.table = table
        for plan in plans { store(plan) }
    }
}

import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore

/// A plan's progress, and its next step.
///
/// A plan is a long-running operation on the cluster, such as a split or a migration. Only its goal
/// is stored. In each round, the scheduler computes the step afresh with `Directory.nextAction`,
/// and executes `next`.
package struct PlanStep: Hashable, Sendable {
    package var phase: Phase
    /// How much of the phase is done; nil if that isn't known.
    package var percent: Int?
    /// How much data has arrived on other nodes, or in another group. Nil unless the plan is a
    /// migration, a merge or the removal of a node, and the size of the data is known.
    package var moved: MovedBytes?
    package var next: Next

    package enum Next: Hashable, Sendable {
        /// Give this order, and repeat it if nothing changes for a while.
        case order(Action.Order)
        /// Propose this command to the directory.
        case record(DirectoryCommand)
        case wait(for: String)
        case end(Plan.Outcome)
    }

    /// The phases of a plan. A migration passes through all phases, and other plans through some.
    package enum Phase: String, CaseIterable, Sendable {
        /// Nothing has been ordered yet.
        case planned
        /// The new replica receives every new entry.
        case dualWrite = "dual_write"
        /// The new replica fetches a snapshot.
        case streaming
        /// The new replica fetches the entries that were written meanwhile.
        case catchingUp = "catching_up"
        /// The voters change, or keys change their owner.
        case committing
        /// What is no longer needed is deleted.
        case cleanup
        case complete
    }

    /// What the plan is waiting for; nil if it has ended.
    package var waitsFor: String? {
        switch next {
        case .order(let order): "\(order)"
        case .record: "the directory to record it"
        case .wait(let reason): reason
        case .end: nil
        }
    }

    static func order(_ order: Action.Order, _ phase: Phase = .planned) -> PlanStep {
        PlanStep(phase: phase, next: .order(order))
    }
    static func record(_ command: DirectoryCommand) -> PlanStep {
        PlanStep(phase: .committing, next: .record(command))
    }
    static func wait(_ phase: Phase, _ percent: Int? = nil, for reason: String) -> PlanStep {
        PlanStep(phase: phase, percent: percent, next: .wait(for: reason))
    }
    static let done = PlanStep(phase: .complete, percent: 100, next: .end(.done))
    static func fail(_ reason: String) -> PlanStep {
        PlanStep(phase: .planned, next: .end(.failed(reason)))
    }
}

/// Computes the next step of each kind of plan. When keys move, the giver is the group that they
/// leave, and the receiver is the group that gets them.
extension Directory {
    /// The next step toward a plan's goal. The step depends only on the directory and the reports,
    /// so any leader of the directory can continue any plan.
    package func nextAction(for plan: Plan, _ reports: Reports) -> PlanStep {
        var context = PlanContext()
        return nextAction(for: plan, reports, &context)
    }

    func nextAction(for plan: Plan, _ reports: Reports, _ context: inout PlanContext) -> PlanStep {
        if let outcome = plan.outcome { return PlanStep(phase: .complete, next: .end(outcome)) }
        return switch plan.goal {
        case .split(let group, let position, let new):
            split(group, at: position, into: new, reports)
        case .merge(let giver, let receiver): merge(giver, into: receiver, reports, &context)
        case .move(let part, let giver, let receiver):
            move(part, from: giver, to: receiver, reports)
        case .migrate(let group, let from, let to): migrate(plan.id, group, from, to, reports)
        case .copies(let group, let count): copies(of: group, count, reports)
        case .leave(let node): leave(node, reports)
        case .maintenance(let node): maintain(node, reports)
        case .rebalance: rebalance(reports)
        case .create(let name, let part, let parent, let replicas):
            waitForEarlierCreation(than: plan.id, of: part, from: parent)
                ?? create(name, part, from: parent, on: replicas, reports)
        case .createKeyspace(let keyspace): create(keyspace, reports, in: context.foundingView)
        case .deleteKeyspace(let name): delete(keyspace: name, reports)
        }
    }

    // MARK: Keys

    private func split(
        _ name: GroupName, at position: [UInt8]?, into new: GroupName, _ reports: Reports
    ) -> PlanStep {
        if table.group(new) != nil {
            guard let leader = reports.group(new)?.leader, !leader.isNone else {
                return .wait(.committing, for: "\(new) to have a leader")
            }
            return .done
        }
        guard let group = table.group(name) else { return .fail("\(name) no longer exists") }
        if let position, let part = group.part, !part.contains(position: position) {
            return .fail("\(name) no longer owns that key")
        }
        return divide(group, into: new, reports) { report in
            guard position != nil || report.isDivisible else {
                return .fail("\(name) has nothing to divide")
            }
            return .order(.split(name, at: position, into: new))
        }
    }

    /// The next step toward splitting the unlisted group `new` off `group`. Once nothing is in the
    /// way, the closure `split` supplies the step.
    func divide(
        _ group: GroupRecord, into new: GroupName, _ reports: Reports,
        split: (GroupReport) -> PlanStep
    ) -> PlanStep {
        let name = group.name
        guard let report = reports.group(name) else {
            return .wait(.planned, for: "news of \(name)")
        }
        if reports.group(new) != nil || report.isSplitting {
            return .wait(.committing, for: "a majority to have the first state of \(new)")
        }
        if let reason = blockingReason(to: report) { return .wait(.planned, for: reason) }
        // The new group begins at the parent's next epoch, which must be above all epochs of a
        // removed group with the same name. So the parent may have to raise its epoch first.
        let least = table.leastEpoch(for: new)
        if report.epoch < least, let part = report.owned ?? group.part {
            return .order(.own(name, part, atLeast: least))
        }
        return split(report)
    }

    /// Moves all of the giver's keys, and removes the giver once the table shows it as empty.
    private func merge(
        _ giver: GroupName, into receiver: GroupName, _ reports: Reports,
        _ context: inout PlanContext
    ) -> PlanStep {
        guard let group = table.group(giver) else { return .done }
        guard table.group(receiver) != nil else { return .fail("\(receiver) no longer exists") }
        guard let report = reports.group(giver) else {
            return .wait(.planned, for: "news of \(giver)")
        }
        if group.part?.isEmpty ?? false {
            if let other = context.giver(to: group, table, reports) {
                return .wait(.cleanup, for: "\(other) to say that it gives no keys to \(giver)")
            }
            // A replica can learn only from its peers that the keys are gone, so the group stays
            // until all live replicas have caught up.
            let late = report.members.first { member in
                member.progress != .current && reports.node(member.node)?.silence == nil
            }
            if let late {
                return .wait(.cleanup, for: "node \(late.node) to know that \(giver) has no keys")
            }
            return .order(.remove(giver, group.id), .cleanup)
        }
        if report.owned?.isEmpty ?? false, report.givesTo == nil {
            return .wait(.committing, for: "\(receiver) to say that it has the keys of \(giver)")
        }
        return stepBeforeMove(from: report, to: receiver, reports)
            ?? .order(.merge(giver, into: receiver))
    }

    func move(
        _ part: KeyPart, from giver: GroupName, to receiver: GroupName, _ reports: Reports
    ) -> PlanStep {
        guard let group = table.group(giver), table.group(receiver) != nil else {
            return .fail("one of the groups no longer exists")
        }
        if group.part.map({ $0.isDisjoint(with: part) }) ?? true { return .done }
        guard let report = reports.group(giver) else {
            return .wait(.planned, for: "news of \(giver)")
        }
        if report.givesTo == nil, report.owned.map({ $0.isDisjoint(with: part) }) ?? false {
            return .wait(.committing, for: "\(receiver) to say that it has the keys")
        }
        return stepBeforeMove(from: report, to: receiver, reports)
            ?? .order(.move(part, from: giver, to: receiver))
    }

    /// The step that must come before keys can move between the groups; nil if they can move now.
    private func stepBeforeMove(
        from giver: GroupReport, to receiver: GroupName, _ reports: Reports
    ) -> PlanStep? {
        if let other = giver.givesTo {
            return .wait(.streaming, for: "\(other) to take keys of \(giver.name)")
        }
        guard let report = reports.group(receiver) else {
            return .wait(.planned, for: "news of \(receiver)")
        }
        if let reason = blockingReason(to: giver) ?? blockingReason(to: report) {
            return .wait(.planned, for: reason)
        }
        return colocate(giver, to: report, reports)
    }

    /// Moves one of the giver's replicas to a node of the receiver, because only a node with both
    /// groups can move keys between them. Nil if such a node exists already.
    private func colocate(
        _ giver: GroupReport, to receiver: GroupReport, _ reports: Reports
    ) -> PlanStep? {
        precondition(giver.givesTo == nil, "\(giver.name) mustn't move while it hands keys over")
        let hosts = receiver.members.filter { member in
            member.kind == .voter && reports.node(member.node)?.silence == nil
        }
        if hosts.contains(where: { giver.member($0.node)?.kind == .voter }) { return nil }
        // A learner becomes a voter in place.
        let free = hosts.filter { giver.member($0.node)?.kind ?? .learner == .learner }
        guard let host = free.first(where: { table.node($0.node)?.mode == .active }) ?? free.first
        else {
            return .wait(
                .planned, for: "a node that can have both \(giver.name) and \(receiver.name)")
        }
        // A replica in the host's datacenter gives way, so that the giver stays as spread as it is.
        let voters: [GroupReport.Member] = giver.members.filter { $0.kind == .voter }
        let near: [GroupReport.Member] = voters.filter {
            table.node($0.node)?.datacenter == table.node(host.node)?.datacenter
        }
        let old: GroupReport.Member? =
            (near.isEmpty ? voters : near).first { $0.node != giver.leader }
            ?? (voters.count > 1 ? near.first : nil)
        let change = MembershipChange(
            add: [.init(host.node, .voter)], remove: old.map { [$0.node] } ?? [])
        return .order(.change(giver.name, change))
    }

    /// What must happen before the group's keys can change; nil if they can change now.
    func blockingReason(to group: GroupReport) -> String? {
        if group.leader.isNone { return "\(group.name) to have a leader" }
        if group.isChanging || group.isJoint {
            return "the change of \(group.name)'s members to end"
        }
        if group.isSplitting { return "the last split of \(group.name) to end" }
        return group.givesTo.map { "\($0) to take keys of \(group.name)" }
    }

    // MARK: Replicas

    /// A migration fails if its target is silent for this long, or for the policy's `replaceAfter`
    /// if that is shorter.
    static let targetTime = Nanoseconds.seconds(30)

    /// Replaces the replica on `from` in one membership change. If that replica leads, the
    /// leadership is transferred first if possible.
    private func migrate(
        _ id: PlanID, _ name: GroupName, _ from: NodeID, _ to: NodeID, _ reports: Reports
    ) -> PlanStep {
        guard table.group(name) != nil else { return .fail("\(name) no longer exists") }
        guard let group = reports.group(name) else {
            return .wait(.planned, for: "news of \(name)")
        }
        let (old, new) = (group.member(from), group.member(to))
        let silence = reports.node(to)?.silence
        if let silence, silence >= min(Directory.targetTime, table.policy.replaceAfter),
            new?.kind ?? .learner == .learner
        {
            // This ends the change that waits for the target, so the group is free for repairs.
            if new != nil, group.isChanging, !group.isJoint {
                return .order(.change(name, MembershipChange(remove: [to])), .cleanup)
            }
            return .fail("node \(to) doesn't answer")
        }
        if group.isChanging || group.isJoint {
            guard let new else { return .wait(.planned, for: "another change of \(name) to end") }
            return progress(of: new, in: group)
        }
        if let new, new.kind != .learner || table.settings(of: name).readReplicas != nil, old == nil
        {
            // A node that has left reports no more, so its last report may be out of date.
            guard let node = reports.node(from), node.silence == nil, node.holds(name),
                !table.hasLeft(from)
            else { return .done }
            return .wait(.cleanup, for: "node \(from) to delete its replica")
        }
        guard let old else { return .fail("node \(from) has no replica of \(name)") }
        if group.leader.isNone { return .wait(.planned, for: "\(name) to have a leader") }
        if let new, new.kind != .learner || old.kind != .voter {
            return .fail("node \(to) has a replica already")
        }
        guard table.node(to)?.mode == .active else { return .fail("node \(to) takes no replicas") }
        guard silence == nil else { return .wait(.planned, for: "node \(to) to answer") }
        if reports.node(to) == nil, !name.isInternal,
            table.group(name)?.keyspace != .defaultKeyspace
        {
            return .wait(.planned, for: "node \(to) to say what its program has opened")
        }
        if let record = table.group(name), reports.node(to)?.canOpen(record) == false {
            return .fail("the program on node \(to) hasn't opened \(record.keyspace ?? name)")
        }
        if new == nil, old.kind != .witness, reports.node(to)?.hasSpace(for: group) == false {
            return .fail("node \(to) has no room for \(name)")
        }
        if let busy = [from, to].first(where: {
            isAtMigrationLimit(at: $0, for: group, besides: id, reports)
        }) {
            return .wait(.planned, for: "a free place: node \(busy) takes part in other migrations")
        }
        let heir = group.members.first { member in
            member.node != from && member.kind == .voter && member.progress == .current
                && table.node(member.node)?.mode == .active
        }
        if group.leader == from, let heir {
            return .order(.transfer(name, from: from, to: heir.node))
        }
        let change = MembershipChange(add: [.init(to, old.kind)], remove: [from])
        return .order(.change(name, change))
    }

    /// The phase of a migration whose membership change is in progress.
    private func progress(of new: GroupReport.Member, in group: GroupReport) -> PlanStep {
        if group.isJoint {
            return .wait(
                .committing, for: "majorities of the old and the new members of \(group.name)")
        }
        return switch new.progress {
        case .unknown: .wait(.dualWrite, for: "node \(new.node) to answer")
        case .snapshot(let percent):
            .wait(.streaming, percent, for: "node \(new.node) to get the state")
        case .behind(let percent):
            .wait(.catchingUp, percent, for: "node \(new.node) to get what was written meanwhile")
        case .current: .wait(.committing, for: "the members of \(group.name) to change")
        }
    }

    /// Whether a node takes part in as many migrations as it may.
    private func isAtMigrationLimit(
        at node: NodeID, for group: GroupReport, besides id: PlanID, _ reports: Reports
    ) -> Bool {
        var planned = Workload()
        for plan in runningPlans where plan.id != id {
            guard case .migrate(let name, let from, let to) = plan.goal, from == node || to == node,
                let other = reports.group(name), other.isChanging
            else { continue }
            planned.add(isSmall: other.isSmall)
        }
        // The reports also count the migrations that placement has ordered.
        return ![planned, reports.migrations(at: node)].allSatisfy {
            $0.admits(isSmall: group.isSmall, limit: table.policy.inForce.migrationsAtOnce)
        }
    }

    private func copies(of name: GroupName, _ wanted: Int, _ reports: Reports) -> PlanStep {
        guard let record = table.group(name) else { return .fail("\(name) no longer exists") }
        // The keyspace's number of copies has changed since the plan began.
        guard record.copies == wanted else {
            return PlanStep(phase: .complete, next: .end(.cancelled))
        }
        guard let group = reports.group(name) else {
            return .wait(.planned, for: "news of \(name)")
        }
        let count = table.copyCount(of: name, reports) ?? 0
        if count == table.wantedCopies(of: record), !group.isChanging, !group.isJoint {
            return .done
        }
        // Placement adds and removes replicas by itself.
        return .wait(
            group.isChanging ? .streaming : .planned,
            for: "\(name) to have \(wanted) replicas instead of \(count)")
    }

    // MARK: Nodes

    /// Waits until placement has moved all replicas off the node.
    private func leave(_ node: NodeID, _ reports: Reports) -> PlanStep {
        // The table may be incomplete: a fresh directory lists no groups, and a group that was just
        // split off isn't listed yet. The node may hold the only replica of such a group.
        guard table.groupCount > 0 else {
            return .wait(.planned, for: "the directory to list the groups")
        }
        let unlisted = reports.groups.first { group in
            table.group(group.name) == nil && !table.isRemoved(group.id)
                && !(group.owned?.isEmpty ?? false) && group.member(node) != nil
                && !isOrphan(group)
        }
        if let unlisted {
            return .wait(.planned, for: "the directory to list \(unlisted.name)")
        }
        return leaveEmptied(node, reports)
            ?? waitForGroups(reports, "to leave node \(node)", .streaming) {
                $0.member(node) != nil
            }
    }

    /// The step that moves an unlisted, empty group off the node; nil if the node has no such
    /// group.
    ///
    /// A group that gave its keys away soon after it was split off was never listed, so placement
    /// doesn't know it. While the node is a member of such a group, the other nodes refuse it if it
    /// comes back with an empty folder.
    private func leaveEmptied(_ node: NodeID, _ reports: Reports) -> PlanStep? {
        let emptied = reports.groups.first { group in
            guard table.group(group.name) == nil, !table.isRemoved(group.id),
                group.member(node) != nil
            else { return false }
            // Skip a group whose only replica leaves with the node, and a group that has no
            // majority left to change its members.
            let voters = group.voters
            let rest = voters.count { table.node($0.node).map { $0.mode != .left } ?? false }
            return voters.count > 1 && rest > voters.count / 2
        }
        guard let group = emptied else { return nil }
        if let reason = blockingReason(to: group) { return .wait(.planned, for: reason) }
        let heir = group.voters.first { $0.node != node && $0.progress == .current }
        if group.leader == node, let heir {
            return .order(.transfer(group.name, from: node, to: heir.node))
        }
        let target = table.nodes.first { other in
            other.mode == .active && group.member(other.id) == nil
                && reports.node(other.id).map {
                    $0.silence == nil && $0.serves(group.keyspace ?? group.name)
                } ?? false
        }
        let change = MembershipChange(
            add: target.map { [.init($0.id, .voter)] } ?? [], remove: [node])
        return .order(.change(group.name, change))
    }

    /// Waits until placement has moved the leaders off the node, as far as other nodes can lead.
    private func maintain(_ node: NodeID, _ reports: Reports) -> PlanStep {
        guard table.node(node)?.mode == .maintenance else {
            return PlanStep(phase: .complete, next: .end(.cancelled))
        }
        return waitForGroups(reports, "to have another leader", .committing) { group in
            group.leader == node
                && group.members.contains { member in
                    member.node != node && member.kind == .voter && member.progress == .current
                        && table.node(member.node)?.mode == .active
                }
        }
    }

    /// Waits until there is no group for which `isPending` is true.
    private func waitForGroups(
        _ reports: Reports, _ what: String, _ phase: PlanStep.Phase,
        _ isPending: (GroupReport) -> Bool
    ) -> PlanStep {
        var (count, first) = (0, GroupName?.none)
        // Once tokens are turned off, no node opens their group, so it can't move.
        let hasTokens = table.nodes.contains { node in
            guard node.mode != .left else { return false }
            return reports.node(node.id).map { $0.silence == nil && $0.serves(.tokens) } ?? true
        }
        for group in table.groups where group.keyspace != .tokens || hasTokens {
            guard let report = reports.group(group.name) else {
                return .wait(.planned, for: "news of \(group.name)")
            }
            if isPending(report) { (count, first) = (count + 1, first ?? group.name) }
        }
        guard let first else { return .done }
        return .wait(phase, for: "\(count) groups \(what), first \(first)")
    }

    /// Waits until placement wants no more actions, and no membership change is in progress.
    private func rebalance(_ reports: Reports) -> PlanStep {
        let view = ClusterView(self, reports)
        if let node = view.nodes.first(where: {
            !$0.hasReported && $0.silence == nil && $0.mode != .left
        }) {
            return .wait(.planned, for: "news of node \(node.id)")
        }
        var policy = table.policy
        policy.isBalancing = true
        let actions = Placement.actions(for: view, policy: policy)
        if let first = actions.first {
            return .wait(.streaming, for: "\(actions.count) actions, first: \(first)")
        }
        let changing = reports.groups.first { $0.isChanging || $0.isJoint }
        return changing.map { .wait(.catchingUp, for: "the change of \($0.name)'s members to end") }
            ?? .done
    }
}

import KraftRouting
import RaftCore

/// The passes of `Placement` that give each group the right number of replicas, on nodes that may
/// hold them. They run before balancing, and do the work of PD's replica checker.
///
/// Nodes, groups and datacenters are `Int` indexes into the placement's arrays, and `range(of:)`
/// gives a group's replicas in `members`. A group `isTaken` once it can get no further action in
/// this call.
extension Placement {
    // MARK: Lost replicas

    /// Replaces replicas on nodes that are gone, and adds the replicas that a group never had.
    /// Groups with the fewest living replicas come first.
    mutating func replaceLostReplicas() {
        var urgent = [[(group: Int, living: Int)]](repeating: [], count: Membership.memberLimit + 1)
        for group in groups.indices where !groups[group].isTaken {
            var (voters, living, gone) = (0, 0, 0)
            for index in range(of: group) where view.groups[group].isCopy(members[index].kind) {
                voters += 1
                if isAlive(members[index]) { living += 1 }
                if isGone(members[index]) { gone += 1 }
            }
            if gone > 0 || voters < view.groups[group].wantedCopies {
                // No other group is repaired without the directory.
                urgent[view.groups[group].name == .directory ? 0 : living].append((group, living))
            }
        }
        // `targets` is empty when no node has migration budget left.
        for (group, living) in urgent.joined() where !targets.isEmpty {
            replaceLostReplicas(of: group, living: living)
        }
    }

    /// Orders one membership change that adds the missing replicas and removes the replaced
    /// replicas.
    private mutating func replaceLostReplicas(of group: Int, living: Int) {
        let wanted = view.groups[group].wantedCopies
        let voters = range(of: group).filter { view.groups[group].isCopy(members[$0].kind) }
        let gone = voters.filter { isGone(members[$0]) }
        let lost = gone.map { members[$0].node }
        let room = Membership.memberLimit - range(of: group).count
        var added: [Int] = []
        while added.count < min(room, wanted - voters.count + gone.count),
            let node = reserveTarget(
                for: group, without: lost, with: added, isUrgent: true, isMissing: true)
        {
            added.append(node)
        }
        // A replica that can't be replaced stays a member, since its node may come back.
        let removed = gone.prefix(added.count + max(0, voters.count - wanted))
        guard !added.isEmpty || !removed.isEmpty else { return }
        let kinds = removed.map { members[$0].kind }
        let new = added.enumerated().map { index, node in
            (node: node, kind: index < kinds.count ? kinds[index] : .voter)
        }
        let name = view.groups[group].name
        // The ids come from the replicas, because the view may not list a lost node.
        let old = removed.map { view.groups[group].replicas[$0 - groups[group].start].node }
        let change = MembershipChange(
            add: new.map { .init(view.nodes[$0.node].id, $0.kind) }, remove: old)
        let reason: Action.Reason =
            old.first.map { node in
                .lost(
                    node, for: view.node(node)?.silence ?? .zero, living: living, wanted: wanted)
            } ?? .incomplete(count: voters.count, wanted: wanted)
        order(.change(name, change), because: reason, at: group)
    }

    // MARK: Constraints

    /// Moves leaders off nodes in maintenance, and replicas off nodes that are leaving. Drops
    /// surplus replicas, and corrects how each group is spread over the datacenters.
    mutating func meetConstraints() {
        for group in groups.indices where !groups[group].isTaken {
            if transferLeadership(of: group) || view.groups[group].isPlanned || leave(group) {
                continue
            }
            // Leave the group unchanged while a member is down, since that member may be back soon.
            guard range(of: group).allSatisfy({ isAlive(members[$0]) }) else { continue }
            if giveUpSurplus(of: group) || view.groups[group].isAnchored { continue }
            if !bringHome(group) { spread(group) }
        }
    }

    /// Moves the leadership off a node that shouldn't lead. Returns whether the group needs a
    /// transfer, even if the transfer has to wait.
    private mutating func transferLeadership(of group: Int) -> Bool {
        let leader = groups[group].leader
        guard !nodes[leader].canLead || view.nodes[leader].isUnstable,
            let heir = bestLeader(of: group, mustStay: nodes[leader].canLead)
        else { return false }
        guard nodes[leader].freeTransfers > 0 else { return true }
        let id = view.nodes[leader].id
        let reason: Action.Reason =
            switch nodes[leader].mode {
            case .active: .betterLeader(points: Placement.instabilityPoints)
            case .leaving: .leaving(id)
            case .maintenance, .left: .maintenance(id)
            }
        transfer(group, to: heir.node, because: reason)
        if nodes[leader].canLead {
            actions[actions.count - 1].detail = ": node \(id) keeps failing"
        }
        return true
    }

    /// Moves a replica off a node that is leaving. Returns whether the group has such a replica,
    /// even if the move has to wait.
    private mutating func leave(_ group: Int) -> Bool {
        let leaver = range(of: group).first { index in
            members[index].node >= 0 && nodes[members[index].node].mode == .leaving
        }
        guard let leaver else { return false }
        let (node, kind) = (members[leaver].node, members[leaver].kind)
        let reason = Action.Reason.leaving(view.nodes[node].id)
        guard members[leaver].isVoter else {
            move(group, from: [node], to: [], because: reason)
            return true
        }
        guard canGrow(group) else {
            // No node can take the replica, so the group shrinks. The operator who removed the node
            // was warned of that. No data moves, so the change doesn't wait for migration budget.
            let others = range(of: group).filter { $0 != leaver && members[$0].isVoter }
            let steady = others.count { isSteady(members[$0]) }
            let remaining = nodes.indices.count { other in
                // A node that has just been restarted may not have opened the keyspace yet.
                let mayHold =
                    canOpen(group, on: other) || !nodes[other].isAlive
                    || others.contains { members[$0].node == other }
                return mayHold && nodes[other].mode != .leaving && nodes[other].mode != .left
            }
            if remaining <= others.count, steady > others.count / 2 {
                move(group, from: [node], to: [], because: reason)
            }
            return true
        }
        guard hasBudget(node, for: group) || !nodes[node].isAlive,
            let target = reserveTarget(for: group, without: [node], as: kind, isUrgent: true)
        else { return true }
        move(group, from: [node], to: [(target, kind)], because: reason)
        return true
    }

    /// Whether a shrinking group can count on a member for its quorum. It can't count on a member
    /// that lags, that the leader has just lost contact with, or whose node is in maintenance. If
    /// the quorum needed such a member, writes could stop.
    private func isSteady(_ member: Member) -> Bool {
        isAlive(member) && nodes[member.node].mode != .maintenance && member.isCurrent
            && member.kind == .voter
    }

    /// Whether there is a node that could get another replica of the group, if not now, then later.
    func canGrow(_ group: Int) -> Bool {
        let range = range(of: group)
        return nodes.indices.contains { node in
            nodes[node].canHold && canOpen(group, on: node)
                && !range.contains { members[$0].node == node }
        }
    }

    /// Removes one voter from a group that has too many, if that is safe. Returns whether it did.
    private mutating func giveUpSurplus(of group: Int) -> Bool {
        let wanted = view.groups[group].wantedCopies
        let count = view.groups[group].copyCount
        guard count > wanted else { return false }
        let voters = range(of: group).filter { members[$0].isVoter }
        let copies = copies(of: group)
        let leader = groups[group].leader
        // Witnesses, which store no data, must not become a majority of the voters.
        let witnesses = voters.count { members[$0].kind == .witness }
        let mayShrink = witnesses <= (voters.count - 1) / 2
        // A node may be dead for some seconds before it counts as silent. The group's leader
        // notices sooner, so a majority of the remaining voters must be up to date.
        let current = voters.count { members[$0].isCurrent }
        let spares = voters.filter { index in
            members[index].node != leader && view.groups[group].isCopy(members[index].kind)
                && (mayShrink || members[index].kind == .witness)
                && current - (members[index].isCurrent ? 1 : 0) > (voters.count - 1) / 2
        }
        // Remove the replica in the most crowded datacenter, and there from the heaviest node.
        let spare = spares.map { members[$0].node }.max { a, b in
            let (one, other) = (nodes[a], nodes[b])
            return (copies[one.datacenter], one.weight, a)
                < (copies[other.datacenter], other.weight, b)
        }
        guard let spare else { return false }
        precondition(spare != leader, "the leader's replica is never the surplus")
        move(group, from: [spare], to: [], because: .surplus(count: count, wanted: wanted))
        return true
    }

    /// Moves a replica to the group's preferred datacenter if none is there, so that the group can
    /// be led from that datacenter. Returns whether it did.
    private mutating func bringHome(_ group: Int) -> Bool {
        let home = groups[group].home
        guard home >= 0, case let copies = copies(of: group), copies[home] == 0 else {
            return false
        }
        let leader = groups[group].leader
        // Take the replica from the most crowded datacenter, and prefer a follower.
        let spare = range(of: group).filter { members[$0].kind == .voter }.map { members[$0].node }
            .max { a, b in
                (copies[nodes[a].datacenter], a == leader ? 0 : 1)
                    < (copies[nodes[b].datacenter], b == leader ? 0 : 1)
            }
        guard let spare, hasBudget(spare, for: group),
            let target = reserveTarget(for: group, without: [spare], in: home)
        else { return false }
        move(group, from: [spare], to: [(target, .voter)], because: .home(datacenters[home]))
        return true
    }

    /// Moves a replica out of the datacenter that has the most, if another has at least two fewer.
    private mutating func spread(_ group: Int) {
        guard datacenters.count > 1, sharesDatacenter(group) else { return }
        let members = range(of: group).map { self.members[$0] }
        let copies = copies(of: group)
        guard let most = copies.max(), most > 1 else { return }
        let leader = groups[group].leader
        // Prefer a replica that isn't the leader.
        let crowded = members.filter { copies[nodes[$0.node].datacenter] == most && $0.isVoter }
        guard let spare = crowded.first(where: { $0.node != leader }) ?? crowded.first,
            hasBudget(spare.node, for: group),
            let target = reserveTarget(
                for: group, without: [spare.node], below: most - 1, as: spare.kind)
        else { return }
        move(
            group, from: [spare.node], to: [(target, spare.kind)],
            because: .crowded(datacenter: datacenters[nodes[spare.node].datacenter]))
    }

    /// Whether two of the group's replicas are in the same datacenter.
    private func sharesDatacenter(_ group: Int) -> Bool {
        for index in range(of: group) {
            let datacenter = nodes[members[index].node].datacenter
            for other in range(of: group)
            where other > index && nodes[members[other].node].datacenter == datacenter {
                return true
            }
        }
        return false
    }
}

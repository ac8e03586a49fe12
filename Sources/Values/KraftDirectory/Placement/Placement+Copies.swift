import KraftRouting
import RaftCore

extension Placement {
    // MARK: Lost replicas

    /// Replaces replicas on nodes that are gone, and adds those that a group never had. Groups with the
    /// fewest living replicas come first.
    mutating func replaceLostReplicas() {
        var urgent = [[Int]](repeating: [], count: Membership.memberLimit + 1)
        for group in groups.indices where !groups[group].isTaken {
            var (voters, living, gone) = (0, 0, 0)
            for place in range(of: group) where members[place].isVoter {
                voters += 1
                if isAlive(members[place]) { living += 1 }
                if isGone(members[place]) { gone += 1 }
            }
            if gone > 0 || voters < view.groups[group].wantedCopies {
                urgent[living].append(group)
            }
        }
        for (living, groups) in urgent.enumerated() {
            for group in groups {
                // Nobody has time for more.
                if targets.isEmpty { return }
                replaceLostReplicas(of: group, living: living)
            }
        }
    }

    private mutating func replaceLostReplicas(of group: Int, living: Int) {
        let wanted = view.groups[group].wantedCopies
        let voters = range(of: group).filter { members[$0].isVoter }
        let gone = voters.filter { isGone(members[$0]) }
        let lost = gone.map { members[$0].node }
        let room = Membership.memberLimit - range(of: group).count
        var added: [Int] = []
        while added.count < min(room, wanted - voters.count + gone.count),
            let node = takeTarget(for: group, without: lost, with: added)
        {
            added.append(node)
        }
        // What can't be replaced stays: its node may come back.
        let removed = gone.prefix(added.count + max(0, voters.count - wanted))
        guard !added.isEmpty || !removed.isEmpty else { return }
        let kinds = removed.map { members[$0].kind }
        let new = added.enumerated().map { place, node in
            (node: node, kind: place < kinds.count ? kinds[place] : .voter)
        }
        let name = view.groups[group].name
        // Also nodes that the view doesn't know.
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

    /// Leaders go away from nodes in maintenance, replicas from nodes that leave and from datacenters that
    /// have too many of a group, and groups give up what they don't need.
    mutating func meetConstraints() {
        for group in groups.indices where !groups[group].isTaken {
            if handOverLead(of: group) || view.groups[group].isPlanned || leave(group) { continue }
            // Whoever is away for a moment comes back to the group as it was.
            guard range(of: group).allSatisfy({ isAlive(members[$0]) }) else { continue }
            if giveUpSurplus(of: group) || view.groups[group].isAnchored { continue }
            if !bringHome(group) { spread(group) }
        }
    }

    private mutating func handOverLead(of group: Int) -> Bool {
        let leader = groups[group].leader
        guard !nodes[leader].canLead, let heir = bestLeader(of: group) else { return false }
        guard nodes[leader].freeTransfers > 0 else { return true }
        let id = view.nodes[leader].id
        transfer(
            group, to: heir.node,
            because: nodes[leader].mode == .leaving ? .leaving(id) : .maintenance(id))
        return true
    }

    private mutating func leave(_ group: Int) -> Bool {
        let leaver = range(of: group).first { place in
            members[place].node >= 0 && nodes[members[place].node].mode == .leaving
        }
        guard let leaver else { return false }
        let (node, kind) = (members[leaver].node, members[leaver].kind)
        let reason = Action.Reason.leaving(view.nodes[node].id)
        guard members[leaver].isVoter else {
            move(group, from: [node], to: [], because: reason)
            return true
        }
        guard canGrow(group) else {
            // The group stays smaller. Whoever sent the node away was told. No data moves, so this doesn't
            // count as a migration that others wait for.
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
        guard nodes[node].freeMigrations > 0 || !nodes[node].isAlive,
            let target = takeTarget(for: group, without: [node])
        else { return true }
        move(group, from: [node], to: [(target, kind)], because: reason)
        return true
    }

    /// Whether a small group can rely on a member. Without one that is behind, that its leader has just lost, or
    /// whose node will soon be away for maintenance, nothing could be written any more.
    private func isSteady(_ member: Member) -> Bool {
        isAlive(member) && nodes[member.node].mode != .maintenance && member.isCurrent
            && member.kind == .voter
    }

    /// Whether there is a node that could get another replica of the group, if not now, then later.
    private func canGrow(_ group: Int) -> Bool {
        let range = range(of: group)
        return nodes.indices.contains { node in
            nodes[node].canHold && canOpen(group, on: node)
                && !range.contains { members[$0].node == node }
        }
    }

    private mutating func giveUpSurplus(of group: Int) -> Bool {
        let wanted = view.groups[group].wantedCopies
        guard range(of: group).count(where: { members[$0].isVoter }) > wanted else { return false }
        let voters = range(of: group).filter { members[$0].isVoter }
        let copies = copies(of: group)
        let leader = groups[group].leader
        // Most voters must have the data.
        let witnesses = voters.count { members[$0].kind == .witness }
        let mayShrink = witnesses <= (voters.count - 1) / 2
        // A node may be dead for some seconds before it counts as silent. Its leader knows sooner.
        let current = voters.count { members[$0].isCurrent }
        let spares = voters.filter { place in
            members[place].node != leader && (mayShrink || members[place].kind == .witness)
                && current - (members[place].isCurrent ? 1 : 0) > (voters.count - 1) / 2
        }
        let spare = spares.map { members[$0].node }.max { a, b in
            let (one, other) = (nodes[a], nodes[b])
            return (copies[one.datacenter], one.weight, a)
                < (copies[other.datacenter], other.weight, b)
        }
        guard let spare else { return false }
        move(group, from: [spare], to: [], because: .surplus(count: voters.count, wanted: wanted))
        return true
    }

    /// A group can be led from its home datacenter only if it has a replica there.
    private mutating func bringHome(_ group: Int) -> Bool {
        let home = groups[group].home
        guard home >= 0, case let copies = copies(of: group), copies[home] == 0 else {
            return false
        }
        let leader = groups[group].leader
        let spare = range(of: group).filter { members[$0].kind == .voter }.map { members[$0].node }
            .max { a, b in
                (copies[nodes[a].datacenter], a == leader ? 0 : 1)
                    < (copies[nodes[b].datacenter], b == leader ? 0 : 1)
            }
        guard let spare, nodes[spare].freeMigrations > 0,
            let target = takeTarget(for: group, without: [spare], in: home)
        else { return false }
        move(group, from: [spare], to: [(target, .voter)], because: .home(datacenters[home]))
        return true
    }

    private mutating func spread(_ group: Int) {
        guard datacenters.count > 1, hasNeighbours(group) else { return }
        let members = range(of: group).map { self.members[$0] }
        let copies = copies(of: group)
        guard let most = copies.max(), most > 1 else { return }
        let leader = groups[group].leader
        // Another one than the leader, if there is one.
        let crowded = members.filter { copies[nodes[$0.node].datacenter] == most && $0.isVoter }
        guard let spare = crowded.first(where: { $0.node != leader }) ?? crowded.first,
            nodes[spare.node].freeMigrations > 0,
            let target = takeTarget(for: group, without: [spare.node], below: most - 1)
        else { return }
        move(
            group, from: [spare.node], to: [(target, spare.kind)],
            because: .crowded(datacenter: datacenters[nodes[spare.node].datacenter]))
    }

    /// Whether two replicas are in the same datacenter.
    private func hasNeighbours(_ group: Int) -> Bool {
        for place in range(of: group) {
            let datacenter = nodes[members[place].node].datacenter
            for other in range(of: group)
            where other > place && nodes[members[other].node].datacenter == datacenter {
                return true
            }
        }
        return false
    }
}

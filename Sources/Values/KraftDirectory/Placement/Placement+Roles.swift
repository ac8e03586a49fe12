import KraftRouting
import RaftCore

/// The passes of `Placement` that give groups the witnesses and read replicas that their keyspaces'
/// settings ask for.
///
/// A node holds one member of a group at most. If nodes are short, copies come first, then
/// witnesses, then read replicas. Otherwise voters keep off the nodes that read replicas need.
///
/// Nodes, groups and datacenters are `Int` indexes into the placement's arrays, and `range(of:)`
/// gives a group's replicas in `members`.
extension Placement {
    /// How many of a group's voters a datacenter can hold beside the group's read replicas.
    func voterRoom(for group: Int, in datacenter: Int) -> Int {
        guard let wanted = view.groups[group].settings.readReplicas?[datacenters[datacenter]] else {
            return .max
        }
        return max(0, targets.sizes[datacenter] - wanted)
    }

    // MARK: Repairs

    /// Frees nodes for missing copies, and replaces lost witnesses. Plans don't delay this.
    mutating func protectGroupsWithRoles() {
        for group in groups.indices where !groups[group].isTaken && view.groups[group].hasRoles {
            if !freeNodeForCopy(of: group) { replaceLostWitness(of: group) }
        }
    }

    /// Gives a missing copy the node of a read replica or a witness, if all other nodes have a member
    /// already. Returns whether it did.
    private mutating func freeNodeForCopy(of group: Int) -> Bool {
        let wanted: Int = view.groups[group].wantedCopies
        let copies: [Int] = range(of: group).filter { view.groups[group].isCopy(members[$0].kind) }
        let gone: [Int] = copies.filter { isGone(members[$0]) }
        let going: [Int] = gone + copies.filter { !gone.contains($0) && isLeaving(members[$0]) }
        let staying: Int = copies.count - going.count
        guard staying < wanted, !canGrow(group) else { return false }
        let reason = Action.Reason.incomplete(count: staying, wanted: wanted)
        if view.groups[group].settings.readReplicas != nil,
            let learner = all(.learner, of: group).first(where: { canHold(members[$0]) })
        {
            change(group, add: (members[learner].node, .voter), remove: going.prefix(1), reason)
            return true
        }
        // A witness becomes a copy by being removed and added again. The lost copies go with it,
        // because the group would have no live majority with them.
        let witness: Int? = all(.witness, of: group).first {
            canHold(members[$0]) && hasSpace(for: group, on: members[$0].node)
        }
        guard view.groups[group].wantedWitnesses != nil, let witness,
            canSpare([witness] + gone, of: group)
        else { return false }
        // The group is without its witness until the copy has arrived, so that must begin soon.
        let involved: [Int] = ([witness] + going.dropFirst(gone.count)).map { members[$0].node }
        guard involved.allSatisfy({ hasBudget($0, for: group) }) else { return true }
        for node in involved { chargeMigration(of: group, to: node, by: 0) }
        change(group, remove: [witness] + gone, reason)
        return true
    }

    private mutating func replaceLostWitness(of group: Int) {
        let witnesses: [Int] = all(.witness, of: group)
        guard let wanted = view.groups[group].wantedWitnesses else { return }
        if let leaver = witnesses.first(where: { isLeaving(members[$0]) }), !canGrow(group) {
            let reason = Action.Reason.leaving(id(of: leaver, in: group))
            return addWitness(to: group, replacing: [leaver], reason)
        }
        guard let lost = witnesses.first(where: { isGone(members[$0]) }) else { return }
        let node: NodeID = id(of: lost, in: group)
        let reason = Action.Reason.lost(
            node, for: view.node(node)?.silence ?? .zero,
            living: range(of: group).count { members[$0].isVoter && isAlive(members[$0]) },
            wanted: view.groups[group].wantedCopies + wanted)
        guard witnesses.count <= wanted else {
            if canSpare([lost], of: group) { change(group, remove: [lost], reason) }
            return
        }
        // A witness that can't be replaced stays a member, since its node may come back.
        addWitness(to: group, replacing: [lost], reason)
    }

    // MARK: Settings

    /// Adds and removes witnesses and read replicas, until the groups have those that they should.
    mutating func assignRoles() {
        for group in groups.indices where !groups[group].isTaken && view.groups[group].hasRoles {
            // A node that is free must go to a missing copy, or to a voter whose node leaves.
            let voters: [Member] = range(of: group).map { members[$0] }.filter(\.isVoter)
            let copyCount: Int = voters.count { view.groups[group].isCopy($0.kind) && !isGone($0) }
            guard copyCount >= view.groups[group].wantedCopies, !voters.contains(where: isLeaving)
            else { continue }
            if !placeWitnesses(of: group), !placeReadReplicas(of: group) { vacate(group) }
        }
    }

    /// Returns whether the group's witnesses change, even if the change has to wait.
    private mutating func placeWitnesses(of group: Int) -> Bool {
        guard let wanted = view.groups[group].wantedWitnesses else { return false }
        let witnesses: [Int] = all(.witness, of: group)
        let copies: Int = view.groups[group].wantedCopies
        if witnesses.count > wanted,
            let spare = witnesses.first(where: { canSpare([$0], of: group) })
        {
            change(
                group, remove: [spare],
                .surplus(count: copies + witnesses.count, wanted: copies + wanted), "witnesses")
            return true
        }
        guard witnesses.count(where: { !isGone(members[$0]) }) < wanted else { return false }
        if witnesses.count < wanted {
            addWitness(
                to: group, replacing: [],
                .incomplete(count: copies + witnesses.count, wanted: copies + wanted))
        }
        return groups[group].isTaken || canGrow(group)
    }

    /// Adds a witness. If all nodes have a member already, first removes a read replica.
    private mutating func addWitness(to group: Int, replacing lost: [Int], _ reason: Action.Reason)
    {
        let without: [Int] = lost.map { members[$0].node }
        if hasRoomForMember(group),
            let node = reserveTarget(for: group, without: without, as: .witness, isUrgent: true)
        {
            change(group, add: (node, .witness), remove: lost, reason, "witnesses")
        } else if view.groups[group].settings.readReplicas != nil, !canGrow(group),
            let learner = all(.learner, of: group).first(where: { canHold(members[$0]) })
        {
            change(group, remove: [learner], reason, "witnesses")
        }
    }

    /// Adds, replaces or removes one read replica. Returns whether it did.
    private mutating func placeReadReplicas(of group: Int) -> Bool {
        let settings: KeyspaceSettings = view.groups[group].settings
        guard settings.readReplicas != nil else { return false }
        let learners: [Int] = all(.learner, of: group)
        // The learners that no rule has counted, and the datacenters that lack one; nil for any.
        var spare: [Int] = learners
        var lacking: [Int?] = []
        var isComplete: Bool = true
        let rules = settings.readReplicaRules
        let anywhere: String = KeyspaceSettings.anywhere
        for rule in rules.filter({ $0.datacenter != anywhere })
            + rules.filter({ $0.datacenter == anywhere })
        {
            let datacenter: Int? = datacenters.firstIndex(of: rule.datacenter)
            let found = spare.filter { index in
                !isGone(members[index])
                    && (rule.datacenter == anywhere
                        || nodes[members[index].node].datacenter == datacenter)
            }.prefix(rule.count)
            spare.removeAll(where: found.contains)
            guard found.count < rule.count else { continue }
            isComplete = false
            if datacenter != nil || rule.datacenter == anywhere { lacking.append(datacenter) }
        }
        let voters: Int = range(of: group).count - learners.count
        let wanted: Int = voters + settings.readReplicaCount
        for datacenter in lacking where hasRoomForMember(group) {
            guard let node = reserveTarget(for: group, in: datacenter, as: .learner) else {
                continue
            }
            let count: Int = voters + learners.count - spare.count
            change(
                group, add: (node, .learner), remove: spare.prefix(1),
                .incomplete(count: count, wanted: wanted), "read replicas")
            return true
        }
        // A lost read replica that can't be replaced stays a member, since its node may come back.
        guard let surplus = spare.first(where: { isComplete || !isGone(members[$0]) }) else {
            return false
        }
        change(
            group, remove: [surplus], .surplus(count: voters + learners.count, wanted: wanted),
            "read replicas")
        return true
    }

    /// Moves a voter off a node that one of the group's read replicas needs.
    private mutating func vacate(_ group: Int) {
        guard view.groups[group].settings.readReplicas != nil, !view.groups[group].isAnchored,
            range(of: group).allSatisfy({ isAlive(members[$0]) })
        else { return }
        let copies: [Int] = copies(of: group)
        let crowding: [Member] = range(of: group).map { members[$0] }.filter { member in
            let datacenter: Int = nodes[member.node].datacenter
            return member.isVoter && copies[datacenter] > voterRoom(for: group, in: datacenter)
        }
        guard
            let spare = crowding.first(where: { $0.node != groups[group].leader })
                ?? crowding.first,
            hasBudget(spare.node, for: group),
            let target = reserveTarget(for: group, without: [spare.node], as: spare.kind)
        else { return }
        move(
            group, from: [spare.node], to: [(target, spare.kind)],
            because: .crowded(datacenter: datacenters[nodes[spare.node].datacenter]))
    }

    // MARK: Members

    /// The indexes in `members` of the group's members of one kind.
    private func all(_ kind: MemberKind, of group: Int) -> [Int] {
        range(of: group).filter { members[$0].kind == kind }
    }

    /// A member's node. It comes from the replica, because the view may not list a lost node.
    private func id(of member: Int, in group: Int) -> NodeID {
        view.groups[group].replicas[member - groups[group].start].node
    }

    private func isLeaving(_ member: Member) -> Bool {
        member.node >= 0 && nodes[member.node].mode == .leaving
    }

    private func canHold(_ member: Member) -> Bool {
        member.node >= 0 && nodes[member.node].canHold
    }

    private func hasRoomForMember(_ group: Int) -> Bool {
        range(of: group).count < Membership.memberLimit
    }

    /// Whether the other voters have a majority that is up to date, and a minority of witnesses.
    private func canSpare(_ spared: [Int], of group: Int) -> Bool {
        let rest: [Member] = range(of: group).filter { !spared.contains($0) }.map { members[$0] }
            .filter(\.isVoter)
        return rest.count { isAlive($0) && $0.isCurrent } > rest.count / 2
            && rest.count { $0.kind == .witness } <= rest.count / 2
    }

    /// Orders a membership change.
    ///
    /// - `removed`: indexes in `members`.
    /// - `counted`: the members that the numbers in `reason` include besides the copies.
    private mutating func change(
        _ group: Int, add added: (node: Int, kind: MemberKind)? = nil,
        remove removed: some Sequence<Int>, _ reason: Action.Reason, _ counted: String? = nil
    ) {
        let change = MembershipChange(
            add: added.map { [.init(view.nodes[$0.node].id, $0.kind)] } ?? [],
            remove: removed.map { id(of: $0, in: group) })
        order(.change(view.groups[group].name, change), because: reason, at: group)
        actions[actions.count - 1].detail = counted.map { ", counting its \($0)" } ?? ""
    }
}

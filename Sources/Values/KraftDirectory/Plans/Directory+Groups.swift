import KraftRouting
import RaftCore

/// Plans that create and delete a keyspace's groups by name, at an operator's request.
///
/// A plan is a long-running operation that stores only its goal. `creation` and `deletion` turn a
/// request into a goal. A keyspace's groups together always own all its keys. So a group is created
/// by a split, and deleted by a merge.
extension Directory {
    /// The goal that creates a group, which takes over some keys of a keyspace with their data.
    ///
    /// - Parameters:
    ///   - name: The name of the group to create.
    ///   - keyspace: The keyspace that the group belongs to.
    ///   - part: The group's keys; nil for a group without keys.
    ///   - replicas: The nodes of its replicas; empty to let placement choose.
    /// - Returns: The goal of the plan to begin.
    /// - Throws: A `Refusal` if the keyspace, the name, the keys or the nodes don't allow such a
    ///   group.
    package func creation(
        of name: GroupName, in keyspace: GroupName, part: KeyPart?, replicas: [NodeID] = []
    ) throws(Refusal) -> Goal {
        guard let placement = try self.keyspace(keyspace).placement else {
            throw Refusal(.conflict, "the keyspace has a custom router, which names its groups")
        }
        let part = part ?? KeyPart(noneOf: placement)
        guard part.placement == placement else {
            throw Refusal(
                .conflict, "the router spreads keys by their hash, so a group has no ranges of keys"
            )
        }
        // The candidates for the parent own some of the keys. For a group without keys, any group
        // that can lend a position will do.
        let owners = table.claims(of: keyspace).filter { owner in
            guard part.isEmpty else { return !owner.part.isDisjoint(with: part) }
            return position(lentBy: owner.part, in: keyspace).map { $0 != owner.part } ?? false
        }
        let busy = runningPlans.flatMap(\.goal.groups)
        guard let parent = owners.first(where: { !busy.contains($0.group) }) ?? owners.first else {
            throw Refusal(.conflict, "no group of \(keyspace) can be split")
        }
        let goal = Goal.create(name, part, from: parent.group, on: replicas.sorted())
        try check(goal)
        return goal
    }

    /// The goal that removes a group. Its keys go to the group around it, the default group of a
    /// prefix router, or a neighbour that is no tenant's. Data that is written meanwhile goes with them.
    ///
    /// - `keyCount`: how many keys the group stores now. Refused unless that is 0.
    package func deletion(of name: GroupName, keyCount: Int) throws(Refusal) -> Goal {
        let group = try group(name)
        guard !group.isPlacedByProgram else {
            throw Refusal(.conflict, "\(name) can only be deleted with its data: discard that too")
        }
        guard let keyspace = group.keyspace.flatMap(table.keyspace), let part = group.part else {
            throw Refusal(.conflict, "\(name) owns no keys of a keyspace")
        }
        guard let heir = table.claims(of: keyspace.name).heir(of: name, part, keyspace.kind) else {
            throw Refusal(.conflict, "\(name) is the last group of \(keyspace.name)")
        }
        guard keyCount == 0 else {
            let keys = keyCount == 1 ? "1 key" : "\(keyCount) keys"
            throw Refusal(.conflict, "\(name) holds \(keys): merge it, or discard its data")
        }
        return .merge(name, into: heir)
    }

    /// Throws unless a group that is split off `parent` may have this name. The name matters
    /// because nodes choose a group's state machine by it.
    func check(name: GroupName, besides parent: GroupRecord) throws(Refusal) {
        guard table.group(name) == nil else {
            throw Refusal(.conflict, "there is a group \(name) already")
        }
        guard let keyspace = parent.keyspace else { return }
        let named = name.keyspaceInName.flatMap(table.keyspace)?.name ?? .defaultKeyspace
        guard named != keyspace else { return }
        throw Refusal(
            .badRequest,
            keyspace == .defaultKeyspace
                ? "name: \(name) belongs to the keyspace \(named)"
                : "name: groups of \(keyspace) are called like \(keyspace).7")
    }

    /// Throws unless a group with this name, these keys and these nodes can be split off `parent`.
    func check(
        _ name: GroupName, _ part: KeyPart, from parent: GroupRecord, on replicas: [NodeID]
    ) throws(Refusal) {
        guard !name.isInternal else { throw Refusal(.badRequest, "name: \(name) is reserved") }
        try check(name: name, besides: parent)
        guard let keyspace = parent.keyspace, part.placement == parent.part?.placement else {
            throw Refusal(.badRequest, "the part isn't one of that keyspace")
        }
        try checkBorders(of: part, in: parent)
        for other in table.claims(of: keyspace)
        where !other.part.isEmpty && other.part.isSubset(of: part) {
            throw Refusal(
                .conflict, "these are all keys of \(other.group): merge or delete it first")
        }
        let limit = Membership.memberLimit / 2
        guard replicas.count <= limit, zip(replicas, replicas.dropFirst()).allSatisfy({ $0 < $1 })
        else { throw Refusal(.badRequest, "replicas: up to \(limit) distinct nodes") }
        for node in replicas where table.node(node)?.mode != .active {
            throw Refusal(
                .conflict, "node \(node) takes no replicas: it is in maintenance or leaves")
        }
    }

    /// Throws if a border of these keys lies inside a partition of the group's keyspace.
    func checkBorders(of part: KeyPart, in group: GroupRecord) throws(Refusal) {
        if let reason = group.keyspace.flatMap(table.keyspace)?.partitionKey.rejection(to: part) {
            throw Refusal(.conflict, reason)
        }
    }

    /// The first position of these keys, unless that is only the beginning of a partition. The empty key never is.
    private func position(lentBy owned: KeyPart, in keyspace: GroupName) -> KeyPart? {
        owned.firstPosition.flatMap {
            table.keyspace(keyspace)?.partitionKey.rejection(to: $0) == nil ? $0 : nil
        }
    }

    /// Nil unless an earlier plan is creating a group with some of these keys. Each of the two plans
    /// would take the keys from the other in turn.
    func waitForEarlierCreation(than id: PlanID, of part: KeyPart, from parent: GroupName)
        -> PlanStep?
    {
        for plan in runningPlans where plan.id < id {
            guard case .create(_, let other, let source, _) = plan.goal,
                table.group(source)?.keyspace == table.group(parent)?.keyspace,
                other.placement == part.placement, !other.isDisjoint(with: part)
            else { continue }
            return .wait(.planned, for: "plan \(plan.id), which moves some of these keys")
        }
        return nil
    }

    /// The next step of a plan that creates a group. The plan splits the group off its parent,
    /// moves the rest of its keys to it, moves its replicas to the chosen nodes, and finally pins
    /// it, so that placement doesn't merge it away.
    func create(
        _ name: GroupName, _ part: KeyPart, from parent: GroupName, on replicas: [NodeID],
        _ reports: Reports
    ) -> PlanStep {
        guard let old = table.group(parent), let keyspace = old.keyspace else {
            return .fail("\(parent) no longer exists")
        }
        for node in replicas where reports.node(node)?.serves(keyspace) == false {
            return .fail("the program on node \(node) hasn't opened \(keyspace)")
        }
        guard let group = table.group(name), let owned = group.part else {
            return divide(old, into: name, reports) { report in
                // A split needs keys. So a group that is to have no keys borrows one position, and
                // gives it back in a later step.
                guard let owned = report.owned ?? old.part,
                    let first = part.isEmpty
                        ? position(lentBy: owned, in: keyspace) : owned.intersection(part),
                    !first.isEmpty, first != owned
                else { return .fail("the keys of \(parent) have changed") }
                return .order(.carve(first, from: parent, into: name))
            }
        }
        if !owned.isSubset(of: part) {
            return move(owned.subtracting(part), from: name, to: parent, reports)
        }
        for other in table.claims(of: keyspace)
        where other.group != name && !other.part.isDisjoint(with: part) {
            return move(part, from: other.group, to: name, reports)
        }
        guard let report = reports.group(name) else {
            return .wait(.planned, for: "news of \(name)")
        }
        if let reason = blockingReason(to: report) { return .wait(.committing, for: reason) }
        // A witness gets data only by being removed and added again.
        if let witness = replicas.first(where: { report.member($0)?.kind == .witness }) {
            return .order(.change(name, MembershipChange(remove: [witness])), .streaming)
        }
        let change = MembershipChange(
            add: replicas.filter { report.member($0)?.kind != .voter }.map { .init($0, .voter) },
            remove: replicas.isEmpty
                ? [] : report.members.map(\.node).filter { !replicas.contains($0) })
        if change != MembershipChange() { return .order(.change(name, change), .streaming) }
        guard group.isPinned, group.isAnchored == !replicas.isEmpty else {
            return .record(.pin(name, anchors: replicas.count))
        }
        return .done
    }
}

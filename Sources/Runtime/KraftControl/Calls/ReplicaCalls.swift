import KraftDirectory

/// Answers a `ClusterCall` that needs a replica of a particular group, such as a split or a
/// membership change. Throws `notFound` if this node has no such replica, so that the caller tries
/// another node.
///
/// The directory, where there is one, is the Raft group that places replicas. Most calls here begin
/// a plan, a change that takes time, and return its id.
struct ReplicaCalls {
    let cluster: KraftCluster
    let deadline: ContinuousClock.Instant

    var kraft: any ClusterHost { cluster.kraft }

    /// Waits until this node has applied everything that the group has committed so far. A replica
    /// that lags, for instance after a restart, may have a stale view of who owns the keys.
    private func catchUp(_ name: GroupName) async throws(KraftError) {
        guard try await kraft.status(of: name.string).role != .witness else {
            throw .witness(of: name)
        }
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            do throws(KraftError) {
                return .done(try await kraft.catchUp(with: name, timeout: deadline.timeLeft))
            } catch {
                guard error.code == .staleRoute else { throw error.knownToHaveNoEffect }
                return .retry(after: error)
            }
        }
    }

    /// False if the directory will never list the group.
    func isPlaced(_ name: GroupName) async throws(KraftError) -> Bool {
        let status: GroupStatus = try await kraft.status(of: name.string)
        // The program may not have got that far yet.
        guard kraft.opened(name) != nil, status.appliedIndex > .zero, !name.isInternal else {
            return true
        }
        await kraft.learnClaims(near: name)
        return kraft.keyspaces.table(of: name) != nil && status.owned?.isEmpty != true
            || kraft.agent.state.withLock { $0.placed[name] != nil }
    }

    /// The number of keys in the group; nil if the state machine can't tell.
    func keyCount(of name: GroupName) async throws(KraftError) -> Int? {
        try await catchUp(name)
        return await kraft.stateSizes(of: [name])[name]?.keyCount
    }

    func firstKey(in interval: KeyInterval, of name: GroupName) async throws(KraftError) -> [UInt8]?
    {
        try await catchUp(name)
        return try await kraft.adapter(of: name).withMachine(of: name) { $0.firstKey(in: interval) }
    }

    /// The keys that a group owns. A group that was never split begins to keep track of them now.
    private func claim(of name: GroupName) async throws(KraftError) -> Claim {
        try await catchUp(name)
        guard let claim = try await kraft.trackedStatus(of: name, deadline: deadline).claim else {
            throw KraftError(.conflict, "the group has no keys that could be divided", group: name)
        }
        return claim
    }

    // MARK: Keys

    func split(
        _ parent: GroupName, at key: [UInt8]?, into wanted: GroupName?, isForced: Bool
    ) async throws(KraftError) -> ClusterPlan.Begun {
        let claim = try await claim(of: parent)
        if let key, claim.part.canLookUpKeys, !claim.part.contains(key) {
            throw rejection(to: key, claim)
        }
        let part = try await kraft.part(of: claim.part, from: key, in: parent)
        // The parent's epoch rises with each split, so no other split produces this name.
        guard let child = wanted ?? GroupName("\(parent).\(claim.epoch.next)") else {
            throw KraftError(
                .badRequest, "name: must be given, since the group's own is too long", group: parent
            )
        }
        // Nodes know by a group's name which state machine it needs.
        let keyspaces = [parent, child].map {
            kraft.keyspaces.host(forGroup: $0.string)?.table.name
        }
        guard !child.isInternal, keyspaces[0] == keyspaces[1] else {
            throw KraftError(.badRequest, "name: \(child) doesn't fit the keyspace", group: parent)
        }
        try kraft.checkUnreserved(child, besides: parent)
        // The table may be stale: the group with this name may have been removed a moment ago.
        if kraft.agent.table.group(child) != nil {
            await kraft.agent.catchUp(
                until: min(deadline, Environment.now + kraft.extended(.seconds(1))))
        }
        let table = kraft.agent.table
        guard table.group(child) == nil else {
            throw KraftError(.conflict, "name: there is a group \(child) already", group: parent)
        }
        // Nodes remember the removed group of this name, so the child needs a higher epoch than
        // that group had. Such a split goes through the directory.
        let mayBeReused: Bool = !isForced && claim.epoch < table.leastEpoch(for: child)
        if table.wasRemoved(child) || mayBeReused {
            guard !isForced else {
                let reason = "name: a forced split can't reuse the name of a removed group"
                throw KraftError(.conflict, reason, group: parent)
            }
            try await kraft.checkLinks(of: parent, timeout: deadline.timeLeft)
            let goal = Goal.split(parent, at: part.borders[0], into: child)
            let begun: ClusterPlan.Begun = try await cluster.call(
                .begin(Coded(goal)), .directory, deadline)
            return .init(id: begun.id, newGroup: child.string)
        }
        try await kraft.split(
            parent, off: part, into: child, at: claim.epoch, isForced: isForced,
            timeout: deadline.timeLeft)
        await kraft.learnClaims(near: parent)
        kraft.ownPlans.addSplit(of: parent, into: child)
        return .init(id: .init(.split(parent, into: child)), newGroup: child.string)
    }

    /// The error for a split at a key that the group doesn't own.
    private func rejection(to key: [UInt8], _ claim: Claim) -> KraftError {
        // Keys that are moving between groups have a route at epoch 0, so no owner is named.
        let route = kraft.keyspaces.table(of: claim.group)?.router.route(key)
        let owner = route.flatMap { $0.epoch > Epoch(0) ? $0.group.string : nil }
        let advice =
            claim.part.placement == .key || claim.part.placement.isOrderedFunction
            ? ""
            : "; groups have hashes here, not ranges of keys: leave it out, and each gets half of "
                + "the data"
        return KraftError(
            .conflict, "at: the key belongs to \(owner ?? "another group")" + advice,
            group: claim.group)
    }

    /// Moves keys from the group `giver` to the group `receiver`, in a cluster without a directory.
    /// Repeating a merge changes nothing.
    ///
    /// - `part`: nil for all keys.
    func move(
        _ part: KeyPart?, _ giver: GroupName, _ receiver: GroupName
    ) async throws(KraftError) -> ClusterPlan.Begun {
        let id = ClusterPlan.ID.HandOver(
            isMerge: part == nil, giver: giver, receiver: receiver, node: kraft.node, number: 0)
        for (old, move) in kraft.ownPlans.handOvers where id.isMerge && old.isMerge {
            guard old.giver == giver, old.receiver == receiver, case .running = move.state else {
                continue
            }
            return .init(id: .init(.handOver(old)))
        }
        let owned = try await claim(of: giver).part
        _ = try await claim(of: receiver)
        let move = try await kraft.move(
            try KeyMove.share(of: part ?? owned, in: owned, giver), from: giver.string,
            to: receiver.string)
        return .init(id: kraft.ownPlans.add(id, move))
    }

    // MARK: Members

    /// Begins a change of members. With `setsCopies`, also tells the directory the resulting number
    /// of replicas, so that placement doesn't undo the change.
    func change(
        _ name: GroupName, _ change: MembershipChange, setsCopies: Bool
    ) async throws(KraftError) -> ClusterPlan.Begun {
        let isPlaced = await cluster.hasDirectory() && setsCopies
        return try await KraftCluster.backoff.retry(until: deadline - KraftCluster.pause) {
            () async throws(KraftError) -> Backoff.Outcome<ClusterPlan.Begun> in
            let before = try await kraft.status(of: name.string)
            let id: ChangeID
            do throws(KraftError) {
                id = try await kraft.beginChange(
                    of: name.string, add: change.add, remove: change.remove,
                    timeout: deadline.timeLeft)
            } catch {
                // Placement may be changing the group just now. That doesn't take long.
                if error.code == .conflict, isPlaced, await !wouldStop(name, change) {
                    return .retry(after: error)
                }
                guard error.code == .badRequest else { throw error }
                id = try await earlierChange(change, name)
            }
            let members = ((try? await kraft.status(of: name.string)) ?? before).members
            let hasOwnWitnesses: Bool = kraft.agent.table.wantedWitnesses(of: name) != nil
            let count = change.copies(after: members, countsWitnesses: !hasOwnWitnesses)
            // Tell the directory the number of replicas. Skip that only for a swap that agrees with
            // this node's table, because the table may be older than the last change.
            if isPlaced,
                change.add.count != change.remove.count
                    || kraft.agent.table.group(name)?.copies != count
            {
                await cluster.tellDirectory(copies: count, of: name, deadline)
            }
            return .done(.init(id: .init(id)))
        }
    }

    /// Whether the group would have no majority after the change.
    private func wouldStop(_ name: GroupName, _ change: MembershipChange) async -> Bool {
        let found = try? await kraft.adapter(of: name).inspect { engine in
            engine.slot(of: name).flatMap { engine.rejection(to: change, in: $0) } != nil
        }
        return found ?? false
    }

    /// Handles a refused change that may be a repeat. If the group already has the requested
    /// members, returns the change that made it so. Otherwise throws the reason for the refusal, as
    /// far as this node knows it.
    private func earlierChange(
        _ change: MembershipChange, _ name: GroupName
    ) async throws(KraftError) -> ChangeID {
        let (group, peers) = (try await kraft.status(of: name.string), await kraft.peers())
        // The removal of an unknown node is a mistake, not a repeated change.
        let known = peers.map(\.node) + [kraft.node]
        if !group.isJoint, change.isDone(in: group.members),
            change.remove.allSatisfy(known.contains),
            let done = await kraft.changes().last(where: {
                $0.id.group == name && $0.state == .done
            })
        {
            return done.id
        }
        let nodes = peers.filter { !$0.hasLeft }.map(\.node) + [kraft.node]
        throw KraftError(
            .badRequest, change.rejection(members: group.members, nodes: nodes), group: name)
    }
}

extension MembershipChange {
    /// How many voting replicas the group has after this change. The change may already be under
    /// way.
    func copies(after members: [GroupStatus.Member], countsWitnesses: Bool = true) -> Int {
        let old = members.filter { $0.kind.isCopy(countingWitnesses: countsWitnesses) }.map(\.node)
        let new = add.filter { $0.kind.isCopy(countingWitnesses: countsWitnesses) }.map(\.node)
        return Set(old).subtracting(remove + add.map(\.node)).union(new).count
    }

    /// Whether the group has these members already. Then somebody else has made the change.
    func isDone(in members: [GroupStatus.Member]) -> Bool {
        add.allSatisfy { addition in
            members.contains { $0.node == addition.node && $0.kind == addition.kind }
        } && !members.contains { remove.contains($0.node) }
    }

    /// Why the change was refused, in a text that names the field.
    func rejection(members: [GroupStatus.Member], nodes: [NodeID]) -> String {
        for (position, addition) in add.enumerated() {
            let field = "add[\(position)]"
            guard nodes.contains(addition.node) else {
                return
                    "\(field).node: node \(addition.node) is not in the cluster; let it join first"
            }
            guard let member = members.first(where: { $0.node == addition.node }) else { continue }
            if member.kind == addition.kind {
                return "\(field).kind: node \(addition.node) is a \(addition.kind) already"
            }
            if member.kind == .witness || addition.kind == .witness {
                return "\(field).kind: node \(addition.node) is a \(member.kind); remove it first"
            }
        }
        for (position, node) in remove.enumerated()
        where !members.contains(where: { $0.node == node }) {
            return "remove[\(position)]: node \(node) is not a member"
        }
        let stays = members.contains { $0.kind == .voter && !remove.contains($0.node) }
        if !stays, !add.contains(where: { $0.kind == .voter }) {
            return "remove: no voter with data would remain"
        }
        return "add: the change doesn't fit the group's members, of whom there may be 16 at most"
    }
}

extension KeyMove {
    static func ownsNone(_ group: GroupName) -> KraftError {
        KraftError(
            .conflict, "the group owns none of these keys: they may have moved already",
            group: group)
    }

    /// The keys in `part` that the group owns. Throws `conflict` if there are none.
    static func share(
        of part: KeyPart, in owned: KeyPart, _ group: GroupName
    ) throws(KraftError) -> KeyPart {
        guard part.placement == owned.placement else {
            throw KraftError(
                .conflict,
                "the router spreads keys by their hash, so a group has no ranges of keys: "
                    + "split and merge groups instead", group: group)
        }
        guard !part.isDisjoint(with: owned) else { throw ownsNone(group) }
        return owned.intersection(part)
    }
}

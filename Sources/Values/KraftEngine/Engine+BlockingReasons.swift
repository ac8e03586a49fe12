import RaftCore

/// Explains in words why a group can't serve requests, or why a membership change can't begin or
/// finish. The texts are for error messages and status reports, and reflect only what this node
/// knows. Nothing here changes the engine.
extension Engine {
    /// Why a group can't serve this node's clients; nil if nothing prevents it. For example, nodes
    /// disagree about the group's first members, too few voters are available, a backup is being
    /// restored, or the replica here has stopped applying.
    package func blockingReason(of slot: GroupSlot) -> String? {
        if isOutvoted, let reason = foreignCluster ?? foundingConflict?.description {
            return reason
        }
        if let foundingDelay { return foundingDelay }
        if groups[slot].isClosed, wantOfVoters(in: slot) == nil {
            return "a backup is being restored. If that was interrupted, run the restore again"
        }
        if groups[slot].isDamaged, let ownRefusal {
            return ownRefusal.reason(on: configuration.node)
        }
        let halt: Halt? = groups[slot].halt
        if let halt, halt.isReplayDifferent { return halt.description }
        if let sibling = differingSibling(of: slot) {
            return
                "this node leads no writes to the keyspace while the replay of \(name(of: sibling)) "
                + "differs. See docs/runbook.md#a-replay-differs"
        }
        return groups[slot].division ?? wantOfVoters(in: slot) ?? halt?.description
    }

    /// Whether `reason` comes from `wantOfVoters`, whose texts all begin "n of m voters".
    package static func namesVoters(_ reason: String) -> Bool {
        reason.split(separator: " ").dropFirst(3).first == "voters"
    }

    /// Describes the voters that a group lacks for a majority, because they are unreachable or
    /// don't have the group. Nil if the group has a majority.
    package func wantOfVoters(in slot: GroupSlot) -> String? {
        let membership = groups[slot].raft.membership
        let missing = groups[slot].missingOn
        var present = MemberSet()
        var lacking: [NodeID] = []
        var unreachable: [NodeID] = []
        for (position, member) in membership.members.enumerated()
        where membership.kind(of: position) != .learner {
            if member.node == configuration.node {
                present.insert(position)
            } else if !links.peers.isAlive(member.node) {
                unreachable.append(member.node)
            } else if missing.contains(member.node) {
                lacking.append(member.node)
            } else {
                present.insert(position)
            }
        }
        guard !membership.isQuorum(present) else { return nil }
        let total = present.count + lacking.count + unreachable.count
        var reasons: [String] = []
        if !unreachable.isEmpty {
            reasons.append(
                "\(unreachable.count) of \(total) voters can't be reached (\(names(unreachable)))")
        }
        if !lacking.isEmpty {
            let have = present.count == 1 ? "has" : "have"
            reasons.append(
                "\(present.count) of \(total) voters \(have) this group (not \(names(lacking)))")
        }
        return reasons.joined(separator: ", ")
    }

    func names(_ nodes: [NodeID]) -> String {
        "\(nodes.count == 1 ? "node" : "nodes") "
            + nodes.map(\.description).joined(separator: ", ")
    }

    // MARK: Membership changes

    /// What a membership change waits for, as far as this node knows: new voters that are catching
    /// up, or a majority. Nil if `change` isn't in progress.
    package func awaited(by change: EntryPosition, in slot: GroupSlot) -> String? {
        let membership = groups[slot].raft.membership
        guard change == membership.goal?.change ?? membership.finished?.change else { return nil }
        return awaitedByChange(of: slot)
    }

    private func awaitedByChange(of slot: GroupSlot) -> String? {
        let raft = groups[slot].raft
        let membership = raft.membership
        guard membership.goal != nil || !raft.isMembershipCommitted else { return nil }
        let late = membership.members.indices.filter { membership.awaited.contains($0) }
            .map { membership.members[$0].node }
        guard raft.isMembershipCommitted, !late.isEmpty else {
            let voters = membership.isJoint ? "the old and of the new voters" : "the voters"
            let want = wantOfVoters(in: slot).map { ": \($0)" } ?? ""
            return "a majority of \(voters)" + want
        }
        let unreachable = late.filter { $0 != configuration.node && !links.peers.isAlive($0) }
        return "\(names(late)) to catch up"
            + (unreachable.isEmpty ? "" : " (\(names(unreachable)) can't be reached)")
    }

    /// Why a membership change of a group can't begin now, as far as this node knows.
    package func reasonBlockingChange(of slot: GroupSlot) -> String? {
        if let blockingReason = blockingReason(of: slot) { return blockingReason }
        if let awaited = awaitedByChange(of: slot) { return "it waits for \(awaited)" }
        let damaged = groups[slot].damagedMembers.map(\.node)
        guard !damaged.isEmpty else { return nil }
        return "damaged replicas must be replaced first, on \(names(damaged))"
    }
}

import KraftRouting
import RaftCore

/// Prevents a split brain between nodes that were bootstrapped differently.
///
/// When nodes connect, they compare their `Founding`: the cluster's first nodes and shared
/// settings. They refuse each other if it differs, and `BootstrapMismatch` decides which side may
/// keep serving. Likewise, two groups with the same name but different first members are "divided",
/// and neither serves.
///
/// An `index` is a peer's index in `peers`.
extension Engine {
    /// How the cluster was founded, as far as this node knows.
    package var founding: Founding { bootEpochs.record.founding }

    /// Why the sender of `hello` must be refused; nil if it was founded like this node. Records the
    /// result, so call this only once the sender's identity is known.
    mutating func foundingRejection(to hello: Hello) -> String? {
        guard !bootEpochs.record.founding.agrees(with: hello.founding) else {
            bootstrapMismatch.forget(hello.node)
            judgeBootstrapMismatch()
            return nil
        }
        let reason =
            "conflict: node \(hello.node) was founded with \(hello.founding), "
            + "this one with \(bootEpochs.record.founding)"
        let isNew = bootstrapMismatch.note(hello.node, hello.founding, hello.dataPresence)
        judgeBootstrapMismatch()
        if isNew {
            effects.notices.append(
                .foundingConflict(node: hello.node, reason: reason, isOutvoted: isOutvoted))
        }
        return reason
    }

    /// Whether this node assumed that it is a founder, but was in fact added to the sender's
    /// cluster later. The node accepts that only until it has met a majority of its assumed
    /// founders, with whom it might commit entries. The sender must know this node as a member.
    func wasAddedLater(toClusterOf hello: Hello) -> Bool {
        let own = bootEpochs.record.founding.members
        guard configuration.isFoundingAssumed, own.contains(configuration.node),
            hello.founding.isKnown, !hello.founding.members.contains(configuration.node)
        else { return false }
        let met = own.count {
            $0 == configuration.node || links.roster.identity(of: $0).bootCount > 0
        }
        return met * 2 <= own.count
    }

    /// A node that has just joined adopts the founding of the others.
    mutating func learnFounding(_ founding: Founding) {
        guard !bootEpochs.record.founding.isKnown, founding.isKnown else { return }
        adopt(founding)
    }

    mutating func adopt(_ founding: Founding) {
        bootEpochs.learn(founding)
        _ = writeRecord(.boot, bootEpochs.record)
    }

    /// Recomputes `isOutvoted`, which says whether this node must stop serving.
    mutating func judgeBootstrapMismatch() {
        guard isOutvoted || foreignCluster != nil || !bootstrapMismatch.nodes.isEmpty else {
            return
        }
        var members = [configuration.node]
        var agreeing = members
        var former: [NodeID] = []
        for index in 0..<links.roster.count {
            let member = links.roster[index]
            if member.hasLeft {
                former.append(member.node)
                continue
            }
            members.append(member.node)
            // This node knows a boot count only for nodes that it has accepted before.
            if member.identity.bootCount > 0 { agreeing.append(member.node) }
        }
        isOutvoted =
            foreignCluster != nil
            || bootstrapMismatch.isOutvoted(
                members: members, agreeing: agreeing, former: former, dataPresence: dataPresence)
    }

    /// Whether this node has users' data. Nil if it can't speak for its cluster, whose data may be
    /// on other nodes.
    var dataPresence: DataPresence? {
        let most = [dataPresenceOfGroups, bootstrapMismatch.otherLoops].compactMap { $0 }.max()
        if most == .data { return most }
        if founding.isKnown, !founding.members.contains(configuration.node) { return nil }
        return most ?? (hasBegun ? nil : DataPresence.nothing)
    }

    /// Tells this engine whether the engines on the node's other event loops have data, so that all
    /// of them reach the same verdict.
    package mutating func setDataPresenceOfOtherLoops(_ dataPresence: DataPresence?) {
        bootstrapMismatch.otherLoops = dataPresence
        judgeBootstrapMismatch()
    }

    /// Whether this engine's groups have users' data. Nil if it has only Kraft's own groups.
    package var dataPresenceOfGroups: DataPresence? {
        var found: DataPresence?
        for slot in groups.slots
        where groups.isLive(slot) && !groups[slot].name.string.hasPrefix("kraft.") {
            if hasData(slot) { return .data }
            // Each term begins with an entry that holds nothing.
            let last = groups[slot].raft.log.lastIndex
            let mayHaveCommands = groups[slot].appliedIndex < last && last > LogIndex(1)
            found = max(found ?? .nothing, mayHaveCommands ? .undecided : .nothing)
        }
        return found
    }

    /// Keys also arrive without commands: from a backup, a split or another group.
    private func hasData(_ slot: GroupSlot) -> Bool {
        if groups[slot].commandsApplied > 0 || groups[slot].hasDataInSnapshot { return true }
        return groups[slot].keyRange.map { $0.restoration != nil || $0.descriptor.epoch > .first }
            ?? false
    }

    /// All nodes that this one refuses for their founding.
    package var differentlyFoundedNodes: [NodeID] { bootstrapMismatch.nodes.map { $0.node } }

    /// A node that was founded differently from this one; nil if none is known.
    package var foundingConflict: FoundingConflict? {
        guard let (node, founding, other) = bootstrapMismatch.nodes.first else { return nil }
        return FoundingConflict(
            own: bootEpochs.record.founding, other: founding, node: node, isOutvoted: isOutvoted,
            presences: .init(own: dataPresence, other: other))
    }

    // MARK: Groups

    /// Another node has a different group with the same name, which began with other members. From
    /// now on neither serves requests; otherwise each would hold a different half of the data. This
    /// ends when the group is started again or removed, or when the node restarts. It begins again
    /// if the other group still exists.
    mutating func divide(_ slot: GroupSlot, from other: GroupRecord, at index: Int) {
        let reason: String = groups[slot].meet(other, on: links.peers[index].node)
        divide(slot, reason, at: index)
    }

    /// The replica here serves no requests from now on.
    mutating func divide(_ slot: GroupSlot, _ reason: String, at index: Int) {
        guard !groups[slot].isDivided else { return }
        groups[slot].divided(reason: reason)
        groups.statusChanged(slot)
        rare.groupsDivided += 1
        effects.notices.append(
            .groupDivided(
                slot: slot, node: links.peers[index].node, reason: reason))
    }

    /// Answers an invitation to a different group with the same name, so that the leader there
    /// learns of this one.
    mutating func reportConflictingGroup(_ slot: GroupSlot, to index: Int) {
        // A group without entries has never served anybody, so the other one can continue.
        guard groups[slot].raft.log.lastIndex > .zero else { return }
        var writer = ByteWriter()
        writer.write(MessageTag.invitation.rawValue)
        writer.write(groups[slot].id.rawValue)
        writer.write(NodeMessage.Invitation.isNoInvitation)
        writer.write(raw: groups[slot].record.encoded)
        send(writer, to: index)
    }

    /// The answer to an invitation: the peer has a different group with this name.
    mutating func onConflictingGroup(_ record: GroupRecord, _ id: GroupID, at index: Int) {
        guard let slot = groups.slot(named: record.name), groups.slot(of: id) != slot else {
            return
        }
        if groups[slot].incarnation == record.incarnation {
            divide(slot, from: record, at: index)
        } else {
            groups[slot].noteMissingReplica(on: links.peers[index].node)
        }
    }

}

extension Group {
    /// Whether the group's snapshot may contain users' data.
    ///
    /// Applying a command sets the group's clock, except in a converted log. So this also counts entries:
    /// an unused group has only one for each term, and one that says which keys it owns.
    fileprivate var hasDataInSnapshot: Bool {
        let position = raft.snapshot
        guard position.index > .zero else { return false }
        if time > .zero || beginning.origin != nil { return true }
        let mayOwnKeys = hasKeyRange || appliedIndex < position.index
        return position.index.rawValue - (mayOwnKeys ? 1 : 0) > position.term.rawValue
    }
}

import RaftCore

/// Why a replica that doesn't lead serves badly, although the group may work.
package enum ReplicaFault: Sendable {
    /// The replica is damaged, or isn't connected to a leader that other replicas may reach.
    case cutOff
    /// The replica can forward commands, but can't keep up with the log, so its reads would wait.
    case behind
}

/// Diagnoses a replica that serves requests badly. The code that serves calls asks `fault` whether
/// a request should go to another replica instead of waiting here. It asks `cause` for the words of
/// an error message. Nothing here changes the engine.
extension Engine {
    /// What keeps this node's replica from serving; nil if it serves as well as any other.
    ///
    /// - Parameter freshness: The freshness that a read needs. A replica may answer a bounded read
    ///   without its leader.
    package func fault(of slot: GroupSlot, for freshness: ReadFreshness, now: Instant)
        -> ReplicaFault?
    {
        guard !groups[slot].raft.isLeader, !groups[slot].isStopped, !groups[slot].isDivided else {
            return nil
        }
        if case .bounded(let staleness) = freshness, let since = freshSince(of: slot),
            now <= since + staleness
        {
            return nil
        }
        if groups[slot].isDamaged { return .cutOff }
        // If all members are connected, this replica learns of the next leader as soon as they do.
        if !links.peers.isReady(groups[slot].raft.leader), !unconnectedMembers(of: slot).isEmpty {
            return .cutOff
        }
        return reasonForLag(slot) == nil ? nil : .behind
    }

    /// How long a follower's read may wait before another replica is asked instead.
    package var readStallTimeout: Nanoseconds {
        configuration.timing.electionTimeout.extended(for: roundTime)
    }

    /// Whether the replica refuses reads as `unavailable` without letting them wait.
    package func refusesReadsAtOnce(_ slot: GroupSlot) -> Bool { groups[slot].refusesReadsAtOnce }

    private func unconnectedMembers(of slot: GroupSlot) -> [NodeID] {
        groups[slot].raft.membership.members.map(\.node).filter {
            $0 != configuration.node && !links.peers.isReady($0)
        }
    }

    private func reasonForLag(_ slot: GroupSlot) -> StaticString? {
        if disk.isStalled { return "its disk hangs" }
        if disk.isFull, disk.isUnwritable || !hasLogRoom { return "its disk is full" }
        return groups[slot].offer != nil || isFetching(slot) ? "it fetches a snapshot" : nil
    }

    // MARK: In words

    /// Why a request has ended without an answer or was refused, as far as this node knows.
    package func cause(of outcome: Completion.Outcome, in slot: GroupSlot, now: Instant) -> String?
    {
        if case .refused(let refusal, _) = outcome {
            if refusal == .overloaded || refusal == .tooLarge {
                return limit(behind: refusal, in: slot)
            }
            if refusal == .diskFull { return fullDisks(of: slot) }
        }
        return blockingReason(of: slot) ?? blockingDisks(slot)
            ?? ownFault(slot, now: now)
    }

    /// Names the full disks without which the group has no majority; nil if there are none.
    private func fullDisks(of slot: GroupSlot) -> String? {
        let nodes: [NodeID] = fullVoters(of: slot)
        guard !nodes.isEmpty else { return nil }
        let lacksFiles: Bool = disk.report.isFull && disk.space?.lacksFiles == true
        let what: String = lacksFiles ? "are no inodes" : "is no space"
        return "there \(what) left on \(names(nodes)); delete data, or make room"
    }

    /// Names the full, slow or hanging (burdened) disks without which the group has no majority.
    private func blockingDisks(_ slot: GroupSlot) -> String? {
        func isBurdened(_ node: NodeID) -> Bool {
            guard node != configuration.node else { return disk.isBurdened }
            return links.peers.position(of: node).map { links.peers[$0].report.isBurdened } ?? false
        }
        let membership: Membership = groups[slot].raft.membership
        let nodes: [NodeID] = membership.members.map(\.node).filter(isBurdened)
        let fit: MemberSet = groups[slot].soundMembers {
            ($0 == configuration.node || links.peers.isAlive($0)) && !isBurdened($0)
        }
        guard !nodes.isEmpty, !membership.isQuorum(fit) else { return nil }
        if let full = fullDisks(of: slot) { return full }
        guard disk.isBurdened else { return "a majority needs the unsound disk of \(names(nodes))" }
        let state: String = disk.isOutOfSpace ? "is full" : disk.isStalled ? "hangs" : "is slow"
        return "the disk of node \(configuration.node) \(state), and a majority needs it"
    }

    /// Describes what is wrong with this node's replica, if it is a follower.
    private func ownFault(_ slot: GroupSlot, now: Instant) -> String? {
        guard !groups[slot].raft.isLeader else { return nil }
        let subject: String = "the replica on node \(configuration.node)"
        if groups[slot].isDamaged { return "\(subject) is damaged" }
        if groups[slot].raft.leader.isNone || !links.peers.isReady(groups[slot].raft.leader) {
            let cut: [NodeID] = unconnectedMembers(of: slot).filter { node in
                links.peers.position(of: node).map { isLinkCut(to: $0, now: now) } ?? false
            }
            return cut.isEmpty
                ? nil : "the link from node \(configuration.node) to \(names(cut)) is cut"
        }
        if let reason = reasonForLag(slot) { return "\(subject) is behind, because \(reason)" }
        let backlog: Int = groups[slot].raft.commitIndex - groups[slot].appliedIndex
        return backlog > 0 ? "\(subject) has \(backlog) entries left to apply" : nil
    }
}

extension Group {
    fileprivate var refusesReadsAtOnce: Bool { isClosed || isWitness || isStateMissing }
}

import KraftRouting
import RaftCore

/// Read-only views of the engine: the status and metrics of its groups, peers and log, for the
/// node's API and for tests. A `slot` is a group's index in the engine's tables.
extension Engine {
    /// The group's state, role, log indexes and members, as this node sees them.
    package func status(of slot: GroupSlot) -> GroupStatus {
        status(of: groups[slot], in: slot)
    }

    private func status(of group: borrowing Group, in slot: GroupSlot) -> GroupStatus {
        let members = group.raft.membership.members
        let replicas = members.indices.map { position in
            let (node, state) = (members[position].node, replicaState(group, position))
            return GroupStatus.Replica(
                node: node, kind: group.raft.membership.kind(of: position),
                matchIndex: matchIndex(group.raft, position), state: state,
                snapshot: state == .snapshot
                    ? snapshots.serves.progress(of: group.id, to: node) : nil)
        }
        let (id, outgoing) = (group.id, group.keyRange?.descriptor.outgoing)
        return GroupStatus(
            slot: slot, name: group.name, id: group.id, incarnation: group.incarnation,
            epoch: group.epoch,
            owned: group.keyRange.map { checks.withFunction($0.descriptor.owned, slot) },
            splitOff: group.keyRange?.child,
            handsOver: outgoing.map {
                (checks.withFunction($0.part, slot), receiver(of: $0, from: id))
            },
            state: group.state, role: group.role,
            term: group.raft.term,
            leader: group.raft.leader,
            commitIndex: group.raft.commitIndex, appliedIndex: group.appliedIndex,
            firstIndex: group.raft.log.firstIndex, lastIndex: group.raft.log.lastIndex,
            members: replicas.map { .init(node: $0.node, kind: $0.kind) },
            leaving: leaving(group.raft.membership),
            isJoint: group.raft.membership.isJoint, change: group.raft.membership.goal?.change,
            finishedChange: group.raft.configurations[0].membership.finished,
            isMembershipCommitted: group.raft.isMembershipCommitted,
            committedConfiguration: group.raft.configurations[0].index,
            replicas: replicas,
            isQuiesced: group.raft.nextDeadline == .never && group.waitingCount == 0,
            snapshot: group.snapshot, faultReason: group.faultReason ?? minorityReason(of: slot),
            halt: group.halt, divergence: group.divergence)
    }

    /// The members that the change in progress removes.
    private func leaving(_ membership: Membership) -> [NodeID] {
        guard let kept = membership.goal?.kept else { return [] }
        let members = membership.members
        return members.indices.filter { !kept.contains($0) }.map { members[$0].node }
    }

    private func matchIndex(_ raft: borrowing Raft, _ position: Int) -> LogIndex {
        if raft.membership.members[position].node == configuration.node { return raft.durableIndex }
        return raft.isLeader ? raft.progress[position].match : .zero
    }

    private func replicaState(_ group: borrowing Group, _ position: Int) -> ReplicaState {
        let member = group.raft.membership.members[position]
        if group.damagedMembers.contains(member) { return .damaged }
        if member.node == configuration.node { return group.isDamaged ? .damaged : .replicate }
        guard group.raft.isLeader else { return .unknown }
        if group.raft.progress[position].match == .zero, group.missingOn.contains(member.node) {
            return .unreachable
        }
        return switch group.raft.progress[position].state {
        case .probe: .probe
        case .replicate: .replicate
        case .snapshot: .snapshot
        case .unreachable: .unreachable
        }
    }

    /// Like `GroupMetrics.commandsApplied`, with each write of a batch or a transaction.
    package func writesApplied(in slot: GroupSlot) -> UInt64 { groups[slot].writesApplied }

    package func id(of slot: GroupSlot) -> GroupID { groups[slot].id }
    package func name(of slot: GroupSlot) -> GroupName { groups[slot].name }

    /// The group's leader as far as this replica knows, and its term.
    package func leader(of slot: GroupSlot) -> (node: NodeID, term: Term) {
        groups[slot].leadership
    }

    package func appliedIndex(of slot: GroupSlot) -> LogIndex {
        groups[slot].appliedIndex
    }

    /// The group's counters since this node started.
    package func metrics(of slot: GroupSlot) -> GroupMetrics {
        var metrics: GroupMetrics = groups[slot].metrics
        metrics.sessions = sessionCount(of: slot)
        return metrics
    }

    package var nodeMetrics: NodeMetrics { counters }

    package var logStatus: LogStatus { log.status }

    /// Whether this node has left the cluster, so that no other node talks to it any more.
    package var hasLeft: Bool { links.roster.hasLeft }

    /// Whether peers know this node by another data folder, and none has readmitted it with its
    /// present folder yet.
    package var isShutOut: Bool { links.roster.isShutOut }

    /// Whether this data folder has replaced another folder of this node, however long ago.
    package var isSuccessor: Bool { links.roster.isSuccessor }
    package var commandSizeLimitBytes: Int { configuration.limits.commandSizeBytes }

    /// The state of the connection to each known node, and what that node last reported.
    package func peerStatus(now: Instant) -> [PeerStatus] {
        links.peers.indices.map { index in
            let (peer, member) = (links.peers[index], links.roster[index])
            let isRefused = now < peer.report.unknownPeerRefusedAt + PeerReport.unknownPeerMemory
            var status = PeerStatus(
                node: peer.node, address: member.lastAddress, isConnected: peer.isReady,
                isAlive: peer.liveness.isAlive,
                sinceHeard: peer.liveness.lastHeard.map { now - $0 },
                queuedBytes: peer.link.queuedBytes, hasLeft: member.hasLeft,
                groupsLed: peer.report.groupsLed, groups: peer.report.groups,
                info: peer.report.info, unknownPeer: isRefused ? peer.report.unknownPeer : nil,
                newestFormat: peer.report.newestFormat, memory: peer.report.memory,
                isLinkCut: isLinkCut(to: index, now: now),
                hasIntermediary: intermediary(to: peer.node, now: now) != nil,
                isDiskFull: peer.report.disk.isFull,
                roundTrip: peer.liveness.roundTrip.value,
                clockOffsetMilliseconds: peer.report.wallClock.flatMap { theirs in
                    clock.wall.map {
                        Int64(clamping: theirs.time(at: now).milliseconds)
                            - Int64(clamping: $0.time(at: now).milliseconds)
                    }
                })
            status.bootCount = UInt64(member.identity.bootCount)
            return status
        }
    }

    /// The sizes of the tables that could grow with a cluster's age, for the simulator.
    package var tableSizes: [String: Int] {  // ordered: looked up only
        [
            "tombstones": tombstones.count, "peers": links.peers.indices.count,
            "commits": recoveredCommits.count, "vouched names": groups.vouchedNames.count,
            "givers": groups.map { $0.keyRange?.descriptor.giverCount ?? 0 }.max() ?? 0,
        ]
    }

    /// Visits what groups are waiting for: each voter that lacks entries of a group that this node
    /// leads, and each group without a leader (with the node `.none`). Allocates nothing.
    package func forEachWait(
        _ visit: (GroupID, NodeID, _ match: LogIndex, _ last: LogIndex) -> Void
    ) {
        for slot in groups.slots where groups.isLive(slot) { forEachWait(in: slot, visit) }
    }

    package func forEachWait(
        in slot: GroupSlot, _ visit: (GroupID, NodeID, _ match: LogIndex, _ last: LogIndex) -> Void
    ) {
        if groups[slot].raft.leader.isNone { visit(groups[slot].id, .none, .zero, .zero) }
        guard groups[slot].raft.isLeader else { return }
        let last = groups[slot].raft.log.lastIndex
        for position in groups[slot].raft.membership.members.indices {
            let match = matchIndex(groups[slot].raft, position)
            guard match < last, groups[slot].raft.membership.kind(of: position) != .learner
            else { continue }
            visit(
                groups[slot].id, groups[slot].raft.membership.members[position].node, match,
                last)
        }
    }

    /// How far a group's entries have come on this node.
    package struct Progress {
        package let leader: NodeID
        package let durable: LogIndex
        package let committed: LogIndex
        package let applied: LogIndex

        fileprivate init(_ group: borrowing Group) {
            (leader, durable) = (group.raft.leader, group.raft.durableIndex)
            (committed, applied) = (group.raft.commitIndex, group.appliedIndex)
        }
    }

    /// Nil if the slot has no group.
    package func progress(of slot: GroupSlot) -> Progress? {
        groups.isValid(slot) ? Progress(groups[slot]) : nil
    }

    // MARK: For tests

    /// A cheap summary of a group, for the simulator's checks after every turn.
    package struct GroupSummary {
        package var id: GroupID
        package var role: GroupStatus.Role
        package var state: GroupStatus.State
        package var term: Term
        package var vote: NodeID
        package var leader: NodeID
        package var commitIndex: LogIndex
        package var appliedIndex: LogIndex
        package var replica: Replica
        /// The log's configurations from the last committed one on.
        package var configurations: [Raft.Configuration]
        package var holdsLease: Bool
        /// The last entry of the log, durable or not.
        package var lastIndex: LogIndex
        /// The entry before the first that the log holds.
        package var base: EntryPosition
        package var isRestoring: Bool
        package var durableIndex: LogIndex
    }

    /// A fingerprint of a group that differs whenever the group has changed visibly. It costs less
    /// than a `GroupSummary`.
    package struct GroupMark: Equatable {
        private var term: Term
        private var commitIndex: LogIndex
        private var appliedIndex: LogIndex
        private var lastIndex: LogIndex
        private var base: EntryPosition
        private var leader: NodeID
        private var role: Raft.Role
        private var isDamaged: Bool
        private var configurationCount: Int
        private var configurationIndex: LogIndex?

        @inline(__always)
        fileprivate init(_ group: borrowing Group) {
            term = group.raft.term
            commitIndex = group.raft.commitIndex
            appliedIndex = group.appliedIndex
            lastIndex = group.raft.log.lastIndex
            base = group.raft.log.base
            leader = group.raft.leader
            role = group.raft.role
            isDamaged = group.isDamaged
            configurationCount = group.raft.configurations.count
            configurationIndex = group.raft.configurations.last?.index
        }
    }

    package func mark(of slot: GroupSlot) -> GroupMark { GroupMark(groups[slot]) }

    package func summary(at slot: GroupSlot, now: Instant = .never) -> GroupSummary {
        var holdsLease = false
        if groups[slot].raft.isLeader, configuration.timing.leaseDuration > .zero, now != .never {
            var raft = groups[slot].raft
            holdsLease = raft.holdsLease(by: links.peers, now: now)
        }
        let progress: Progress = Progress(groups[slot])
        return GroupSummary(
            id: groups[slot].id, role: groups[slot].role, state: groups[slot].state,
            term: groups[slot].raft.term,
            vote: groups[slot].raft.hardState.vote, leader: progress.leader,
            commitIndex: progress.committed, appliedIndex: progress.applied,
            replica: groups[slot].raft.replica,
            configurations: groups[slot].raft.configurations,
            holdsLease: holdsLease,
            lastIndex: groups[slot].raft.log.lastIndex, base: groups[slot].raft.log.base,
            isRestoring: groups[slot].isRestoring,
            durableIndex: progress.durable)
    }

    package func incarnation(of slot: GroupSlot) -> UInt64 { groups[slot].incarnation }

    /// The indexes and terms of a group's log, durable or not.
    package func logTerms(of slot: GroupSlot) -> LogTerms { groups[slot].raft.log }

    /// The term of an entry in this node's log, durable or not; nil if the log doesn't hold the
    /// entry.
    package func termOfEntry(at index: LogIndex, in slot: GroupSlot) -> Term? {
        groups[slot].raft.log.term(at: index)
    }

    package var rareBranches: RareBranches { rare }

    /// Whether somebody is still waiting for a membership change of the group to begin here.
    package func isChangeWanted(_ slot: GroupSlot) -> Bool {
        !groups[slot].changes.isEmpty
    }
}

extension Group {
    @inline(__always)
    var role: GroupStatus.Role {
        switch raft.role {
        case .leader: .leader
        case .follower:
            switch raft.kind {
            case .voter, nil: .follower
            case .learner: .learner
            case .witness: .witness
            }
        case .preCandidate, .candidate: .candidate
        }
    }

    @inline(__always)
    var state: GroupStatus.State {
        if isDamaged { return .damaged }
        if isStopped { return .stopped }
        if isDivided { return .divided }
        if halt != nil { return .halted }
        if restoreFailure != nil { return .unrestored }
        return isOpened && !isStateAwaited ? .running : .recovering
    }

    fileprivate var faultReason: String? {
        if !isOpened, state == .recovering { return "no program has opened it" }
        return division ?? halt?.description
    }
}

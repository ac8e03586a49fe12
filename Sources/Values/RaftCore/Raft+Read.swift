/// Linearizable reads without a log entry (section 6.4 of the Raft dissertation).
///
/// With ReadIndex, a read gets a ticket with the commit index. The leader then confirms that it
/// still leads, by a numbered round of heartbeats that a quorum answers. While `holdsLease` is
/// true, the leader may skip that round.
extension Raft {
    /// A read waits until `sequence` is confirmed, and then until `index` is applied.
    package struct ReadTicket: Hashable, Sendable {
        package var sequence: UInt64
        package var index: LogIndex
    }

    /// A ticket for all reads that begin now; nil unless `canRead`. The next `flush` asks the
    /// followers. All tickets that are waiting then share one round.
    package mutating func requestRead() -> ReadTicket? {
        guard canRead else { return nil }
        leadership.requestedRead = leadership.sentRead + 1
        return ReadTicket(sequence: leadership.requestedRead, index: commitIndex)
    }

    /// The index for a follower's reads, if that follower and this leader are a quorum. The follower was in
    /// `term` after its reads began, so its request says as much as its answer to a heartbeat would.
    package mutating func readIndex(
        for follower: Replica, in term: Term, effects: inout RaftEffects
    ) -> LogIndex? {
        guard canRead, term == self.term, let position = membership.position(of: follower),
            position != selfPosition, leadership.progress[position].isFollowing,
            !leadership.progress[position].isForgetful,
            leadership.progress[position].state == .replicate,
            membership.quorumValue({ $0 == position || $0 == selfPosition ? 1 : 0 }) == 1
        else { return nil }
        announceCommit(to: position, effects: &effects)
        return commitIndex
    }

    /// One round runs at a time. Reads that arrive meanwhile share the next one.
    mutating func sendReadHeartbeat(_ effects: inout RaftEffects) {
        guard leadership.requestedRead > leadership.sentRead, !leadership.isReadRoundInFlight else {
            return
        }
        leadership.sentRead = leadership.requestedRead
        leadership.isReadRoundInFlight = true
        if selfPosition >= 0 {
            leadership.progress[selfPosition].confirmedRead = leadership.sentRead
        }
        for position in membership.members.indices where position != selfPosition {
            let heartbeat = Message.Heartbeat(
                term: term, commit: min(commitIndex, leadership.progress[position].match),
                readSequence: leadership.sentRead)
            effects.messages.append((membership.members[position], .heartbeat(heartbeat)))
        }
        confirmReads(&effects)
    }

    /// The round in flight may have been lost. Its sequence isn't used again, because an answer to
    /// the first attempt must not confirm a read that began after it.
    mutating func repeatReadRound() {
        guard leadership.isReadRoundInFlight else { return }
        leadership.isReadRoundInFlight = false
        leadership.requestedRead = leadership.sentRead + 1
    }

    mutating func onHeartbeat(
        from sender: Replica, _ m: Message.Heartbeat, now: Instant, effects: inout RaftEffects
    ) {
        if m.term >= term {
            guard follow(sender, term: m.term, now: now, effects: &effects) else { return }
            follow(commit: min(m.commit, following.verifiedIndex), &effects)
            // Rounds of reads are numbered from 1: see `announceCommit`.
            guard m.readSequence > 0 else { return }
        }
        let reply = Message.HeartbeatReply(term: term, readSequence: m.readSequence)
        effects.messages.append((sender, .heartbeatReply(reply)))
    }

    mutating func onHeartbeatReply(
        from position: Int, _ m: Message.HeartbeatReply, now: Instant,
        effects: inout RaftEffects
    ) {
        if m.term > term {
            becomeFollower(m.term, leader: .none, now: now, effects: &effects)
            return
        }
        guard m.term == term, role == .leader, m.readSequence <= leadership.sentRead else { return }
        // A member that has lost entries may also have forgotten a vote for a later leader.
        guard !leadership.progress[position].isForgetful else { return }
        leadership.progress[position].isFollowing = true
        leadership.progress[position].confirmedRead = max(
            leadership.progress[position].confirmedRead, m.readSequence)
        confirmReads(&effects)
    }

    /// Whether this leader may answer reads without asking anyone (section 6.4.1).
    ///
    /// - `supportedUntil`: the time until which a node has promised not to vote against this
    ///   leader, on **this** node's clock and counted from before it was asked. A promise counts
    ///   only if the member has followed in this term without a gap. Otherwise it may not know
    ///   which leader it supports.
    ///
    /// Changes nothing; `mutating` only keeps the compiler from copying the whole replica.
    package mutating func holdsLease(now: Instant, _ supportedUntil: (NodeID) -> Instant) -> Bool {
        guard canRead, !isTransferring, !leadership.isLeaseRevoked else { return false }
        let until = membership.quorumValue { position in
            if position == selfPosition { return .max }
            guard leadership.progress[position].isFollowing else { return 0 }
            return supportedUntil(membership.members[position].node).nanoseconds
        }
        return now.nanoseconds < until
    }

    /// Confirms the reads up to the highest round that a quorum has answered.
    private mutating func confirmReads(_ effects: inout RaftEffects) {
        let progress = leadership.progress
        let confirmed = membership.quorumValue { progress[$0].confirmedRead }
        guard confirmed > leadership.confirmedReads else { return }
        leadership.confirmedReads = confirmed
        if confirmed == leadership.sentRead { leadership.isReadRoundInFlight = false }
        effects.isReadConfirmed = true
    }
}

// The state that a `Raft` replica needs only in one role: as a follower, a candidate or the leader.
// "Section" refers to Ongaro's dissertation. The logic is in the extensions of `Raft`.

/// What a follower knows about the leader of its term.
@usableFromInline
struct Following: Sendable {
    /// The follower has heard from the leader in this term and the leader's node is alive, so it
    /// neither campaigns nor votes against the leader (section 4.2.3).
    @usableFromInline var isLeaderSupported = false
    /// The last entry known to match the leader's log.
    var verifiedIndex: LogIndex = .zero
    /// The last index acknowledged to the leader.
    var acknowledgedIndex: LogIndex = .zero
}

/// The state of a campaign, or of the pre-vote before it.
struct Candidacy: Sendable {
    /// An operator requested this campaign, so it takes place even if there is a leader.
    var isForced = false
    /// The candidate's own vote is durable. It can't lead before that, even if its vote doesn't
    /// count, because after a crash it could vote again in the same term.
    var isOwnVoteDurable = false
    var granted = MemberSet()
    var refused = MemberSet()
}

/// What only a leader knows, from its election on.
@usableFromInline
struct Leadership: Sendable {
    /// One for each member, in the membership's order; empty while not leading.
    @usableFromInline var progress: [Progress] = []
    /// Members that a configuration removed and that haven't been told yet.
    var dropped: [Replica] = []
    /// The first entry of the leader's own term.
    @usableFromInline var termStartIndex: LogIndex = .zero

    // Reads (section 6.4).
    /// Reads are confirmed by numbered rounds of heartbeats. These three fields are the last round
    /// that a read waits for, that was sent, and that a quorum has answered.
    var requestedRead: UInt64 = 0
    var sentRead: UInt64 = 0
    @usableFromInline var confirmedReads: UInt64 = 0
    /// A round of heartbeats that confirms reads is in flight.
    var isReadRoundInFlight = false
    /// The lease is void for the rest of this term, because another member was told to campaign.
    var isLeaseRevoked = false

    // Transfer (section 3.10).
    /// The transfer's target was told to campaign.
    var isTransferSent = false
    /// `.none` if no transfer is in progress.
    @usableFromInline var transferTarget: NodeID = .none

    // New members catch up (section 4.2.1).
    /// The index that new members must reach in the current catch-up round, and when the round
    /// began.
    var stagingMark: LogIndex = .zero
    var stagingRoundSince: Instant = .zero

    /// When silent followers are probed again.
    @usableFromInline var retryDeadline: Instant = .never
    /// When the commit index is sent by itself, if no entry has carried it by then.
    @usableFromInline var commitDeadline: Instant = .never
    /// When a leadership transfer fails.
    @usableFromInline var transferDeadline: Instant = .never
    /// When a membership change is abandoned, if its new members haven't caught up.
    @usableFromInline var stagingDeadline: Instant = .never

    init() {}

    init(termStartIndex: LogIndex, memberCount: Int) {
        self.termStartIndex = termStartIndex
        let unknown = Progress(next: termStartIndex, isReachable: true)
        progress = Array(repeating: unknown, count: memberCount)
    }

    @inlinable var isTransferring: Bool { !transferTarget.isNone }

    @inlinable var nextDeadline: Instant {
        min(min(commitDeadline, transferDeadline), min(stagingDeadline, retryDeadline))
    }

    /// Clears the state when this replica stops leading. `confirmedReads` stays, so that reads that
    /// were already confirmed can still be answered.
    mutating func end() {
        progress = []
        dropped = []
        retryDeadline = .never
        commitDeadline = .never
        stagingDeadline = .never
    }
}

// What a replica's owner may know about it.
extension Raft {
    /// Follower: it has heard from the leader in this term and the leader's node is alive, so this
    /// replica neither campaigns nor votes against it (section 4.2.3).
    @inlinable package var isLeaderSupported: Bool { following.isLeaderSupported }
    /// Leader: one for each member, in the membership's order. Otherwise empty.
    @inlinable package var progress: [Progress] { leadership.progress }
    /// Leader: the first entry of its own term.
    @inlinable package var termStartIndex: LogIndex { leadership.termStartIndex }
    /// Leader: reads with tickets up to this sequence are confirmed.
    @inlinable package var confirmedReads: UInt64 { leadership.confirmedReads }
    package var requestedRead: UInt64 { leadership.requestedRead }
    /// Leader: the member that it hands leadership to; `.none` if there is none.
    @inlinable package var transferTarget: NodeID { leadership.transferTarget }
}

/// Elections (sections 3.4, 4.2.3 and 9.6 of the Raft dissertation) and leadership transfer
/// (section 3.10).
///
/// Besides pre-vote, three rules shape an election:
/// - A follower *supports* its leader while the leader's node is known to be alive. It then runs no
///   election timer and refuses other candidates. The owner, which watches the nodes, ends the
///   support with `leaderSuspected`.
/// - For leader leases, a node *promises* not to vote against a leader for some time. The promise
///   lasts until `votesHeldUntil`, even after the support has ended.
/// - A replica of priority 0 campaigns only if nobody else can win. It is then a *stand-in*, and
///   hands the leadership over as soon as it can.
extension Raft {
    // MARK: Reports about nodes

    /// The leader's node may be dead, or the connection to it was interrupted. Unless it hears from
    /// the leader again, this replica campaigns after `delay` and a random part of the election
    /// spread. Its node's promise to the leader still holds, so it neither votes nor campaigns
    /// until `promisedUntil`.
    package mutating func leaderSuspected(
        now: Instant, after delay: Nanoseconds = .zero, promisedUntil: Instant = .zero
    ) {
        guard role != .leader, following.isLeaderSupported else { return }
        following.isLeaderSupported = false
        votesHeldUntil = max(votesHeldUntil, promisedUntil)
        armElection(after: delay, now: now)
    }

    /// Draws another time for an election that has fallen due while the owner sent no ticks. All
    /// replicas would otherwise campaign at once.
    package mutating func redrawOverdueElection(now: Instant) {
        if electionDeadline <= now, !isAlone { armElection(after: .zero, now: now) }
    }

    /// Whether `message` may make this replica stop supporting its leader. If so, the owner first
    /// calls `holdVotes` with what its node has promised that leader.
    ///
    /// Changes nothing; `mutating` only keeps the compiler from copying the whole replica.
    package mutating func mayLeaveLeader(because message: Message) -> Bool {
        guard message.term > term, following.isLeaderSupported else { return false }
        // Other candidates are refused while there is a leader. A candidate that the leader told to
        // campaign may get the vote despite the promise.
        if case .vote(let request) = message { return request.isForced }
        return true
    }

    /// This node has promised its leader not to vote against it until then.
    package mutating func holdVotes(until promise: Instant) {
        votesHeldUntil = max(votesHeldUntil, promise)
    }

    /// Check-quorum (section 6.2): a leader that can't hear a majority of the voters resigns.
    /// `alive` needn't include this node.
    package mutating func checkQuorum(
        alive: MemberSet, now: Instant, effects: inout RaftEffects
    ) {
        guard role == .leader else { return }
        var alive = alive
        if selfPosition >= 0 { alive.insert(selfPosition) }
        if !membership.isQuorum(alive) { resign(now: now, effects: &effects) }
    }

    /// Gives up leadership or a campaign at once, because this node can no longer serve.
    package mutating func stepDown(now: Instant, effects: inout RaftEffects) {
        switch role {
        case .leader: resign(now: now, effects: &effects)
        case .candidate, .preCandidate:
            // Its own vote may be lost, and the next campaign must not wait for it.
            becomeFollower(term, leader: .none, now: now, effects: &effects)
        case .follower: break
        }
    }

    /// Starts an election because an operator wants one. A leader steps down and lets the others go
    /// first. Any other replica campaigns, even if it has a leader. False if it can't lead.
    ///
    /// If this node's promise to a leader still holds, it campaigns when that expires.
    package mutating func forceElection(now: Instant, effects: inout RaftEffects) -> Bool {
        guard canStand else { return false }
        if role == .leader {
            resign(now: now, effects: &effects)
        } else if isPromised(now) {
            electionDeadline = votesHeldUntil
        } else {
            campaign(.forcedPreVote, now: now, effects: &effects)
        }
        return true
    }

    // MARK: Campaigns

    /// The phase of a campaign and its cause. The leader asks for a `transfer`, which skips the
    /// pre-vote. An operator asks for a forced campaign.
    package enum Campaign {
        case preVote, vote, transfer, forcedPreVote, forcedVote

        var isPreVote: Bool { self == .preVote || self == .forcedPreVote }
    }

    package mutating func campaign(
        _ kind: Campaign, now: Instant, effects: inout RaftEffects
    ) {
        precondition(role != .leader, "a leader can't campaign")
        leader = .none
        following.isLeaderSupported = false
        if role == .candidate { failedCampaigns = min(failedCampaigns + 1, 3) }
        electionDeadline = now + campaignTimeout()
        candidacy = Candidacy(isForced: kind == .forcedPreVote || kind == .forcedVote)
        effects.isRoleChanged = true
        if kind.isPreVote {
            role = .preCandidate
            // The promise binds this replica's own vote, too.
            if selfPosition >= 0, !isPromised(now) { candidacy.granted.insert(selfPosition) }
            if membership.isQuorum(candidacy.granted) {
                return campaign(
                    candidacy.isForced ? .forcedVote : .vote, now: now, effects: &effects)
            }
        } else {
            guard !isPromised(now) else {
                // Others may be free to vote, but this replica waits until its promise expires.
                role = .follower
                electionDeadline = votesHeldUntil
                return
            }
            role = .candidate
            hardState = HardState(term: term.next, vote: node)
            effects.isHardStateChanged = true
            following = Following()
            // Like any vote, its own counts only when it is durable.
            let ownVote = Message.VoteReply(term: term, isPreVote: false, isGranted: true)
            effects.messages.append((replica, .voteReply(ownVote)))
        }
        let request = Message.VoteRequest(
            term: kind.isPreVote ? term.next : term, last: log.last, isPreVote: kind.isPreVote,
            isTransfer: kind == .transfer, isForced: candidacy.isForced)
        for position in membership.members.indices
        where position != selfPosition && membership.isVoter(position) {
            effects.messages.append((membership.members[position], .vote(request)))
        }
    }

    /// Answers a request for a vote or a pre-vote.
    mutating func onVote(
        from sender: Replica, _ m: Message.VoteRequest, now: Instant,
        effects: inout RaftEffects
    ) {
        if notifyIfRemoved(sender, effects: &effects) { return }
        // A candidate doesn't follow this leader, so its promise no longer counts for the lease.
        if role == .leader, let position = membership.position(of: sender), position != selfPosition
        {
            leadership.progress[position].isFollowing = false
        }
        // If the leader itself campaigns, it no longer leads and needs no support.
        if sender.node == leader, m.term > term { leaderSuspected(now: now) }
        // A leader may give up its own lease for a forced campaign. A follower may not ignore the
        // lease, because its leader may still rely on it.
        if m.isForced, role == .leader, m.term > term, m.last.isUpToDate(with: log.last) {
            resign(now: now, effects: &effects)
        }
        let isHeld =
            (role == .leader || following.isLeaderSupported) && !m.isForced || isPromised(now)
        if isHeld, !m.isTransfer {
            // The refusal tells a candidate of an older term what the current term is.
            refuse(m, to: sender, effects: &effects)
            // The candidate doesn't know that this replica leads: tell it.
            if role == .leader { peerConnected(sender.node) }
            return
        }
        if m.isPreVote {
            guard m.term > term, m.last.isUpToDate(with: log.last) else {
                refuse(m, to: sender, effects: &effects)
                if m.term > term { considerStandingIn(now: now, effects: &effects) }
                return
            }
            let reply = Message.VoteReply(term: m.term, isPreVote: true, isGranted: true)
            effects.messages.append((sender, .voteReply(reply)))
            // If both went on, they would split the vote. Among a thousand groups that have lost their leaders, some would.
            if role == .preCandidate, !candidacy.isForced, isAhead(sender, m.last) {
                role = .follower
                effects.isRoleChanged = true
            }
            return
        }
        if m.term > term { becomeFollower(m.term, leader: .none, now: now, effects: &effects) }
        let isFree = hardState.vote.isNone || hardState.vote == sender.node
        guard m.term == term, isFree, role == .follower, leader.isNone || leader == sender.node,
            m.last.isUpToDate(with: log.last)
        else {
            refuse(m, to: sender, effects: &effects)
            if m.term == term, role == .candidate { consider(rival: sender, m.last, now: now) }
            return
        }
        if hardState.vote != sender.node {
            hardState.vote = sender.node
            effects.isHardStateChanged = true
        }
        armElection(after: options.electionTimeout, now: now)
        let reply = Message.VoteReply(term: term, isPreVote: false, isGranted: true)
        effects.messages.append((sender, .voteReply(reply)))
    }

    /// Breaks the tie after two candidates may have split the vote in one term. The candidate with
    /// the older log, or else the lower node id, waits until its rival's next campaign is over.
    /// Random pauses alone can collide several times in a row.
    private mutating func consider(rival: Replica, _ last: EntryPosition, now: Instant) {
        guard isAhead(rival, last) else { return }
        let base = options.electionTimeout.rawValue << UInt64(failedCampaigns)
        let spread = options.electionSpread.rawValue << UInt64(failedCampaigns)
        electionDeadline = now + campaignTimeout() + Nanoseconds(base + spread)
    }

    private func isAhead(_ rival: Replica, _ last: EntryPosition) -> Bool {
        last == log.last ? rival.node > node : last.isUpToDate(with: log.last)
    }

    /// Called at each sign that nobody else can win. For example, one of three voters is dead,
    /// another lacks the last entry, and this replica has the entry but also priority 0. Unless it
    /// campaigns, the group has no leader.
    mutating func considerStandingIn(now: Instant, effects: inout RaftEffects) {
        let isCampaigning = role == .candidate && !candidacy.isOwnVoteDurable
        guard priority == 0, canStand, role != .leader, !isCampaigning, !isPromised(now) else {
            return
        }
        undecidedElections += 1
        guard undecidedElections >= Raft.standInThreshold else { return }
        undecidedElections = 0
        isStandIn = true
        campaign(.preVote, now: now, effects: &effects)
    }

    /// How many elections may fail before a replica of priority 0 campaigns.
    private static var standInThreshold: UInt8 { 3 }

    /// Whether an old leader's lease still binds this node.
    func isPromised(_ now: Instant) -> Bool { now < votesHeldUntil }

    private func refuse(
        _ m: Message.VoteRequest, to sender: Replica, effects: inout RaftEffects
    ) {
        let reply = Message.VoteReply(term: term, isPreVote: m.isPreVote, isGranted: false)
        effects.messages.append((sender, .voteReply(reply)))
    }

    /// Counts a vote, and moves on once a quorum has granted it or no quorum can any more.
    /// `position` is -1 for the own vote of a replica that is no longer a member.
    mutating func onVoteReply(
        from position: Int, _ m: Message.VoteReply, now: Instant, effects: inout RaftEffects
    ) {
        // A late answer to an old campaign must not make a follower leave its leader.
        guard role == .candidate || role == .preCandidate else { return }
        if !m.isGranted, m.term > term {
            becomeFollower(m.term, leader: .none, now: now, effects: &effects)
            return
        }
        switch role {
        case .preCandidate:
            guard m.isPreVote, m.term == (m.isGranted ? term.next : m.term) else { return }
        case .candidate:
            guard !m.isPreVote, m.term == term else { return }
        case .follower, .leader: return
        }
        if position == selfPosition {
            candidacy.isOwnVoteDurable = true
            electionDeadline = max(electionDeadline, now + campaignTimeout())
        }
        if position >= 0 {
            if m.isGranted {
                candidacy.granted.insert(position)
            } else {
                candidacy.refused.insert(position)
            }
        }
        if membership.isQuorum(candidacy.granted) {
            guard role == .preCandidate || candidacy.isOwnVoteDurable else { return }
            if role == .preCandidate {
                campaign(candidacy.isForced ? .forcedVote : .vote, now: now, effects: &effects)
            } else {
                becomeLeader(now: now, effects: &effects)
            }
        } else if !membership.isQuorum(everybody.subtracting(candidacy.refused)) {
            if role == .candidate { failedCampaigns = min(failedCampaigns + 1, 3) }
            becomeFollower(term, leader: .none, now: now, effects: &effects)
        }
    }

    private var everybody: MemberSet { MemberSet(firstPositions: membership.members.count) }

    private mutating func becomeLeader(now: Instant, effects: inout RaftEffects) {
        precondition(role == .candidate, "leads without a campaign")
        role = .leader
        leader = node
        leaderID = replica.id
        candidacy.isForced = false
        failedCampaigns = 0
        following.isLeaderSupported = false
        electionDeadline = .never
        // Older entries can't be committed without one of the leader's own term (section 3.6.2).
        leadership = Leadership(
            termStartIndex: log.lastIndex.next, memberCount: membership.members.count)
        if selfPosition >= 0 { leadership.progress[selfPosition].match = durableIndex }
        resumeChange(now: now)
        effects.isRoleChanged = true
        log.append(count: 1, term: term)
        effects.append = .init(
            first: leadership.termStartIndex, count: 1, term: term, source: .noOp,
            isTruncation: false)
    }

    // MARK: Transfer

    /// Hands leadership to `target`. The owner holds back new proposals while `isTransferring`. The
    /// transfer ends when this replica no longer leads, or fails after an election timeout.
    ///
    /// False if this replica doesn't lead, or if `target` isn't another member that can lead,
    /// doesn't answer, is far behind or has just declined. Otherwise writes would wait for nothing.
    package mutating func transfer(
        to target: NodeID, now: Instant, effects: inout RaftEffects
    ) -> Bool {
        guard role == .leader, target != node,
            let position = membership.position(of: target), isReadyToLead(position, now: now)
        else { return false }
        beginTransfer(to: target, now: now, effects: &effects)
        return true
    }

    /// Leader: whether another member can lead, answers, isn't far behind, and hasn't just
    /// declined.
    package func isReadyToLead(_ position: Int, now: Instant) -> Bool {
        membership.canLead(position) && leadership.progress[position].state == .replicate
            && leadership.progress[position].isFollowing
            && now >= leadership.progress[position].declinedUntil
            && log.lastIndex - leadership.progress[position].match <= options.appendWindowEntries
    }

    mutating func beginTransfer(to target: NodeID, now: Instant, effects: inout RaftEffects) {
        leadership.transferTarget = target
        leadership.isTransferSent = false
        leadership.transferDeadline = now + options.electionTimeout
        effects.isRoleChanged = true
        sendTransfer(now: now, &effects)
    }

    /// A stand-in hands leadership over to a member that has just answered. It tries this once. If
    /// the transfer fails, it continues to lead.
    mutating func endStandingIn(for member: NodeID, now: Instant, effects: inout RaftEffects) {
        guard isStandIn, commitIndex >= leadership.termStartIndex, !isTransferring,
            transfer(to: member, now: now, effects: &effects)
        else { return }
        isStandIn = false
    }

    /// Tells the target to campaign as soon as it has the whole log. The lease is void for the rest
    /// of the term, because the target may act on the message at any time.
    mutating func sendTransfer(now: Instant, _ effects: inout RaftEffects) {
        guard isTransferring, !leadership.isTransferSent,
            let position = membership.position(of: leadership.transferTarget),
            leadership.progress[position].match == log.lastIndex
        else { return }
        let isLeaving = !membership.canLead(selfPosition)
        if isLeaving, commitIndex < log.lastIndex { return }
        leadership.isTransferSent = true
        leadership.isLeaseRevoked = true
        effects.messages.append((membership.members[position], .timeoutNow(.init(term: term))))
        // A replica that is no longer a member won't hear from the next leader.
        if isLeaving { leave(now: now, effects: &effects) }
    }

    mutating func transferTimedOut(now: Instant, effects: inout RaftEffects) {
        if let position = membership.position(of: leadership.transferTarget) {
            // The target must answer before it is tried again.
            leadership.progress[position].isFollowing = false
            if leadership.progress[position].state == .replicate { reprobe(position) }
        }
        transferFailed(now: now, effects: &effects)
    }

    /// How many election timeouts pass before a member that declined is asked to lead again.
    private static var declineTimeouts: UInt64 { 4 }

    /// A member said that it can't lead now. If leadership was being handed to it, writes needn't
    /// wait for the timeout.
    mutating func transferDeclined(
        by position: Int, now: Instant, effects: inout RaftEffects
    ) {
        guard position >= 0, position != selfPosition else { return }
        let pause = options.electionTimeout.rawValue * Raft.declineTimeouts
        leadership.progress[position].declinedUntil = now + Nanoseconds(pause)
        guard leadership.transferTarget == membership.members[position].node,
            leadership.isTransferSent
        else { return }
        transferFailed(now: now, effects: &effects)
    }

    private mutating func transferFailed(now: Instant, effects: inout RaftEffects) {
        endTransfer(&effects)
        if !membership.canLead(selfPosition), isMembershipCommitted {
            leave(now: now, effects: &effects)
        }
    }

    mutating func endTransfer(_ effects: inout RaftEffects) {
        guard isTransferring else { return }
        leadership.transferTarget = .none
        leadership.transferDeadline = .never
        effects.isRoleChanged = true
    }

    /// Follower: declines the leadership that the leader hands over, because its owner knows that
    /// it can't lead now.
    package mutating func declineTransfer(
        _ m: Message.TimeoutNow, from sender: Replica, effects: inout RaftEffects
    ) {
        guard m.term == term, role == .follower, sender.node == leader else { return }
        effects.messages.append((sender, .resigned(.init(term: term))))
    }

    mutating func onTimeoutNow(
        from sender: Replica, _ m: Message.TimeoutNow, now: Instant, effects: inout RaftEffects
    ) {
        guard m.term == term, sender.node == leader, role == .follower,
            membership.canLead(selfPosition)
        else { return }
        campaign(.transfer, now: now, effects: &effects)
    }
}

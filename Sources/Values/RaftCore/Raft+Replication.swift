/// Log replication and commitment (sections 3.5, 3.6 and 10.2.1 of the Raft dissertation).
///
/// The core tracks only indexes and terms. Its owner stores the entries' bytes. After each batch of
/// events (a turn), the owner of a leader asks `wantedEntries` for each member, calls
/// `sendEntries`, and then `flush`. A `position` is a member's index in the membership, and the
/// log's `base` is the last entry that was compacted away.
extension Raft {
    // MARK: Leader

    /// Adds `count` new entries to the leader's log and returns the first one's index; nil if this
    /// replica may not propose. The owner writes their bytes; `flush` sends them.
    package mutating func propose(count: Int) -> LogIndex? {
        guard role == .leader, !isTransferring, count > 0 else { return nil }
        let first = log.lastIndex.next
        log.append(count: count, term: term)
        return first
    }

    /// Entries up to `index` of the current log are durable on this node's disk.
    ///
    /// The owner doesn't report writes that were truncated since, even if the new entries have the
    /// same index and term.
    package mutating func persisted(
        upTo index: LogIndex, now: Instant, effects: inout RaftEffects
    ) {
        precondition(index <= log.lastIndex, "durable beyond the log")
        guard index > durableIndex else { return }
        durableIndex = index
        if role == .leader {
            if selfPosition >= 0 { leadership.progress[selfPosition].match = index }
            advanceCommit(now: now, effects: &effects)
        } else {
            acknowledge(&effects)
        }
    }

    /// Updates a follower's progress. A rejection moves `next` back to where the logs may agree,
    /// and an acknowledgement may advance the commit index.
    mutating func onAppendReply(
        from position: Int, _ m: Message.AppendReply, now: Instant, effects: inout RaftEffects
    ) {
        if m.term > term {
            becomeFollower(m.term, leader: .none, now: now, effects: &effects)
            return
        }
        guard m.term == term, role == .leader, position != selfPosition else { return }
        leadership.progress[position].hasAnswered = true
        leadership.progress[position].isFollowing = true
        if m.isRejected {
            let isStale =
                leadership.progress[position].state == .replicate
                ? m.index <= leadership.progress[position].match
                : m.index != leadership.progress[position].next.previous
            if isStale || leadership.progress[position].state == .snapshot { return }
            let agreed = log.lastPosition(notBeyond: m.hint.index, term: m.hint.term)
            guard agreed?.index ?? m.hint.index >= leadership.progress[position].match else {
                // The follower has lost entries that it acknowledged. Another probe would fail the
                // same way forever, so the follower counts as silent.
                leadership.progress[position].hasAnswered = false
                leadership.progress[position].isFollowing = false
                leadership.progress[position].isForgetful = true
                effects.isContradicted = true
                effects.forgetful = membership.members[position]
                return
            }
            // If it lacks entries before the base, it needs a snapshot.
            leadership.progress[position].next = (agreed ?? log.base).index.next
            leadership.progress[position].state = agreed == nil ? .snapshot : .probe
            leadership.progress[position].isProbeInFlight = false
            leadership.progress[position].forgetBytes()
            return
        }
        guard m.index <= log.lastIndex else { return }
        if m.index == log.lastIndex { leadership.progress[position].isLate = false }
        switch leadership.progress[position].state {
        case .snapshot where m.index < log.base.index: break
        case .probe, .snapshot:
            leadership.progress[position].isProbeInFlight = false
            leadership.progress[position].state = .replicate
        case .replicate, .unreachable: break
        }
        if m.index > leadership.progress[position].match {
            leadership.progress[position].match = m.index
            leadership.progress[position].next = max(
                leadership.progress[position].next, m.index.next)
            leadership.progress[position].acknowledged(upTo: m.index)
            if leadership.stagingDeadline != .never { extendCatchUp(to: position, now: now) }
            // A commit may change the members and their positions.
            let member = membership.members[position].node
            advanceCommit(now: now, effects: &effects)
            sendTransfer(now: now, &effects)
            if isStandIn { endStandingIn(for: member, now: now, effects: &effects) }
        } else if leadership.progress[position].next <= m.index {
            leadership.progress[position].next = m.index.next
        }
    }

    /// Commits what a majority holds durably, if it is an entry of this term (section 3.6.2).
    private mutating func advanceCommit(now: Instant, effects: inout RaftEffects) {
        let progress = leadership.progress
        let majority = LogIndex(membership.quorumValue { progress[$0].heldIndex.rawValue })
        guard majority > commitIndex, majority >= leadership.termStartIndex else { return }
        commitIndex = majority
        effects.isCommitAdvanced = true
        if configurations.count > 1 || membership.isJoint || !membership.canLead(selfPosition) {
            settleMembership(now: now, effects: &effects)
        }
        if isTransferring { sendTransfer(now: now, &effects) }
    }

    /// The entries that can be sent to a member now: at most `most` from `first` on, all of one
    /// term. Nil if there is no connection, the member is being probed, the window is full, or all
    /// were sent.
    ///
    /// Changes nothing; `mutating` only keeps the compiler from copying the whole replica.
    package mutating func wantedEntries(by position: Int) -> (first: LogIndex, most: Int)? {
        guard hasUnsentEntries(for: position) else { return nil }
        let next = leadership.progress[position].next
        let window =
            options.appendWindowEntries - (next.previous - leadership.progress[position].match)
        guard window > 0, leadership.progress[position].bytesInFlight < options.appendWindowBytes
        else {
            return nil
        }
        let most = min(window, log.endOfRun(at: next) - next + 1)
        guard membership.witnesses.contains(position), let last = lastIndex(forWitness: position)
        else { return (next, most) }
        return next <= last ? (next, min(most, last - next + 1)) : nil
    }

    /// Whether `wantedEntries` may return any. It is `mutating` for the same reason.
    @inline(__always)
    package mutating func hasUnsentEntries(for position: Int) -> Bool {
        role == .leader && position != selfPosition
            && leadership.progress[position].state == .replicate
            && leadership.progress[position].next <= log.lastIndex
    }

    /// The last entry that a witness may get now; nil for all.
    ///
    /// A witness refuses its vote to a replica that is behind it. If it had an entry that only the
    /// leader stores, the loss of the leader would stop the group. So it gets an entry only once a
    /// follower has stored it. If no follower keeps up, any voter with data will do. An entry that
    /// none has stored could vanish in a crash, and leave the witness ahead of them all.
    @inline(never)
    private func lastIndex(forWitness position: Int) -> LogIndex? {
        guard membership.isVoter(position) else { return nil }
        var best: LogIndex?
        var stored: LogIndex = .zero
        for other in membership.members.indices where membership.canLead(other) {
            let voter: Progress = leadership.progress[other]
            // An incoming voter can't campaign until it has stored the joint configuration.
            let isIncoming: Bool = membership.isJoint && !membership.outgoing.contains(other)
            if isIncoming, voter.match < configurations[configurations.count - 1].index { continue }
            stored = max(stored, voter.heldIndex)
            guard other != selfPosition, !voter.isLate, voter.state != .snapshot, !voter.isForgetful
            else { continue }
            best = max(best ?? .zero, voter.match)
        }
        return best ?? stored
    }

    /// Sends the first `count` of the wanted entries, which take `byteCount` bytes.
    package mutating func sendEntries(
        to position: Int, count: Int, byteCount: Int, effects: inout RaftEffects
    ) {
        guard let wanted = wantedEntries(by: position), (1...wanted.most).contains(count) else {
            preconditionFailure("sends entries that aren't wanted")
        }
        sendAppend(to: position, count: count, effects: &effects)
        leadership.progress[position].sent(
            upTo: leadership.progress[position].next.previous, byteCount: byteCount)
    }

    /// Sends whatever else is due: probes, the commit index to members that won't learn it with an
    /// entry, and the heartbeat that confirms waiting reads. Then it sets the timers.
    ///
    /// Called once a turn, after all its events and after `sendEntries`.
    package mutating func flush(now: Instant, effects: inout RaftEffects) {
        guard role == .leader else { return }
        if membership.isStaging { advanceStaging(now: now, effects: &effects) }
        var isCommitPending = false
        var isAnswerAwaited = false
        for position in membership.members.indices where position != selfPosition {
            switch leadership.progress[position].state {
            case .unreachable: continue
            case .probe:
                if !leadership.progress[position].isProbeInFlight {
                    leadership.progress[position].isProbeInFlight = true
                    sendAppend(to: position, count: 0, effects: &effects)
                }
                isAnswerAwaited = true
            case .replicate:
                if leadership.progress[position].match < log.lastIndex { isAnswerAwaited = true }
            case .snapshot:
                offerSnapshot(to: position, &effects)
                isAnswerAwaited = true
                continue
            }
            let told = min(commitIndex, leadership.progress[position].match)
            guard leadership.progress[position].sentCommit < told else { continue }
            if now >= leadership.commitDeadline {
                sendAppend(to: position, count: 0, effects: &effects)
            } else {
                isCommitPending = true
            }
        }
        sendReadHeartbeat(&effects)
        if leadership.isReadRoundInFlight { isAnswerAwaited = true }
        if !isCommitPending {
            leadership.commitDeadline = .never
        } else if leadership.commitDeadline == .never || now >= leadership.commitDeadline {
            leadership.commitDeadline = now + options.commitDelay
        }
        if !isAnswerAwaited {
            leadership.retryDeadline = .never
        } else if leadership.retryDeadline == .never {
            leadership.retryDeadline = now + options.electionTimeout
            for position in leadership.progress.indices {
                leadership.progress[position].hasAnswered = false
                leadership.progress[position].awaitedIndex = log.lastIndex
            }
        }
    }

    /// - Parameter announcesCommit: Whether to spare the followers their answers to a commit index that is due.
    package mutating func flush(now: Instant, announcesCommit: Bool, effects: inout RaftEffects) {
        if announcesCommit, now >= leadership.commitDeadline { announceCommit(effects: &effects) }
        flush(now: now, effects: &effects)
    }

    /// Tells followers the commit index by heartbeats that ask for no answer, in place of empty appends.
    private mutating func announceCommit(effects: inout RaftEffects) {
        guard role == .leader else { return }
        for position in leadership.progress.indices
        where position != selfPosition && leadership.progress[position].state == .replicate {
            announceCommit(to: position, effects: &effects)
        }
    }

    mutating func announceCommit(to position: Int, effects: inout RaftEffects) {
        let commit: LogIndex = min(commitIndex, leadership.progress[position].match)
        guard leadership.progress[position].sentCommit < commit else { return }
        leadership.progress[position].sentCommit = commit
        let notice = Message.Heartbeat(term: term, commit: commit, readSequence: 0)
        effects.messages.append((membership.members[position], .heartbeat(notice)))
    }

    private mutating func sendAppend(
        to position: Int, count: Int, effects: inout RaftEffects
    ) {
        let previous = leadership.progress[position].next.previous
        guard let previousTerm = log.term(at: previous) else {
            preconditionFailure("needs entry \(previous), which the log no longer holds")
        }
        let entriesTerm = count == 0 ? term : log.term(at: previous.next) ?? term
        let append = Message.Append(
            term: term, previous: EntryPosition(index: previous, term: previousTerm),
            entriesTerm: entriesTerm, count: count, commit: commitIndex)
        effects.messages.append((membership.members[position], .append(append)))
        leadership.progress[position].next = previous.next + count
        leadership.progress[position].sentCommit = min(commitIndex, previous + count)
    }

    /// An answer is overdue: starts over with each silent follower from the last entry that it is
    /// known to have.
    mutating func retry(now: Instant) {
        leadership.retryDeadline = .never
        for position in leadership.progress.indices where position != selfPosition {
            leadership.progress[position].isLate =
                leadership.progress[position].state == .unreachable
                || leadership.progress[position].match < leadership.progress[position].awaitedIndex
            let isSilent =
                leadership.progress[position].state == .probe
                || leadership.progress[position].match < log.lastIndex
            switch leadership.progress[position].state {
            case .unreachable: continue
            // Even if it is alive, it may have dropped what it was fetching.
            case .snapshot: leadership.progress[position].isProbeInFlight = false
            case .probe, .replicate:
                if isSilent, !leadership.progress[position].hasAnswered { reprobe(position) }
            }
        }
        repeatReadRound()
    }

    /// Forgets what is in flight to a member, and probes again from its last known entry.
    mutating func reprobe(_ position: Int) {
        leadership.progress[position].state = .probe
        leadership.progress[position].isProbeInFlight = false
        // The follower's answer will show whether it needs a snapshot.
        leadership.progress[position].next =
            max(leadership.progress[position].match, log.base.index).next
        leadership.progress[position].sentCommit = .zero
        leadership.progress[position].forgetBytes()
    }

    // MARK: Reports about connections

    /// There is a new connection to the member's node. What was in flight on the old one is lost,
    /// and the member must be told again who leads.
    package mutating func peerConnected(_ peer: NodeID) {
        guard role == .leader, let position = membership.position(of: peer),
            position != selfPosition
        else { return }
        reprobe(position)
        leadership.progress[position].isFollowing = false
        leadership.progress[position].declinedUntil = .zero
        repeatReadRound()
    }

    package mutating func peerDisconnected(_ peer: NodeID) {
        guard role == .leader, let position = membership.position(of: peer),
            position != selfPosition
        else { return }
        reprobe(position)
        leadership.progress[position].state = .unreachable
        leadership.progress[position].isLate = true
    }

    // MARK: Follower

    /// Whether the log already holds everything in an append. An owner whose write queue is full
    /// may decline only appends with new entries. If it ignored any other append, this replica
    /// might never learn the commit index, because the leader sends it only once.
    package func holdsEntries(of m: Message.Append) -> Bool {
        // What is compacted away is committed, so a leader's log holds the same.
        let compacted = max(m.previous.index, log.base.index) - m.previous.index
        guard compacted > 0 || log.term(at: m.previous.index) == m.previous.term else {
            return false
        }
        guard compacted < m.count else { return true }
        let rest = m.count - compacted
        let start = m.previous.index + compacted
        return log.matching(after: start, count: rest, term: m.entriesTerm) == rest
    }

    /// Handles AppendEntries: checks the previous entry, truncates a conflicting suffix, and
    /// appends the rest. New entries are acknowledged later, when the owner calls `persisted`. A
    /// message that conflicts with a committed entry is dropped, and sets `isContradicted`.
    mutating func onAppend(
        from sender: Replica, _ m: Message.Append,
        _ memberships: [(offset: Int, membership: Membership)], now: Instant,
        effects: inout RaftEffects
    ) {
        guard m.term >= term else {
            // An old leader learns of the new term from this.
            reject(m, to: sender, effects: &effects)
            return
        }
        guard follow(sender, term: m.term, now: now, effects: &effects) else { return }
        // What is compacted away here is committed, so a leader's log holds the same.
        let compacted = max(m.previous.index, log.base.index) - m.previous.index
        if compacted > 0, m.count >= compacted, m.entriesTerm != log.base.term {
            effects.isContradicted = true
            return
        }
        let lastNew = max(m.previous.index + m.count, log.base.index)
        guard compacted > 0 || log.term(at: m.previous.index) == m.previous.term else {
            guard m.previous.index > commitIndex else {
                effects.isContradicted = true
                return
            }
            reject(m, to: sender, effects: &effects)
            return
        }
        let skipped = min(compacted, m.count)
        let known =
            skipped
            + log.matching(
                after: m.previous.index + skipped, count: m.count - skipped, term: m.entriesTerm)
        if known < m.count {
            let first = m.previous.index.next + known
            let isTruncation = first <= log.lastIndex
            if isTruncation {
                guard first > commitIndex else {
                    effects.isContradicted = true
                    return
                }
                log.truncate(from: first)
                truncateConfigurations(from: first, &effects)
                durableIndex = min(durableIndex, first.previous)
            }
            log.append(count: m.count - known, term: m.entriesTerm)
            for (offset, membership) in memberships where offset >= known {
                install(membership, at: m.previous.index.next + offset, &effects)
            }
            effects.append = .init(
                first: first, count: m.count - known, term: m.entriesTerm,
                source: .message(skipping: known), isTruncation: isTruncation)
        }
        following.verifiedIndex = max(following.verifiedIndex, lastNew)
        follow(commit: min(m.commit, lastNew), &effects)
        // Answers a probe too, even when nothing new is durable.
        if durableIndex >= lastNew || m.count == 0 { acknowledge(&effects, isProbe: true) }
    }

    /// Follows `sender` as the leader of `term`, which isn't older than this replica's. False if
    /// `sender` can't be its leader.
    mutating func follow(
        _ sender: Replica, term newTerm: Term, now: Instant, effects: inout RaftEffects
    ) -> Bool {
        if newTerm == term {
            if role == .follower, leader == sender.node, following.isLeaderSupported { return true }
            guard role != .leader, leader.isNone || leader == sender.node else {
                effects.isContradicted = true
                return false
            }
        }
        becomeFollower(newTerm, leader: sender, now: now, effects: &effects)
        return true
    }

    mutating func follow(commit: LogIndex, _ effects: inout RaftEffects) {
        guard commit > commitIndex else { return }
        commitIndex = commit
        effects.isCommitAdvanced = true
        retireConfigurations()
    }

    /// Tells the leader which entries are both verified and durable, if that is new or the leader
    /// asked. Sends nothing while the leader is suspected, because the leader would count that as
    /// support for its lease.
    mutating func acknowledge(_ effects: inout RaftEffects, isProbe: Bool = false) {
        guard role == .follower, following.isLeaderSupported else { return }
        let index = min(durableIndex, following.verifiedIndex)
        guard index > following.acknowledgedIndex || isProbe else { return }
        following.acknowledgedIndex = index
        let reply = Message.AppendReply(term: term, index: index, isRejected: false, hint: .start)
        effects.messages.append((Replica(leader, leaderID), .appendReply(reply)))
    }

    /// Whether a message that waited for the disk may still be sent. A leader counts an answer to
    /// an append as support for its lease, so none is sent once this replica no longer supports it.
    package func isStillTrue(_ message: Message) -> Bool {
        guard case .appendReply(let reply) = message else { return true }
        return following.isLeaderSupported && reply.term == term
    }

    /// There was no room for an append from `sender`, but now there is. Asks the leader to continue
    /// from the end of this log, so that it needn't wait for a timeout.
    package func declined(_ m: Message.Append, by sender: Replica, effects: inout RaftEffects) {
        guard role == .follower, !isRemoved, m.term == term, leader == sender.node,
            following.isLeaderSupported, !holdsEntries(of: m)
        else { return }
        // The reply names the append's last entry. Its first may be acknowledged already, and the
        // leader would ignore a rejection of that as stale.
        let end = m.previous.index + m.count
        // More entries may have arrived and been acknowledged meanwhile.
        let known = max(following.verifiedIndex, m.previous.index)
        let hint = log.lastPosition(notBeyond: known, term: term) ?? log.base
        let reply = Message.AppendReply(term: term, index: end, isRejected: true, hint: hint)
        effects.messages.append((sender, .appendReply(reply)))
    }

    private func reject(
        _ m: Message.Append, to sender: Replica, effects: inout RaftEffects
    ) {
        let hint = log.lastPosition(notBeyond: m.previous.index, term: m.previous.term)
        // The entry at the base is committed, so the leader has it too.
        let reply = Message.AppendReply(
            term: term, index: m.previous.index, isRejected: true, hint: hint ?? log.base)
        effects.messages.append((sender, .appendReply(reply)))
    }
}

/// The Raft messages between a group's replicas. They are small values without the entries' bytes,
/// which the owner of the `Raft` sends along with an `Append`. "Section" refers to Ongaro's
/// dissertation.
@usableFromInline package enum Message: Hashable, Sendable {
    case append(Append)
    case appendReply(AppendReply)
    case heartbeat(Heartbeat)
    case heartbeatReply(HeartbeatReply)
    case vote(VoteRequest)
    case voteReply(VoteReply)
    case timeoutNow(TimeoutNow)
    case resigned(Resigned)
    case removed(Removed)
    // Rare and large, so indirect: messages stay as small as an append and are copied as plain
    // data.
    indirect case snapshot(Snapshot)

    /// AppendEntries (section 3.5): entries of **one** term that follow `previous`.
    @usableFromInline package struct Append: Hashable, Sendable {
        package var term: Term
        package var previous: EntryPosition
        package var entriesTerm: Term
        /// 0 for a probe, or to announce the commit index.
        package var count: Int
        package var commit: LogIndex

        package init(
            term: Term, previous: EntryPosition, entriesTerm: Term, count: Int, commit: LogIndex
        ) {
            self.term = term
            self.previous = previous
            self.entriesTerm = entriesTerm
            self.count = count
            self.commit = commit
        }
    }

    /// Which durable entries a follower shares with the leader, or where their logs differ.
    @usableFromInline package struct AppendReply: Hashable, Sendable {
        package var term: Term
        /// If accepted, the last entry that is durable here and known to match. If rejected, the
        /// append's `previous.index`, or its last entry if there was no room for it.
        package var index: LogIndex
        package var isRejected: Bool
        /// If rejected, the last position where the logs may agree.
        package var hint: EntryPosition

        package init(term: Term, index: LogIndex, isRejected: Bool, hint: EntryPosition) {
            self.term = term
            self.index = index
            self.isRejected = isRejected
            self.hint = hint
        }
    }

    /// Asks whether the sender still leads, for ReadIndex (section 6.4).
    @usableFromInline package struct Heartbeat: Hashable, Sendable {
        package var term: Term
        package var commit: LogIndex
        package var readSequence: UInt64

        package init(term: Term, commit: LogIndex, readSequence: UInt64) {
            self.term = term
            self.commit = commit
            self.readSequence = readSequence
        }
    }

    @usableFromInline package struct HeartbeatReply: Hashable, Sendable {
        package var term: Term
        package var readSequence: UInt64

        package init(term: Term, readSequence: UInt64) {
            self.term = term
            self.readSequence = readSequence
        }
    }

    /// RequestVote (section 3.4), or the pre-vote that comes before it (section 9.6).
    @usableFromInline package struct VoteRequest: Hashable, Sendable {
        package var term: Term
        package var last: EntryPosition
        package var isPreVote: Bool
        /// The leader itself asked for this campaign, so a replica may vote even if it still hears
        /// the leader, and despite the leader's lease.
        package var isTransfer: Bool
        /// An operator asked for this campaign. A replica may vote even if it still hears the
        /// leader, but not while the leader's lease binds it.
        package var isForced: Bool

        package init(
            term: Term, last: EntryPosition, isPreVote: Bool, isTransfer: Bool,
            isForced: Bool = false
        ) {
            self.term = term
            self.last = last
            self.isPreVote = isPreVote
            self.isTransfer = isTransfer
            self.isForced = isForced
        }
    }

    @usableFromInline package struct VoteReply: Hashable, Sendable {
        /// If granted, the requested term. If refused, the voter's own.
        package var term: Term
        package var isPreVote: Bool
        package var isGranted: Bool

        package init(term: Term, isPreVote: Bool, isGranted: Bool) {
            self.term = term
            self.isPreVote = isPreVote
            self.isGranted = isGranted
        }
    }

    /// Leadership transfer (section 3.10): campaign now.
    @usableFromInline package struct TimeoutNow: Hashable, Sendable {
        package var term: Term
        package init(term: Term) { self.term = term }
    }

    /// The sender led this term but no longer does, so the receiver needn't wait for its node to
    /// fail. If the receiver is the term's leader, the sender declines the leadership that it was
    /// handed.
    @usableFromInline package struct Resigned: Hashable, Sendable {
        package var term: Term
        package init(term: Term) { self.term = term }
    }

    /// According to the log up to `committed`, the receiver is no longer a member and can be
    /// deleted.
    @usableFromInline package struct Removed: Hashable, Sendable {
        package var term: Term
        package var committed: EntryPosition
        package init(term: Term, committed: EntryPosition) {
            self.term = term
            self.committed = committed
        }
    }

    /// InstallSnapshot (section 5.2) as an offer: the leader's log no longer holds what the
    /// receiver needs. The data is fetched outside the core. Once it is durable, the receiver
    /// answers as it does to an append. Until then, or if it needs no snapshot, it answers with
    /// what it has.
    @usableFromInline package struct Snapshot: Hashable, Sendable {
        package var term: Term
        /// The last entry that the snapshot covers; it is committed.
        package var position: EntryPosition
        /// The configuration in effect at `position`.
        package var configuration: Raft.Configuration

        package init(term: Term, position: EntryPosition, configuration: Raft.Configuration) {
            self.term = term
            self.position = position
            self.configuration = configuration
        }
    }

    package var term: Term {
        switch self {
        case .append(let m): m.term
        case .appendReply(let m): m.term
        case .heartbeat(let m): m.term
        case .heartbeatReply(let m): m.term
        case .vote(let m): m.term
        case .voteReply(let m): m.term
        case .timeoutNow(let m): m.term
        case .resigned(let m): m.term
        case .removed(let m): m.term
        case .snapshot(let m): m.term
        }
    }

    /// Whether the message states facts about the sender's term, vote or log that must survive a
    /// crash. Such a message may be sent only when all that the core has changed so far is durable.
    /// This is the core's only durability rule. All other messages may be sent at once, even an
    /// `append` while the leader's own write is still in flight (section 10.2.1).
    package var mustWaitForDurability: Bool {
        switch self {
        case .appendReply: true
        case .vote(let m): !m.isPreVote
        case .voteReply(let m): !m.isPreVote
        case .append, .heartbeat, .heartbeatReply, .timeoutNow, .resigned, .removed, .snapshot:
            false
        }
    }
}
